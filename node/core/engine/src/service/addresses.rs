//! Normalizes customer addresses, such as email addresses and phone numbers, and resolves the recipients of outbound
//! conversations.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use policy::resources::ChannelAccount;
use protocol::access::Identity;
use protocol::messaging::FilledTemplate;
use routing::conversation::channels::ChannelAddress;
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use runtime::problem::Problem;
use serde::Deserialize;
use text::phone::{self, Country};
use utoipa::ToSchema;

use super::AppState;
use super::commands::Start;
use crate::query;
use crate::query::customers::Profile;

/// Trims and lowercases an email address. An address without `@`, such as a phone number, is returned unchanged.
pub fn normalize_email(address: String) -> String {
    match address.contains('@') {
        true => address.trim().to_lowercase(),
        false => address,
    }
}

/// Returns whether text has the shape of a domain name.
pub fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
    text.len() <= ADDRESS_MAX_BYTES && text.contains('.') && text.split('.').all(is_label)
}

/// Returns whether text has the shape of one email address. Dots are not checked, because Japanese carriers have issued
/// addresses that violate RFC 5322.
pub fn is_email(text: &str) -> bool {
    let is_foreign = |c: char| c.is_whitespace() || c.is_control() || "<>(),;:\"".contains(c);
    let (local, domain) = text.split_once('@').unwrap_or_default();
    text.len() <= ADDRESS_MAX_BYTES && !local.is_empty() && !local.contains(is_foreign) && is_domain(domain)
}

/// Converts phone numbers that belong to no channel account, such as imported ones.
pub struct PhoneNumbers(Option<Country>);

impl PhoneNumbers {
    /// The length of the longest E.164 number, with its plus sign.
    const MAX_BYTES: usize = 16;

    /// Creates a converter. Without a `country`, such as `JP`, it accepts only numbers that start with `+`.
    ///
    /// # Errors
    /// Returns `invalid_value` (422) if the country is unknown.
    pub fn new(country: Option<&str>) -> Result<Self, Problem> {
        let country = country.map(str::parse::<Country>).transpose();
        country
            .map(Self)
            .map_err(|error| Problem::unprocessable("invalid_value", error.to_string()))
    }

    /// Returns a number in E.164 format, or `None` if the input is not a phone number.
    pub fn to_e164(&self, input: &str) -> Option<String> {
        // The country has no effect on an international number.
        let any = || {
            "US".parse()
                .ok()
                .filter(|_| input.trim_start().starts_with(['+', '＋']))
        };
        phone::to_e164(input, self.0.or_else(any)?).filter(|number| number.len() <= Self::MAX_BYTES)
    }
}

/// Returns the deterministic customer ID for a verified address that no contact has.
pub fn generated_customer_id(channel: &str, address: &str) -> CustomerId {
    CustomerId::of_address(channel, address)
}

/// Returns the customer of a new conversation with a verified address. `owner` is the primary ID of the contact that
/// has the address.
///
/// It is never an anonymous visitor, whose token would read the conversation.
pub fn customer_for_address(owner: Option<CustomerId>, channel: &str, address: &str) -> CustomerId {
    owner
        .filter(|owner| !owner.is_visitor())
        .unwrap_or_else(|| generated_customer_id(channel, address))
}

/// How many IDs [`unverified_contact`] tries before it gives each message or call a contact of its own.
const UNVERIFIED_IDS_MAX: usize = 32;

/// Returns the contact that collects the messages or calls that merely claim to come from `address`, and whether it
/// already has an address on record.
///
/// When staff merge such a contact or verify its address, they vouch for what it holds and not for what comes later.
/// Later claims therefore get a new contact.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn unverified_contact(
    state: &AppState,
    tenant: TenantId,
    channel: &Channel,
    address: &str,
) -> Result<(CustomerId, bool), Problem> {
    let numbered = |number: u128| CustomerId::of_unverified_address(&channel.0, &format!("{address}#{number}"));
    let first = CustomerId::of_unverified_address(&channel.0, address);
    let candidates: Vec<CustomerId> = std::iter::once(first)
        .chain((2..).map(numbered))
        .take(UNVERIFIED_IDS_MAX)
        .collect();
    for customer in candidates {
        let Some(profile) = state.query(tenant, query::Contact(customer.clone())).await? else {
            return Ok((customer, false));
        };
        if is_only_a_claim(&profile) {
            return Ok((customer, !profile.addresses.is_empty()));
        }
    }
    Ok((numbered(runtime::clock::new_id()), false))
}

fn is_only_a_claim(profile: &Profile) -> bool {
    let has_verified_address = profile.addresses.values().any(|source| source.is_verified());
    profile.customer.is_unverified() && profile.others.is_empty() && !has_verified_address
}

/// Returns whether `claimant` asked for replies at an address that is not known to be that of `sender`.
fn has_other_reply_address(claimant: &Profile, sender: &Profile) -> bool {
    let mut addresses = claimant.addresses.iter();
    addresses.any(|(address, source)| {
        *source == VerificationSource::ReplyTo && !sender.addresses.get(address).is_some_and(|own| own.is_verified())
    })
}

/// Returns the unverified contacts that claim one of the verified addresses of `profile`. What they hold is probably
/// the same person's data, so erasure and legal holds include them.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn unverified_claimants(
    state: &AppState,
    tenant: TenantId,
    profile: &Profile,
) -> Result<Vec<CustomerId>, Problem> {
    let (mut found, mut redirected) = (BTreeSet::new(), BTreeSet::new());
    for ((channel, address), source) in &profile.addresses {
        if !source.is_verified() {
            continue;
        }
        // A number that is known from SMS also appears as a caller ID.
        let channels = [channel.clone(), Channel("voice".to_owned())];
        let mut lookups = Vec::from(channels.map(|channel| (channel, address.clone())));
        let mut others = text::email::spellings(address);
        others.remove(&address.to_lowercase());
        lookups.extend(others.into_iter().map(|other| (channel.clone(), other)));
        for (channel, address) in lookups {
            let all = state
                .query(tenant, query::ContactsByAnyAddress { channel, address })
                .await?;
            for claimant in all.into_iter().filter(is_only_a_claim) {
                match has_other_reply_address(&claimant, profile) {
                    true => redirected.insert(claimant.customer),
                    false => found.insert(claimant.customer),
                };
            }
        }
    }
    // A person has one other address for replies. A web form or a mailing list has one for each of its users.
    if redirected.len() == 1 {
        found.extend(redirected);
    }
    Ok(found.into_iter().collect())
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
pub trait ChannelDrivers: Send + Sync {
    /// Checks an account's driver options before the account is saved. `at` is the account's JSON pointer in the
    /// request.
    ///
    /// # Errors
    /// Returns `unknown_driver` or `invalid_value` (422) if the driver or its options are invalid.
    fn validate(&self, account: &ChannelAccount, at: &str) -> Result<(), Problem>;

    /// Checks that a campaign or a rule can send this kind of message to customers who have not written.
    ///
    /// # Errors
    /// Returns `template_required` or `templates_unsupported` (422).
    fn check_unsolicited(&self, account: &ChannelAccount, is_template: bool) -> Result<(), Problem>;

    /// Checks a message template and its values against the templates of `account`, and returns the text that the
    /// customer will see. If the service cannot be asked, the template is accepted and the result is `None`.
    ///
    /// A caller that was given a text keeps it in that case. A correct text then yields the same command with and
    /// without the service, so a retry does not fail with `key_reused`.
    ///
    /// # Errors
    /// Returns `templates_unsupported`, `unknown_template`, `template_not_approved` or `invalid_template_values` (422).
    fn check_template<'a>(
        &'a self,
        state: &'a AppState,
        tenant: TenantId,
        account: Option<&'a str>,
        template: &'a FilledTemplate,
    ) -> BoxFuture<'a, Result<Option<String>, Problem>>;

    /// Normalizes `address` to the format used by the account's inbound messages.
    fn normalize_address(&self, account: &ChannelAccount, address: String) -> String;

    /// Returns the customer of a new conversation with `to.address`. Unless one is `given`, it is the contact that `by`
    /// sees with that verified address, or else the address's own contact. Without an address, returns `given`.
    ///
    /// # Errors
    /// Fails like [`Self::resolve_recipient`] if no channel account can be chosen.
    fn choose_customer<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        channel: &'a Channel,
        given: Option<CustomerId>,
        to: &'a Destination,
    ) -> BoxFuture<'a, Result<Option<CustomerId>, Problem>>;

    /// Resolves the destination `to` of a new outbound conversation. Returns `None` if no channel account is needed:
    /// for a web chat, for a callback, or when `to.external` is set.
    ///
    /// Also updates `start`: a merged customer ID is replaced with the primary one, and the subject is copied for use
    /// in outgoing email. The customer becomes the address's own contact if they are an anonymous visitor, or if the
    /// address would have to be saved and `by` may not verify it.
    ///
    /// # Errors
    /// Returns `no_channel_account`, `ambiguous_channel_account`, `no_address`, `ambiguous_address`, `invalid_address`
    /// or `invalid_value` (422) if the destination cannot be resolved. Returns `channel_paused` or `address_in_use`
    /// (409) if it cannot be used.
    fn resolve_recipient<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        start: &'a mut Start,
        to: Destination,
    ) -> BoxFuture<'a, Result<Option<Recipient>, Problem>>;

    /// Saves the recipient's address to the customer's profile if it is new, and returns the address. This allows
    /// replies and delivery receipts to be matched to the conversation.
    ///
    /// # Errors
    /// Returns an error if the address cannot be saved.
    fn register_recipient<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        start: &'a Start,
        recipient: Recipient,
    ) -> BoxFuture<'a, Result<ChannelAddress, Problem>>;
}
