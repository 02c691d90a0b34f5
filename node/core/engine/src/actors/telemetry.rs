//! Metrics that the shard's leader derives from events. Only the leader counts an event, so it is counted once per
//! cluster.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::state_machine::ShardId;
use parking_lot::Mutex;
use routing::event::{CloseOutcome, Event, OfferOutcome, TenantEvent, UnassignReason};
use routing::ids::{QueueId, TenantId};
use routing::limits::PRIORITY_MAX;
use routing::queue_manager::QueueMetrics;
use routing::report::Ratio;
use routing::settings::QueueSettings;
use routing::state::State;
use runtime::metrics;

use crate::reports::LiveReport;

/// A recorder of metrics for a shard's events. It caches the tenant names and queue settings that labels and SLA
/// thresholds need.
#[derive(Default)]
pub struct EventMetrics {
    tenants: HashMap<TenantId, String>,
    queues: HashMap<(TenantId, QueueId), Arc<QueueSettings>>,
}

impl EventMetrics {
    /// Creates a recorder with the tenant names and queue settings that are currently in `state`.
    pub fn of(state: &State) -> Self {
        let mut measures = Self::default();
        for (id, tenant) in state.tenants() {
            measures.tenants.insert(id, tenant.name().to_owned());
            measures
                .queues
                .extend(tenant.queues().map(|queue| ((id, queue.queue), queue.settings)));
        }
        measures
    }

    fn with(&self, tenant: TenantId, queue: QueueId, count: impl FnOnce(&str, &QueueSettings)) {
        if let Some(settings) = self.queues.get(&(tenant, queue)) {
            let name = self
                .tenants
                .get(&tenant)
                .map_or_else(|| tenant.to_string(), Clone::clone);
            count(&name, settings);
        }
    }

    /// Updates the metrics for one event. `name` supplies the name of a tenant that was created after this recorder.
    pub fn count(&mut self, TenantEvent { tenant, event }: &TenantEvent, name: impl FnOnce() -> String) {
        let tenant = *tenant;
        match event {
            Event::Queue(view) => {
                self.tenants.entry(tenant).or_insert_with(name);
                self.queues.insert((tenant, view.queue), view.settings.clone());
            }
            Event::QueueEnded { queue } => {
                self.queues.remove(&(tenant, *queue));
            }
            Event::Started { queue: Some(queue), .. } => {
                self.with(tenant, *queue, |tenant, queue| {
                    metrics::conversation_offered(tenant, &queue.name)
                });
            }
            Event::Answered { queue, waited_ms, .. } => {
                self.with(tenant, *queue, |tenant, queue| answered(tenant, queue, *waited_ms));
            }
            Event::Closed {
                queue: Some(queue),
                outcome,
                waited_ms,
                ..
            } => self.with(tenant, *queue, |tenant, queue| {
                metrics::conversation_closed(tenant, &queue.name, outcome_label(*outcome));
                if matches!(outcome, CloseOutcome::Abandoned | CloseOutcome::ShortAbandoned) {
                    metrics::waited(tenant, &queue.name, "abandoned", Duration::from_millis(*waited_ms));
                }
            }),
            Event::Handled { queue, handled_ms, .. } => self.with(tenant, *queue, |tenant, queue| {
                metrics::handled(tenant, &queue.name, Duration::from_millis(*handled_ms));
            }),
            Event::FirstReply { queue, after_ms, .. } => self.with(tenant, *queue, |tenant, queue| {
                metrics::first_response(tenant, &queue.name, Duration::from_millis(*after_ms));
            }),
            Event::SlaResult {
                policy, metric, is_met, ..
            } => {
                let tenant = self.tenants.entry(tenant).or_insert_with(name);
                metrics::sla_result(tenant, policy, metric.as_str(), *is_met);
            }
            Event::OfferEnded {
                outcome: OfferOutcome::Expired,
                ..
            } => metrics::offer_timeout(),
            Event::Unassigned { reason, .. } => {
                if let Some(reason) = reassignment_label(reason) {
                    metrics::reassignment(reason);
                }
            }
            _ => {}
        }
    }
}

fn answered(tenant: &str, queue: &QueueSettings, waited_ms: u64) {
    metrics::waited(tenant, &queue.name, "answered", Duration::from_millis(waited_ms));
    if waited_ms <= queue.sla_threshold_ms {
        metrics::answered_in_threshold(tenant, &queue.name);
    }
}

/// Sets one queue's gauges: waiting conversations, longest wait, agents by presence, and free and used agent capacity.
pub fn report_queue(tenant: &str, queue: &str, metrics: &QueueMetrics, now_ms: u64) {
    for (priority, depth) in (0u8..).zip(metrics.depth) {
        metrics::queue_depth(tenant, queue, priority, u64::from(depth));
    }
    let age_ms = metrics
        .oldest_since_ms
        .map_or(0, |since_ms| now_ms.saturating_sub(since_ms));
    metrics::queue_oldest_wait_seconds(tenant, queue, Duration::from_millis(age_ms));
    metrics::queue_eligible_free_slots(tenant, queue, u64::from(metrics.eligible_free_slots));
    let agents = &metrics.agents;
    for (state, count) in [
        ("available", agents.available),
        ("away", agents.away),
        ("draining", agents.draining),
        ("disconnected", agents.disconnected),
        ("offline", agents.offline),
    ] {
        metrics::queue_agents(tenant, queue, state, u64::from(count));
    }
    metrics::queue_slots(tenant, queue, "free", u64::from(metrics.free_slots));
    metrics::queue_slots(
        tenant,
        queue,
        "used",
        u64::from(metrics.slots.saturating_sub(metrics.free_slots)),
    );
}

/// Sets the KPI gauges of a tenant and its queues from a live report. A ratio without observations is NaN.
pub fn report_kpis(tenant: &str, live: &LiveReport) {
    let share = |ratio: Ratio| ratio.of as f64 / ratio.all as f64;
    let thousandths = |of: Option<u64>| of.map_or(f64::NAN, |of| of as f64 / 1_000.0);
    metrics::tenant_occupancy_ratio(tenant, share(live.all.occupancy()));
    metrics::tenant_occupancy_jain_ratio(tenant, thousandths(live.occupancy_jain_per_mille));
    for queue in &live.queues {
        let (name, metrics) = (queue.name.as_str(), &queue.metrics);
        for (formula, ratio) in [
            ("abandon_ignored", metrics.service_level()),
            ("answered_only", metrics.service_level_answered()),
            ("abandon_negative", metrics.service_level_abandon_negative()),
            ("abandon_positive", metrics.service_level_abandon_positive()),
        ] {
            metrics::service_level_ratio(tenant, name, formula, share(ratio));
        }
        metrics::answer_speed_seconds(tenant, name, share(metrics.average_speed_of_answer_ms()) / 1_000.0);
        metrics::abandonment_ratio(tenant, name, share(metrics.abandonment()));
        metrics::estimate_coverage_ratio(tenant, name, "50", share(metrics.coverage_p50()));
        metrics::estimate_coverage_ratio(tenant, name, "90", share(metrics.coverage_p90()));
        metrics::batch_gain(tenant, name, metrics.work.batch_gain);
        metrics::occupancy_ratio(tenant, name, share(metrics.occupancy()));
        metrics::occupancy_jain_ratio(tenant, name, thousandths(queue.occupancy_jain_per_mille));
        for priority in 0..=PRIORITY_MAX {
            let class = queue.waiting.iter().find(|(of, _, _)| *of == priority);
            let waited_ms = class.map_or(0, |(_, _, waited_ms)| *waited_ms);
            metrics::queue_longest_wait_seconds(tenant, name, priority, Duration::from_millis(waited_ms));
        }
    }
}

/// The number of actors and queued messages per actor type, summed over this node's shards. Clones share the counts.
#[derive(Clone, Default)]
pub struct ActorMetrics(Arc<Mutex<BTreeMap<&'static str, ByShard>>>);

type ByShard = BTreeMap<ShardId, (usize, usize)>;

impl ActorMetrics {
    /// Sets one shard's actor count and total mailbox depth for `actor_type`, and updates the node-wide gauges.
    pub fn report(&self, shard: ShardId, actor_type: &'static str, count: usize, depth: usize) {
        let mut types = self.0.lock();
        let shards = types.entry(actor_type).or_default();
        shards.insert(shard, (count, depth));
        metrics::actors(actor_type, shards.values().map(|f| f.0 as u64).sum());
        metrics::actor_mailbox_depth(actor_type, shards.values().map(|f| f.1 as u64).sum());
    }
}

fn outcome_label(outcome: CloseOutcome) -> &'static str {
    match outcome {
        CloseOutcome::Answered => "answered",
        CloseOutcome::Abandoned => "abandoned",
        CloseOutcome::ShortAbandoned => "short_abandoned",
        CloseOutcome::Offline => "offline",
        CloseOutcome::Canceled => "canceled",
        CloseOutcome::SilentAbandoned => "silent_abandoned",
    }
}

fn reassignment_label(reason: &UnassignReason) -> Option<&'static str> {
    Some(match reason {
        UnassignReason::Closed => return None,
        UnassignReason::Transferred => "transfer",
        UnassignReason::NoReply => "no_reply",
        UnassignReason::LeaseLost => "lease_lost",
        UnassignReason::SignedOut => "sign_out",
        UnassignReason::Reassigned => "reassigned",
        UnassignReason::Scheduled => "scheduled",
        UnassignReason::OwnerFull => "owner_full",
        UnassignReason::Away => "away",
        UnassignReason::OutOfOffice => "out_of_office",
        UnassignReason::Deactivated => "deactivated",
    })
}
