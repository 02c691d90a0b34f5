//! The index of the conversations in which an email address or phone number appears. It has only keyed hashes of the
//! addresses.

use routing::ids::{ConversationId, TenantId};
use routing::platform::appearances::{Appearance, comparable};
use routing::platform::keys::Keys;

/// Returns the key of a row in [`super::tables::APPEARANCES`], or `None` if such an address is not indexed.
pub fn key(
    tenant: TenantId,
    keys: &Keys,
    (how, address): (Appearance, &str),
    conversation: ConversationId,
) -> Option<Vec<u8>> {
    let domain = match how {
        Appearance::Author => "appears as author",
        Appearance::Header => "appears in header",
        Appearance::Typed => "appears as typed",
    };
    let hash = keys.address(domain, &comparable(address)?);
    Some([tenant.0, hash, conversation.0].map(u128::to_be_bytes).concat())
}
