//! The route that gives a conversation to another contact.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::feature::{Audience, EntryType};
use engine::http::action::ActionRequest;
use engine::service::addresses::{ChannelDrivers, Destination};
use engine::service::commands::Start;
use engine::service::receipt::ReceiptBody;
use engine::service::records::Transaction;
use engine::service::{privacy, scope};
use engine::{AppState, Reply, query, routes};
use protocol::access::{Action, permit_on};
use protocol::attribute::Attributes;
use protocol::attribute::reserved::{self, ReservedAttribute};
use routing::command::{Command, CustomerChange, TOKEN_ATTRIBUTES, TicketCommand, Value};
use routing::event::EntryKind;
use routing::helpdesk::Editor;
use routing::ids::{AgentId, ConversationId, CustomerId, Millis};
use routing::platform::holds::HoldTarget;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::recipient::RegisteredDrivers;

/// The reserved attributes that describe the customer or their address.
const ABOUT_CUSTOMER: [&str; 10] = [
    reserved::NAME,
    reserved::EMAIL,
    reserved::PHONE,
    reserved::COMPANY,
    reserved::SENDER,
    reserved::RECIPIENT,
    reserved::CC,
    reserved::AUTOMATIC,
    reserved::REPLY_DEADLINE,
    reserved::RENAMED_CLAIMS,
];

/// How long a conversation can be given back to its previous customer without access to that contact, in milliseconds.
const UNDO_MS: Millis = 10 * 60_000;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(change_customer))
}

/// A request to give a conversation to another contact.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChangeCustomerRequest {
    /// The customer ID of an existing contact.
    #[schema(min_length = 1, max_length = 128)]
    customer: String,
    /// The address for later replies, if the conversation is not a web chat. Defaults to the contact's address on the
    /// conversation's channel.
    #[schema(min_length = 1, max_length = 254, example = "hana@example.org")]
    address: Option<String>,
}

/// Staff gave the conversation to another contact. It follows a `channel_changed` entry, and only staff see it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct CustomerChanged {
    /// The person who made the change. Absent for an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    agent: Option<AgentId>,
    /// The previous customer's [`fingerprint`], and the time until which the change can be undone. The underscore keeps
    /// it out of the API and the feed.
    #[serde(rename = "_undo")]
    #[schema(ignore)]
    undo: Option<(u64, Millis)>,
}

impl EntryType for CustomerChanged {
    const KIND: &'static str = "customer_changed";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent"];
}

/// Returns a number by which a conversation recognizes a customer whose ID it may no longer keep.
fn fingerprint(conversation: ConversationId, customer: &CustomerId) -> u64 {
    let digest = Sha256::digest(format!("{conversation}/{}", customer.0).as_bytes());
    digest
        .iter()
        .take(8)
        .fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

/// Returns whether an attribute would be wrong for another customer. That includes all that their token said.
fn describes_customer(name: &str) -> bool {
    match ReservedAttribute::find(name) {
        Some(row) => ABOUT_CUSTOMER.contains(&row.name),
        None => name.starts_with(TOKEN_ATTRIBUTES),
    }
}

/// Changes a conversation's customer.
///
/// The conversation moves to the new contact's history, and is exported and erased with that contact. The previous
/// customer can no longer read it, and the new one can. Later replies go to the new contact through the same channel
/// account, in a new email thread. The attributes that described the previous customer are removed, and scheduled
/// replies are held. If both contacts are the same person, merge the contacts instead.
///
/// For 10 minutes you can give the conversation back, even if it was the only one through which you saw the previous
/// contact. That does not restore the removed attributes.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist or is hidden from you, `legal_hold` if the conversation is
/// under a legal hold, and `wrong_state` if it is merged or a call in progress. Returns `no_address`,
/// `ambiguous_address`, `invalid_address` or `address_in_use` if the contact cannot be reached on its channel.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/customer", tag = "conversations", request_body = ChangeCustomerRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: change_customer"))
    )
)]
async fn change_customer(
    State(state): State<AppState>,
    ActionRequest(action, request): ActionRequest<ChangeCustomerRequest>,
) -> Reply<ReceiptBody> {
    let (view, identity) = (action.authorize(Action::Update).await?, &action.identity);
    let (tenant, conversation) = (identity.tenant, view.conversation);
    // The new customer can read the transcript.
    permit_on(identity, Action::Read, &view)?;
    let customer = CustomerId(request.customer);
    let entries = privacy::entries(&state, tenant, conversation).await?;
    let last = (entries.iter().rev()).find_map(|entry| CustomerChanged::from_entry(&entry.kind));
    let is_undo = last
        .and_then(|last| last.undo)
        .is_some_and(|(previous, until_ms)| previous == fingerprint(conversation, &customer) && now_ms() < until_ms);
    // A contact who has lost their only conversation is hidden from most agents, and a visitor has no record at all.
    let customer = if is_undo {
        customer
    } else {
        scope::check_contact(&*state.backend, identity, &customer).await?;
        let contact = state.query(tenant, query::Contact(customer)).await?;
        let unknown = || Problem::not_found("unknown_customer", "the contact was not found").at("/customer");
        contact
            .filter(|it| !it.customer.is_company())
            .ok_or_else(unknown)?
            .customer
    };
    privacy::must_not_be_held(&state, tenant, &[HoldTarget::Contact(view.customer.clone())]).await?;

    let channel = view.channel.clone();
    let mut start = Start::new(identity, customer, channel, Attributes::default(), None)?;
    let mut to = None;
    if let Some(current) = state.query(tenant, query::ReplyAddress(conversation)).await? {
        let destination = Destination {
            account: Some(current.account.to_string()),
            address: request.address,
            external: false,
        };
        let resolving = RegisteredDrivers.resolve_recipient(&state, identity, &mut start, destination);
        let recipient = resolving.await?.ok_or_else(Problem::internal)?;
        let registering = RegisteredDrivers.register_recipient(&state, identity, &start, recipient);
        to = Some(registering.await?);
    }
    let company = state.query(tenant, start.company_query()).await?;
    start.set_company(company.filter(|_| !start.customer.is_unverified()));
    let stale = view.attributes.keys().filter(|name| describes_customer(name));
    let mut attributes: BTreeMap<String, Option<Value>> = stale.map(|name| (name.clone(), None)).collect();
    attributes.extend(start.attributes.into_iter().map(|(name, value)| (name, Some(value))));
    let mut earlier = Vec::new();
    for entry in entries {
        if let EntryKind::Identified { was } = entry.kind {
            earlier.push(was);
        }
    }
    let change = CustomerChange {
        conversation,
        editor: Editor {
            by: identity.principal(),
            supervising: identity.has_authority_over(Action::Update, &view) || identity.may_take_over(&view),
        },
        customer: start.customer,
        earlier,
        to,
        attributes,
    };
    let mut transaction = Transaction::with_command(Command::Ticket(TicketCommand::ChangeCustomer(Box::new(change))));
    let agent = identity.agent();
    let undo = Some((fingerprint(conversation, &view.customer), now_ms() + UNDO_MS));
    transaction.add_entry(conversation, &CustomerChanged { agent, undo });
    let command = state.records(tenant).prepare(transaction).await?;
    action.submit(command).await
}
