//! Simulates past traffic under different routing policies, as `kaiwa replay` does on the command line.
//!
//! A simulation occupies one of the node's CPU cores, so this endpoint limits its size and duration. The command-line
//! tool has no such limits.

use std::collections::BTreeMap;
use std::time::Instant;

use axum::http::StatusCode;
use engine::service::cpu_slots::{CpuSlots, check_rules};
use engine::service::reads::lifecycle_entries;
use engine::{AppState, Reply, query};
use policy::settings::PolicyBody;
use replay::metrics::{Numbers, RunMetrics, recorded};
use replay::people::People;
use replay::simulation::{ReplayError, plan_from_file, simulate_until};
use replay::trace::{HistoryConversation, Setting, TRACE_FORMAT, Trace};
use routing::ids::TenantId;
use routing::settings::Policy;
use runtime::limits::{REPLAY_CONVERSATIONS_MAX, REPLAY_DEADLINE, REPLAY_HOURS_MAX};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::history::HistoryRange;

/// How long simulated agents take to respond to an offer. This matches the default of `kaiwa replay run`.
const ACCEPT_DELAY_MS: u64 = 2_000;

static SIMULATIONS: CpuSlots = CpuSlots::new(1);

/// The time range and routing policies of a simulation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReplayRequest {
    /// Includes closed conversations that started at or after this time, in Unix milliseconds. The range can contain at
    /// most 20,000 of them.
    #[schema(minimum = 0, maximum = 281_474_976_710_655_u64)]
    pub from_ms: u64,
    /// Includes closed conversations that started before this time, in Unix milliseconds. It can be at most 32 days
    /// after `from_ms`.
    #[schema(minimum = 0, maximum = 281_474_976_710_655_u64)]
    pub until_ms: u64,
    /// The policies to compare. Each is simulated with the current agent settings and the recorded agent shifts.
    #[schema(min_items = 1, max_items = 4)]
    pub policies: Vec<ReplayPolicy>,
}

/// A routing policy to simulate. An empty object selects the active policy.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ReplayPolicy {
    /// The version number of a saved policy to simulate. The version must still be retained.
    pub version: Option<u64>,
    /// A policy to simulate without saving it. It takes precedence over `version`.
    pub policy: Option<PolicyBody>,
}

/// The actual and simulated results for a time range.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ReplayResponse {
    /// The actual historical results, as a baseline for the simulated results.
    pub recorded: ReplayRun,
    /// The simulated results of each policy, in the order of the request.
    pub runs: Vec<ReplayRun>,
}

/// The results of one simulated or recorded run.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ReplayRun {
    /// The combined metrics of all queues.
    pub all: ReplayMetrics,
    /// The metrics of each queue, keyed by its current name. A conversation that entered no queue counts only in `all`.
    pub queues: BTreeMap<String, ReplayMetrics>,
    /// The mean agent occupancy, which is the share of available time spent handling conversations. `null` if unknown.
    pub occupancy: Option<f64>,
    /// The wait times of answered conversations at every fifth percentile, in milliseconds. The 21 values run from the
    /// minimum to the maximum. Empty if no conversation was answered.
    pub waits_ms: Vec<u64>,
    /// The number of conversations that waited longer in the simulation than the recorded history shows the customer
    /// would tolerate.
    pub beyond_known_patience: u64,
    /// Warnings about queues and skills that are assigned to current agents but are not defined in the simulated
    /// policy.
    pub notes: Vec<String>,
}

/// The queue metrics of a simulated or recorded run.
///
/// Unlike in other reports, a conversation counts as answered as soon as it reaches an agent, and percentiles are
/// exact.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ReplayMetrics {
    /// The number of conversations that arrived.
    pub offered: u64,
    /// The number of conversations that reached an agent.
    pub answered: u64,
    /// The number of conversations in which the customer left before reaching an agent.
    pub abandoned: u64,
    /// The number of other conversations that never reached an agent, such as those that a closed queue rejected.
    pub turned_away: u64,
    /// The share of conversations answered within the SLA threshold, ignoring those abandoned within it. `null` if there
    /// is no data.
    pub service_level: Option<f64>,
    /// The mean wait of answered conversations, in milliseconds.
    pub average_speed_of_answer_ms: u64,
    /// The 90th-percentile wait of answered conversations, in milliseconds.
    pub wait_p90_ms: u64,
    /// The longest wait of any conversation, in milliseconds.
    pub wait_max_ms: u64,
}

impl From<Numbers> for ReplayMetrics {
    fn from(numbers: Numbers) -> Self {
        Self {
            offered: numbers.offered,
            answered: numbers.answered,
            abandoned: numbers.abandoned,
            turned_away: numbers.turned_away,
            service_level: numbers.service_level(),
            average_speed_of_answer_ms: numbers.asa_ms,
            wait_p90_ms: numbers.p90_ms,
            wait_max_ms: numbers.longest_ms,
        }
    }
}

impl ReplayRun {
    fn of(metrics: RunMetrics, notes: Vec<String>) -> Self {
        let last = metrics.waits_ms.len().saturating_sub(1);
        let waits = (0..=20).filter_map(|at| metrics.waits_ms.get(last.min((last + 1) * at / 20)));
        Self {
            waits_ms: waits.copied().collect(),
            all: metrics.all.into(),
            queues: metrics
                .queues
                .into_iter()
                .map(|(name, its)| (name, its.into()))
                .collect(),
            occupancy: metrics.occupancy,
            beyond_known_patience: metrics.beyond_known_patience,
            notes,
        }
    }
}

pub(super) async fn run_replay(state: &AppState, tenant: TenantId, request: ReplayRequest) -> Reply<ReplayResponse> {
    let past = HistoryRange::new(state, tenant, (request.from_ms, request.until_ms), REPLAY_HOURS_MAX).await?;
    let mut policies = Vec::new();
    for (at, one) in request.policies.into_iter().enumerate() {
        let found = match one.policy {
            Some(given) => Some(given.into()),
            None => {
                let saved = state.query(tenant, query::Policy { version: one.version }).await?;
                saved.policy.map(|policy| *policy)
            }
        };
        let no = |code, why: String| Problem::invalid(code, format!("/policies/{at}"), why);
        let found: Policy = found.ok_or_else(|| {
            no(
                "unknown_version",
                "the policy version to simulate was not found; old versions may have been deleted".to_owned(),
            )
        })?;
        let errors = check_rules(tenant, &found.rules, found.fallback.as_ref()).await?;
        if let Some((_, wrong)) = errors.first() {
            return Err(no("bad_rule", wrong.to_string()));
        }
        policies.push(found);
    }
    // Long enough to outlast another tenant's simulation that runs until its deadline.
    let Ok(Ok(turn)) = tokio::time::timeout(REPLAY_DEADLINE * 2, SIMULATIONS.acquire(tenant)).await else {
        let why = "this node is busy with other simulations; retry later or use another node";
        return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", why));
    };
    let trace = trace(&past).await?;
    let compared = runtime::task::spawn_blocking(move || {
        let _turn = turn;
        compare(&trace, policies)
    });
    compared.await.map_err(|_| Problem::internal())?.map(axum::Json)
}

async fn trace(past: &HistoryRange<'_>) -> Result<Trace, Problem> {
    let query::TenantSettings { policy, agents } = past.state.query(past.tenant, query::Settings).await?;
    let mut conversations = Vec::new();
    for (id, view) in past
        .conversations(|after| past.closed(after), REPLAY_CONVERSATIONS_MAX, Some)
        .await?
    {
        conversations.push(HistoryConversation::of(
            &view,
            &lifecycle_entries(past.state, past.tenant, id).await?,
        ));
    }
    conversations.sort_by_key(|conversation| conversation.started_at_ms);
    Ok(Trace {
        kaiwa_trace: TRACE_FORMAT,
        tenant: past.tenant.to_string(),
        from_ms: past.from_ms,
        until_ms: past.until_ms,
        setting: Setting { policy, agents },
        presences: past.presences().await?,
        conversations,
    })
}

/// Undoes the renaming of queues, because the simulation matches agents and results to queues by name.
fn use_current_names(policy: &mut Policy, current: &Policy) {
    for (id, settings) in &current.queues {
        let is_taken = policy.queues.values().any(|queue| queue.name == settings.name);
        if let Some(queue) = policy.queues.get_mut(id).filter(|_| !is_taken) {
            queue.name.clone_from(&settings.name);
        }
    }
}

fn compare(trace: &Trace, policies: Vec<Policy>) -> Result<ReplayResponse, Problem> {
    let failed = |error: ReplayError| Problem::unprocessable("replay_failed", error.to_string());
    let (people, until) = (People::of(&trace.conversations), Instant::now() + REPLAY_DEADLINE);
    let run = |(number, mut policy): (u32, Policy)| {
        use_current_names(&mut policy, &trace.setting.policy);
        let (plan, lost) = plan_from_file(trace, &format!("policy {number}"), policy, Vec::new()).map_err(failed)?;
        let metrics = simulate_until(trace, &people, &plan, ACCEPT_DELAY_MS, Some(until));
        metrics.map(|metrics| ReplayRun::of(metrics, lost)).map_err(failed)
    };
    Ok(ReplayResponse {
        recorded: ReplayRun::of(recorded(trace), Vec::new()),
        runs: (1..).zip(policies).map(run).collect::<Result<_, _>>()?,
    })
}
