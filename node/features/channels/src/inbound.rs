//! Stores the events that messaging services report, exactly once each.
//!
//! Any node can store an event. The state recognizes redeliveries by the service's event ID, so a caller repeats the
//! whole event after a temporary failure. The shard's leader downloads the media afterward.

mod chat;
mod contact;
pub(crate) mod intake;
mod names;
pub mod redaction;
mod segments;
mod status;

use std::sync::Arc;
use std::time::Duration;

use engine::query::{EvictedChats, FindChat};
use engine::{AppState, query};
use messaging::inbound::{AccountEvent, Event};
use messaging::outbound::LastInbound;
use policy::resources::ChannelAccount;
use routing::conversation::channels::ChannelAddress;
use routing::conversation::chat::ChatSummary;
use routing::ids::{ConversationId, TenantId};
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep};

pub(crate) use self::names::NameCache;
use crate::messaging::{health, templates};
use crate::registry::ActiveChannel;
use crate::{Account, ChannelCache};

/// How long an event that may concern a message in flight waits for the result of sending it. LINE allows two seconds
/// for a webhook's response.
const SEND_RESULT_TIMEOUT: Duration = Duration::from_millis(1_500);
const SEND_RESULT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The channel account that received an event.
#[derive(Clone, Copy)]
struct Receiver<'a> {
    state: &'a AppState,
    tenant: TenantId,
    account: &'a str,
    active: &'a ActiveChannel,
}

impl Receiver<'_> {
    /// Runs `query` until the conversation has its target or no message in flight. A service can report on a message
    /// before the response that tells us its ID is recorded.
    async fn find_after_sending(self, query: FindChat) -> Result<Option<ChatSummary>, Problem> {
        let deadline = Instant::now() + SEND_RESULT_TIMEOUT;
        loop {
            let found = find_chat(self.state, self.tenant, query.clone()).await?;
            let is_early = found
                .as_ref()
                .is_some_and(|chat| chat.is_sending && chat.target.is_none());
            if !is_early || Instant::now() >= deadline {
                return Ok(found);
            }
            sleep(SEND_RESULT_POLL_INTERVAL).await;
        }
    }
}

/// Runs `query`. Unless it requires evicted conversations, it also succeeds while the archive's readers are all busy.
pub(crate) async fn find_chat(
    state: &AppState,
    tenant: TenantId,
    query: FindChat,
) -> Result<Option<ChatSummary>, Problem> {
    match state.query(tenant, query.clone()).await {
        Err(problem) if problem.code == "archive_unavailable" && query.evicted == EvictedChats::IfReadable => {
            let evicted = EvictedChats::Excluded;
            state.query(tenant, FindChat { evicted, ..query }).await
        }
        result => result,
    }
}

/// What became of an event that needs no redelivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Stored,
    /// The event was stored before, or is the echo of a message that kaiwa sent.
    Duplicate,
    Ignored,
    Blocked,
    /// The event refers to a chat that has no conversation.
    Unmatched,
}

impl Outcome {
    fn label(self) -> &'static str {
        match self {
            Self::Stored => "stored",
            Self::Duplicate => "duplicate",
            Self::Ignored => "ignored",
            Self::Blocked => "blocked",
            Self::Unmatched => "unmatched",
        }
    }
}

/// Stores one event for the channel account `account`. The event is durable when this returns.
///
/// # Errors
/// Returns 422 `invalid_event` if the event can never be stored, and shows that on the channel's page. After any other
/// error, the service should deliver the event again.
pub async fn store_event(
    state: &AppState,
    tenant: TenantId,
    account: &str,
    active: &ActiveChannel,
    event: Event,
) -> Result<(), Problem> {
    let receiver = Receiver {
        state,
        tenant,
        account,
        active,
    };
    let result = match event {
        Event::Chat(event) => Box::pin(chat::store(receiver, event)).await,
        Event::Status(update) => Box::pin(status::store(receiver, update)).await,
        Event::Account(event) => Ok(store_account_event(receiver, event).await),
        Event::Ignored(_) => Ok(Outcome::Ignored),
        Event::Invalid(reason) => Err(Problem::unprocessable("invalid_value", reason)),
    };
    let count = |outcome| metrics::messaging_event(&active.driver_name, outcome);
    match result {
        Ok(outcome) => {
            count(outcome.label());
            Ok(())
        }
        Err(problem) if intake::is_permanent_error(&problem) => {
            count("invalid");
            tracing::warn!(%tenant, account, reason = problem.detail, "dropped an invalid inbound event");
            let detail = format!("an event cannot be stored: {}", problem.detail);
            health::record_problem(state, tenant, account, "invalid_event", &detail).await;
            Err(Problem::unprocessable("invalid_event", detail))
        }
        Err(problem) => {
            count("failed");
            tracing::warn!(%tenant, account, reason = problem.detail, "failed to store an inbound event; the service must redeliver it");
            Err(problem)
        }
    }
}

async fn store_account_event(receiver: Receiver<'_>, event: AccountEvent) -> Outcome {
    let (state, tenant, account) = (receiver.state, receiver.tenant, receiver.account);
    match event {
        AccountEvent::TemplatesChanged => templates::invalidate(state, tenant, account).await,
        AccountEvent::Problem(detail) => {
            health::record_problem(state, tenant, account, "account_problem", &detail).await;
        }
        AccountEvent::Unhandled(kind) => {
            let detail = format!("the service sent an event of the kind `{kind}`, which kaiwa does not handle");
            health::record_problem(state, tenant, account, "unhandled_event", &detail).await;
            return Outcome::Ignored;
        }
    }
    Outcome::Stored
}

/// Returns the customer's latest message to the account from which `conversation` is answered, if there is one. It
/// has a reply context only if it came from `recipient`, because the context selects the chat that a reply goes to.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn last_inbound(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    recipient: &ChannelAddress,
) -> Result<Option<LastInbound>, Problem> {
    let message = state.query(tenant, query::LastChatMessage(conversation)).await?;
    Ok(message.map(|message| LastInbound {
        at_ms: message.at_ms,
        reply_context: message.reply_context.filter(|_| message.from == *recipient),
    }))
}

pub(crate) fn unknown_channel(name: &str) -> Problem {
    let detail = format!("channel account `{name}` was not found or does not receive webhooks");
    Problem::not_found("unknown_channel", detail)
}

/// Returns the channel of an account from the node's cache. Fails with `unknown_channel` if the account does not exist
/// or is misconfigured.
pub(crate) async fn active_channel(
    state: &AppState,
    tenant: TenantId,
    name: &str,
) -> Result<Arc<ActiveChannel>, Problem> {
    let load = async {
        if !state.backend.metadata().tenants.contains_key(&tenant) {
            return Err(unknown_channel(name));
        }
        let settings: Option<ChannelAccount> = state.resource(tenant, name).await?;
        let settings = settings.ok_or_else(|| unknown_channel(name))?;
        let account = Account::load(state, tenant, name, settings).await?;
        // A webhook's caller is not authenticated yet, so the reason is only logged.
        ActiveChannel::build(&account).map(Arc::new).map_err(|reason| {
            tracing::warn!(%tenant, channel = name, reason, "the channel account is misconfigured, so it receives nothing");
            unknown_channel(name)
        })
    };
    let cache = state.extension::<ChannelCache>();
    cache.get_or_load((tenant, name.to_owned()), load).await
}
