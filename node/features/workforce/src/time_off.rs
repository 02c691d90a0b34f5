//! Approved time off, which the solver and the checker treat as a hard rule.

use engine::AppState;
use engine::service::records::{Collection, KeyRange};
use routing::ids::{AgentId, Millis, TenantId};
use runtime::problem::Problem;

/// The agent, start and end of each approved period, by the ID of its request. IDs start with a [`time_key`] of the end.
pub(crate) const TIME_OFF: Collection<(AgentId, Millis, Millis)> = Collection::new("workforce.time_off");

/// Formats a time so that keys sort chronologically.
pub(crate) fn time_key(at_ms: Millis) -> String {
    format!("{at_ms:016x}")
}

/// Returns the keys that start with `prefix`, followed by the [`time_key`] of `from_ms` or later.
pub(crate) fn ending_from(prefix: &str, from_ms: Millis) -> KeyRange {
    KeyRange::prefix(prefix).after(format!("{prefix}{}", time_key(from_ms)))
}

/// Returns the agent, start and end of all approved time off that overlaps `[from_ms, until_ms)`.
pub(crate) async fn approved(
    state: &AppState,
    tenant: TenantId,
    from_ms: Millis,
    until_ms: Millis,
) -> Result<Vec<(AgentId, Millis, Millis)>, Problem> {
    let records = state
        .records(tenant)
        .all(TIME_OFF, ending_from("", from_ms.saturating_add(1)))
        .await?;
    let periods = records.into_iter().map(|record| record.value);
    Ok(periods.filter(|(_, start_ms, _)| *start_ms < until_ms).collect())
}
