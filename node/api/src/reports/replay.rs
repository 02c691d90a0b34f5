//! A period again, under other policies: what `kaiwa replay` does, for a browser. It takes a core of the node that is asked, so it is bounded; the
//! command is not.

use std::collections::BTreeMap;
use std::time::Instant;

use axum::http::StatusCode;
use engine::service::reads::lifecycle_entries;
use engine::{AppState, Reply, query};
use policy::rules::check_all;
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
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use super::history::HistoryRange;
use crate::policy_versions::policy;

/// How long agents take to answer an offer, as `kaiwa replay run` has it.
const ACCEPT_DELAY_MS: u64 = 2_000;

static REPLAY_PERMIT: Semaphore = Semaphore::const_new(1);

/// What is compared.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplayRequest {
    /// Conversations that began from this moment on, and have ended; 20,000 at most.
    #[schema(minimum = 0, maximum = 281_474_976_710_655_u64)]
    pub from_ms: u64,
    /// And before this one; at most 32 days later.
    #[schema(minimum = 0, maximum = 281_474_976_710_655_u64)]
    pub until_ms: u64,
    /// Each is one run, with today's agents at the times at which they were there.
    #[schema(min_items = 1, max_items = 4)]
    pub policies: Vec<ReplayPolicy>,
}

/// A policy to be tried; `{}`: the one in force.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ReplayPolicy {
    /// A version that is kept.
    pub version: Option<u64>,
    /// Or one that is not saved.
    pub policy: Option<PolicyBody>,
}

/// How a period went, and would have gone.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReplayResponse {
    /// As it was.
    pub recorded: ReplayRun,
    /// One for each policy, in their order.
    pub runs: Vec<ReplayRun>,
}

/// One run.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReplayRun {
    /// All queues together.
    pub all: ReplayMetrics,
    /// By the name of the queue.
    pub queues: BTreeMap<String, ReplayMetrics>,
    /// Share of their time with work, of agents who were available.
    pub occupancy: Option<f64>,
    /// Waits of the answered: 21 of them, from the shortest to the longest by twentieths.
    pub waits_ms: Vec<u64>,
    /// Conversations that waited longer than is known that their customers would have.
    pub beyond_known_patience: u64,
    /// What today's agents have that this policy has not.
    pub notes: Vec<String>,
}

/// As in `ReportRow`; but who has met an agent counts as answered, and percentiles are exact.
#[derive(Debug, Serialize, ToSchema)]
#[allow(missing_docs)]
pub struct ReplayMetrics {
    pub offered: u64,
    pub answered: u64,
    pub abandoned: u64,
    pub service_level: Option<f64>,
    pub average_speed_of_answer_ms: u64,
    pub wait_p90_ms: u64,
    pub wait_max_ms: u64,
}

impl From<Numbers> for ReplayMetrics {
    fn from(numbers: Numbers) -> Self {
        Self {
            offered: numbers.offered,
            answered: numbers.answered,
            abandoned: numbers.abandoned,
            service_level: numbers.service_level(),
            average_speed_of_answer_ms: numbers.asa_ms,
            wait_p90_ms: numbers.p90_ms,
            wait_max_ms: numbers.longest_ms,
        }
    }
}

impl ReplayRun {
    fn of(figures: RunMetrics, notes: Vec<String>) -> Self {
        let last = figures.waits_ms.len().saturating_sub(1);
        let waits = (0..=20).filter_map(|at| figures.waits_ms.get(last.min((last + 1) * at / 20)));
        Self {
            waits_ms: waits.copied().collect(),
            all: figures.all.into(),
            queues: figures
                .queues
                .into_iter()
                .map(|(name, its)| (name, its.into()))
                .collect(),
            occupancy: figures.occupancy,
            beyond_known_patience: figures.beyond_known_patience,
            notes,
        }
    }
}

pub(crate) async fn run_replay(state: &AppState, tenant: TenantId, wanted: ReplayRequest) -> Reply<ReplayResponse> {
    let past = HistoryRange::new(state, tenant, (wanted.from_ms, wanted.until_ms), REPLAY_HOURS_MAX)?;
    let mut policies = Vec::new();
    for (at, one) in wanted.policies.into_iter().enumerate() {
        let found = match one.policy {
            Some(given) => Some(given.into()),
            None => policy(state, tenant, one.version).await?.1,
        };
        let no = |code, why: String| Problem::invalid(code, format!("/policies/{at}"), why);
        let found: Policy = found.ok_or_else(|| no("unknown_version", "this version is not kept".to_owned()))?;
        if let Some((_, wrong)) = check_all(&found.rules, found.fallback.as_ref()).first() {
            return Err(no("bad_rule", wrong.to_string()));
        }
        policies.push(found);
    }
    let Ok(Ok(turn)) = tokio::time::timeout(REPLAY_DEADLINE, REPLAY_PERMIT.acquire()).await else {
        let why = "this node replays for others: ask again later, or ask another";
        return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", why));
    };
    let trace = trace(&past).await?;
    let compared = tokio::task::spawn_blocking(move || {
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

fn compare(trace: &Trace, policies: Vec<Policy>) -> Result<ReplayResponse, Problem> {
    let failed = |error: ReplayError| Problem::unprocessable("replay_failed", error.to_string());
    let (people, until) = (People::of(&trace.conversations), Instant::now() + REPLAY_DEADLINE);
    let run = |(number, policy): (u32, Policy)| {
        let (plan, lost) = plan_from_file(trace, &format!("policy {number}"), policy, Vec::new()).map_err(failed)?;
        let figures = simulate_until(trace, &people, &plan, ACCEPT_DELAY_MS, Some(until));
        figures.map(|figures| ReplayRun::of(figures, lost)).map_err(failed)
    };
    Ok(ReplayResponse {
        recorded: ReplayRun::of(recorded(trace), Vec::new()),
        runs: (1..).zip(policies).map(run).collect::<Result<_, _>>()?,
    })
}
