//! Routes that give a customer a readable copy of a conversation, as a download or by email.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::http::StatusCode;
use channels::registry;
use channels::widget::ChatOptions;
use engine::executor::list_resources;
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::abuse;
use engine::service::addresses::{generated_customer_id, normalize_email};
use engine::service::blocklist::Sender;
use engine::service::commands::Start;
use engine::service::profiles::StoredProfile;
use engine::service::receipt::ReceiptBody;
use engine::service::records::{Batch, Collection, Transaction};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use policy::resources::{ChannelAccount, Resource, Widget};
use protocol::access::{Action, Identity, permit_on};
use protocol::conversation::{EntryContent, Party, TranscriptEntry};
use routing::command::{Command, Value};
use routing::conversation::channels::{ChannelAddress, SUBJECT, TRANSCRIPT_OF};
use routing::conversation::email::{Email, RequesterReason};
use routing::event::ConversationView;
use routing::ids::{AgentId, Channel, ConversationId, Seq, TenantId};
use routing::platform::keys::RuleNumber;
use runtime::budgets::Budget;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::emails::{self, Transcript, Writer};
use crate::export::{all_emails, all_entries, check_size};
use crate::integrations;

/// How long the customer has to reply to an emailed transcript, in milliseconds. The email is sent in a new outbound
/// conversation, and a reply within this time reopens it.
const REPLY_WINDOW_MS: u64 = 7 * 24 * 3_600_000;
/// The emails that the customer has requested, by conversation ID. They are erased with the conversation.
const REQUESTS: Collection<Vec<EmailRequest>> = Collection::new("transcripts.requests");
const REQUESTS_MAX: usize = 3;

#[derive(Serialize, Deserialize)]
struct EmailRequest {
    /// A hash of the idempotency key and the address, by which a retry is recognized.
    fingerprint: u64,
    /// The conversation that carries the email. It can be created only once, even after the key has expired.
    email: ConversationId,
}

/// The transcript was emailed. Only staff see this entry.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct TranscriptEmailed {
    /// The ID of the conversation that carries the email. Lists leave it out until the recipient replies.
    other: ConversationId,
}

impl EntryType for TranscriptEmailed {
    const KIND: &'static str = "transcript_emailed";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["other"];
}

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(download_transcript, email_transcript))
}

/// The query parameters of a transcript download.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
struct TranscriptParams {
    /// The language of the headings and dates, such as `de`. Defaults to the customer's language, or else English.
    language: Option<String>,
    /// An IANA time zone. If it is omitted or unknown, the customer's or else the tenant's time zone applies.
    time_zone: Option<String>,
    /// The name of the widget whose title names the business. Defaults to the sender name of the first mailbox.
    widget: Option<String>,
    /// Whether to show the customer's name instead of "You". It applies only to staff. Defaults to `false`.
    with_name: Option<bool>,
}

/// A request to email a transcript to the customer.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
struct EmailTranscriptRequest {
    /// The recipient's email address. For staff, it defaults to the customer's known address.
    #[schema(max_length = 254, example = "hana@example.org")]
    address: Option<String>,
    /// The language of the headings and dates, such as `de`. Defaults to the customer's language, or else English.
    language: Option<String>,
    /// An IANA time zone. If it is omitted or unknown, the customer's or else the tenant's time zone applies.
    time_zone: Option<String>,
}

/// The data from which a transcript is rendered.
struct Source {
    view: ConversationView,
    /// What the caller may know about the customer, in the form of [`integrations::customer`].
    contact: serde_json::Value,
    tenant_time_zone: String,
    /// The merged conversations that contribute to `entries`.
    merged: Vec<ConversationId>,
    entries: Vec<TranscriptEntry>,
    writers: BTreeMap<AgentId, Writer>,
}

impl Source {
    async fn load(
        state: &AppState,
        tenant: TenantId,
        view: ConversationView,
        merged: &[ConversationView],
        with_contact: bool,
    ) -> Result<Self, Problem> {
        let mut entries = Vec::new();
        for part in merged.iter().chain([&view]) {
            let customer = Identity::for_customer(tenant, part.customer.clone());
            let mut own = all_entries(state, &customer, part.conversation).await?;
            remove_forwards(&mut own, all_emails(state, tenant, part.conversation).await?);
            entries.append(&mut own);
            check_size(&entries, &mut 0)?;
        }
        if !merged.is_empty() {
            entries.sort_by_key(|entry| entry.at_ms);
        }
        let mut writers = BTreeMap::new();
        for agent in writing_agents(&entries) {
            let profile = StoredProfile::load(state, tenant, agent).await?;
            let settings = state.backend.agent_settings(tenant, agent);
            let name = profile.public_name(settings.as_ref().map(|settings| settings.name.clone()));
            let is_bot = settings.is_some_and(|settings| settings.is_bot());
            writers.insert(agent, Writer { name, is_bot });
        }
        let contact = match with_contact {
            true => integrations::customer(state, tenant, &view).await?.0,
            false => serde_json::Value::Null,
        };
        let tenant_time_zone = state.query(tenant, query::TimeZone).await?;
        Ok(Self {
            view,
            contact,
            tenant_time_zone,
            merged: merged.iter().map(|part| part.conversation).collect(),
            entries,
            writers,
        })
    }

    fn transcript<'a>(
        &'a self,
        brand: &'a str,
        language: Option<&'a str>,
        time_zone: Option<&'a str>,
    ) -> Transcript<'a> {
        Transcript {
            brand,
            customer: self.contact["name"].as_str().unwrap_or_default(),
            language: language.unwrap_or_else(|| emails::preference(&self.view, &self.contact, "language")),
            time_zones: [
                time_zone.unwrap_or_default(),
                emails::preference(&self.view, &self.contact, "time_zone"),
                &self.tenant_time_zone,
            ],
            entries: &self.entries,
            writers: &self.writers,
        }
    }
}

/// Returns the conversations that were merged into `target`, directly or not, and that its customer may read. Only for
/// staff do these include the other IDs of the contact, because a visitor may have been merged into the wrong record.
async fn merged_into(
    state: &AppState,
    caller: &Identity,
    target: &ConversationView,
) -> Result<Vec<ConversationView>, Problem> {
    let (tenant, mut pending) = (caller.tenant, target.merged.clone());
    let mut customers = vec![target.customer.clone()];
    if !pending.is_empty()
        && caller.customer().is_none()
        && let Some(contact) = state.query(tenant, query::Contact(target.customer.clone())).await?
    {
        customers.push(contact.customer);
        customers.extend(contact.others);
    }
    let (mut found, mut seen) = (Vec::new(), BTreeSet::from([target.conversation]));
    while let Some(id) = pending.pop() {
        if seen.insert(id)
            && let Some(view) = state.query(tenant, query::Conversation(id)).await?
            && view.merged_into.is_some_and(|into| seen.contains(&into))
        {
            pending.extend_from_slice(&view.merged);
            if customers.contains(&view.customer) && !view.is_internal() {
                found.push(view);
            }
        }
    }
    Ok(found)
}

fn writing_agents(entries: &[TranscriptEntry]) -> BTreeSet<AgentId> {
    let mut agents = BTreeSet::new();
    for entry in entries {
        if let EntryContent::Message { author, .. } | EntryContent::File { author, .. } = &entry.content
            && let Party::Agent { agent } = author
        {
            agents.insert(*agent);
        }
    }
    agents
}

/// The email account from which transcripts are sent.
struct Mailbox {
    name: String,
    sender_name: String,
    settings: ChannelAccount,
}

async fn first_mailbox(state: &AppState, tenant: TenantId) -> Result<Option<Mailbox>, Problem> {
    let accounts = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
    Ok(accounts.into_iter().find_map(|account| {
        let settings: ChannelAccount = serde_json::from_str(account.body.as_deref()?).ok()?;
        let sender_name = settings.email.as_ref().filter(|_| !settings.paused)?.name.clone();
        Some(Mailbox {
            name: account.resource.name,
            sender_name,
            settings,
        })
    }))
}

/// Returns the widget's title in the requested language or any other, or else the mailbox's sender name.
async fn brand(state: &AppState, tenant: TenantId, params: &TranscriptParams) -> Result<String, Problem> {
    if let Some(name) = &params.widget
        && let Some(Widget { mut title, .. }) = state.resource::<Widget>(tenant, name).await?
    {
        let language = params.language.as_deref().unwrap_or_default();
        state.translations(tenant).await?.fill_for(&mut title, language);
        let preferred = title.get(language);
        if let Some(title) = preferred.or(title.get("en")).or(title.values().next()) {
            return Ok(title.clone());
        }
    }
    let mailbox = first_mailbox(state, tenant).await?;
    Ok(mailbox.map(|mailbox| mailbox.sender_name).unwrap_or_default())
}

/// Downloads the customer's transcript as readable text.
///
/// It contains the messages and file names that the customer may see, with the agents' display names and local times.
/// It includes the same customer's conversations that were merged into this one.
///
/// # Errors
///
/// Returns 404 `unknown_conversation` if the conversation does not exist or is not visible to the caller, and 422
/// `too_large` if its messages exceed 16 MiB.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/transcript", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), TranscriptParams),
    responses((status = 200, description = "The transcript", body = String, content_type = "text/plain")),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("always: export_conversation"))
    )
)]
async fn download_transcript(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(params): QueryParams<TranscriptParams>,
) -> Result<String, Problem> {
    let view = state.authorize_read(&identity, conversation).await?;
    if identity.customer().is_none() {
        state
            .audit_change(&identity, "export_conversation", conversation)
            .await?;
    }
    let brand = brand(&state, identity.tenant, &params).await?;
    let with_contact = params.with_name == Some(true) && identity.customer().is_none();
    let merged = Box::pin(merged_into(&state, &identity, &view)).await?;
    let source = Source::load(&state, identity.tenant, view, &merged, with_contact).await?;
    let transcript = source.transcript(&brand, params.language.as_deref(), params.time_zone.as_deref());
    Ok(transcript.to_text())
}

/// Emails the conversation's transcript to the customer.
///
/// The email is sent from the tenant's first active mailbox and contains only the entries that the customer may see.
/// From log version 2, it includes the same customer's conversations that were merged into this one. A transcript longer
/// than 32 KiB omits its oldest messages, and says so.
///
/// To prevent spam, a customer can make three requests per conversation, and only after a person has replied in it. No
/// reply is needed if the address is the `email` attribute of the customer's token.
///
/// # Errors
///
/// Returns 422 `no_mailbox` if the tenant has no active mailbox, 422 `invalid_value` if no valid email address is given
/// or known, or 409 `wrong_state` if the conversation is not in a queue yet. A customer can also get 403
/// `transcript_not_allowed`, 403 `blocked` or 409 `transcript_limit_reached`.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/transcript", tag = "messages", request_body = EmailTranscriptRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("always: email_transcript"))
    )
)]
async fn email_transcript(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(request): JsonBody<EmailTranscriptRequest>,
) -> Reply<ReceiptBody> {
    let (tenant, is_staff) = (identity.tenant, identity.customer().is_none());
    let action = if is_staff { Action::PostNote } else { Action::Read };
    let view = state.authorize(&identity, action, conversation).await?;
    // Permission to write does not imply permission to read.
    permit_on(&identity, Action::Read, &view)?;
    // A mention allows notes, but nothing that leaves the workspace.
    if is_staff && permit_on(&identity, Action::Tag, &view).is_err() {
        permit_on(&identity, Action::PostMessage, &view)?;
    }
    let mailbox = first_mailbox(&state, tenant).await?.ok_or_else(|| {
        let detail = "this tenant has no active mailbox; create a `channel` resource with `email` settings";
        Problem::unprocessable("no_mailbox", detail)
    })?;
    // Only a transaction can make the erasure of a merged conversation reach the email.
    let has_transactions = state.records(tenant).supports_transactions().await?;
    let merged = match has_transactions {
        true => Box::pin(merged_into(&state, &identity, &view)).await?,
        false => Vec::new(),
    };
    // The contact record is the staff's. A visitor may have been merged into the record of another person.
    let source = Source::load(&state, tenant, view, &merged, is_staff).await?;
    let address = request.address.as_deref().or(source.contact["email"].as_str());
    let address = normalize_email(address.unwrap_or_default().trim().to_owned());
    if !registry::config(&mailbox.settings)?.is_valid_address(&address) {
        let detail = format!("`{address}` is not a valid email address; provide one in `address`");
        return Err(Problem::invalid("invalid_value", "/address", detail));
    }
    let queue = source.view.queue.ok_or_else(|| {
        let detail = "the conversation has no queue yet, so a reply to the email could not be routed";
        Problem::new(StatusCode::CONFLICT, "wrong_state", detail)
    })?;
    match is_staff {
        // The audit log cannot be erased, so it does not get the address. The new conversation has it.
        true => state.audit_change(&identity, "email_transcript", conversation).await?,
        false => Box::pin(admit_customer_request(&state, &identity, &source, &address)).await?,
    }
    let (language, time_zone) = (request.language.as_deref(), request.time_zone.as_deref());
    let (subject, body) = source.transcript(&mailbox.sender_name, language, time_zone).to_email();
    // The new conversation's customer can write in it, and every reply, even a bot's, is emailed to the address.
    let customer = match is_staff || is_own_address(&identity, &address) {
        true => source.view.customer.clone(),
        false => generated_customer_id(&mailbox.settings.channel, &address),
    };
    let owner = Identity::for_customer(tenant, customer.clone());
    let mut start = Start::new(
        &owner,
        customer,
        Channel(mailbox.settings.channel),
        Default::default(),
        None,
    )?;
    // The copy expires under the retention rule of its source.
    start.conversation = RuleNumber::of(conversation).tag_id(start.conversation);
    if !is_staff {
        let request = EmailRequest {
            fingerprint: key.digest(xxhash_rust::xxh3::xxh3_128(address.as_bytes())) as u64,
            email: start.conversation,
        };
        start.conversation = Box::pin(count_request(&state, tenant, conversation, request)).await?;
        if let Some(sent) = state.query(tenant, query::Conversation(start.conversation)).await? {
            return Ok(axum::Json(ReceiptBody {
                at_ms: sent.started_at_ms,
                conversation: Some(sent.conversation),
                seq: Some(1),
                epoch: None,
                repeated: true,
            }));
        }
    }
    let command = Command::BeginOutbound {
        to: ChannelAddress {
            account: mailbox.name.into(),
            address: address.into(),
        },
        conversation: start.conversation,
        channel: start.channel,
        customer: start.customer,
        attributes: [
            (SUBJECT.to_owned(), Value::Text(subject)),
            (TRANSCRIPT_OF.to_owned(), Value::Text(conversation.to_string())),
        ]
        .into(),
        queue,
        body: body.into(),
        reply_window_ms: REPLY_WINDOW_MS,
        pace_ms: 0,
    };
    if !has_transactions {
        return state.submit(&identity, key, command).await;
    }
    let (mut transaction, other) = (Transaction::with_command(command), start.conversation);
    transaction.derive_from(&source.merged);
    transaction.add_entry(conversation, &TranscriptEmailed { other });
    let command = state.records(tenant).prepare(transaction).await?;
    state.submit(&identity, key, command).await
}

/// Returns whether the tenant has signed `address` into the customer's token.
fn is_own_address(identity: &Identity, address: &str) -> bool {
    matches!(identity.signed.get("email"), Some(Value::Text(own)) if own.eq_ignore_ascii_case(address))
}

/// Checks a customer's request. A customer chooses both the recipient and much of the text, so each email to
/// an unproven address must have cost the attention of a person.
async fn admit_customer_request(
    state: &AppState,
    identity: &Identity,
    source: &Source,
    address: &str,
) -> Result<(), Problem> {
    let tenant = identity.tenant;
    let is_answered = source.writers.values().any(|writer| !writer.is_bot);
    let is_allowed = (is_own_address(identity, address) || is_answered) && !source.view.spam;
    if !is_allowed || !ChatOptions::load(state, tenant).await?.transcript_email {
        let detail =
            "this transcript cannot be emailed, for example because no person has replied yet; download it instead";
        return Err(Problem::new(StatusCode::FORBIDDEN, "transcript_not_allowed", detail));
    }
    let recipient = Sender {
        channel_address: Some(address),
        ..Sender::default()
    };
    state.check_sender(tenant, recipient).await
}

/// Counts a customer's request unless it is a retry. Returns the ID for the conversation that carries its email.
async fn count_request(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    request: EmailRequest,
) -> Result<ConversationId, Problem> {
    let (records, key) = (state.records(tenant), conversation.to_string());
    let counted = records.get(REQUESTS, &key).await?;
    let (mut requests, version) = counted.map_or((Vec::new(), 0), |record| (record.value, record.version));
    if let Some(earlier) = requests
        .iter()
        .find(|earlier| earlier.fingerprint == request.fingerprint)
    {
        return Ok(earlier.email);
    }
    if requests.len() >= REQUESTS_MAX {
        let detail = format!("this transcript was already requested {REQUESTS_MAX} times; download it instead");
        return Err(Problem::new(StatusCode::CONFLICT, "transcript_limit_reached", detail));
    }
    abuse::charge(Budget::Conversations)?;
    let email = request.email;
    requests.push(request);
    let mut batch = Batch::default();
    batch.expect(REQUESTS, &key, version);
    batch.put_for_conversation(REQUESTS, &key, &requests, conversation);
    records.commit(batch).await?;
    Ok(email)
}

/// Removes the emails that staff forwarded, and their files. They count as the customer's, but can have internal remarks.
fn remove_forwards(entries: &mut Vec<TranscriptEntry>, mut emails: BTreeMap<Seq, Email>) {
    emails.retain(|_, email| email.on_behalf_of.as_ref().map(|other| other.reason) == Some(RequesterReason::Forward));
    // An email's list of attachments can be incomplete.
    let mut follows_forward = false;
    entries.retain(|entry| match &entry.content {
        EntryContent::Message { author, .. } => {
            let is_forward = emails.contains_key(&entry.seq);
            if *author == Party::Customer {
                follows_forward = is_forward;
            }
            !is_forward
        }
        EntryContent::File {
            author: Party::Customer,
            file,
            ..
        } => {
            let mut attachments = emails.values().flat_map(|email| &email.attachments);
            !follows_forward && !attachments.any(|attachment| attachment.file == *file)
        }
        _ => true,
    });
}
