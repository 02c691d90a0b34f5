//! Scheduled replies (send later).
//!
//! A scheduled reply is a record under its conversation's key, so it is encrypted, held and erased with the
//! conversation. Each change also appends a `scheduled_reply` entry without the text. Clients that follow the
//! conversation read the replies again when they see one.
//!
//! The [`sender`] on the leader sends a reply with a transaction that posts the message and deletes the record. The
//! transaction requires the record's version and the transcript's last entry. A reply is therefore sent exactly once,
//! and never after a message from the customer or a redaction that its author has not seen.

pub(crate) mod routes;
pub mod sender;

use std::collections::BTreeSet;

use engine::feature::{Audience, EntryType};
use engine::query::{self, FileState};
use engine::service::receipt::ReceiptBody;
use engine::service::records::{Collection, KeyRange, Record, Transaction};
use engine::service::request_key::RequestKey;
use engine::service::subjects::{About, Export, ExportedRecord, Store, StoredKind};
use engine::{AppState, Reply};
use futures::future::BoxFuture;
use protocol::access::{Action, Identity, permit_on};
use protocol::frames::Text;
use routing::command::{Command, Principal};
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, FileId, Millis, Seq, TenantId};
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::email::routes::model::{EmailMode, EmailRecipient, SendEmailRequest};
use crate::email::routes::{author, compose_email};

/// The replies that have not been sent or canceled, by `CONVERSATION/ID`.
const REPLIES: Collection<StoredReply> = Collection::new("replies.scheduled");
/// An index of the replies that wait for their time, by `CONVERSATION/ID/TIME`. The sender reads only its keys.
const DUE: Collection<()> = Collection::new("replies.due");

/// The status of a scheduled reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScheduledReplyStatus {
    /// The reply will be sent at its time.
    Scheduled,
    /// The reply may be out of date. It waits until staff send, reschedule or cancel it.
    Held,
    /// The reply could not be sent. It is kept until staff send, reschedule or cancel it.
    Failed,
    /// The reply has become a message.
    Sent,
    /// Staff canceled the reply.
    Canceled,
}

impl ScheduledReplyStatus {
    fn as_str(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Held => "held",
            Self::Failed => "failed",
            Self::Sent => "sent",
            Self::Canceled => "canceled",
        }
    }
}

/// Why a scheduled reply is held or has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScheduledReplyReason {
    /// The customer wrote after the reply was scheduled.
    CustomerReplied,
    /// The conversation has another customer or channel.
    RecipientChanged,
    /// The cluster was restored or failed over to another site, so the reply may already have been sent or canceled.
    Restored,
    /// The conversation was resolved.
    ConversationResolved,
    /// The conversation was merged into another.
    ConversationMerged,
    /// The author was removed, or may no longer reply in the conversation.
    AccessLost,
    /// The messaging service's reply window has closed.
    WindowClosed,
    /// The message was refused for another reason, such as a deleted mailbox or file.
    Rejected,
    /// An entry was redacted after the reply was scheduled, and the reply may repeat the removed text.
    Redacted,
}

/// The recipients, subject and files of a scheduled email. They work as in `POST /v1/conversations/{conversation}/emails`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduledEmail {
    /// The primary recipients. At least one is required.
    to: Vec<EmailRecipient>,
    /// The recipients of a copy.
    #[serde(default)]
    cc: Vec<EmailRecipient>,
    /// The recipients of a blind copy.
    #[serde(default)]
    bcc: Vec<EmailRecipient>,
    /// The subject, on one line. Defaults to the draft's subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    /// The `seq` of the message to answer. Defaults to the latest email in the customer's thread.
    #[serde(skip_serializing_if = "Option::is_none")]
    in_reply_to: Option<u64>,
    /// Files of this conversation to attach, usually uploaded with `staged=true`.
    #[serde(default)]
    #[schema(max_items = 50)]
    attachments: Vec<FileId>,
    /// Whether to quote the history. Defaults to `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    quote: Option<bool>,
    /// Whether to append the mailbox's signature. Defaults to `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<bool>,
}

/// A reply that has not been sent yet. Only staff can see it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ScheduledReply {
    /// The reply's ID within its conversation. It is the `seq` of the reply's first `scheduled_reply` entry.
    id: u64,
    /// The person who last saved the reply, and in whose name it is sent. Absent if that was an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    author: Option<AgentId>,
    /// When to send the reply, in Unix milliseconds.
    send_at_ms: u64,
    /// `scheduled`, `held` or `failed`.
    status: ScheduledReplyStatus,
    /// Why the reply is held or has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<ScheduledReplyReason>,
    /// A description of the error, if `reason` is `rejected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
    /// The text.
    body: Text,
    /// The rest of the email, if the reply is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    email: Option<ScheduledEmail>,
}

impl ScheduledReply {
    /// Returns the attachments and embedded images.
    fn files(&self) -> BTreeSet<FileId> {
        let Some(email) = &self.email else {
            return BTreeSet::new();
        };
        let mut files = BTreeSet::from_iter(email.attachments.iter().copied());
        if self.body.media_type == text::markdown::MEDIA_TYPE {
            for url in text::markdown::image_urls(&self.body.text) {
                files.extend(url.strip_prefix("cid:").and_then(|id| id.parse::<FileId>().ok()));
            }
        }
        files
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredReply {
    reply: ScheduledReply,
    by: Principal,
    /// The last entry of the transcript when the reply was saved.
    seen: Seq,
    /// The cluster's timeline when the reply was saved.
    #[serde(default)]
    timeline: u64,
}

/// A reply was scheduled, changed, held, sent or canceled, or has failed. Only staff see this entry.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ScheduledReplyChanged {
    /// The ID of the scheduled reply.
    reply: u64,
    /// Its new status.
    status: ScheduledReplyStatus,
    /// Its time, in Unix milliseconds.
    send_at_ms: u64,
    /// Why it is held or has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<ScheduledReplyReason>,
    /// The person who made the change, or else the reply's author. Absent for an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    agent: Option<AgentId>,
}

impl EntryType for ScheduledReplyChanged {
    const KIND: &'static str = "scheduled_reply";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["status", "reason", "agent"];
}

pub(crate) fn stored_kinds() -> [StoredKind; 3] {
    let index = About::Conversation(Export::Withheld("only the times of the scheduled replies"));
    [
        StoredKind::internal_records(REPLIES.name(), About::Conversation(Export::Derived(export))),
        StoredKind::internal_records(DUE.name(), index),
        StoredKind::new(
            Store::History,
            ScheduledReplyChanged::KIND,
            About::Conversation(Export::Included),
        ),
    ]
}

fn export<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    view: &'a ConversationView,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        let replies = replies_of(state, caller.tenant, view.conversation).await?;
        let exported = replies.into_iter().map(|record| ExportedRecord {
            kind: "scheduled_reply".to_owned(),
            data: serde_json::json!({"conversation": view.conversation, "reply": record.value.reply}),
        });
        Ok(exported.collect())
    })
}

fn reply_key(conversation: ConversationId, id: u64) -> String {
    format!("{conversation}/{id}")
}

fn due_key(conversation: ConversationId, reply: &ScheduledReply) -> String {
    format!("{conversation}/{}/{}", reply.id, reply.send_at_ms)
}

fn parse_due_key(key: &str) -> Option<(ConversationId, Millis)> {
    let mut parts = key.split('/');
    Some((parts.next()?.parse().ok()?, parts.nth(1)?.parse().ok()?))
}

/// Returns a conversation's replies, earliest first.
async fn replies_of(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Vec<Record<StoredReply>>, Problem> {
    let range = KeyRange::prefix(format!("{conversation}/"));
    let mut replies = state.records(tenant).all(REPLIES, range).await?;
    replies.sort_by_key(|record| (record.value.reply.send_at_ms, record.value.reply.id));
    Ok(replies)
}

/// Adds the replacement of `old` by `new` to `transaction`, with its entry. A reply that is sent or canceled is deleted.
fn record_change(
    transaction: &mut Transaction,
    conversation: ConversationId,
    old: Option<&Record<StoredReply>>,
    new: &StoredReply,
    agent: Option<AgentId>,
) {
    let (reply, records) = (&new.reply, &mut transaction.records);
    let key = reply_key(conversation, reply.id);
    records.expect(REPLIES, &key, old.map_or(0, |old| old.version));
    let waits = |reply: &ScheduledReply| reply.status == ScheduledReplyStatus::Scheduled;
    let due = waits(reply).then(|| due_key(conversation, reply));
    let was_due = old.map(|old| &old.value.reply).filter(|old| waits(old));
    let was_due = was_due.map(|old| due_key(conversation, old));
    if due != was_due {
        if let Some(key) = was_due {
            records.delete(DUE, &key);
        }
        if let Some(key) = due {
            records.put_for_conversation(DUE, &key, &(), conversation);
        }
    }
    match reply.status {
        ScheduledReplyStatus::Sent | ScheduledReplyStatus::Canceled => records.delete(REPLIES, &key),
        _ => records.put_for_conversation(REPLIES, &key, new, conversation),
    };
    let entry = ScheduledReplyChanged {
        reply: reply.id,
        status: reply.status,
        send_at_ms: reply.send_at_ms,
        reason: reply.reason,
        agent,
    };
    transaction.add_entry(conversation, &entry);
}

/// Deletes the staged files of a canceled or replaced reply, except those that a remaining reply has. No entry refers
/// to them, so nobody could find them again. The change is already committed, so a failure is only logged.
async fn release_files(state: &AppState, identity: &Identity, conversation: ConversationId, old: &ScheduledReply) {
    if let Err(problem) = Box::pin(delete_unused(state, identity, conversation, old.files())).await
        && problem.code != "legal_hold"
    {
        let tenant = identity.tenant;
        tracing::warn!(%tenant, %conversation, code = problem.code, "failed to delete the files of a scheduled reply");
    }
}

async fn delete_unused(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    mut unused: BTreeSet<FileId>,
) -> Result<(), Problem> {
    if unused.is_empty() {
        return Ok(());
    }
    for record in replies_of(state, identity.tenant, conversation).await? {
        unused = &unused - &record.value.reply.files();
    }
    for file in unused {
        if let Some(FileState::Whole(head)) = state.query(identity.tenant, query::File(file)).await?
            && head.staged
        {
            files::routes::delete_file(state, identity, &head).await?;
        }
    }
    Ok(())
}

/// Returns `stored` with a final status.
fn ended(stored: &StoredReply, status: ScheduledReplyStatus) -> StoredReply {
    let mut stored = stored.clone();
    (stored.reply.status, stored.reply.reason) = (status, None);
    stored
}

/// Checks that `identity` may send the reply now. Returns the command that does, and the action to audit.
async fn command_for(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    reply: &ScheduledReply,
) -> Result<(Command, Option<&'static str>), Problem> {
    // An email can carry the transcript to any address.
    permit_on(identity, Action::Read, view)?;
    permit_on(identity, Action::PostMessage, view)?;
    let (author, body) = (author(identity, view, None)?, reply.body.clone());
    let Some(email) = reply.email.clone() else {
        let command = Command::PostMessage {
            conversation: view.conversation,
            author,
            body: body.into(),
        };
        return Ok((command, None));
    };
    let request = SendEmailRequest {
        mode: EmailMode::Reply,
        in_reply_to: email.in_reply_to,
        account: None,
        to: email.to,
        cc: email.cc,
        bcc: email.bcc,
        subject: email.subject,
        body,
        attachments: email.attachments,
        quote: email.quote,
        signature: email.signature,
        epoch: None,
    };
    Box::pin(compose_email(state, identity, view.clone(), author, request)).await
}

/// Sends a reply in the name of `identity`, unless the reply or the transcript has changed since it was read.
async fn send(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    view: &ConversationView,
    record: &Record<StoredReply>,
) -> Reply<ReceiptBody> {
    let conversation = view.conversation;
    let (command, audit_action) = command_for(state, identity, view, &record.value.reply).await?;
    if let Some(action) = audit_action {
        state.audit_change(identity, action, conversation).await?;
    }
    let mut transaction = Transaction::with_command(command);
    transaction.expect_last_entry(conversation, view.last_seq);
    let sent = ended(&record.value, ScheduledReplyStatus::Sent);
    record_change(&mut transaction, conversation, Some(record), &sent, identity.agent());
    commit(state, identity, key, transaction, sent.reply.status).await
}

async fn commit(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    transaction: Transaction,
    status: ScheduledReplyStatus,
) -> Reply<ReceiptBody> {
    let command = state.records(identity.tenant).prepare(transaction).await?;
    let receipt = state.submit(identity, key, command).await?;
    metrics::inbox::scheduled_reply(status.as_str());
    Ok(receipt)
}

/// Returns whether the conversation's messaging service no longer accepts a free-form reply at `at_ms`.
fn is_window_closed(view: &ConversationView, at_ms: Millis) -> bool {
    let deadline = view.attributes.get(routing::conversation::chat::REPLY_DEADLINE);
    !view.live && matches!(deadline, Some(routing::command::Value::Number(until_ms)) if *until_ms < at_ms.cast_signed())
}
