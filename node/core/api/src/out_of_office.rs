//! Out of office, which signs an agent out and returns a conversation of theirs to its queue when the customer writes.

use std::collections::BTreeMap;

use engine::AppState;
use engine::service::records::{Collection, KeyRange, Transaction};
use engine::service::request_key::RequestKey;
use protocol::access::Identity;
use routing::command::Command;
use routing::ids::{AgentId, Millis, TenantId};
use routing::platform::out_of_office::{COLLECTION, key, keys_of, parse};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const ABSENCES: Collection<()> = Collection::new(COLLECTION);

/// A member's absence.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct OutOfOffice {
    /// The time at which it ends, in Unix milliseconds. If that has passed, the member is no longer out of office.
    /// Absent if it has no end.
    #[serde(skip_serializing_if = "Option::is_none")]
    until_ms: Option<u64>,
}

/// A request to turn out of office on or off.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OutOfOfficeRequest {
    /// Whether the agent is out of office.
    enabled: bool,
    /// The time at which the absence ends, in Unix milliseconds. Omit it for no end.
    #[serde(default)]
    until_ms: Option<u64>,
    /// Whether to return the agent's open, pending and snoozed conversations to their queues now.
    #[serde(default)]
    pub hand_over: bool,
}

/// Returns the latest absence of each agent who has one. It reads only keys, which are in memory.
pub(crate) async fn all(state: &AppState, tenant: TenantId) -> Result<BTreeMap<AgentId, OutOfOffice>, Problem> {
    let keys = state.records(tenant).keys(ABSENCES, KeyRange::all()).await?;
    let absences = keys.iter().filter_map(|(key, _)| parse(key)).map(|(agent, until_ms)| {
        let until_ms = (until_ms != Millis::MAX).then_some(until_ms);
        (agent, OutOfOffice { until_ms })
    });
    Ok(absences.collect())
}

/// Returns the command that applies `request`, or `None` if it turns off an absence that does not exist.
pub(crate) async fn prepare(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    request: &OutOfOfficeRequest,
) -> Result<Option<Command>, Problem> {
    if !request.enabled && (request.hand_over || request.until_ms.is_some()) {
        let why = "must be true if `until_ms` or `hand_over` is set";
        return Err(Problem::invalid("invalid", "/enabled", why));
    }
    let until_ms = request.until_ms.unwrap_or(Millis::MAX);
    if until_ms <= now_ms() {
        return Err(Problem::invalid("invalid", "/until_ms", "must be in the future"));
    }
    let store = state.records(tenant);
    let stored = store.keys(ABSENCES, keys_of(agent)).await?;
    let mut transaction = match (request.enabled, stored.is_empty()) {
        (true, _) => Transaction::with_command(Command::SignOut { agent }),
        (false, false) => Transaction::default(),
        (false, true) => return Ok(None),
    };
    let wanted = request.enabled.then(|| key(agent, until_ms));
    for (old, _) in stored.iter().filter(|(old, _)| Some(old) != wanted.as_ref()) {
        transaction.records.delete(ABSENCES, old);
    }
    if let Some(wanted) = &wanted {
        transaction.records.put(ABSENCES, wanted, &());
    }
    store.prepare(transaction).await.map(Some)
}

/// Submits the result of [`prepare`]. Repeating it is harmless, so it needs no idempotency key from the client.
pub(crate) async fn submit(state: &AppState, by: &Identity, command: Command) -> Result<(), Problem> {
    state.submit(by, RequestKey::own(), command).await.map(drop)
}
