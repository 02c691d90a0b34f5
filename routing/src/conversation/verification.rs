//! Where addresses and attributes come from, and the customer IDs that the cluster generates.
//!
//! An address is verified if something other than its sender's word vouches for it. Only a verified address leads to an
//! existing contact. An unverified one gets a contact of its own, under an ID that no token can claim.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conversation::channels::provider_id;
use crate::ids::CustomerId;
use crate::limits::CUSTOMER_MAX_BYTES;
use crate::payload::Principal;

/// The source of an address or attribute, which determines whether it is verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum VerificationSource {
    /// Verified: the customer's token, signed by the tenant.
    Token,
    /// Verified: the channel's provider, in an authenticated request.
    #[default]
    Provider,
    /// Verified: the mailbox's mail server reported a DMARC pass, or an aligned DKIM or SPF pass.
    EmailAuthentication,
    /// Verified: a member of staff. For a conversation attribute, this includes API keys.
    Staff,
    /// Verified: a request with an API key.
    Api,
    /// Unverified: the customer or their web page.
    Customer,
    /// Unverified: the `From` header of an email that was not authenticated.
    FromHeader,
    /// Unverified: the `Reply-To` header of an email.
    ReplyTo,
    /// Unverified: the caller ID of a phone call.
    CallerId,
    /// Unverified: a bot, a rule, an LLM or an import, which may repeat what the customer wrote.
    Automation,
}

impl VerificationSource {
    /// Returns whether values from this source are verified.
    pub fn is_verified(self) -> bool {
        match self {
            Self::Token | Self::Provider | Self::EmailAuthentication | Self::Staff | Self::Api => true,
            Self::Customer | Self::FromHeader | Self::ReplyTo | Self::CallerId | Self::Automation => false,
        }
    }
}

impl From<&Principal> for VerificationSource {
    fn from(by: &Principal) -> Self {
        match by {
            Principal::Customer(_) => Self::Customer,
            Principal::Agent(_) => Self::Staff,
            Principal::Admin(_) => Self::Api,
        }
    }
}

const VISITOR_PREFIX: &str = "visitor-";
const VISITOR_DIGITS: usize = 20;
const CONTACT_PREFIX: &str = "contact-";
const COMPANY_PREFIX: &str = "company-";
/// A company's ID is stored in contact fields, where a redaction rule could mistake digits for a phone or card number.
const RECORD_ALPHABET: &[u8; 16] = b"bcdfghjkmnpqrstv";
const RECORD_LETTERS: usize = 20;
const UNVERIFIED_PREFIX: &str = "unverified:";
/// The channels whose name is a reserved prefix. All others share [`CHANNEL_PREFIX`], so that a new channel never
/// collides with a tenant's own IDs, such as `user:42`.
const SHORT_CHANNELS: [&str; 3] = ["email", "sms", "voice"];
const CHANNEL_PREFIX: &str = "channel:";

fn channel_prefix(channel: &str) -> String {
    match SHORT_CHANNELS.contains(&channel) {
        true => format!("{channel}:"),
        false => format!("{CHANNEL_PREFIX}{channel}:"),
    }
}

impl CustomerId {
    /// Returns the ID of an anonymous widget visitor, made of the highest 80 bits of `random`.
    pub fn visitor(random: u128) -> Self {
        Self(format!("{VISITOR_PREFIX}{:020x}", random >> 48))
    }

    /// Returns the ID of a contact that staff create, made of the lowest 80 bits of `random`.
    pub fn contact(random: u128) -> Self {
        Self::record(CONTACT_PREFIX, random)
    }

    /// Returns the ID of a company, made of the lowest 80 bits of `random`. See [`crate::platform::contacts`].
    pub fn company(random: u128) -> Self {
        Self::record(COMPANY_PREFIX, random)
    }

    fn record(prefix: &str, random: u128) -> Self {
        let letter = |at: usize| char::from(RECORD_ALPHABET[((random >> (4 * at)) & 15) as usize]);
        Self(prefix.chars().chain((0..RECORD_LETTERS).map(letter)).collect())
    }

    fn is_record(&self, prefix: &str) -> bool {
        let letters = self.0.strip_prefix(prefix).unwrap_or_default();
        letters.len() == RECORD_LETTERS && letters.bytes().all(|letter| RECORD_ALPHABET.contains(&letter))
    }

    /// Returns whether this ID comes from [`Self::contact`]. No token can have such an ID.
    pub fn is_staff_created(&self) -> bool {
        self.is_record(CONTACT_PREFIX)
    }

    /// Returns whether this ID comes from [`Self::company`]. No token or conversation can have such an ID.
    pub fn is_company(&self) -> bool {
        self.is_record(COMPANY_PREFIX)
    }

    /// Returns the ID for a verified address that no contact has, such as `sms:+819012345678` or `channel:line:U1`.
    pub fn of_address(channel: &str, address: &str) -> Self {
        Self::bounded(&channel_prefix(channel), address)
    }

    /// Returns the ID for messages or calls that merely claim to come from `address`.
    pub fn of_unverified_address(channel: &str, address: &str) -> Self {
        Self::bounded(&format!("{UNVERIFIED_PREFIX}{channel}:"), address)
    }

    /// Replaces an overlong address with its hash, which keeps the ID stable.
    fn bounded(prefix: &str, address: &str) -> Self {
        Self(match prefix.len() + address.len() <= CUSTOMER_MAX_BYTES {
            true => format!("{prefix}{address}"),
            false => format!("{prefix}{:016x}", provider_id(prefix, address)),
        })
    }

    /// Returns the address in an ID that [`Self::of_address`] generated for `channel`.
    pub fn address_on(&self, channel: &str) -> Option<&str> {
        self.0.strip_prefix(channel_prefix(channel).as_str())
    }

    /// Returns the address in an ID that was generated from an email address, verified or not.
    pub fn email_address(&self) -> Option<&str> {
        self.0
            .strip_prefix(UNVERIFIED_PREFIX)
            .unwrap_or(&self.0)
            .strip_prefix("email:")
    }

    /// Returns whether this is the ID of an anonymous widget visitor. Only the widget issues tokens for such IDs.
    pub fn is_visitor(&self) -> bool {
        let is_digit = |digit: u8| matches!(digit, b'0'..=b'9' | b'a'..=b'f');
        let digits = self.0.strip_prefix(VISITOR_PREFIX);
        digits.is_some_and(|digits| digits.len() == VISITOR_DIGITS && digits.bytes().all(is_digit))
    }

    /// Returns whether this ID stands for an unverified address.
    pub fn is_unverified(&self) -> bool {
        self.0.starts_with(UNVERIFIED_PREFIX)
    }

    /// Returns whether this ID was generated from an address, verified or not. No token can have such an ID, so only
    /// staff can read its conversations.
    pub fn is_address(&self) -> bool {
        let is_short = |(channel, _): (&str, &str)| SHORT_CHANNELS.contains(&channel);
        self.is_unverified() || self.0.starts_with(CHANNEL_PREFIX) || self.0.split_once(':').is_some_and(is_short)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_ids_are_reserved_stable_and_bounded() {
        assert_eq!(CustomerId::of_address("sms", "+81").0, "sms:+81");
        assert_eq!(CustomerId::of_address("line", "U1").address_on("line"), Some("U1"));
        for channel in ["email", "sms", "voice", "line", "user"] {
            for generate in [CustomerId::of_address, CustomerId::of_unverified_address] {
                for address in ["42".to_owned(), "x".repeat(200)] {
                    let id = generate(channel, &address);
                    assert!(id.is_address() && id.0.len() <= CUSTOMER_MAX_BYTES, "{id:?}");
                    assert_eq!(id, generate(channel, &address));
                }
            }
        }
        assert!(CustomerId::visitor(0).is_visitor() && CustomerId::visitor(u128::MAX).is_visitor());
        assert!(CustomerId::contact(7).is_staff_created() && CustomerId::company(u128::MAX).is_company());
        assert!(!CustomerId::contact(7).is_company() && !CustomerId("company-42".to_owned()).is_company());
    }

    #[test]
    fn ordinary_ids_are_not_reserved() {
        for id in ["auth0|123", "user:42", "hana@example.org", "visitor-1", "emailer:1"] {
            let id = CustomerId(id.to_owned());
            assert!(!id.is_address() && !id.is_visitor(), "{id:?}");
        }
    }
}
