//! Transcript export as JSON, plain text or vCon. An export contains only the entries that its reader may see.

mod vcon;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams};
use engine::message_text::full_text;
use engine::query::{self, is_full};
use engine::service::reads::visible_entries;
use engine::{AppState, routes};
use protocol::access::Identity;
use protocol::conversation::{Conversation, ENTRY_REVISED, EntryContent, Party, TranscriptEntry};
use protocol::email::EmailEntry;
use protocol::frames::Text;
use protocol::messaging::{ChannelEventEntry, ChatAction};
use routing::conversation::email::Email;
use routing::event::EntryKind;
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::clock::written;
use runtime::limits::{ENTRIES_PAGE_MAX, EXPORT_MAX_BYTES};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// Returns the public route for exporting transcripts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(export))
}

/// The format of a conversation export.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ExportFormat {
    /// JSON in the same form as the conversation and entries endpoints.
    #[default]
    Json,
    /// A plain-text transcript with one line for each entry.
    Text,
    /// vCon, the IETF's conversation format (draft-ietf-vcon-vcon-core), with the files, rating and tags.
    Vcon,
}

/// The query parameters of a conversation export.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ExportParams {
    /// The export format. Defaults to `json`.
    #[param(inline)]
    pub format: ExportFormat,
}

/// A conversation with its full transcript.
#[derive(Debug, Serialize, ToSchema)]
pub struct ConversationExport {
    /// The current state of the conversation.
    pub conversation: Conversation,
    /// All transcript entries that the caller may see, oldest first.
    pub entries: Vec<TranscriptEntry>,
}

/// Exports a conversation as JSON, plain text or vCon.
///
/// Customers receive only the entries that are visible to them. Staff also receive notes and whispers.
///
/// # Errors
///
/// Returns 404 `unknown_conversation` if the conversation does not exist or is not visible to the caller. Returns 422
/// `too_large` if its messages exceed 16 MiB, in which case the entries must be read in pages.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/export", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), ExportParams),
    responses((status = 200, description = "The conversation in the requested format",
        content((ConversationExport = "application/json"), (String = "text/plain"), (Value = "application/vcon+json")))),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("always: export_conversation"))
    )
)]
pub async fn export(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(ExportParams { format }): QueryParams<ExportParams>,
) -> Result<Response, Problem> {
    let view = state.authorize_read(&identity, conversation).await?;
    if identity.customer().is_none() {
        state
            .audit_change(&identity, "export_conversation", conversation)
            .await?;
    }
    let export = ConversationExport {
        conversation: state.render_conversation(&identity, &view),
        entries: all_entries(&state, &identity, conversation).await?,
    };
    let name_of = |agent| state.agent_name_for(&identity, agent);
    Ok(match format {
        ExportFormat::Json => axum::Json(export).into_response(),
        ExportFormat::Text => export.text(name_of).into_response(),
        ExportFormat::Vcon => {
            let vcon = vcon::render(&state, &identity, &view, &export).await?;
            ([(header::CONTENT_TYPE, "application/vcon+json")], axum::Json(vcon)).into_response()
        }
    })
}

/// Returns a conversation's emails by the sequence number of the entry that holds their text.
pub(crate) async fn all_emails(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<BTreeMap<Seq, Email>, Problem> {
    let (mut emails, mut next, limit) = (BTreeMap::new(), Some(0), ENTRIES_PAGE_MAX);
    while let Some(after) = next {
        let page = state
            .query(
                tenant,
                query::Entries {
                    conversation,
                    after,
                    limit,
                },
            )
            .await?;
        next = page.last().filter(|_| is_full(&page, limit)).map(|last| last.seq);
        for entry in page {
            if let EntryKind::Email { of, email } = entry.kind {
                emails.insert(of, *email);
            }
        }
    }
    Ok(emails)
}

pub(crate) async fn all_entries(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<Vec<TranscriptEntry>, Problem> {
    let (mut all, mut bytes, mut after) = (Vec::new(), 0, Some(0));
    while let Some(from) = after {
        let (entries, next) = visible_entries(state, identity, conversation, from, ENTRIES_PAGE_MAX).await?;
        check_size(&entries, &mut bytes)?;
        all.extend(entries);
        after = next;
    }
    Ok(all)
}

/// Adds the size of the text in `entries` to `bytes`, and checks that the sum can be exported.
pub(crate) fn check_size(entries: &[TranscriptEntry], bytes: &mut usize) -> Result<(), Problem> {
    let texts = entries.iter().filter_map(author_and_text);
    *bytes += texts.map(|(_, body)| body.text.len()).sum::<usize>();
    if *bytes > EXPORT_MAX_BYTES {
        let why =
            format!("the transcript exceeds the export limit of {EXPORT_MAX_BYTES} bytes; read the entries in pages");
        return Err(Problem::unprocessable("too_large", why));
    }
    Ok(())
}

/// Describes an entry that a feature defines by its kind and fields, as in `* refund issued (order: A1)`.
fn feature_line(fields: &serde_json::Map<String, serde_json::Value>) -> String {
    let plain = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let kind = fields.get("kind").map(plain).unwrap_or_default().replace('_', " ");
    let others = fields.iter().filter(|(name, _)| *name != "kind");
    let others = Vec::from_iter(others.map(|(name, value)| format!("{}: {}", name.replace('_', " "), plain(value))));
    match others.is_empty() {
        true => format!("* {kind}"),
        false => format!("* {kind} ({})", others.join(", ")),
    }
}

/// Describes an event from a messaging service. Returns `None` if its message says everything.
fn channel_event_line(event: &ChannelEventEntry) -> Option<String> {
    let target = event
        .target
        .map_or_else(|| "a message".to_owned(), |seq| format!("message {seq}"));
    let what = match &event.action {
        ChatAction::Message { message } => {
            let quote = message.quote.as_ref().map(|_| format!("in reply to {target}"));
            let referral = message
                .referral
                .as_ref()
                .map(|referral| format!("from {}", referral.to_plain_text()));
            let parts: Vec<String> = quote.into_iter().chain(referral).collect();
            if parts.is_empty() && event.member.is_none() {
                return None;
            }
            format!("sent message {} {}", event.of?, parts.join(", "))
        }
        ChatAction::Echo { message } => format!("sent from the service's own app: {}", message.to_plain_text()),
        ChatAction::Edit { message, .. } => format!("edited {target}: {}", message.to_plain_text()),
        ChatAction::Deletion { .. } => format!("deleted {target}"),
        ChatAction::Reaction { emoji: Some(emoji), .. } => format!("reacted to {target} with {emoji}"),
        ChatAction::Reaction { emoji: None, .. } => format!("removed the reaction to {target}"),
        ChatAction::Referral { referral } => format!("opened the chat from {}", referral.to_plain_text()),
        ChatAction::Notice { kind, detail } => {
            let kind = json!(kind).as_str().unwrap_or_default().replace('_', " ");
            format!("notice ({kind}) {}", detail.as_deref().unwrap_or_default())
        }
    };
    let member = event.member.as_ref().map(|member| format!("{member} "));
    Some(format!("* {}{}", member.unwrap_or_default(), what.trim_end()))
}

fn note_author(agent: Option<AgentId>, api_key: Option<&str>) -> Party {
    match agent {
        Some(agent) => Party::Agent { agent },
        None => Party::Supervisor {
            agent: None,
            api_key: api_key.map(str::to_owned),
        },
    }
}

/// Returns the author and body of a message, note or whisper, or `None` for any other entry.
fn author_and_text(entry: &TranscriptEntry) -> Option<(Party, &Text)> {
    match &entry.content {
        EntryContent::Message { author, body } => Some((author.clone(), body)),
        EntryContent::Note { agent, api_key, body } => Some((note_author(*agent, api_key.as_deref()), body)),
        EntryContent::Whisper { agent, body } => Some((Party::Agent { agent: *agent }, body)),
        _ => None,
    }
}

/// Describes an email's sender, recipients and subject, one header per line.
fn email_headers(email: &EmailEntry) -> String {
    let mut text = match (email.from.address.as_str(), email.verification.verified) {
        ("", _) => format!("* message {} is an email", email.of),
        (address, true) => format!("* message {} is from {address} (verified)", email.of),
        (address, false) => format!("* message {} is from {address} (unverified)", email.of),
    };
    let requester = Vec::from_iter(email.on_behalf_of.iter().map(|other| other.requester.clone()));
    for (header, mailboxes) in [
        ("On behalf of (unverified)", &requester),
        ("Reply-To (unverified)", &email.reply_to),
        ("To", &email.to),
        ("Cc", &email.cc),
        ("Bcc", &email.bcc),
    ] {
        let addresses: Vec<_> = mailboxes.iter().map(|mailbox| mailbox.address.as_str()).collect();
        if !addresses.is_empty() {
            let _ = write!(text, "\n{header}: {}", addresses.join(", "));
        }
    }
    let _ = write!(text, "\nSubject: {}", email.subject);
    if let Some(file) = email.content.filter(|_| email.truncated) {
        let _ = write!(text, "\nThe complete text is at /v1/files/{file}/email-content");
    }
    text
}

impl ConversationExport {
    fn name(&self, party: &Party, name_of: impl Fn(AgentId) -> Option<String>) -> String {
        match party {
            Party::Customer => self.conversation.customer.clone(),
            Party::Agent { agent } | Party::Supervisor { agent: Some(agent), .. } => {
                name_of(*agent).unwrap_or_else(|| agent.to_string())
            }
            Party::Supervisor {
                api_key: Some(name), ..
            } => name.clone(),
            Party::Supervisor { .. } => "Supervisor".to_owned(),
            Party::External { name } => name.clone(),
            Party::ThirdParty { address } => address.clone(),
            Party::System | Party::Provider | Party::Device => "System".to_owned(),
        }
    }

    fn text(&self, name_of: impl Fn(AgentId) -> Option<String>) -> String {
        let Conversation {
            conversation,
            customer,
            channel,
            started_at_ms,
            ..
        } = &self.conversation;
        let began = written(*started_at_ms);
        let heading = format!("{conversation}, {customer} via {}, {began}", channel.0);
        let mut text = heading.replace(['\r', '\n'], " ") + "\n";
        let mut revised_at = None;
        for entry in &self.entries {
            let who = |agent: &AgentId| self.name(&Party::Agent { agent: *agent }, &name_of);
            let line = match &entry.content {
                EntryContent::Message { author, body } => {
                    format!("{}: {}", self.name(author, &name_of), full_text(body))
                }
                EntryContent::Note { agent, api_key, body } => {
                    let author = note_author(*agent, api_key.as_deref());
                    format!("{} (note): {}", self.name(&author, &name_of), body.text)
                }
                EntryContent::Whisper { agent, body } => format!("{} (to agents): {}", who(agent), body.text),
                EntryContent::Joined { agent, .. } | EntryContent::ParticipantJoined { agent, .. } => {
                    format!("* {} joined", who(agent))
                }
                EntryContent::Left { agent, .. } | EntryContent::ParticipantLeft { agent, .. } => {
                    format!("* {} left", who(agent))
                }
                EntryContent::TookOver { agent } => format!("* {} took over", who(agent)),
                EntryContent::Moved { .. } => "* moved to another queue".to_owned(),
                EntryContent::Updated { .. } => "* updated".to_owned(),
                EntryContent::Merged { number, .. } => format!("* merged with #{number}"),
                EntryContent::Automation { title, .. } => format!("* ran \"{title}\""),
                EntryContent::Paused => "* paused".to_owned(),
                EntryContent::Resumed => "* resumed".to_owned(),
                EntryContent::Closed { .. } => "* closed".to_owned(),
                EntryContent::Reopened => "* reopened".to_owned(),
                EntryContent::Scheduled { at_ms, .. } => format!("* snoozed until {}", written(*at_ms)),
                EntryContent::CallbackRequested { contact } => format!("* requested a callback: {contact}"),
                EntryContent::Rated { rating, comment } => {
                    let comment = comment.iter().map(|comment| format!(" ({comment})"));
                    format!("* rated {rating} of 5{}", comment.collect::<String>())
                }
                EntryContent::File { author, name, .. } => format!("* {} sent {name}", self.name(author, &name_of)),
                EntryContent::ChannelChanged { channel } => format!("* continued by {channel}"),
                EntryContent::Sla {
                    alert, metric, policy, ..
                } => {
                    let state = match alert {
                        routing::sla::SlaAlert::Warning => "at risk",
                        routing::sla::SlaAlert::Breach => "breached",
                    };
                    format!("* {} SLA {state} ({policy})", metric.as_str().replace('_', " "))
                }
                EntryContent::Identified { was } => format!("* the customer was identified (previously {was})"),
                EntryContent::Email(email) => email_headers(email),
                EntryContent::ChannelEvent(event) => match channel_event_line(event) {
                    Some(line) => line,
                    None => continue,
                },
                EntryContent::DownloadFailed { why, .. } => format!("* a file could not be downloaded: {why}"),
                EntryContent::Undelivered { of, why, unconfirmed } => match unconfirmed {
                    true => format!("* message {of} may not have reached a recipient: {why}"),
                    false => format!("* message {of} did not reach a recipient: {why}"),
                },
                EntryContent::ExternalParticipant { name, joined } => {
                    format!("* {name} {}", if *joined { "joined" } else { "left" })
                }
                EntryContent::Feature(fields) if fields.get("kind").is_some_and(|kind| kind == ENTRY_REVISED) => {
                    revised_at = Some(entry.seq);
                    let is_deletion = fields.get("deleted") == Some(&json!(true));
                    let of = fields.get("of").cloned().unwrap_or_default();
                    format!("* entry {of} was {}", if is_deletion { "deleted" } else { "edited" })
                }
                EntryContent::Redacted { .. } if revised_at == Some(entry.prev) => continue,
                EntryContent::Redacted { of, .. } => format!("* entry {of} was redacted"),
                EntryContent::Feature(fields) => feature_line(fields),
                EntryContent::Unknown => continue,
            };
            // Indent continuation lines, so that a message cannot forge a line from another participant.
            let line = line.replace('\r', "").replace('\n', "\n    ");
            let _ = writeln!(text, "{}  {line}", written(entry.at_ms / 1_000 * 1_000));
        }
        text
    }
}
