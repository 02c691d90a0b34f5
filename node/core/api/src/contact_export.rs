//! Routes that export everything that is stored about one contact, for example to answer a GDPR access request.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::tenant_routes::PathId;
use engine::query::customers::Profile;
use engine::service::privacy::{SharedConversation, Subject};
use engine::service::reads::visible_entries;
use engine::service::subjects::{ExportBudget, ExportedRecord, Inventory};
use engine::service::{address_index, commands, privacy};
use engine::{AppState, query, routes};
use protocol::access::Identity;
use protocol::conversation::{Conversation, EntryContent, TranscriptEntry};
use routing::event::ConversationView;
use routing::ids::{ConversationId, CustomerId, FileId, Millis, TenantId};
use routing::platform::appearances::Appearance;
use routing::platform::contacts::FeedbackKind;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::customers::{Contact, profile};

/// Returns the route that exports a contact.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(export_contact))
}

/// Everything that is stored about one contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactExport {
    /// The contact's profile and addresses.
    pub contact: Contact,
    /// The contact's conversations that the caller may see, with emailed transcripts and survey invitations, oldest first.
    pub conversations: Vec<ExportedConversation>,
    /// The events that other systems posted about the contact or these conversations, oldest first. They are stored for
    /// seven days.
    pub events: Vec<ExportedEvent>,
    /// The traces of AI agents, the contact's messages in other customers' conversations, and the entries for their
    /// verified phone numbers in call campaigns and the do-not-call list.
    pub records: Vec<ExportedRecord>,
    /// Whether all conversations were in the address index. If not, survey invitations and messages in other customers'
    /// conversations from before log version 2 can be missing.
    pub is_index_complete: bool,
}

/// An event from another system in the export of a contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExportedEvent {
    /// The time at which the event was received, in Unix milliseconds.
    pub received_at_ms: Millis,
    /// The conversation that the event is about, or `null` if it is about the contact.
    pub conversation: Option<ConversationId>,
    /// The event in the CloudEvents JSON format.
    pub event: serde_json::Value,
}

/// A conversation in the export of a contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExportedConversation {
    /// The current state of the conversation.
    pub conversation: Conversation,
    /// The whole transcript, including internal notes.
    pub entries: Vec<TranscriptEntry>,
    /// The attachments that have not been deleted.
    pub files: Vec<ExportedFile>,
    /// The ratings, survey responses and orders.
    pub feedback: Vec<ExportedFeedback>,
}

/// An attachment in the export of a contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExportedFile {
    /// The file's ID.
    pub file: FileId,
    /// The file name that the sender provided.
    pub name: String,
    /// The path from which to download the file, with the same credential.
    pub url: String,
}

/// Feedback in the export of a contact.
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ExportedFeedback {
    /// A rating or a survey response.
    Survey {
        /// The name of the survey, or `null` for a rating given in the chat.
        survey: Option<String>,
        /// The satisfaction rating, from 1 to 5.
        rating: Option<u8>,
        /// The Net Promoter Score answer, from 0 to 10.
        nps: Option<u8>,
        /// The free-text answers, keyed by question.
        comments: BTreeMap<String, String>,
    },
    /// An order that is attributed to the conversation.
    Order {
        /// The order's ID in the merchant's system.
        id: String,
        /// The order's value, in thousandths of the currency unit.
        thousandths: u64,
        /// The ISO 4217 currency code.
        currency: String,
    },
}

impl ExportedFeedback {
    /// Returns `None` for a quality review, which assesses an employee and must not reach the customer.
    pub(crate) fn of(feedback: FeedbackKind) -> Option<Self> {
        Some(match feedback {
            FeedbackKind::Survey {
                survey,
                rating,
                nps,
                comments,
            } => Self::Survey {
                survey,
                rating,
                nps,
                comments,
            },
            FeedbackKind::Order {
                id,
                thousandths,
                currency,
            } => Self::Order {
                id,
                thousandths,
                currency,
            },
            FeedbackKind::Review(_) => return None,
        })
    }
}

/// Exports everything that is stored about a contact.
///
/// The download contains the profile and every conversation that the caller may see, with transcripts, links to files
/// and feedback. It also has the events that other systems posted about them, the traces of AI agents, their
/// messages in other customers' conversations, and their entries in call lists.
/// The export is recorded in the audit log.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist, and `too_large` if the export exceeds 64 MiB.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}/export", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ContactExport)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_contact")))
)]
pub async fn export_contact(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathId(customer): PathId<String>,
) -> Result<Response, Problem> {
    export(&state, &identity, customer).await
}

async fn export(state: &AppState, identity: &Identity, customer: String) -> Result<Response, Problem> {
    let contact = profile(state, identity, customer).await?;
    let is_index_complete = address_index::is_complete(state, identity.tenant).await?;
    let ids = query::ContactIds(contact.customer.clone());
    let customers = state.query(identity.tenant, ids).await?;
    let mut views = privacy::conversations_of(state, identity.tenant, &customers).await?;
    views.retain(|view| identity.may_see(view));
    // The audit log cannot be erased, so it names the contact's newest conversation instead of the contact.
    let newest = views.last().map(|view| view.conversation.to_string());
    state
        .audit_change(identity, "export_contact", newest.unwrap_or_default())
        .await?;
    add_copies(state, identity, &mut views).await?;
    let (mut conversations, mut budget) = (Vec::new(), ExportBudget::default());
    for view in &views {
        commands::audit_view(&*state.backend, identity, view).await?;
        let mut exported = export_conversation(state, identity, view, &mut budget).await?;
        if privacy::is_copy(view) && !customers.contains(&view.customer) {
            // Only the copy is about the contact. Anybody can type an address, so the replies may be another person's.
            exported.entries.truncate(1);
            exported.files.clear();
            exported.feedback.clear();
        }
        conversations.push(exported);
    }
    let events = export_events(state, identity.tenant, customers.clone(), &views, &mut budget).await?;
    let shared = shared_conversations(state, identity, &contact, &views).await?;
    let subject = Subject {
        contact,
        customers,
        conversations: views,
        shared,
    };
    let inventory = state.extension::<Inventory>();
    let records = inventory.export(state, identity, &subject, &mut budget).await?;
    let headers = [
        (header::CONTENT_DISPOSITION, "attachment; filename=\"contact.json\""),
        (header::CACHE_CONTROL, "no-store"),
    ];
    let contact = subject.contact.into();
    Ok((
        headers,
        axum::Json(ContactExport {
            contact,
            conversations,
            events,
            records,
            is_index_complete,
        }),
    )
        .into_response())
}

/// Adds the visible copies that kaiwa made of `views`. Other derived conversations hold what other people wrote.
async fn add_copies(state: &AppState, identity: &Identity, views: &mut Vec<ConversationView>) -> Result<(), Problem> {
    let sources: Vec<ConversationId> = views.iter().map(|view| view.conversation).collect();
    for id in privacy::derived_from(state, identity.tenant, sources).await? {
        let derived = state.query(identity.tenant, query::Conversation(id)).await?;
        views.extend(derived.filter(|view| privacy::is_copy(view) && identity.may_see(view)));
    }
    views.sort_unstable_by_key(|view| view.conversation);
    Ok(())
}

/// Returns the visible conversations of other customers in which the contact may have written from a verified address.
async fn shared_conversations(
    state: &AppState,
    identity: &Identity,
    contact: &Profile,
    own: &[ConversationView],
) -> Result<Vec<SharedConversation>, Problem> {
    let found = privacy::shared_with(state, identity.tenant, contact, own, &[Appearance::Author]).await?;
    let mut shared = Vec::new();
    for id in found.into_keys() {
        let view = state.query(identity.tenant, query::Conversation(id)).await?;
        if let Some(view) = view.filter(|view| identity.may_see(view)) {
            commands::audit_view(&*state.backend, identity, &view).await?;
            // What came from an unverified address may be another person's, and must not be disclosed.
            let addresses = privacy::verified_addresses(contact);
            shared.push(SharedConversation { view, addresses });
        }
    }
    Ok(shared)
}

/// Reads the events about a contact and its conversations. Fails if they exceed `budget`.
async fn export_events(
    state: &AppState,
    tenant: TenantId,
    customers: Vec<CustomerId>,
    views: &[ConversationView],
    budget: &mut ExportBudget,
) -> Result<Vec<ExportedEvent>, Problem> {
    let (mut events, mut next) = (Vec::new(), Some(0));
    while let Some(after) = next {
        let request = query::ExternalEvents {
            customers: customers.clone(),
            conversations: views.iter().map(|view| view.conversation).collect(),
            after,
        };
        let page = state.query(tenant, request).await?;
        for (received_at_ms, event) in page.events {
            let exported = ExportedEvent {
                received_at_ms,
                conversation: event.conversation,
                event: serde_json::from_str(&event.json).map_err(|_| Problem::internal())?,
            };
            budget.charge(&exported)?;
            events.push(exported);
        }
        next = page.next;
    }
    Ok(events)
}

/// Reads one conversation, and subtracts the size of its transcript from `budget`.
async fn export_conversation(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    budget: &mut ExportBudget,
) -> Result<ExportedConversation, Problem> {
    let (mut entries, mut after) = (Vec::new(), Some(0));
    while let Some(from) = after {
        let (page, next) = visible_entries(state, identity, view.conversation, from, ENTRIES_PAGE_MAX).await?;
        budget.charge(&page)?;
        entries.extend(page);
        after = next;
    }
    let mut files = Vec::new();
    for entry in &entries {
        let file = match &entry.content {
            EntryContent::File { file, name, .. } => Some((*file, name.clone())),
            EntryContent::Email(email) => email.content.map(|file| (file, format!("email-{}.json", email.of))),
            _ => None,
        };
        if let Some((file, name)) = file
            && state.query(identity.tenant, query::File(file)).await?.is_some()
        {
            files.push(ExportedFile {
                file,
                name,
                url: format!("/v1/files/{file}"),
            });
        }
    }
    let feedback = engine::feedback::of(state, identity.tenant, view.conversation).await?;
    Ok(ExportedConversation {
        conversation: state.render_conversation(identity, view),
        entries,
        files,
        feedback: feedback.into_iter().filter_map(ExportedFeedback::of).collect(),
    })
}
