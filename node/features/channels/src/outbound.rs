//! Outbound delivery for one channel account: finds the recipients of a message, sends it through the account's driver, and records
//! the result in the log.

mod devices;
mod follow_up;
mod limits;
mod parts;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::shards::Lane;
use engine::AppState;
use engine::actors::leader_context::LeaderContext;
use engine::message_text::{template_of, text_and_choices};
use engine::query::LastChatMessage;
use messaging::outbound::{FileDelivery, LastInbound, Message, OutboundFile, Part, PartContent};
use parking_lot::Mutex;
use policy::resources::{ChannelAccount, Resource, Secret};
use protocol::attribute::origin::for_rules;
use protocol::conversation::{EntryContent, Party, TranscriptEntry};
use protocol::frames::Text;
use routing::command::{Author, Command, Value};
use routing::conversation::channels::{
    AUTOMATIC, ChannelAddress, DeliveryState, DeliveryStatus, SUBJECT, SentMessage, UNCONFIRMED, provider_id,
};
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::conversation::rich::RichMessage;
use routing::event::{ConversationView, EntryKind};
use routing::ids::{FileId, TenantId};
use routing::state::Tenant;
use runtime::metrics;
use runtime::problem::Problem;
use serde::Deserialize;
use text::markdown;
use webhooks::pages::FeedCache;
use webhooks::{DeliveryOutcome, OutboundEvent};

use self::devices::DeviceAttempts;
use self::follow_up::Undecided;
pub(crate) use self::follow_up::{contact_address, continuity_account, reply_address, uses_contact_address};
use self::limits::SendingGuard;
use self::parts::PartSender;
use crate::channel::{Capabilities, SendResult};
use crate::email::outgoing;
use crate::inbound::last_inbound;
use crate::message::OutboundMessage;
use crate::messaging::health::{ACCOUNT_ERROR, Observation, SENDING_DELAYED};
use crate::messaging::state::{AccountStore, PartialSend};
use crate::registry::{self, ActiveChannel};
use crate::{Account, entries_after};

/// The timeout of one attempt to record a delivery result in the log.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between attempts to record a delivery result.
const RECORD_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The lifetime of an attachment's download link, in seconds.
const FILE_LINK_TTL_S: u64 = 7 * 24 * 3_600;

/// How long to retry delivery to an external participant (a third party in the conversation) or a deferred recipient.
/// The first failure after this time is final, because retries block the conversation's later messages.
const RECIPIENT_RETRY_WINDOW: Duration = Duration::from_secs(600);
/// The customer name shown to third parties in a conversation when the real name is unknown or looks like an email
/// address or phone number.
const FALLBACK_SENDER_NAME: &str = "Customer";

/// A sender that delivers the outbound messages of one channel account and records the results.
pub struct ChannelSender {
    state: AppState,
    leader: Arc<LeaderContext>,
    pages: Arc<FeedCache>,
    tenant: TenantId,
    name: String,
    /// The name of the account's channel, which selects a sticker's IDs.
    channel: String,
    pub(crate) store: AccountStore,
    capabilities: Capabilities,
    is_mailbox: bool,
    /// Whether any account of the tenant emails unread chat replies.
    has_continuity: bool,
    /// The sending limits, if the account sends to phone numbers.
    guard: Option<SendingGuard>,
    /// The channel to send with, or an error if the account's settings or secrets are invalid. In that case, every
    /// message fails with this error.
    pub(crate) active: Result<ActiveChannel, String>,
    /// The delivery state of each message that has not yet reached all of its recipients, keyed by event number and
    /// recipient. It keeps retries from sending duplicates.
    tried: Mutex<HashMap<(u64, ChannelAddress), SendAttempt>>,
    device_attempts: DeviceAttempts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SendAttempt {
    Done,
    Since(Instant),
}

/// The body of a feed event about a transcript entry.
#[derive(Deserialize)]
struct EventPayload {
    data: TranscriptEntry,
}

/// A failed attempt that is safe to repeat.
struct RetryableError {
    reason: String,
    /// The minimum delay before the next attempt, in milliseconds.
    retry_after_ms: u64,
    is_recipient_deferred: bool,
}

impl ChannelSender {
    /// Creates the sender for the channel account `name`.
    ///
    /// # Errors
    /// Returns an error if the account's secrets or the tenant's other accounts cannot be read.
    pub(crate) fn new(
        state: AppState,
        leader: Arc<LeaderContext>,
        pages: Arc<FeedCache>,
        tenant: TenantId,
        name: &str,
        settings: ChannelAccount,
        is_new_workspace: bool,
    ) -> anyhow::Result<Self> {
        let account = Account::read(&state.egress, name, settings, |secret| pages.resource::<Secret>(secret))?
            .on_node(&state, tenant);
        let active = ActiveChannel::build(&account).map_err(|why| {
            tracing::warn!(%tenant, channel = name, why, "the channel account is misconfigured, so its messages fail");
            format!("the channel account `{name}` is misconfigured: {why}")
        });
        let mut capabilities = registry::capabilities(&account.settings);
        let mut accounts = Vec::new();
        if capabilities.email_continuity || capabilities.is_notification_only() {
            let names: Vec<String> = {
                let state = leader.state.read();
                let all = state.tenant(tenant).into_iter();
                let all = all.flat_map(|tenant| tenant.resources(ChannelAccount::KIND, ""));
                all.map(|(resource, _)| resource.name.clone()).collect()
            };
            for name in names {
                let account: Option<ChannelAccount> = pages.resource(&name)?;
                accounts.extend(account.map(|account| (name, account)));
            }
        }
        let continuity = continuity_account(&accounts, is_new_workspace);
        capabilities.email_continuity = continuity == Some(name);
        Ok(Self {
            store: AccountStore::new(&state, tenant, name),
            channel: account.settings.channel.clone(),
            state,
            leader,
            pages,
            tenant,
            name: name.to_owned(),
            guard: SendingGuard::of(&account.settings, &capabilities),
            capabilities,
            is_mailbox: account.settings.email.is_some(),
            has_continuity: continuity.is_some(),
            active,
            tried: Mutex::default(),
            device_attempts: DeviceAttempts::default(),
        })
    }

    /// Returns whether a message whose outcome is unknown can safely be sent again.
    pub fn is_idempotent(&self) -> bool {
        self.active.is_ok() && self.capabilities.idempotent
    }

    /// Returns whether this account may have to send something for a feed event.
    pub fn wants(&self, event: &OutboundEvent) -> bool {
        !matches!(self.outbound_messages(event), Ok(messages) if messages.is_empty())
    }

    /// Returns the messages that this account must send for a feed event, one per recipient. The customer's message
    /// comes first.
    fn outbound_messages(&self, event: &OutboundEvent) -> Result<Vec<OutboundMessage>, Undecided> {
        // A note is sent only if it is in the outbox, as the text of an email in a side conversation.
        let is_note = self.is_mailbox && event.kind == "conversation.note";
        if !is_note && !matches!(event.kind.as_str(), "conversation.message" | "conversation.file") {
            return Ok(Vec::new());
        }
        let Ok(EventPayload { data: entry }) = serde_json::from_slice(&event.body) else {
            return Ok(Vec::new());
        };
        let (author, mut content, file) = match entry.content {
            EntryContent::Message { author, body } => {
                let content = self.content_of(&body, &author);
                (author, content, None)
            }
            EntryContent::Note { body, .. } => (Party::System, self.content_of(&body, &Party::System), None),
            EntryContent::File {
                author,
                file,
                name,
                media_type,
                bytes,
                private: false,
                ..
            } if name != ORIGINAL_EMAIL => {
                let content = Message {
                    file: Some(OutboundFile {
                        name,
                        media_type,
                        bytes,
                        ..OutboundFile::default()
                    }),
                    ..Message::default()
                };
                (author, content, Some(file))
            }
            _ => return Ok(Vec::new()),
        };
        // What third parties write is for staff only.
        if matches!(author, Party::ThirdParty { .. }) {
            return Ok(Vec::new());
        }
        let salt = self.state.backend.entry_salt(event.at_ms);
        let may_follow_up = self.capabilities.email_continuity && !matches!(author, Party::Customer | Party::System);
        let stored = match may_follow_up {
            true => self.stored_address(entry.conversation),
            false => Ok(None),
        };
        let state = self.leader.state.read();
        let Some(tenant) = state.tenant(self.tenant) else {
            return Ok(Vec::new());
        };
        let Some(view) = tenant.conversation(entry.conversation) else {
            let missing_at_ms = state.at_ms();
            drop(state);
            return self.check_evicted(event, missing_at_ms).map(|()| Vec::new());
        };
        // Do not forward automatic replies, which could trigger more of them in a loop.
        let is_forwardable = !is_note && !tenant.is_automatic_reply(entry.conversation, entry.seq);
        let is_automatic = match &author {
            Party::Agent { agent } => tenant.agent(*agent).is_some_and(|view| view.settings.is_bot()),
            author => *author == Party::System && !is_note,
        };
        let began_so = (view.attributes.get(AUTOMATIC)).is_some_and(|why| *why != Value::Bool(false));
        // Answering an automatic message automatically could loop forever.
        let is_deleted = content.text == routing::event::DELETED;
        let is_for_customer = !is_deleted && author != Party::Customer && is_forwardable && !(is_automatic && began_so);
        let route = tenant.route(entry.conversation, entry.seq);
        let customer = match route {
            DeliveryState::Unsent(to) => Some(to.clone()),
            DeliveryState::Untracked if is_for_customer => match tenant.reach(entry.conversation) {
                Some(reach) => Some(reach.clone()),
                None if is_automatic => None,
                None => self.follow_up_address(tenant, &view, entry.seq, event, stored)?,
            },
            DeliveryState::Untracked | DeliveryState::Settled => None,
        };
        let read_until = (route == DeliveryState::Untracked && !is_automatic).then(|| follow_up::read_until(&view));
        let beside = (view.features.external_participants.iter())
            .filter(|external| is_forwardable && !is_automatic && external.since < entry.seq)
            .filter(|external| !matches!(&author, Party::External { name } if *name == external.name))
            .map(|external| (Some(external.name.clone()), external.reach.clone()));
        let all = customer.map(|reach| (None, reach)).into_iter().chain(beside);
        // Prefix forwarded messages with the author's name, so that they do not appear to come from the business.
        let speaker = match &author {
            Party::External { name } => Some(name.clone()),
            Party::Customer => Some(self.name_for_others(tenant, &view)),
            _ => None,
        };
        if let Some(speaker) = speaker {
            content.text = format!("{speaker}: {}", content.plain_text());
            content.is_markdown = false;
        }
        Ok(all
            .filter(|(_, reach)| *reach.account == *self.name)
            .map(|(external, to)| OutboundMessage {
                conversation: entry.conversation,
                seq: entry.seq,
                salt,
                to,
                content: content.clone(),
                file,
                is_automatic,
                is_unsolicited: entry.seq == 1,
                read_until: read_until.filter(|_| external.is_none()),
                external,
                attributes: BTreeMap::new(),
                push_subscription: None,
                last_inbound: None,
                email: None,
            })
            .collect())
    }

    fn content_of(&self, body: &Text, author: &Party) -> Message {
        let is_markdown = body.media_type == markdown::MEDIA_TYPE;
        let (text, choices) = match is_markdown {
            true => (body.text.clone(), Vec::new()),
            false => text_and_choices(body),
        };
        let mut rich = RichMessage::of(&body.media_type, &body.text).unwrap_or_default();
        Message {
            text,
            is_markdown,
            choices,
            place: rich.place,
            // A sticker carries no sender name, so the customer's would appear to come from the business.
            sticker: rich
                .sticker
                .remove(&self.channel)
                .filter(|_| *author != Party::Customer),
            file: None,
            template: template_of(body).filter(|_| self.capabilities.templates),
        }
    }

    /// Returns the customer's name as shown to external participants. A name that looks like an email address or phone
    /// number is hidden.
    fn name_for_others(&self, tenant: &Tenant, view: &ConversationView) -> String {
        let is_address = |name: &String| {
            let reach = tenant.reach(view.conversation);
            let is_number = !name.chars().any(char::is_alphabetic);
            is_number || name.contains('@') || reach.is_some_and(|reach| *reach.address == **name)
        };
        let name = word(view, "name").filter(|name| !is_address(name));
        name.unwrap_or_else(|| FALLBACK_SENDER_NAME.to_owned())
    }

    /// Sends a feed event to each recipient that has not received it yet, and records the delivery results in the
    /// replicated log.
    pub async fn send(&self, event: Arc<OutboundEvent>) -> DeliveryOutcome {
        let number = event.number;
        let all = match self.load_messages(&event).await {
            Ok(all) => all,
            Err(why) => return DeliveryOutcome::Rejected(why),
        };
        let mut held = None;
        for going in &all {
            let this = (number, going.to.clone());
            let tried = self.tried.lock().get(&this).copied();
            // A previous leader may have sent the customer's copy and failed before sending the others.
            let has_it = all.len() > 1 && going.external.is_none() && self.is_taken(going);
            if tried == Some(SendAttempt::Done) || has_it {
                continue;
            }
            let since = match tried {
                Some(SendAttempt::Since(since)) => since,
                _ => Instant::now(),
            };
            let result = self.send_to(going).await;
            let is_limited =
                going.external.is_some() || result.as_ref().is_err_and(|error| error.is_recipient_deferred);
            let now = match result {
                Ok(()) => SendAttempt::Done,
                Err(error) if is_limited && since.elapsed() > RECIPIENT_RETRY_WINDOW => {
                    self.settle(going, DeliveryStatus::Failed(error.reason)).await;
                    SendAttempt::Done
                }
                // The failure may be specific to this recipient, so do not mark the whole account as unavailable.
                Err(error) if is_limited || self.capabilities.is_notification_only() => {
                    held = Some(error.reason);
                    SendAttempt::Since(since)
                }
                Err(error) => return DeliveryOutcome::Unavailable(error.reason, error.retry_after_ms),
            };
            self.tried.lock().insert(this, now);
        }
        if let Some(why) = held {
            return DeliveryOutcome::Rejected(why);
        }
        self.tried.lock().retain(|(done, _), _| *done != number);
        DeliveryOutcome::Delivered
    }

    /// Sends a message to one recipient and records the result. Returns an error if the attempt should be retried.
    async fn send_to(&self, going: &OutboundMessage) -> Result<(), RetryableError> {
        let mut progress = self.partial_send(going).unwrap_or_default();
        let result = match &self.active {
            Ok(active) => match self.prepare(active, going).await {
                // Another email carries this entry, and reports its own result.
                Ok((_, parts)) if parts.is_empty() => return Ok(()),
                Ok((message, parts)) if self.capabilities.is_notification_only() => {
                    self.notify_devices(&*active.channel, &message, &parts[0]).await
                }
                Ok((message, parts)) => {
                    let sender = PartSender {
                        channel: &*active.channel,
                        store: &self.store,
                        is_idempotent: self.capabilities.idempotent,
                    };
                    let record_part = |id| self.record_status(going, DeliveryStatus::PartAccepted(id));
                    sender.send(&message, &parts, &mut progress, record_part).await
                }
                Err(result) => result,
            },
            Err(why) => SendResult::Rejected(why.clone()),
        };
        metrics::channel_sent(result.label());
        let is_accepted = matches!(result, SendResult::Accepted(_));
        match &result {
            SendResult::AccountError(reason) => self.observe(Observation::Problem(ACCOUNT_ERROR, reason)).await,
            SendResult::Retry(reason, _) if !self.capabilities.is_notification_only() => {
                self.observe(Observation::Problem(SENDING_DELAYED, reason)).await
            }
            SendResult::Rejected(_) if self.active.is_ok() => {
                self.observe(Observation::Undelivered(going.conversation)).await
            }
            _ => {}
        }
        let status = match parts::mention_progress(result, progress.sent) {
            SendResult::Accepted(id) => DeliveryStatus::Accepted(id.map(|id| provider_id(&self.name, &id))),
            SendResult::PartlyAccepted(refusals) => {
                for refusal in refusals {
                    self.record_status(going, DeliveryStatus::Missed(refusal)).await;
                }
                DeliveryStatus::Accepted(None)
            }
            SendResult::Rejected(why) | SendResult::AccountError(why) | SendResult::AddressGone(why) => {
                DeliveryStatus::Failed(why)
            }
            SendResult::Unknown(why) => DeliveryStatus::Failed(format!("{UNCONFIRMED}{why}")),
            SendResult::Retry(reason, retry_after_ms) => {
                return Err(RetryableError {
                    reason,
                    retry_after_ms,
                    is_recipient_deferred: false,
                });
            }
            SendResult::RecipientDeferred(reason) => {
                return Err(RetryableError {
                    reason,
                    retry_after_ms: 0,
                    is_recipient_deferred: true,
                });
            }
        };
        self.settle(going, status).await;
        if is_accepted {
            self.observe(Observation::Sent).await;
        }
        Ok(())
    }

    async fn observe(&self, observation: Observation<'_>) {
        // A mailbox records its own health.
        if !self.is_mailbox {
            observation.record_as_leader(&self.store, &self.leader).await;
        }
    }

    /// Returns the progress of earlier attempts, if they sent some of the message's parts.
    fn partial_send(&self, message: &OutboundMessage) -> Option<PartialSend> {
        let mut stored = self.store.read_local(&self.leader);
        stored.partial_sends.remove(&parts::key(message))
    }

    /// Records the final status of a message.
    async fn settle(&self, message: &OutboundMessage, status: DeliveryStatus) {
        self.record_status(message, status).await;
        if let Some(guard) = &self.guard {
            guard.settle(message);
        }
        if self.partial_send(message).is_some() {
            parts::forget(&self.store, message).await;
        }
    }

    /// Completes a message, splits it into the parts that the channel accepts, and applies the sending limits. On failure,
    /// returns the `SendResult` to report for this attempt.
    async fn prepare(
        &self,
        active: &ActiveChannel,
        message: &OutboundMessage,
    ) -> Result<(OutboundMessage, Vec<Part>), SendResult> {
        let support = active.channel.content();
        let mut message = message.clone();
        self.add_conversation_state(&mut message);
        if self.is_mailbox {
            message.email = outgoing::prepare(&self.state, self.tenant, &message)
                .await?
                .map(Arc::new);
            let whole = message.email.as_ref().map(|email| Part {
                number: 1,
                count: 1,
                content: PartContent::Text {
                    text: email.text.clone(),
                    choices: Vec::new(),
                },
            });
            return Ok((message, Vec::from_iter(whole)));
        }
        if active.channel.adapter().is_some() {
            let latest = self.last_inbound(&message).await;
            message.last_inbound = latest.map_err(unreadable)?;
        }
        if let (Some(id), Some(file)) = (message.file, &mut message.content.file) {
            let delivery = support.file_delivery(file);
            if delivery != FileDelivery::NameOnly {
                file.url = self.file_url(id).map_err(|why| SendResult::Retry(why, 0))?;
            }
            if delivery == FileDelivery::Content {
                let content = self.file_content(id).await;
                let content = content.map_err(|why| format!("the file could not be read: {why}"));
                file.content = content.map_err(SendResult::Rejected)?.into();
            }
        }
        let parts = message.content.parts(&support, message.seq as u8);
        let parts = parts.map_err(|error| SendResult::Rejected(error.to_string()))?;
        if let Some(guard) = &self.guard {
            let has_written = self.has_written(&message).await.map_err(unreadable)?;
            let cost = guard.cost(&parts);
            guard.admit(&self.store, &message, cost, has_written).await?;
        }
        Ok((message, parts))
    }

    /// Returns whether the recipient has written to this account, from the address that `message` goes to.
    async fn has_written(&self, message: &OutboundMessage) -> Result<bool, Problem> {
        if message.external.is_some() {
            return Ok(self.last_inbound(message).await?.is_some());
        }
        let latest = self
            .state
            .query(self.tenant, LastChatMessage(message.conversation))
            .await?;
        Ok(latest.is_some_and(|latest| latest.from == message.to))
    }

    /// Returns the recipient's latest message, which opens a service's reply window.
    async fn last_inbound(&self, message: &OutboundMessage) -> Result<Option<LastInbound>, Problem> {
        let Some(participant) = &message.external else {
            return last_inbound(&self.state, self.tenant, message.conversation, &message.to).await;
        };
        let entries = entries_after(&self.state, self.tenant, message.conversation, 0).await?;
        let latest = entries.iter().rfind(|entry| {
            matches!(&entry.kind, EntryKind::Message { author: Author::External { name }, .. } if name == participant)
        });
        Ok(latest.map(|entry| LastInbound {
            at_ms: entry.at_ms,
            reply_context: None,
        }))
    }

    fn add_conversation_state(&self, message: &mut OutboundMessage) {
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant);
        let Some(view) = tenant.and_then(|tenant| tenant.conversation(message.conversation)) else {
            return;
        };
        let names = view.attributes.keys();
        message.attributes = names
            .filter_map(|name| Some((name.clone(), word(&view, name)?)))
            .collect();
        // In a chat, the subject is whatever the visitor typed, and so is the address that the email goes to.
        let is_chat = tenant.is_none_or(|tenant| tenant.reach(message.conversation).is_none());
        if is_chat || view.customer.is_visitor() {
            message.attributes.remove(SUBJECT);
            let subject = verified_word(&view, SUBJECT);
            message
                .attributes
                .extend(subject.map(|subject| (SUBJECT.to_owned(), subject)));
        }
    }

    /// Reads an attachment's content from the shard's storage, or from the object store.
    async fn file_content(&self, file: FileId) -> Result<Vec<u8>, String> {
        if let Ok(Some(content)) = self.pages.file(file) {
            return Ok(content);
        }
        let content = files::routes::read_content(&self.state, self.tenant, file).await;
        content.map_err(|problem| problem.detail)
    }

    /// Returns a signed URL from which a provider or a customer can download a file.
    fn file_url(&self, file: FileId) -> Result<String, String> {
        let keys = self.leader.unsealer();
        let url = files::routes::signed_url(&keys, &self.state.public_url, self.tenant, file, FILE_LINK_TTL_S);
        url.ok_or_else(|| format!("no download link is available yet for the file {file}"))
    }

    /// Marks an event's messages as failed when a crash interrupted sending and it is unknown whether they were sent.
    /// The customer's copy is left unchanged if the provider is known to have accepted it.
    pub async fn record_unknown_outcome(&self, event: &OutboundEvent) {
        let all = self.load_messages(event).await.unwrap_or_else(|why| {
            tracing::error!(tenant = %self.tenant, conversation = event.subject, why, "failed to mark an interrupted message");
            Vec::new()
        });
        for going in all {
            if going.external.is_some() || !self.is_taken(&going) {
                let why = format!("{UNCONFIRMED}sending was interrupted by a node failure");
                self.settle(&going, DeliveryStatus::Failed(why)).await;
            }
        }
    }

    fn is_taken(&self, going: &OutboundMessage) -> bool {
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant);
        tenant.is_some_and(|tenant| tenant.is_taken(going.conversation, going.seq))
    }

    async fn record_status(&self, going: &OutboundMessage, delivery: DeliveryStatus) {
        // A message that has failed is never sent again, so it could no longer be emailed.
        if matches!(delivery, DeliveryStatus::Failed(_)) && self.is_followed_by_email(going) {
            return;
        }
        // Full delivery status is tracked only for the customer. For external participants, only failures are recorded.
        let delivery = match (&going.external, delivery) {
            (None, delivery) => delivery,
            (Some(name), DeliveryStatus::Failed(why)) => DeliveryStatus::Missed(format!("{name}: {why}")),
            (Some(_), _) => return,
        };
        let (conversation, seq) = (going.conversation, going.seq);
        let command = Command::UpdateDelivery {
            sent: SentMessage::Entry { conversation, seq },
            status: delivery.fit(),
        };
        // If leadership ends first, the checkpoint still lists the message and the next leader settles it.
        while !self.leader.ended.is_cancelled() {
            let noted = self
                .leader
                .try_propose(self.tenant, Lane::Decision, &command, RECORD_TIMEOUT);
            match noted.await {
                Ok(Ok(_)) => return,
                // Only the engine can restore the conversation.
                Ok(Err(routing::rejection::Rejection::Evicted { .. })) => {
                    match self.state.backend.command(self.tenant, None, command.clone()).await {
                        Ok(_) | Err(runtime::error::EngineError::Rejected(_)) => return,
                        Err(_) => tokio::time::sleep(RECORD_RETRY_INTERVAL).await,
                    }
                }
                Ok(Err(why)) => {
                    tracing::warn!(%conversation, seq, code = why.code(), "the command to record a delivery status was rejected");
                    return;
                }
                Err(_) => tokio::time::sleep(RECORD_RETRY_INTERVAL).await,
            }
        }
    }
}

fn unreadable(_: Problem) -> SendResult {
    SendResult::RecipientDeferred("the recipient's last message could not be read".to_owned())
}

/// Returns a text attribute that staff or a signed token set.
fn verified_word(view: &ConversationView, name: &str) -> Option<String> {
    match for_rules(&view.attributes, &view.features.automated_attributes)
        .1
        .get(name)
    {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    }
}

fn word(view: &ConversationView, name: &str) -> Option<String> {
    match view.attributes.get(name) {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    }
}
