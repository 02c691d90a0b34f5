//! Asynchronous channels (email, SMS, messaging apps and web push), and the chat widget's API.
//!
//! Each channel driver implements the traits in [`channel`] and is listed in the [`registry`]. Any node can commit an
//! inbound message with [`receive`]. The leader of the tenant's shard sends [`outbound`] messages. [`ChannelsFeature`]
//! installs all of this on a node.
//!
//! # Example
//!
//! Find the conversation that a reply address stands for:
//!
//! ```
//! use channels::email::ids::split_plus_address;
//! use routing::ids::ConversationId;
//!
//! let (mailbox, tag) = split_plus_address("support+0000000000000000000000000000002a@shop.example");
//! assert_eq!(mailbox, "support@shop.example");
//! assert_eq!(tag.map(|tag| tag.conversation), Some(ConversationId(42)));
//! ```
//!
//! # Out of scope
//!
//! This crate is not a mail server or an SMS gateway, and relies on external ones. Live chat connections are in the
//! `gateway` crate, calls are in `voice`, and assignment to agents is in `routing`.

mod challenge;
pub mod channel;
mod continuation;
pub mod delivery;
pub mod email;
mod feature;
pub mod http_provider;
pub mod message;
pub mod outbound;
pub mod recipient;
pub mod registry;
pub mod routes;
mod sender;
#[cfg(test)]
mod tests;
pub mod web_push;
pub mod widget;

pub use self::feature::{ChannelsFeature, Lmtp};

use std::collections::BTreeMap;

use engine::AppState;
use engine::executor::list_resources;
use engine::message_text::RICH;
use engine::query::{self, is_full};
use engine::service::blocklist;
use engine::service::commands::{self, ContinueTarget, Start};
use engine::service::request_key::RequestKey;
use policy::resources::{AutomationAction, AutomationRule, Campaign, ChannelAccount, Resource, Secret};
use policy::rules::RoutingOverrides;
use protocol::access::{Identity, IdentityKind};
use protocol::attribute::Attribute;
use protocol::frames::Text;
use routing::channels::{ChannelAddress, DeliveryStatus, SUBJECT, SentMessage, provider_id};
use routing::command::Command;
use routing::contacts::ContactUpdate;
use routing::event::{Entry, EntryKind, Receipt};
use routing::ids::{Channel, ConversationId, CustomerId, Seq, TenantId};
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES};
use routing::quarantine::QuarantineReason;
use routing::settings::Classification;
use runtime::cache::ResourceCache;
use runtime::egress::Egress;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use serde::Deserialize;

use crate::message::InboundMessage;
use crate::registry::ActiveChannel;
use crate::sender::Sender;

/// Truncates `text` to at most `most` bytes, at a character boundary.
fn truncate(text: &str, most: usize) -> &str {
    &text[..text.floor_char_boundary(most)]
}

/// Commits an inbound message and returns its conversation. Messages are deduplicated by provider ID.
///
/// `account` is the name of the channel account, and `channel` is the channel name that routing rules use.
///
/// # Errors
/// Returns an error if the message was rejected or the outcome is unknown. The provider should redeliver the message,
/// unless the code is `invalid_value`, `too_large` or `blocked`.
pub async fn receive(
    state: &AppState,
    tenant: TenantId,
    (account, channel): (&str, &str),
    message: InboundMessage,
) -> Result<ConversationId, Problem> {
    let Committed {
        identity,
        receipt,
        template,
    } = commit(state, tenant, account, channel, &message).await?;
    let conversation = receipt.conversation.ok_or_else(Problem::internal)?;
    let mut there = match receipt.repeated && !message.files.is_empty() {
        true => attachment_sizes(state, tenant, conversation).await?,
        false => Vec::new(),
    };
    let mut refused = Vec::new();
    for (name, content) in message.files {
        // Each stored file matches only one attachment, because two attachments can have the same size.
        let kept = there.iter().position(|bytes| *bytes == content.len() as u64);
        if kept.map(|at| there.swap_remove(at)).is_some() {
            continue;
        }
        match files::routes::store_attachment(state, &identity, conversation, &name, content).await {
            Ok(()) => {}
            // The text is already committed. Redelivery stores the missing attachments.
            Err(problem) if problem.retry_after_ms.is_some() || problem.status >= 500 => return Err(problem),
            // The conversation closed during the upload, which discarded it.
            Err(problem) if problem.code == "unknown_file" => return Err(problem),
            Err(problem) => {
                let name = truncate(&name, routing::limits::NAME_MAX_BYTES);
                refused.push(format!("(the attachment {name} was not accepted: {})", problem.detail));
                tracing::warn!(%tenant, account, %conversation, why = problem.detail, "failed to store an attachment of an inbound message");
            }
        }
    }
    if let Some(mut notice) = template.filter(|_| !refused.is_empty()) {
        // The notice is a second inbound message, so it is deduplicated and nothing is sent to a forged sender.
        if let Command::ReceiveMessage {
            provider,
            thread,
            is_opt_out,
            body,
            ..
        } = &mut notice
        {
            *provider = provider_id(account, &format!("{} refused attachments", message.id));
            (*thread, *is_opt_out) = (Some(conversation), false);
            *body = Text::plain(truncate(&refused.join("\n"), BODY_MAX_BYTES)).into();
        }
        match state.submit(&identity, RequestKey::own(), notice).await {
            Ok(_) => {}
            Err(problem) if problem.retry_after_ms.is_some() => return Err(problem),
            Err(problem) => {
                tracing::warn!(%tenant, account, %conversation, why = problem.detail, "failed to record a refused attachment");
            }
        }
    }
    Ok(conversation)
}

/// An inbound message whose text is committed.
struct Committed {
    /// The sender, under whose identity the files are stored.
    identity: Identity,
    receipt: Receipt,
    /// A copy of the command, if the message has files that may need a notice.
    template: Option<Command>,
}

/// Commits an inbound message without its files, and adds the sender's address to their contact.
async fn commit(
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
    if message.claim.is_some() && customer.email_address() != Some(author) {
        let author = routing::command::Value::Text(truncate(author, ATTRIBUTE_VALUE_MAX_BYTES).to_owned());
        start.attributes.insert(routing::conditions::SENDER.to_owned(), author);
    }
    // Quarantined email must not use up the budget for labeling by an LLM.
    if message.claim.as_ref().is_none_or(|claim| claim.quarantine.is_none()) {
        start.message = Some(Text::plain(truncate(&message.text, BODY_MAX_BYTES)));
    }
    start.unless = message
        .thread
        .map(ContinueTarget::Thread)
        .or(message.continues_latest.then_some(ContinueTarget::Last));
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
        provider: provider_id(if message.claim.is_some() { "" } else { account }, &message.id),
        thread: message.thread,
        continues_recent: message.continues_latest,
        is_opt_out: stops && !says_more,
        conversation: start.conversation,
        channel,
        customer: customer.clone(),
        attributes: start.attributes,
        classification,
        body: Text::plain(text).into(),
    };
    let template = (!message.files.is_empty()).then(|| command.clone());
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
    Ok(Committed {
        identity,
        receipt,
        template,
    })
}

/// Applies the tenant's routing rules to choose a queue for an inbound message.
///
/// If no rule matches and there is no fallback, uses the first queue that has an agent for the message's channel, or
/// else the first queue. Fails with `no_queue` only if the tenant has no queues.
async fn classify(state: &AppState, identity: &Identity, start: &mut Start) -> Result<Classification, Problem> {
    let unmatched = match state.classify(identity, start, &RoutingOverrides::default()).await {
        Err(problem) if problem.code == "no_queue" => problem,
        classified => return classified,
    };
    let tenant = identity.tenant;
    let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
    let serving = agents.iter().filter(|(_, agent)| agent.capacity.serves(&start.channel));
    let staffed = serving.flat_map(|(_, agent)| agent.queues.keys()).min();
    let queue = *staffed.or(policy.queues.keys().next()).ok_or(unmatched)?;
    tracing::warn!(%tenant, %queue, "no routing rule matches an inbound message and there is no fallback; using this queue");
    let wishes = RoutingOverrides {
        queues: vec![queue],
        ..RoutingOverrides::default()
    };
    state.classify(identity, start, &wishes).await
}

/// Commits the delivery status of an outbound message. `by` names the source of the report.
///
/// Non-retryable errors are ignored, because a receipt may refer to an old message or to one that another system sent.
pub(crate) async fn record_delivery_status(
    state: &AppState,
    (tenant, by): (TenantId, &str),
    sent: SentMessage,
    delivery: DeliveryStatus,
) -> Result<(), Problem> {
    let identity = Identity::operator(tenant, by);
    let command = Command::UpdateDelivery {
        sent,
        status: delivery.fit(),
    };
    match state.submit(&identity, RequestKey::own(), command).await {
        Err(problem) if problem.retry_after_ms.is_none() => Ok(()),
        done => done.map(drop),
    }
}

/// Returns whether an inbound message is itself invalid, so that redelivery cannot succeed. Configuration errors are
/// not permanent, because an administrator can fix them before the next attempt.
pub(crate) fn is_permanent_error(problem: &Problem) -> bool {
    matches!(problem.code, "invalid_value" | "too_large" | "blocked")
}

/// Returns whether a message is an opt-out keyword such as `STOP`. For email, only the subject and the first nonblank
/// line are checked, because quoted text may follow.
fn is_stop_keyword(attributes: &BTreeMap<String, routing::command::Value>, text: &str) -> bool {
    const OPT_OUT_KEYWORDS: [&str; 6] = ["stop", "stopall", "unsubscribe", "stopp", "停止", "配信停止"];
    let is_stop = |text: &str| {
        let said = text.trim().trim_end_matches(['.', '!', '。']).to_lowercase();
        OPT_OUT_KEYWORDS.contains(&said.as_str())
    };
    match attributes.get(SUBJECT) {
        Some(routing::command::Value::Text(subject)) => {
            let first = text.lines().find(|line| !line.trim().is_empty());
            is_stop(subject) || first.is_some_and(is_stop)
        }
        _ => is_stop(text),
    }
}

/// Returns the optional consent field of a rule, or `None` if the rule starts no conversations through `sender`.
fn rule_consent_field(body: &str, sender: &str) -> Option<Option<String>> {
    let rule: AutomationRule = serde_json::from_str(body).ok()?;
    rule.actions.into_iter().find_map(|action| match action {
        AutomationAction::StartConversation {
            account, consent_field, ..
        } if account == sender => Some(consent_field),
        _ => None,
    })
}

/// Withdraws a customer's consent to the outbound campaigns and rules that use the channel account `account`.
///
/// Returns `true` if this stops all of those campaigns for the customer. Returns `false` if there are none, or if one
/// of them has no consent field. In that case, an agent must handle the opt-out.
async fn opt_out(state: &AppState, customer: &Identity, account: &str) -> Result<bool, Problem> {
    let tenant = customer.tenant;
    let IdentityKind::Customer(known) = &customer.who else {
        return Ok(false);
    };
    let rules = list_resources(&*state.backend, tenant, AutomationRule::KIND).await?;
    let all = list_resources(&*state.backend, tenant, Campaign::KIND).await?;
    let all = all.iter().filter_map(|resource| resource.body.as_deref());
    let all = all.filter_map(|said| serde_json::from_str::<Campaign>(said).ok());
    let (fields, others): (Vec<_>, Vec<_>) = all
        .filter(|campaign| campaign.account == account)
        .map(|campaign| campaign.consent_field)
        .chain(
            rules
                .iter()
                .filter_map(|rule| rule_consent_field(rule.body.as_deref()?, account)),
        )
        .partition(Option::is_some);
    if fields.is_empty() {
        return Ok(false);
    }
    let fields = fields
        .into_iter()
        .flatten()
        .map(|field| (field, Some(routing::command::Value::Bool(false))));
    let command = Command::UpdateContacts {
        updates: vec![(known.clone(), ContactUpdate::Fields(fields.collect()))],
        by: customer.principal(),
    };
    state.submit(customer, RequestKey::own(), command).await.map(drop)?;
    Ok(others.is_empty())
}

/// Returns the size in bytes of each file in the conversation's transcript.
async fn attachment_sizes(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Vec<u64>, Problem> {
    let entries = entries_after(state, tenant, conversation, 0).await?;
    let sizes = entries.iter().filter_map(|entry| match entry.kind {
        EntryKind::File { bytes, .. } => Some(bytes),
        _ => None,
    });
    Ok(sizes.collect())
}

/// Returns all transcript entries that follow the entry `after`.
async fn entries_after(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    mut after: Seq,
) -> Result<Vec<Entry>, Problem> {
    let mut found = Vec::new();
    loop {
        let limit = ENTRIES_PAGE_MAX;
        let question = query::Entries {
            conversation,
            after,
            limit,
        };
        let page = state.query(tenant, question).await?;
        let next = page.last().filter(|_| is_full(&page, limit)).map(|last| last.seq);
        found.extend(page);
        match next {
            Some(seq) => after = seq,
            None => return Ok(found),
        }
    }
}

/// Message content that only some channels can display: a location or a sticker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct RichContent {
    /// A location, as `latitude,longitude` in degrees.
    pub place: Option<String>,
    /// The provider-specific IDs of a sticker, by channel name.
    pub sticker: BTreeMap<String, String>,
}

impl RichContent {
    fn of(body: &Text) -> Self {
        let said = (body.media_type == RICH).then(|| serde_json::from_str(&body.text).ok());
        said.flatten().unwrap_or_default()
    }

    /// Returns the latitude and longitude of `place` in degrees, if they are valid.
    pub fn coordinates(&self) -> Option<(f64, f64)> {
        let (latitude, longitude) = self.place.as_ref()?.split_once(',')?;
        let degrees = |text: &str, most: f64| text.trim().parse::<f64>().ok().filter(|given| given.abs() <= most);
        Some((degrees(latitude, 90.0)?, degrees(longitude, 180.0)?))
    }
}

/// A channel account with the values of its secrets.
#[derive(Clone, Debug)]
pub struct Account {
    /// The name of the `channel` resource.
    pub name: String,
    /// The account's settings, as stored in the resource.
    pub settings: ChannelAccount,
    /// The values of the secrets, by resource name.
    pub secrets: BTreeMap<String, String>,
    /// The only hosts to which each secret may be sent, by resource name. An empty or missing list permits any host.
    pub secret_hosts: BTreeMap<String, Vec<String>>,
    /// The client through which a driver must reach every address in the account's settings.
    pub egress: Egress,
    /// The replicated state of an email account, such as its OAuth tokens. See [`Self::on_node`].
    pub store: Option<email::MailboxStore>,
}

impl Account {
    /// Creates an account, and looks up each of its secrets with `find`. Secrets that do not exist are omitted.
    ///
    /// # Errors
    /// Returns the first error that `find` returns.
    pub fn read<E>(
        egress: &Egress,
        name: &str,
        settings: ChannelAccount,
        mut find: impl FnMut(&str) -> Result<Option<Secret>, E>,
    ) -> Result<Self, E> {
        let (mut secrets, mut secret_hosts) = (BTreeMap::new(), BTreeMap::new());
        for secret in settings.secrets() {
            if let Some(found) = find(secret)? {
                secrets.insert(secret.to_owned(), found.value);
                secret_hosts.insert(secret.to_owned(), found.hosts);
            }
        }
        Ok(Self {
            name: name.to_owned(),
            settings,
            secrets,
            secret_hosts,
            egress: egress.clone(),
            store: None,
        })
    }

    /// Creates an account with the tenant's current secrets.
    pub(crate) async fn load(
        state: &AppState,
        tenant: TenantId,
        name: &str,
        settings: ChannelAccount,
    ) -> Result<Self, Problem> {
        let mut secrets = engine::service::reads::load_secrets(state, tenant, settings.secrets()).await?;
        Self::read(&state.egress, name, settings, |secret| Ok(secrets.remove(secret)))
    }

    /// Connects a saved account to its replicated state. Without it, a mailbox cannot use OAuth or record its health.
    #[must_use]
    pub fn on_node(mut self, state: &AppState, tenant: TenantId) -> Self {
        self.store = Some(email::MailboxStore::new(state, tenant, &self.name));
        self
    }

    /// Returns the account's `secret` resource with this name, or `None` if it does not exist.
    pub fn secret_resource(&self, name: &str) -> Option<Secret> {
        Some(Secret {
            value: self.secrets.get(name)?.clone(),
            hosts: self.secret_hosts.get(name).cloned().unwrap_or_default(),
        })
    }

    /// Returns the value of the secret that `driver.secrets` lists under `key`.
    ///
    /// # Errors
    /// Returns an error if `key` is not listed or its secret does not exist.
    pub fn secret(&self, key: &str) -> Result<&str, String> {
        let resource = self.settings.driver.as_ref().and_then(|driver| driver.secrets.get(key));
        let value = resource.and_then(|resource| self.secrets.get(resource));
        value
            .map(String::as_str)
            .ok_or_else(|| format!("the channel account's secret `{key}` was not found"))
    }
}

/// A cache of channel instances, keyed by tenant and account name. It avoids rebuilding a channel for every inbound
/// webhook.
pub type ChannelCache = ResourceCache<ActiveChannel>;
