//! Normalizes customer addresses, such as email addresses and phone numbers, and resolves the recipients of outbound
//! conversations.

use async_trait::async_trait;
use policy::resources::ChannelAccount;
use protocol::access::Identity;
use routing::channels::{ChannelAddress, provider_id};
use routing::ids::{CustomerId, TenantId};
use routing::limits::CUSTOMER_MAX_BYTES;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use super::AppState;
use super::commands::Start;

/// Trims and lowercases an email address. An address without `@`, such as a phone number, is returned unchanged.
pub fn normalize_email(address: String) -> String {
    match address.contains('@') {
        true => address.trim().to_lowercase(),
        false => address,
    }
}

/// Returns the deterministic customer ID, `channel:address`, for a sender who is not a known contact. An overlong
/// address is replaced by its hash.
pub fn generated_customer_id(channel: &str, address: &str) -> CustomerId {
    let name = format!("{channel}:{address}");
    CustomerId(match name.len() <= CUSTOMER_MAX_BYTES {
        true => name,
        // No provider has addresses this long. The hash keeps the ID stable.
        false => format!("{channel}:{:016x}", provider_id(channel, address)),
    })
}

/// The channel account and address through which an outbound conversation reaches the customer.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Destination {
    /// The channel account to send from. Required if the channel has several active accounts.
    #[schema(min_length = 1, max_length = 64, example = "support")]
    pub account: Option<String>,
    /// The customer's address. Defaults to the attribute `email` (mailboxes) or `phone` (accounts that use phone numbers), then to the
    /// address in the customer's profile.
    #[schema(min_length = 1, max_length = 254, example = "hana@example.org")]
    pub address: Option<String>,
    /// Whether your own application or webhook delivers the messages of this channel. If so, kaiwa sends nothing and
    /// needs no account.
    pub external: bool,
}

/// The resolved destination of an outbound conversation: the customer's address and the channel account to send from.
pub struct Recipient {
    /// The channel account to send from and the customer's address.
    pub reach: ChannelAddress,
    /// Whether the address must be saved to the customer's profile.
    pub is_new: bool,
}

/// The interface through which the API validates channel accounts and resolves customer addresses. The channels feature
/// installs an implementation as an `Arc<dyn ChannelDrivers>`.
#[async_trait]
pub trait ChannelDrivers: Send + Sync {
    /// Checks an account's driver options before the account is saved. `at` is the account's JSON pointer in the
    /// request.
    ///
    /// # Errors
    /// Returns `unknown_driver` or `invalid_value` (422) if the driver or its options are invalid.
    fn validate(&self, account: &ChannelAccount, at: &str) -> Result<(), Problem>;

    /// Normalizes `address` to the format used by the account's inbound messages.
    fn normalize_address(&self, account: &ChannelAccount, address: String) -> String;

    /// Resolves the destination `to` of a new outbound conversation. Returns `None` if no channel account is needed:
    /// for a web chat, for a callback, or when `to.external` is set.
    ///
    /// Also updates `start`: a merged customer ID is replaced with the primary one, and the subject is copied for use
    /// in outgoing email.
    ///
    /// # Errors
    /// Returns `no_channel_account`, `ambiguous_channel_account`, `no_address`, `ambiguous_address`, `invalid_address`
    /// or `invalid_value` (422) if the destination cannot be resolved. Returns `channel_paused` or `address_in_use`
    /// (409) if it cannot be used.
    async fn resolve_recipient(
        &self,
        state: &AppState,
        tenant: TenantId,
        start: &mut Start,
        to: Destination,
    ) -> Result<Option<Recipient>, Problem>;

    /// Saves the recipient's address to the customer's profile if it is new, and returns the address. This allows
    /// replies and delivery receipts to be matched to the conversation.
    ///
    /// # Errors
    /// Returns an error if the address cannot be saved.
    async fn register_recipient(
        &self,
        state: &AppState,
        by: &Identity,
        start: &Start,
        recipient: Recipient,
    ) -> Result<ChannelAddress, Problem>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_customer_id_is_stable_and_bounded() {
        assert_eq!(generated_customer_id("line", "U1").0, "line:U1");
        let long = "x".repeat(200);
        assert_eq!(
            generated_customer_id("line", &long),
            generated_customer_id("line", &long)
        );
        assert!(generated_customer_id("line", &long).0.len() <= CUSTOMER_MAX_BYTES);
    }
}
