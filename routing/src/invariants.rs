//! Invariant checks for the replicated state and the events that it emits.
//!
//! Tests call [`check`] after every command. A running node checks samples with [`check_some`]. Each invariant is
//! identified by a letter:
//!
//! | Letter | Invariant |
//! |---|---|
//! | C | A conversation has at most one assignee, who exists and is fenced by an epoch. Only available agents have offers. |
//! | D | Each agent's load matches their conversations and is within their capacity, unless it was lowered or waived. |
//! | E | Transcripts and agent streams have no gaps, and no cursor points past the end. |
//! | H | Derived indexes equal those that a replica would rebuild from a snapshot. |
//! | I | Every phase has the timers that end it, and the queue manager receives every change. |
//! | J | Overtaking is bounded ([`overtaking`]). A conversation keeps its age unless it is reopened or snoozed without `keep_age`. |
//! | L | Bounded collections are within their limits. |
//! | R | The owed response and its stopwatch match the conversation. Results are only added ([`results`]). |

pub mod overtaking;
pub mod results;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command::{Due, Timer};
use crate::event::{AgentItem, AgentItemKind, EntryKind, Event, Phase};
use crate::helpdesk::FieldChange;
use crate::ids::{AgentId, Channel, ConversationId, Epoch, Millis, QueueId, Seq, TenantId};
use crate::limits;
use crate::settings::{ChannelCapacity, RoutingSettings};
use crate::sla::{SlaAlert, SlaMetric};
use crate::state::{State, Tenant};
pub use crate::util::violation::Violation;
use crate::util::violation::{follows, holds};
use crate::view::{Demand, QueueRates, QueueView, RotationState, Supply, Views};

/// Checks all invariants on the whole state. This reads every row.
///
/// # Errors
/// Returns the first violation found.
pub fn check(state: &State) -> Result<(), Violation> {
    state
        .tenants()
        .try_for_each(|(id, tenant)| in_tenant(id, check_tenant(tenant)))
}

/// Checks the invariants of a sample of conversations and their agents. Unlike a full check, this is cheap enough for a
/// running node. The sample has up to `rows` conversations per tenant, with IDs greater than the cursor `after`.
///
/// Returns the result and the cursor for the next call. Repeated calls cover all conversations and then start over.
pub fn check_some(state: &State, after: ConversationId, rows: usize) -> (Result<(), Violation>, ConversationId) {
    let checked = state
        .tenants()
        .try_for_each(|(id, tenant)| in_tenant(id, tenant.check_rows(after, rows)));
    let seen = state.tenants().filter_map(|(_, tenant)| tenant.row_after(after, rows));
    (checked, seen.min().unwrap_or(ConversationId(0)))
}

fn in_tenant(id: TenantId, result: Result<(), Violation>) -> Result<(), Violation> {
    result.map_err(|violation| Violation {
        what: format!("{id}: {}", violation.what),
        ..violation
    })
}

fn check_tenant(tenant: &Tenant) -> Result<(), Violation> {
    tenant.check_rows(ConversationId(0), usize::MAX)?;
    tenant.check_agents()?;
    tenant.check_calendars()?;
    tenant.check_index()
}

/// A model of one tenant that is built from its [`Event`]s alone, to check that the events agree with the state.
#[derive(Clone, Debug, Default)]
pub struct History {
    queues: BTreeMap<QueueId, QueueView>,
    supplies: BTreeMap<AgentId, Supply>,
    demands: BTreeMap<ConversationId, Demand>,
    timers: BTreeMap<Timer, Millis>,
    entries: BTreeMap<ConversationId, Entries>,
    items: BTreeMap<AgentId, u64>,
    /// The time when each conversation started waiting, paired with the value of `openings` at its latest event. The
    /// counter shows whether a queue has opened since then, which may legitimately change the start time.
    ages: BTreeMap<ConversationId, (Millis, u64)>,
    /// The total number of times that a queue has changed from closed to open.
    openings: u64,
    owners: BTreeMap<ConversationId, Owner>,
    /// The agents whose next change of load may exceed their capacity.
    waived: BTreeSet<AgentId>,
    /// The offers that have been made to agents and have not yet ended.
    offers: BTreeSet<(ConversationId, AgentId, Epoch)>,
    routing: Arc<RoutingSettings>,
    rates: BTreeMap<QueueId, QueueRates>,
    policy_version: u64,
}

/// A conversation's latest assignee, and whether the assignment is still active.
#[derive(Clone, Copy, Debug)]
struct Owner {
    agent: AgentId,
    epoch: Epoch,
    now: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Entries {
    last: Seq,
    last_for_customer: Seq,
    /// The deadline of the latest SLA breach of each metric.
    breaches: [Option<Millis>; SlaMetric::ALL.len()],
}

impl History {
    /// Applies the next event to the model.
    ///
    /// # Errors
    /// Returns a violation if the event:
    ///
    /// - gives a conversation a second assignee or does not increase its epoch (invariant C),
    /// - raises an agent's load beyond their capacity (D),
    /// - skips or repeats a sequence number (E),
    /// - ends something that never began (I), or
    /// - changes a conversation's age (J).
    pub fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let known = |is: bool, what: &dyn std::fmt::Debug| {
            holds('I', is, || {
                format!("an event ended something that does not exist: {what:?}")
            })
        };
        match event {
            Event::Queue(view) => {
                let before = self.queues.insert(view.queue, view.clone());
                self.openings += u64::from(view.open && before.is_some_and(|before| !before.open));
            }
            Event::QueueEnded { queue } => {
                self.rates.remove(queue);
                known(self.queues.remove(queue).is_some(), queue)?;
            }
            Event::Supply(supply) => {
                let before = self.supplies.insert(supply.agent, supply.clone());
                if !self.waived.remove(&supply.agent) {
                    raised_within_capacity(before.as_ref(), supply)?;
                }
            }
            Event::CapacityWaived { agent } => _ = self.waived.insert(*agent),
            Event::SupplyEnded { agent } => {
                self.items.remove(agent);
                known(self.supplies.remove(agent).is_some(), agent)?;
            }
            Event::Demand(demand) => {
                let now = (demand.since_ms, self.openings);
                let previous = self.ages.entry(demand.conversation).or_insert(now);
                // Time during which the queue was closed does not count as waiting, so an opening may move the wait
                // start.
                let opened = previous.0 < now.0 && previous.1 < now.1;
                let (since_ms, _) = if opened { now } else { *previous };
                *previous = now;
                holds('J', since_ms == demand.since_ms, || {
                    format!(
                        "the wait start of {} changed to {} from {since_ms}",
                        demand.conversation, demand.since_ms
                    )
                })?;
                self.demands.insert(demand.conversation, demand.clone());
            }
            Event::DemandEnded { conversation } => known(self.demands.remove(conversation).is_some(), conversation)?,
            Event::Routing(settings) => self.routing = settings.clone(),
            Event::PolicyActivated { version } => self.policy_version = *version,
            // Like `Tenant::views`, omit queues that have no observations.
            Event::Rates(rates) if rates.observed() => _ = self.rates.insert(rates.queue, *rates),
            Event::Rates(rates) => _ = self.rates.remove(&rates.queue),
            Event::TimerSet(Due { at_ms, timer }) => _ = self.timers.insert(*timer, *at_ms),
            Event::TimerCleared { timer } => known(self.timers.remove(timer).is_some(), timer)?,
            Event::Entry(entry) => {
                let so_far = self.entries.entry(entry.conversation).or_default();
                follows("entry", so_far.last, entry.seq)?;
                if let EntryKind::Sla {
                    alert, metric, due_ms, ..
                } = entry.kind
                {
                    let breach = &mut so_far.breaches[metric as usize];
                    let is_new = breach.is_none() || (metric.repeats() && *breach < Some(due_ms));
                    let is_overdue = due_ms <= entry.at_ms;
                    holds('I', is_new && is_overdue == (alert == SlaAlert::Breach), || {
                        format!("{entry:?} is repeated or mistimed")
                    })?;
                    if is_overdue {
                        *breach = Some(due_ms);
                    }
                }
                holds('E', entry.prev_for_customer == so_far.last_for_customer, || {
                    format!(
                        "{} entry {} has an incorrect `prev_for_customer` of {}",
                        entry.conversation, entry.seq, entry.prev_for_customer
                    )
                })?;
                so_far.last = entry.seq;
                if entry.kind.for_customer() {
                    so_far.last_for_customer = entry.seq;
                }
                // A conversation that is snoozed without `keep_age` starts a new wait when it wakes.
                let snoozed = matches!(&entry.kind, EntryKind::Scheduled { schedule } if !schedule.keep_age);
                // A snooze by staff moves the start of the wait by its duration.
                let shifted = matches!(
                    entry.kind,
                    EntryKind::Updated {
                        change: FieldChange::SnoozedUntil(Some(_)),
                        ..
                    }
                );
                let merged = matches!(entry.kind, EntryKind::Merged { .. });
                if snoozed || shifted || merged || entry.kind == EntryKind::Reopened {
                    self.ages.remove(&entry.conversation);
                }
            }
            Event::Agent(item) => {
                let last = self.items.entry(item.agent).or_default();
                follows("agent item", *last, item.agent_seq)?;
                *last = item.agent_seq;
                self.observe_offer(item)?;
            }
            Event::Assigned {
                conversation,
                agent,
                epoch,
                ..
            } => {
                let owner = Owner {
                    agent: *agent,
                    epoch: *epoch,
                    now: true,
                };
                let before = self.owners.insert(*conversation, owner);
                holds(
                    'C',
                    before.is_none_or(|before| !before.now && before.epoch < *epoch),
                    || format!("{conversation} was assigned to {agent} at {epoch:?}, in conflict with {before:?}"),
                )?;
            }
            Event::Unassigned {
                conversation,
                agent,
                epoch,
                ..
            } => {
                let before = self.owners.get_mut(conversation);
                let theirs = before.is_some_and(|before| {
                    std::mem::replace(&mut before.now, false) && (before.agent, before.epoch) == (*agent, *epoch)
                });
                holds('C', theirs, || {
                    format!("{conversation} was unassigned from {agent}, who was not its assignee at {epoch:?}")
                })?;
            }
            Event::Archived { conversation, .. } => {
                self.owners.remove(conversation);
                self.entries.remove(conversation);
                self.ages.remove(conversation);
            }
            &Event::Restored {
                conversation,
                last_seq: last,
                last_seq_for_customer: last_for_customer,
            } => {
                _ = self.entries.insert(
                    conversation,
                    Entries {
                        last,
                        last_for_customer,
                        ..Entries::default()
                    },
                )
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that each offer begins once, ends once, and ends before the conversation is assigned.
    fn observe_offer(&mut self, item: &AgentItem) -> Result<(), Violation> {
        let agent = item.agent;
        match &item.kind {
            AgentItemKind::Offered {
                conversation, epoch, ..
            } => {
                let new = self.offers.insert((*conversation, agent, *epoch));
                holds('C', new, || {
                    format!("{conversation} was offered to {agent} twice at {epoch:?}")
                })
            }
            AgentItemKind::OfferEnded {
                conversation, epoch, ..
            } => {
                let was = self.offers.remove(&(*conversation, agent, *epoch));
                holds('C', was, || {
                    format!("{conversation} was not offered to {agent} at {epoch:?}")
                })
            }
            AgentItemKind::Assigned { conversation, .. } => {
                let of_it =
                    (*conversation, AgentId(0), Epoch(0))..=(*conversation, AgentId(u128::MAX), Epoch(u64::MAX));
                holds('C', self.offers.range(of_it).next().is_none(), || {
                    format!("{conversation} was assigned to {agent} while an offer was outstanding")
                })
            }
            _ => Ok(()),
        }
    }

    /// Returns the queues, agents and waiting conversations, as reconstructed from the events alone. They are in the
    /// same order as in [`Tenant::views`].
    pub fn views(&self) -> Views {
        let mut timers: Vec<Due> = self
            .timers
            .iter()
            .map(|(timer, at_ms)| Due {
                at_ms: *at_ms,
                timer: *timer,
            })
            .collect();
        timers.sort_unstable();
        Views {
            queues: self.queues.values().cloned().collect(),
            supplies: self.supplies.values().cloned().collect(),
            demands: self.demands.values().cloned().collect(),
            timers,
            routing: self.routing.clone(),
            rates: self.rates.values().copied().collect(),
            policy_version: self.policy_version,
            // Events do not carry the rotation state. A queue manager derives it from its own decisions.
            turns: RotationState::default(),
        }
    }

    /// Compares this model, which was built from events, with the tenant's actual state.
    ///
    /// # Errors
    /// Returns a violation if they differ in outstanding offers (invariant C), in transcript positions (E), or in the
    /// data that the queue manager routes with (I).
    pub fn check(&self, tenant: &Tenant) -> Result<(), Violation> {
        let (from_events, is) = (self.views(), tenant.views());
        holds('I', from_events.queues == is.queues, || {
            format!(
                "queues differ: events give {:?}, the state has {:?}",
                from_events.queues, is.queues
            )
        })?;
        holds('I', from_events.supplies == is.supplies, || {
            format!(
                "supplies differ: events give {:?}, the state has {:?}",
                from_events.supplies, is.supplies
            )
        })?;
        holds('I', from_events.demands == is.demands, || {
            format!(
                "demands differ: events give {:?}, the state has {:?}",
                from_events.demands, is.demands
            )
        })?;
        holds(
            'I',
            from_events.routing == is.routing && from_events.rates == is.rates,
            || {
                format!(
                    "routing settings or rates differ: events give {:?} and {:?}, the state has {:?} and {:?}",
                    from_events.routing, from_events.rates, is.routing, is.rates
                )
            },
        )?;
        holds('I', from_events.timers == is.timers, || {
            format!(
                "timers differ: events give {:?}, the state has {:?}",
                from_events.timers, is.timers
            )
        })?;
        let mut offers = BTreeSet::new();
        for view in tenant.conversations(None) {
            if view.phase == Phase::Offered {
                let agents = view.agent.iter().chain(&view.also_offered);
                offers.extend(agents.map(|agent| (view.conversation, *agent, view.epoch)));
            }
            let from_events = self.entries.get(&view.conversation).copied().unwrap_or_default();
            holds(
                'E',
                (from_events.last, from_events.last_for_customer) == (view.last_seq, view.last_seq_for_customer),
                || {
                    format!(
                        "the last entries of {} differ: events give {from_events:?}, the state has {}",
                        view.conversation, view.last_seq
                    )
                },
            )?;
        }
        holds('C', offers == self.offers, || {
            format!("offers differ: events give {:?}, the state has {offers:?}", self.offers)
        })
    }
}

/// Checks that an agent's load did not increase beyond their capacity. A load that did not increase may exceed the
/// capacity, because the capacity may have been lowered.
fn raised_within_capacity(before: Option<&Supply>, after: &Supply) -> Result<(), Violation> {
    let held = |channel| before.and_then(|before| before.load.get(channel)).copied().unwrap_or(0);
    let Some((raised, _)) = after.load.iter().find(|(channel, n)| **n > held(channel)) else {
        return Ok(());
    };
    let lasting = |channel: &&Channel| {
        let limits = after.settings.capacity.of(channel);
        limits.is_none_or(|limits| !limits.interruptible)
    };
    let (capacity, total) = (
        &after.settings.capacity,
        after
            .load
            .iter()
            .filter(|(channel, _)| lasting(channel))
            .map(|(_, n)| u32::from(*n))
            .sum::<u32>(),
    );
    let interruptible = after
        .load
        .iter()
        .filter(|(channel, _)| !lasting(channel))
        .map(|(channel, n)| {
            let limits = capacity.of(channel);
            limits.map_or(0, |limits| limits.cost.saturating_mul(u32::from(*n)))
        });
    let within_pool = match lasting(&raised) {
        true => after.used <= capacity.total,
        false => interruptible.fold(0, u32::saturating_add) <= capacity.interruptible,
    };
    let fits = within_pool
        && after.load.iter().all(|(channel, n)| {
            let limits = capacity.of(channel);
            let within = |limits: &ChannelCapacity| *n <= limits.concurrent_max && (!limits.exclusive || total == 1);
            channel != raised && limits.is_none_or(|limits| !limits.exclusive) || limits.is_some_and(within)
        });
    holds('D', fits, || {
        format!(
            "{} exceeds their capacity on {raised:?} with a load of {:?}",
            after.agent, after.load
        )
    })
}

const _: () = assert!(limits::IDEMPOTENCY_WINDOW > 0 && limits::AGENT_STREAM_WINDOW > 0);

#[cfg(test)]
mod tests;
