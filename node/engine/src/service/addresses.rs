//! Customer addresses on channels.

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

/// Trims and lowercases an email address. Other addresses are returned unchanged.
pub fn normalize_email(address: String) -> String {
    match address.contains('@') {
        true => address.trim().to_lowercase(),
        false => address,
    }
}

/// Who writes from an address of whom nothing is known.
pub fn generated_customer_id(channel: &str, address: &str) -> CustomerId {
    let name = format!("{channel}:{address}");
    CustomerId(match name.len() <= CUSTOMER_MAX_BYTES {
        true => name,
        // Longer than any provider's; the same for the same.
        false => format!("{channel}:{:016x}", provider_id(channel, address)),
    })
}

/// How the messages of a conversation that staff start reach the customer.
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
    /// Set this if your own application or webhook delivers the messages of this channel. kaiwa then sends nothing and needs no account.
    pub external: bool,
}

/// The account and address that a new conversation's messages are sent to.
pub struct Recipient {
    /// The account and address.
    pub reach: ChannelAddress,
    /// Whether the address must be saved to the customer's profile.
    pub is_new: bool,
}

/// What the API needs to know about channel drivers. The channels feature installs it as an `Arc<dyn ChannelDrivers>`.
#[async_trait]
pub trait ChannelDrivers: Send + Sync {
    /// Checks an account's driver options before the account is saved. `at` is the account's JSON pointer in the request.
    ///
    /// # Errors
    /// `unknown_driver` or `invalid_value` (422).
    fn validate(&self, account: &ChannelAccount, at: &str) -> Result<(), Problem>;

    /// Returns `address` in the form in which the account's inbound messages carry it.
    fn normalize_address(&self, account: &ChannelAccount, address: String) -> String;

    /// Resolves `to` for `start`. Returns `None` if the conversation needs no channel account: a web chat, a callback, or `to.external`.
    ///
    /// Also replaces a merged customer ID in `start` with the main one, and copies the subject to where the mailer reads it.
    ///
    /// # Errors
    /// `no_channel_account`, `ambiguous_channel_account`, `no_address`, `ambiguous_address`, `invalid_address` and `invalid_value` (422).
    /// `channel_paused` and `address_in_use` (409).
    async fn resolve_recipient(
        &self,
        state: &AppState,
        tenant: TenantId,
        start: &mut Start,
        to: Destination,
    ) -> Result<Option<Recipient>, Problem>;

    /// Prepares for sending. A new address is saved to the customer's profile first, so that replies and receipts find the conversation.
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
    fn an_address_is_always_the_same_customer() {
        assert_eq!(generated_customer_id("line", "U1").0, "line:U1");
        let long = "x".repeat(200);
        assert_eq!(
            generated_customer_id("line", &long),
            generated_customer_id("line", &long)
        );
        assert!(generated_customer_id("line", &long).0.len() <= CUSTOMER_MAX_BYTES);
    }
}
