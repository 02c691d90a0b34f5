//! The route that gives a conversation to another contact.
//!
//! What a change removes is kept in a record while it can be undone. An entry would keep it for as long as the
//! conversation, where the erasure of the previous customer no longer looks.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use engine::actors::sink::{Sink, Subscription};
use engine::feature::{Audience, EntryType};
use engine::http::action::ActionRequest;
use engine::service::addresses::{ChannelDrivers, Destination};
use engine::service::commands::Start;
use engine::service::privacy::Subject;
use engine::service::receipt::ReceiptBody;
use engine::service::records::{Batch, Collection, KeyRange, Transaction, retry_on_conflict};
use engine::service::subjects::{About, ErasureReceipt, Export, Retention, StoredKind};
use engine::service::{privacy, scope};
use engine::{AppState, Reply, query, routes};
use futures::future::BoxFuture;
use protocol::access::{Action, Identity, permit_on};
use protocol::attribute::Attributes;
use protocol::attribute::reserved::{self, ReservedAttribute};
use protocol::conversation::ENTRY_REVISED;
use routing::command::{Command, CustomerChange, TOKEN_ATTRIBUTES, TicketCommand, Value};
use routing::conversation::channels::ChannelAddress;
use routing::event::{Entry, EntryKind};
use routing::helpdesk::Editor;
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, Seq, TenantId};
use routing::platform::holds::HoldTarget;
use routing::trust::Trust;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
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

/// How long a change of customer can be undone, in milliseconds.
const UNDO_MS: Millis = 10 * 60_000;
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// What each conversation's latest change removed, by conversation. It has only the changes of the last [`UNDO_MS`].
const PREVIOUS: Collection<PreviousCustomer> = Collection::new("customer_changes.undo");

pub(crate) fn stored_kind() -> StoredKind {
    let about = About::Mentioned(erase, Export::Withheld("kept only while a change can be undone"));
    StoredKind::internal_records(PREVIOUS.name(), about).kept_for(Retention::Other("Ten minutes"))
}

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
}

impl EntryType for CustomerChanged {
    const KIND: &'static str = "customer_changed";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent"];
}

/// The customer whom a conversation had before a change, and what the change removed.
#[derive(Serialize, Deserialize)]
struct PreviousCustomer {
    conversation: ConversationId,
    customer: CustomerId,
    /// The IDs that the conversation had before `customer`.
    earlier: Vec<CustomerId>,
    to: Option<ChannelAddress>,
    attributes: BTreeMap<String, (Value, Trust)>,
    /// The last entry of the transcript before the change.
    seen: Seq,
    until_ms: Millis,
}

impl PreviousCustomer {
    /// Returns whether an entry was redacted since the change. The attributes may then repeat the removed text.
    fn precedes_redaction(&self, entries: &[Entry]) -> bool {
        let later = entries.iter().filter(|entry| entry.seq > self.seen);
        // An author's edit also ends with a `Redacted` entry, but it is not a redaction.
        let counts = later.map(|entry| match &entry.kind {
            EntryKind::Redacted { .. } => 1,
            EntryKind::Feature(feature) if feature.kind == ENTRY_REVISED => -1,
            _ => 0,
        });
        counts.sum::<i64>() > 0
    }
}

/// Deletes the records for which `is_unwanted` is true, and returns their number.
async fn forget(
    state: &AppState,
    tenant: TenantId,
    is_unwanted: &(dyn Fn(&PreviousCustomer) -> bool + Sync),
) -> Result<usize, Problem> {
    let (records, mut count) = (state.records(tenant), 0);
    for listed in records.all(PREVIOUS, KeyRange::all()).await? {
        if !is_unwanted(&listed.value) {
            continue;
        }
        // Another change may replace the record meanwhile.
        count += retry_on_conflict(|| async {
            let found = records.get(PREVIOUS, &listed.key).await?;
            let Some(record) = found.filter(|record| is_unwanted(&record.value)) else {
                return Ok(0_usize);
            };
            let mut batch = Batch::default();
            batch.expect(PREVIOUS, &record.key, record.version);
            batch.delete(PREVIOUS, &record.key);
            records.commit(batch).await.map(|_| 1)
        })
        .await?;
    }
    Ok(count)
}

fn erase<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        let is_about_subject = |previous: &PreviousCustomer| {
            let mut ids = previous.earlier.iter().chain([&previous.customer]);
            // The attributes can name another person, such as a Cc recipient.
            let mut shared = subject.shared.iter();
            ids.any(|id| subject.customers.contains(id))
                || shared.any(|it| it.view.conversation == previous.conversation)
        };
        let count = forget(state, by.tenant, &is_about_subject).await?;
        receipt.remove(PREVIOUS.name(), count);
        Ok(())
    })
}

/// Deletes the records of the changes that can no longer be undone at `now_ms`, and returns their number.
pub(crate) async fn expire(state: &AppState, tenant: TenantId, now_ms: Millis) -> Result<usize, Problem> {
    let is_expired = |previous: &PreviousCustomer| previous.until_ms <= now_ms;
    forget(state, tenant, &is_expired).await
}

/// Deletes what a change of customer removed, once the change can no longer be undone.
pub(crate) struct UndoExpiry(pub AppState);

impl Sink for UndoExpiry {
    fn kind(&self) -> &'static str {
        "customer_change_expiry"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(PREVIOUS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            loop {
                let swept = expire(&self.0, subscription.tenant, now_ms()).await;
                swept.map_err(|problem| anyhow::anyhow!("{}", problem.detail))?;
                if !subscription.sleep(SWEEP_INTERVAL).await {
                    return Ok(());
                }
            }
        })
    }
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
/// contact. That restores the address for replies, and the removed attributes unless an entry was redacted meanwhile.
/// Erasing the previous contact ends this period.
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
    let (records, key) = (state.records(tenant), conversation.to_string());
    let undone = records.get(PREVIOUS, &key).await?;
    let undone = undone.filter(|record| record.value.customer == customer && now_ms() < record.value.until_ms);
    // A contact who has lost their only conversation is hidden from most agents, and a visitor has no record at all.
    let customer = if undone.is_some() {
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
    let current = state.query(tenant, query::ReplyAddress(conversation)).await?;
    let account = current.as_ref().map(|current| &current.account);
    let mut to = undone.as_ref().and_then(|record| record.value.to.clone());
    to = to.filter(|to| request.address.is_none() && account == Some(&to.account));
    if to.is_none()
        && let Some(account) = account
    {
        let destination = Destination {
            account: Some(account.to_string()),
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
    let mut removed = BTreeMap::new();
    for (name, value) in view.attributes.iter().filter(|(name, _)| describes_customer(name)) {
        let trust = view.features.automated_attributes.of(name);
        removed.insert(name.clone(), (value.clone(), trust));
    }
    let mut restored = match &undone {
        Some(record) if !record.value.precedes_redaction(&entries) => record.value.attributes.clone(),
        _ => BTreeMap::new(),
    };
    restored.retain(|name, _| !start.attributes.contains_key(name));
    let mut attributes: BTreeMap<String, Option<Value>> = removed.keys().map(|name| (name.clone(), None)).collect();
    for (name, (value, _)) in &restored {
        attributes.insert(name.clone(), Some(value.clone()));
    }
    attributes.extend(start.attributes.into_iter().map(|(name, value)| (name, Some(value))));
    let mut earlier = Vec::new();
    for entry in entries {
        if let EntryKind::Identified { was } = entry.kind {
            earlier.push(was);
        }
    }
    let previous = PreviousCustomer {
        conversation,
        customer: view.customer.clone(),
        earlier: earlier.clone(),
        to: current,
        attributes: removed,
        seen: view.last_seq,
        until_ms: now_ms() + UNDO_MS,
    };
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
    // The command alone would mark what a bot copied from the customer as verified.
    for (name, (_, trust)) in &restored {
        transaction.state_trust(name, *trust);
    }
    if let Some(record) = &undone {
        transaction.records.expect(PREVIOUS, &key, record.version);
    }
    transaction
        .records
        .put_for_conversation(PREVIOUS, &key, &previous, conversation);
    let agent = identity.agent();
    transaction.add_entry(conversation, &CustomerChanged { agent });
    let command = records.prepare(transaction).await?;
    action.submit(command).await
}
