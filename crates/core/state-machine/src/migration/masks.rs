//! Masks the named secrets that were stored while masking had to be asked for.

use std::sync::Arc;

use proto::record::NamedSecret;

use crate::state::State;

/// Masks every named secret. The state does not tell `--no-mask` from no choice, so both get the default.
pub(super) fn mask_all(state: &mut State) {
    let masked = |secret: &NamedSecret| {
        let secret = NamedSecret { is_masked: true, ..secret.clone() };
        (Arc::<str>::from(secret.name.as_str()), Arc::new(secret))
    };
    state.secrets.0 = state.secrets.iter().map(masked).collect();
}
