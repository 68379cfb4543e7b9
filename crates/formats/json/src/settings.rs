//! The output of `windlass config show --json`: the settings and their sources.

use serde::Serialize;
use utoipa::ToSchema;

/// All settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Settings {
    /// The files that were read; later ones take precedence.
    pub files: Vec<String>,
    /// Each setting with its effective value.
    pub settings: Vec<Setting>,
}

/// A setting with its effective value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Setting {
    /// Its path in a settings file.
    #[schema(example = "up.data-dir")]
    pub name: String,
    /// The effective values; empty if the setting is not set.
    pub values: Vec<String>,
    /// Where they come from: `default`, an environment variable, or a file with the line.
    #[schema(example = "default")]
    pub from: String,
    /// The environment variable for this setting; `null` if there is none.
    #[schema(example = "WINDLASS_UP_DATA_DIR")]
    pub variable: Option<String>,
}
