//! Commits the text and headers of an inbound email.

use engine::AppState;
use engine::service::blocklist;
use engine::service::commands::{self, ContinueTarget, Start};
use engine::service::request_key::RequestKey;
use protocol::access::{Identity, IdentityKind};
use protocol::attribute::Attribute;
use protocol::frames::Text;
use routing::command::Command;
use routing::conversation::channels::{ChannelAddress, provider_id};
use routing::conversation::quarantine::QuarantineReason;
use routing::event::Receipt;
use routing::ids::{Channel, CustomerId, TenantId};
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES};
use routing::trust::Trust;
use runtime::problem::Problem;

use super::sender::Sender;
use crate::inbound::intake::{classify, is_stop_keyword, opt_out};
use crate::message::InboundMessage;
use crate::truncate;

/// An inbound email whose text is committed.
pub(super) struct Committed {
    /// The sender, under whose identity the files are stored.
    pub identity: Identity,
    pub receipt: Receipt,
}

/// Commits an inbound email without its files, and adds the sender's address to their contact.
pub(super) async fn commit(
    state: &AppState,
    tenant: TenantId,
    account: &str,
    channel: &str,
    message: &InboundMessage,
) -> Result<Committed, Problem> {
    files::routes::ensure_link_key(state, tenant).await?;
    let channel = Channel(channel.to_owned());
    let address = message.from.clone();
    let sender = Sender::of(state, tenant, (account, &channel), message).await?;
    let customer = sender.customer.clone();
    let identity = Identity::for_customer(tenant, customer.clone());
    // A blocked contact must not get through by adding `Reply-To` or by omitting authentication.
    let claimant = CustomerId::of_unverified_address(&channel.0, &address);
    let contacts = [&customer, sender.owner.as_ref().unwrap_or(&customer), &claimant];
    let reports_block = message
        .claim
        .as_ref()
        .is_some_and(|claim| claim.quarantine == Some(QuarantineReason::Blocked));
    for contact in contacts {
        let origin = blocklist::Sender {
            customer: Some(contact),
            channel_address: Some(&address),
            ip: None,
        };
        if !reports_block {
            state.check_sender(tenant, origin).await?;
        }
    }
    let mut attributes = message.attributes.clone();
    let name = (message.name.as_deref().or(message.requester())).unwrap_or(&address);
    attributes.insert(
        "name".to_owned(),
        Attribute::Text(truncate(name, ATTRIBUTE_VALUE_MAX_BYTES).to_owned()),
    );
    let mut start = Start::new(&identity, customer.clone(), channel.clone(), attributes, None)?;
    let author = message.requester().unwrap_or(&address);
    if customer.email_address() != Some(author) {
        let author = routing::command::Value::Text(truncate(author, ATTRIBUTE_VALUE_MAX_BYTES).to_owned());
        start.attributes.insert(routing::conditions::SENDER.to_owned(), author);
        start.trust.set(routing::conditions::SENDER, Trust::Unverified);
    }
    // Quarantined email must not use up the budget for labeling by an LLM.
    if message.claim.as_ref().is_none_or(|claim| claim.quarantine.is_none()) {
        start.message = Some(Text::plain(truncate(&message.text, BODY_MAX_BYTES)));
    }
    start.unless = message.thread.map(ContinueTarget::Thread);
    let classification = classify(state, &identity, &mut start).await?;
    let text = match message.text.trim() {
        "" => "–",
        text => truncate(text, BODY_MAX_BYTES),
    };
    let from = ChannelAddress {
        account: account.into(),
        address: address.as_str().into(),
    };
    // Process an opt-out before committing the message, so that a failure leads to redelivery.
    let mut stops = false;
    if is_stop_keyword(&start.attributes, &message.text)
        && let Some(contact) = sender.consenting_contact(state, tenant, message).await?
    {
        let who = IdentityKind::Customer(contact);
        stops = opt_out(
            state,
            &Identity {
                who,
                ..identity.clone()
            },
            account,
        )
        .await?;
    }
    let says_more = message.text.trim().lines().count() > 1;
    let command = Command::ReceiveMessage {
        from,
        claim: sender.claim,
        // An email has the same ID in every mailbox that it was sent to.
        provider: provider_id("", &message.id),
        thread: message.thread,
        continues_recent: false,
        is_opt_out: stops && !says_more,
        conversation: start.conversation,
        channel,
        customer: customer.clone(),
        attributes: start.attributes,
        classification,
        body: Text::plain(text).into(),
        chat: None,
    };
    let RequestKey { instance, number } = RequestKey::own();
    let key = Some(identity.key(instance, number));
    let receipt = commands::submit(&*state.backend, &identity, key, command).await?;
    if !sender.new_addresses.is_empty() {
        let by = identity.principal();
        let updates = sender.new_addresses.into_iter();
        let news = updates.map(|update| (customer.clone(), update)).collect();
        let learnt = state
            .submit(
                &identity,
                RequestKey::own(),
                Command::UpdateContacts { updates: news, by },
            )
            .await;
        if let Err(problem) = learnt {
            tracing::debug!(%tenant, account, why = problem.detail, "failed to add the sender's address to the contact; retrying with the next message");
        }
    }
    Ok(Committed { identity, receipt })
}
