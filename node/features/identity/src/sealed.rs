//! Sealed state that an anonymous browser carries during a sign-in.

use engine::AppState;
use routing::ids::TenantId;

/// Decrypts a value that a client sent. Anyone can send a forged one, so a failure is neither logged nor counted as
/// damaged data, as it would be by [`AppState::unseal`].
pub(crate) fn open(state: &AppState, owner: TenantId, sealed: &str) -> Option<String> {
    let metadata = state.backend.metadata();
    let key = state
        .backend
        .keyring()
        .try_data_key(owner, metadata.data_keys.get(&owner)?)?;
    key.try_unseal(sealed)
}
