//! What the reader of a job file needs to know besides its text.

/// How a job file is read.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// An absolute path. A task without `cwd` runs here, and a relative `cwd` counts from here.
    /// Without it, a task without `cwd` runs in `/`, and a relative `cwd` is a fault.
    pub directory: Option<String>,
    /// Values for the secrets that the file lists with `null`. They are also added to every task
    /// that does not list them.
    pub secrets: Vec<model::Secret>,
    /// The namespace of the job, whatever the file says.
    pub namespace: Option<String>,
    /// The namespace of a job whose file names none.
    pub namespace_if_unset: Option<String>,
    /// Variables for every task, which replace those of the file.
    pub variables: Vec<(String, String)>,
    /// Whether a job without `name` is a fault, as it is for registering.
    pub needs_name: bool,
}
