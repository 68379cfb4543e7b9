//! Named secrets. Their values are sealed, and only nodes have the keys.

use std::sync::Arc;

use imbl::OrdMap;
use model::SecretRef;
use proto::record::NamedSecret;

/// The named secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedSecrets(pub(crate) OrdMap<Arc<str>, Arc<NamedSecret>>);

impl NamedSecrets {
    /// The maximum number of secrets.
    pub const MAX: usize = 10_000;

    /// Returns a secret.
    pub fn get(&self, name: &str) -> Option<&NamedSecret> {
        self.0.get(name).map(|secret| &**secret)
    }

    /// All secrets, by name.
    pub fn iter(&self) -> impl Iterator<Item = &NamedSecret> {
        self.0.values().map(|secret| &**secret)
    }

    /// The sealed value that a job refers to, for a variable. It is empty if the secret is gone.
    pub fn sealed(&self, variable: &str, wanted: &SecretRef) -> proto::job::Secret {
        let found = self.get(&wanted.name).filter(|secret| secret.owner == wanted.owner);
        // Any key but 0 says that the value is not usable as it is.
        let (key, value) =
            found.map_or((1, Vec::new()), |secret| (secret.key, secret.value.clone()));
        proto::job::Secret {
            name: variable.to_owned(),
            key,
            value,
            from: wanted.name.clone(),
            is_masked: found.is_some_and(|secret| secret.is_masked),
            masked_value: String::new(),
        }
    }
}
