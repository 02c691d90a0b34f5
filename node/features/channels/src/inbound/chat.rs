//! Stores a customer's message, or another event in a chat.

use std::collections::BTreeSet;

use engine::query::EvictedChats;
use engine::service::commands::{self, ContinueTarget, Start};
use engine::service::request_key::RequestKey;
use messaging::inbound::ChatEvent;
use protocol::attribute::{Attribute, Attributes};
use protocol::frames::Text;
use protocol::messaging::{ChatAction, ChatDetails, ChatMessage, ChatSegment, NoticeKind, Referral};
use routing::command::Command;
use routing::conversation::channels::{ProviderId, provider_id};
use routing::conversation::chat::{
    ChatEventKind, ChatInput, ChatSummary, REFERRAL_ATTRIBUTES, REPLY_DEADLINE, RecordChatEvent, ResolvedStart,
};
use routing::event::{EntryKind, Receipt};
use routing::ids::{Channel, ConversationId, FileId, Seq};
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES, EVENT_FILES_MAX, REPLY_CONTEXT_MAX_BYTES};
use routing::platform::contacts::NAME;
use runtime::clock::{new_id, now_ms};
use runtime::metrics;
use runtime::problem::Problem;

use super::contact::Contact;
use super::intake::{classify, is_stop_keyword, opt_out};
use super::{Outcome, Receiver, find_chat, names, redaction, segments};
use crate::messaging::health;
use crate::{entries_after, truncate};

/// The delay in milliseconds up to which the time of a message's entry stands for the service's timestamp.
const PROMPT_DELIVERY_MS: u64 = 60_000;
/// The suffix that turns the ID of a message into the ID of its continuation.
const CONTINUATION: &str = "#more";
/// The least time in which a person deletes a message, in milliseconds. A deletion cannot overtake a quicker delivery.
const DELETION_DELAY_MIN_MS: u64 = 1_000;
/// The number of entries before a late message that are searched for its deletion.
const OVERTAKING_ENTRIES_MAX: u64 = 64;

/// Stores an event. A text that is too long for one entry continues in further messages.
pub(super) async fn store(receiver: Receiver<'_>, mut event: ChatEvent) -> Result<Outcome, Problem> {
    let mut overflow = match &mut event.action {
        ChatAction::Message { message } => split_overflow(&mut message.text),
        _ => String::new(),
    };
    let outcome = Box::pin(store_one(receiver, event.clone())).await?;
    while !overflow.is_empty() {
        let rest = split_overflow(&mut overflow);
        let message = ChatMessage::text(std::mem::replace(&mut overflow, rest));
        event.id += CONTINUATION;
        event.action = ChatAction::Message { message };
        Box::pin(store_one(receiver, event.clone())).await?;
    }
    Ok(outcome)
}

/// Removes and returns the end of `text` that does not fit in an entry.
fn split_overflow(text: &mut String) -> String {
    text.split_off(text.floor_char_boundary(BODY_MAX_BYTES))
}

async fn store_one(receiver: Receiver<'_>, event: ChatEvent) -> Result<Outcome, Problem> {
    let mut contact = Contact::find(receiver, &event.chat, is_address_change(&event.action)).await?;
    // What the business sent stays on record, and a blocked customer can still have a message deleted.
    let is_exempt = matches!(event.action, ChatAction::Echo { .. } | ChatAction::Deletion { .. });
    if !is_exempt && contact.is_blocked().await? {
        return Ok(Outcome::Blocked);
    }
    let provider = provider_id(receiver.account, &event.id);
    contact.follow_conversation(provider).await?;
    let name = names::clean(event.chat.name.as_deref()).or_else(|| contact.provided_name());
    let incoming = Incoming {
        receiver,
        provider,
        contact,
        name,
        event,
    };
    let receipt = match &incoming.event.action {
        ChatAction::Message { message } => {
            let result = incoming.commit_message(message).await;
            metrics::channel_received(result.is_ok());
            Some(result?)
        }
        _ => incoming.commit_event().await?,
    };
    health::record_inbound(receiver.state, receiver.tenant, receiver.account).await;
    let Some(receipt) = receipt else {
        if incoming.target().is_some() {
            let detail = "a reaction, edit or deletion was skipped, because no conversation with its chat was found";
            health::record_problem(
                receiver.state,
                receiver.tenant,
                receiver.account,
                "unmatched_event",
                detail,
            )
            .await;
        }
        return Ok(Outcome::Unmatched);
    };
    // A redelivery comes here too, in case the first attempt ended before this step.
    if let Some(next) = incoming.follow_up(&receipt).await? {
        Box::pin(store_one(receiver, next)).await?;
    }
    if receipt.repeated {
        return Ok(Outcome::Duplicate);
    }
    if let (None, Some(conversation)) = (&incoming.name, receipt.conversation) {
        names::fetch_later(receiver, incoming.contact.address(), conversation);
    }
    Ok(Outcome::Stored)
}

/// An event whose contact is known.
struct Incoming<'a> {
    receiver: Receiver<'a>,
    provider: ProviderId,
    contact: Contact<'a>,
    /// The name of the customer or group, unless it must still be fetched.
    name: Option<String>,
    event: ChatEvent,
}

impl Incoming<'_> {
    async fn commit_message(&self, message: &ChatMessage) -> Result<Receipt, Problem> {
        let Receiver {
            state,
            tenant,
            account,
            active,
        } = self.receiver;
        files::routes::ensure_link_key(state, tenant).await?;
        let text = message.to_plain_text();
        let body = Text::plain(if text.is_empty() {
            "–"
        } else {
            truncate(&text, BODY_MAX_BYTES)
        });
        let mut attributes = self.attributes();
        let arrived_ms = now_ms();
        let sent_ms = self.event.at_ms.map_or(arrived_ms, |at_ms| at_ms.min(arrived_ms));
        if let Some(hours) = active.config.capabilities().reply_window_hours {
            let until_ms = sent_ms + u64::from(hours) * 3_600_000;
            attributes.insert(REPLY_DEADLINE.to_owned(), Attribute::Number(until_ms.cast_signed()));
        }
        let mut start = self.start(attributes)?;
        (start.message, start.unless) = (Some(body.clone()), Some(ContinueTarget::Last));
        let identity = self.contact.identity();
        let classification = classify(state, &identity, &mut start).await?;
        self.contact.save().await?;
        // Process an opt-out before committing the message, so that a failure leads to redelivery.
        let is_opt_out = is_stop_keyword(&start.attributes, &text) && opt_out(state, &identity, account).await?;
        let mut input = self.input(self.event.action.clone()).await;
        // Most messages are plain text, for which a second entry would only repeat the first.
        let is_plain = *message == ChatMessage::text(message.text.as_str()) && self.event.chat.member.is_none();
        if is_plain && arrived_ms - sent_ms <= PROMPT_DELIVERY_MS {
            input.details = None;
        }
        self.submit(Command::ReceiveMessage {
            from: self.contact.reach(),
            claim: None,
            provider: self.provider,
            thread: None,
            continues_recent: true,
            is_opt_out,
            conversation: start.conversation,
            channel: start.channel,
            customer: start.customer,
            attributes: start.attributes,
            classification,
            body: body.into(),
            chat: Some(Box::new(input)),
        })
        .await
    }

    /// Returns the event that must be stored as a consequence of this one.
    async fn follow_up(&self, receipt: &Receipt) -> Result<Option<ChatEvent>, Problem> {
        let Some(conversation) = receipt.conversation else {
            return Ok(None);
        };
        let target = match (&self.event.action, receipt.seq) {
            (
                ChatAction::Message {
                    message: ChatMessage {
                        segment: Some(segment), ..
                    },
                },
                _,
            ) => {
                return self.completed_message(conversation, *segment).await;
            }
            (ChatAction::Message { .. }, Some(seq)) if self.was_deleted_before(conversation, seq).await? => {
                self.event.id.clone()
            }
            (ChatAction::Deletion { target }, _) if self.has_continuation(target).await? => {
                format!("{target}{CONTINUATION}")
            }
            _ => return Ok(None),
        };
        Ok(Some(ChatEvent {
            id: format!("{target}#deleted"),
            action: ChatAction::Deletion { target },
            ..self.event.clone()
        }))
    }

    async fn has_continuation(&self, message_id: &str) -> Result<bool, Problem> {
        let next = provider_id(self.receiver.account, &format!("{message_id}{CONTINUATION}"));
        let query = self.contact.chat_query(Some(next), EvictedChats::Excluded);
        let chat = find_chat(self.receiver.state, self.receiver.tenant, query).await?;
        Ok(chat.is_some_and(|chat| chat.target.is_some()))
    }

    /// Returns whether the deletion of this message, which is the entry `seq`, arrived before the message.
    async fn was_deleted_before(&self, conversation: ConversationId, seq: Seq) -> Result<bool, Problem> {
        if self
            .event
            .at_ms
            .is_none_or(|at_ms| now_ms().saturating_sub(at_ms) < DELETION_DELAY_MIN_MS)
        {
            return Ok(false);
        }
        let after = seq.saturating_sub(OVERTAKING_ENTRIES_MAX);
        let entries = match entries_after(self.receiver.state, self.receiver.tenant, conversation, after).await {
            // A message must not depend on the archive.
            Err(problem) if problem.code.starts_with("archive_") => return Ok(false),
            entries => entries?,
        };
        let deletion = ChatAction::Deletion {
            target: self.event.id.trim_end_matches(CONTINUATION).to_owned(),
        };
        Ok(entries.iter().any(|entry| match &entry.kind {
            EntryKind::ChannelEvent(event) if event.target.is_none() => {
                ChatDetails::decode(&event.details).action == deletion
            }
            _ => false,
        }))
    }

    /// Returns the long SMS that `segment` belongs to, if all its segments are stored.
    async fn completed_message(
        &self,
        conversation: ConversationId,
        segment: ChatSegment,
    ) -> Result<Option<ChatEvent>, Problem> {
        let entries = entries_after(self.receiver.state, self.receiver.tenant, conversation, 0).await?;
        Ok(segments::join(&entries, segment).map(|(seq, text)| ChatEvent {
            // Concurrent segments derive the same ID, so the message is stored once.
            id: format!("joined:{conversation}:{seq}"),
            action: ChatAction::Message {
                message: ChatMessage::text(format!("[Joined from {} parts] {text}", segment.count)),
            },
            ..self.event.clone()
        }))
    }

    /// Commits an event that is not a customer's message. Returns `None` if there is no conversation for it.
    async fn commit_event(&self) -> Result<Option<Receipt>, Problem> {
        let Receiver {
            state, tenant, account, ..
        } = self.receiver;
        let mut action = self.event.action.clone();
        let (mut kind, target) = match action {
            ChatAction::Echo { .. } => (ChatEventKind::Echo, None),
            ChatAction::Referral { .. } => (ChatEventKind::Referral, None),
            _ => (ChatEventKind::Other, self.target()),
        };
        if kind == ChatEventKind::Echo {
            // The state drops the echo of our own message, once it knows that message's ID.
            let query = self.contact.chat_query(Some(self.provider), EvictedChats::Excluded);
            self.receiver.find_after_sending(query).await?;
        }
        // An edit or a deletion that missed its message would leave the old content in place.
        let evicted = match action {
            ChatAction::Edit { .. } | ChatAction::Deletion { .. } => EvictedChats::Required,
            _ => EvictedChats::IfReadable,
        };
        let chat = find_chat(state, tenant, self.contact.chat_query(target, evicted)).await?;
        // After a merge of contacts, the conversation may be with another chat than the one that has moved.
        let reach = chat.as_ref().and_then(|chat| chat.reach.as_ref());
        if is_address_change(&action) && reach.is_some_and(|reach| self.contact.has_address(&reach.address)) {
            kind = ChatEventKind::AddressChange;
        }
        let mut start = self.start(self.attributes())?;
        let fallback = match kind {
            ChatEventKind::Other if chat.is_none() => return Ok(None),
            ChatEventKind::Other | ChatEventKind::AddressChange => None,
            ChatEventKind::Echo | ChatEventKind::Referral => {
                let classification = classify(state, &self.contact.identity(), &mut start).await?;
                Some(ResolvedStart {
                    conversation: start.conversation,
                    channel: start.channel,
                    classification,
                })
            }
        };
        if let (ChatAction::Edit { message, .. }, Some(chat)) = (&mut action, &chat) {
            self.drop_unchanged_media(message, chat).await?;
        }
        self.contact.save().await?;
        let request = RecordChatEvent {
            from: self.contact.reach(),
            provider: self.provider,
            customer: start.customer,
            conversation: chat.as_ref().map(|chat| chat.conversation),
            fallback,
            kind,
            attributes: start.attributes,
            input: self.input(action).await,
        };
        let receipt = self.submit(Command::RecordChatEvent(Box::new(request))).await?;
        // A redelivery comes here too, and completes an interrupted deletion.
        if let (ChatAction::Deletion { .. }, Some(chat)) = (&self.event.action, chat)
            && let Some(seq) = chat.target
        {
            redaction::apply_deletion(state, tenant, account, chat.conversation, seq).await?;
        }
        Ok(Some(receipt))
    }

    /// Removes the media that an edit repeats, as it does when only the caption changes. If a file of the message was
    /// redacted, its source is no longer known, so all media is removed.
    async fn drop_unchanged_media(&self, edit: &mut ChatMessage, chat: &ChatSummary) -> Result<(), Problem> {
        let Some(target) = chat.target.filter(|_| !edit.media.is_empty()) else {
            return Ok(());
        };
        let Receiver { state, tenant, .. } = self.receiver;
        let mut known = BTreeSet::new();
        for entry in entries_after(state, tenant, chat.conversation, target - 1).await? {
            if let EntryKind::ChannelEvent(event) = entry.kind
                && let Some(message) = ChatDetails::decode(&event.details).action.message()
            {
                let is_edit = event.of.is_none() && event.target == Some(target);
                let is_of_target = entry.seq == target || event.of == Some(target) || is_edit;
                let is_cleared = message.media.len() < event.files.len();
                if is_of_target && (is_cleared || message.media.iter().any(|media| media.source.is_empty())) {
                    edit.media.clear();
                }
                known.extend(message.media.iter().map(|media| media.source.clone()));
            }
        }
        edit.media.retain(|media| !known.contains(&media.source));
        Ok(())
    }

    fn target(&self) -> Option<ProviderId> {
        Some(provider_id(self.receiver.account, self.event.action.target()?))
    }

    fn attributes(&self) -> Attributes {
        let name = self.name.as_deref().unwrap_or(self.contact.address());
        let mut attributes = self
            .event
            .action
            .referral()
            .map(referral_attributes)
            .unwrap_or_default();
        attributes.insert(NAME.to_owned(), Attribute::Text(name.to_owned()));
        attributes
    }

    fn start(&self, attributes: Attributes) -> Result<Start, Problem> {
        let channel = Channel(self.receiver.active.channel_name.clone());
        let customer = self.contact.customer.clone();
        Start::new(&self.contact.identity(), customer, channel, attributes, None)
    }

    async fn input(&self, mut action: ChatAction) -> ChatInput {
        let member = match &self.event.chat.member {
            Some(member) => names::of_member(self.receiver, self.contact.address(), member).await,
            None => None,
        };
        let (mut files, mut abridged) = (Vec::new(), false);
        if let Some(message) = action.message_mut() {
            abridged = message.media.len() > EVENT_FILES_MAX;
            message.media.truncate(EVENT_FILES_MAX);
            files.extend(message.media.iter().map(|_| FileId(new_id())));
        }
        let reply_context = self.event.reply_context.clone();
        ChatInput {
            at_ms: self.event.at_ms,
            reply_context: reply_context.filter(|context| context.len() <= REPLY_CONTEXT_MAX_BYTES),
            target: self.target(),
            details: Some(
                ChatDetails {
                    member,
                    action,
                    abridged,
                }
                .encode(),
            ),
            files,
        }
    }

    async fn submit(&self, command: Command) -> Result<Receipt, Problem> {
        let (identity, RequestKey { instance, number }) = (self.contact.identity(), RequestKey::own());
        let key = Some(identity.key(instance, number));
        commands::submit(&*self.receiver.state.backend, &identity, key, command).await
    }
}

fn is_address_change(action: &ChatAction) -> bool {
    matches!(action, ChatAction::Notice { kind, .. } if *kind == NoticeKind::AddressChanged)
}

fn referral_attributes(referral: &Referral) -> Attributes {
    let values = [
        ("source", &referral.source),
        ("id", &referral.id),
        ("title", &referral.title),
        ("url", &referral.url),
        ("reference", &referral.reference),
    ];
    let attributes = values.into_iter().filter_map(|(name, value)| {
        let value = truncate(value.as_deref()?, ATTRIBUTE_VALUE_MAX_BYTES).to_owned();
        Some((format!("{REFERRAL_ATTRIBUTES}{name}"), Attribute::Text(value)))
    });
    attributes.collect()
}
