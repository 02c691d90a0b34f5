//! Decides which contact an inbound email belongs to.

use engine::service::addresses::{customer_for_address, unverified_contact};
use engine::{AppState, query};
use policy::resources::ChannelAccount;
use routing::conversation::email::SenderClaim;
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::contacts::ContactUpdate;
use runtime::problem::Problem;

use crate::email::ids::split_plus_address;
use crate::message::InboundMessage;

/// The sender of an inbound message.
pub(super) struct Sender {
    /// The customer of the conversation that the message starts, if it starts one.
    pub customer: CustomerId,
    /// The addresses to add to the customer's contact, if they are not there yet.
    pub new_addresses: Vec<ContactUpdate>,
    /// The contact that has the sender's address as a verified address.
    pub owner: Option<CustomerId>,
    /// `None` if the channel's provider vouches for the sender.
    pub claim: Option<Box<SenderClaim>>,
}

impl Sender {
    /// Finds the sender's contact. New IDs are derived from the address, so that concurrent first messages get the same
    /// customer.
    pub(super) async fn of(
        state: &AppState,
        tenant: TenantId,
        (account, channel): (&str, &Channel),
        message: &InboundMessage,
    ) -> Result<Self, Problem> {
        let from = &message.from;
        let question = query::ContactsByAddress {
            channel: channel.clone(),
            address: from.clone(),
        };
        let owner = state.query(tenant, question).await?.into_iter().next();
        let owner = owner.map(|profile| profile.customer);
        let addressee = customer_for_address(owner.clone(), &channel.0, from);
        let (customer, is_known) = match message.requester() {
            // Replies go to an address that nothing vouches for, so neither address may lead to its owner's history.
            // This also keeps the users of a web form apart, who all have the form's address in `From`.
            Some(reply_to) => unverified_contact(state, tenant, channel, &format!("{from},{reply_to}")).await?,
            None if !message.source().is_verified() => unverified_contact(state, tenant, channel, from).await?,
            None => (addressee.clone(), owner.is_some()),
        };
        let (address, source) = match message.requester() {
            Some(reply_to) => (reply_to, VerificationSource::ReplyTo),
            None => (from.as_str(), message.source()),
        };
        let update = |address: &str, source| ContactUpdate::Address {
            channel: channel.clone(),
            address: address.to_owned(),
            theirs: true,
            source,
        };
        let mut new_addresses = Vec::new();
        if !is_known && !address.is_empty() {
            new_addresses.push(update(address, source));
            // Erasure and legal holds find the contact by either address. Neither is verified for this contact.
            if message.requester().is_some() && is_external_address(state, tenant, account, from).await? {
                new_addresses.push(update(from, VerificationSource::FromHeader));
            }
        }
        let mut claim = message.claim.clone();
        if let Some(claim) = &mut claim {
            claim.owner = owner.is_some().then_some(addressee);
        }
        Ok(Self {
            customer,
            new_addresses,
            owner,
            claim,
        })
    }

    /// Returns the contact whose consent an opt-out from this sender withdraws, if any.
    ///
    /// An unverified message speaks for the address's owner only if it answers one of the owner's conversations, as the
    /// unsubscribe link of a campaign does.
    pub(super) async fn consenting_contact(
        &self,
        state: &AppState,
        tenant: TenantId,
        message: &InboundMessage,
    ) -> Result<Option<CustomerId>, Problem> {
        if message.source().is_verified() {
            return Ok(Some(self.owner.as_ref().unwrap_or(&self.customer).clone()));
        }
        let Some(thread) = message.thread else {
            return Ok(None);
        };
        let view = state.query(tenant, query::Conversation(thread)).await?;
        let addressee = self.claim.as_ref().and_then(|claim| claim.owner.as_ref());
        let is_theirs = view.is_some_and(|view| addressee == Some(&view.customer));
        Ok(self.owner.clone().filter(|_| is_theirs))
    }
}

/// Returns whether a contact can have `address`. Web forms often send from the mailbox's own address.
async fn is_external_address(
    state: &AppState,
    tenant: TenantId,
    account: &str,
    address: &str,
) -> Result<bool, Problem> {
    let account: Option<ChannelAccount> = state.resource(tenant, account).await?;
    let mailbox = account.and_then(|account| account.email);
    let is_own = mailbox.is_some_and(|mailbox| mailbox.address.to_lowercase() == split_plus_address(address).0);
    Ok(!is_own && (1..=ADDRESS_MAX_BYTES).contains(&address.len()))
}
