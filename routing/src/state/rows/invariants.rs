//! The invariant checks that inspect a tenant's stored conversations, agents, queues and indexes. See
//! [`crate::invariants`] for the list of invariants.

use std::collections::BTreeMap;

use super::agent::Agent;
use super::conversation::{Alarm, Conversation, ConversationExtras, Stage};
use super::index::Index;
use super::sla::OwedResponse;
use super::tenant::Tenant;
use crate::command::Reader;
use crate::helpdesk::ConversationStatus;
use crate::ids::{AgentId, Channel, ConversationId, QueueId};
use crate::limits;
use crate::report::ResultKind;
use crate::settings::AbsentAssignee;
use crate::sla::{SlaMetric, SlaStatus};
use crate::state::report::WaitingClass;
use crate::util::violation::{Violation, bounded, follows, holds};
use crate::view::Presence;

impl Tenant {
    /// Checks the assignee, participants, timers, read positions, requirements and size limits of up to `rows`
    /// conversations with IDs greater than `after`.
    pub(crate) fn check_rows(&self, after: ConversationId, rows: usize) -> Result<(), Violation> {
        self.stored
            .conversations
            .iter_after(after)
            .take(rows)
            .try_for_each(|(id, row)| {
                holds('H', *id == row.id, || {
                    format!("{id} is the key of a row with the ID {}", row.id)
                })?;
                holds('H', !self.stored.tombstones.rows().contains(id), || {
                    format!("{id} is in memory but has a tombstone")
                })?;
                self.check_owner(row)?;
                self.check_participants(row)?;
                self.check_triage(row)?;
                self.check_sla(row)?;
                self.check_responses(row)?;
                check_alarms(row)?;
                check_cursors(row)?;
                check_relaxed(row)?;
                bounded("exclusions", row.offers.excluded.len(), limits::DECLINES_MAX)?;
                bounded("readers", row.notes.read.len(), 2 * limits::READERS_MAX)?;
                let within_limits = crate::state::platform::features::check(row.features());
                holds('L', within_limits.is_ok(), || format!("{id}: {within_limits:?}"))?;
                bounded("attributes", row.attributes.len(), limits::ALL_ATTRIBUTES_MAX)
            })
    }

    /// Returns the ID of the `rows`-th conversation after `after` in ID order, or `None` if there are not that many.
    pub(crate) fn row_after(&self, after: ConversationId, rows: usize) -> Option<ConversationId> {
        let mut later = self.stored.conversations.iter_after(after).map(|(id, _)| *id);
        later.nth(rows.checked_sub(1)?)
    }

    fn check_owner(&self, row: &Conversation) -> Result<(), Violation> {
        let id = row.id;
        if let Some(queue) = row.queue.filter(|_| row.open()) {
            holds('C', self.stored.queues.contains_key(&queue), || {
                format!("{id} is in {queue}, which does not exist")
            })?;
        }
        let offered = row.offered_to();
        let sorted = row.offers.also_offered.windows(2).all(|pair| pair[0] < pair[1]);
        let apart =
            row.offers.also_offered.is_empty() || offered.first().is_some_and(|first| !offered[1..].contains(first));
        holds('C', sorted && apart, || {
            format!(
                "{id} is {} and also offered to {:?}",
                row.stage.as_str(),
                row.offers.also_offered
            )
        })?;
        bounded("parallel offers", offered.len(), limits::PARALLEL_OFFERS_MAX)?;
        for agent in &row.offers.also_offered {
            let available = self.stored.agents.get(agent);
            let available = available.is_some_and(|who| who.presence == Presence::Available);
            holds('C', available, || {
                format!("{id} is also offered to {agent}, who is not available")
            })?;
        }
        let Some(agent) = row.stage.agent() else { return Ok(()) };
        let owner = self.stored.agents.get(&agent);
        holds('C', row.epoch.0 > 0, || format!("{id} has agent {agent} but no epoch"))?;
        holds('C', row.queue.is_some(), || {
            format!("{id} has agent {agent} but no queue")
        })?;
        let Some(owner) = owner else {
            return holds('C', false, || format!("{id} has agent {agent}, who does not exist"));
        };
        check_capacity(agent, owner)?;
        let fit = match row.stage {
            Stage::Offered { .. } => owner.presence == Presence::Available && row.is_live(),
            Stage::Assigned { .. } if row.can_wait() && !owner.settings.is_bot() => true,
            Stage::Assigned { .. } | Stage::WrapUp { .. } => owner.presence != Presence::Offline,
            _ => true,
        };
        holds('C', fit, || {
            format!(
                "{id} is {} but its agent {agent} is {:?}",
                row.stage.as_str(),
                owner.presence
            )
        })
    }

    /// Checks a conversation's number, snooze and merges, and that it follows its queue's rules for asynchronous work.
    fn check_triage(&self, row: &Conversation) -> Result<(), Violation> {
        let (id, triage) = (row.id, row.triage());
        holds(
            'E',
            (1..=self.stored.last_number).contains(&row.tracking.number),
            || format!("{id} has a number that was never issued"),
        )?;
        holds(
            'C',
            !(row.open() && (triage.spam || triage.quarantine.is_some() || triage.merged_into.is_some())),
            || format!("{id} is open although it is spam, quarantined or merged"),
        )?;
        let wakes = row.alarm(Alarm::Scheduled).is_some();
        let is_consistent = match triage.snooze {
            Some(_) => wakes,
            None => !wakes || row.stage == Stage::Scheduled,
        };
        holds('I', is_consistent, || {
            format!("{id} has a snooze and an alarm that do not match")
        })?;
        let settings = row
            .queue
            .and_then(|queue| self.stored.queues.get(&queue))
            .map(|queue| &queue.settings);
        let awaits_pick = row.in_queue() && !row.is_live() && settings.is_some_and(|settings| settings.pick_only);
        holds('H', awaits_pick == row.queueing().awaits_pick, || {
            format!("{id} does not follow its queue's `pick_only`")
        })?;
        let owner = row.stage.occupies().and_then(|agent| self.stored.agents.get(&agent));
        let expires = owner.is_some_and(|owner| owner.presence == Presence::Offline)
            && settings.is_some_and(|settings| matches!(settings.absent_assignee, AbsentAssignee::RequeueAfterMs(_)));
        holds('I', expires == row.alarm(Alarm::AssigneeAbsent).is_some(), || {
            format!("{id} does not follow its queue's `absent_assignee`")
        })?;
        bounded("merged conversations", triage.merged.len(), limits::MERGED_MAX)
    }

    /// Checks that a conversation has the first matching SLA policy, and that every pending deadline has a timer.
    fn check_sla(&self, row: &Conversation) -> Result<(), Violation> {
        let (id, slas) = (row.id, &self.stored.slas);
        if row.open() && slas.review.is_none() {
            let view = row.view();
            let mut facts = view.facts();
            facts.channel = Some(&**row.reported_channel());
            let expected = slas.policies.iter().find(|policy| policy.conditions.matches(&facts));
            let actual = row.sla().filter(|sla| sla.has_policy).map(|sla| &sla.policy);
            holds('H', actual == expected.map(|policy| &policy.name), || {
                format!("{id} has the SLA policy {actual:?}, expected {expected:?}")
            })?;
        }
        let Some(sla) = row.sla() else { return Ok(()) };
        for metric in SlaMetric::ALL {
            let clock = sla.clock(metric);
            let may_run = row.status() == ConversationStatus::Open;
            let has_one_result = metric.repeats() || clock.met + clock.breached <= 1;
            holds('H', has_one_result && (may_run || !clock.is_running()), || {
                format!("{id} is {:?} and has the {metric:?} clock {clock:?}", row.status())
            })?;
            let is_pending = matches!(clock.status(), Some(SlaStatus::Active | SlaStatus::AtRisk));
            let is_armed = row
                .alarm(Alarm::Sla)
                .is_some_and(|armed_ms| Some(armed_ms) <= clock.due_ms);
            holds('I', is_armed || !is_pending, || {
                format!("{id} has no timer before the deadline of {clock:?}")
            })?;
        }
        Ok(())
    }

    /// Checks the response that a conversation owes, its stopwatch and its results.
    fn check_responses(&self, row: &Conversation) -> Result<(), Violation> {
        // Rows from log version 1 get their state when they change, and keep what that version recorded.
        let (id, is_all_new) = (row.id, self.stored.responses_since_ms == Some(0));
        let Some(state) = row.responses() else {
            return holds('R', !is_all_new || !row.open() || row.in_queue(), || {
                format!("{id} is {} but has no stopwatch", row.stage.as_str())
            });
        };
        let kind = row.tracking.extended.owed;
        let is_consistent = match kind {
            // The customer of an outbound conversation may not have written yet.
            OwedResponse::First => true,
            OwedResponse::Next => state.owed.is_some(),
            OwedResponse::Nothing => state.owed.is_none(),
        };
        holds('R', is_consistent, || {
            format!("{id} owes the response {kind:?} since {:?}", state.owed)
        })?;
        holds('R', !is_all_new || !row.awaiting_reply || state.owed.is_some(), || {
            format!("{id} has an unanswered message but owes no response")
        })?;
        let owner = row.owner().and_then(|agent| self.stored.agents.get(&agent));
        let turn = row.turn(owner.is_some_and(|owner| owner.settings.is_bot()));
        let queue = row.queue.and_then(|queue| self.stored.queues.get(&queue));
        let has_its_calendar = state.stopwatch.calendar == queue.and_then(|queue| queue.settings.calendar);
        holds(
            'R',
            state.stopwatch.turn == turn && (has_its_calendar || !row.open()),
            || {
                format!(
                    "{id} needs the turn {turn:?} and its queue's calendar, but has {:?}",
                    state.stopwatch
                )
            },
        )?;
        let Some(results) = &state.results else { return Ok(()) };
        let first_responses = (results.iter()).filter(|(.., kind)| matches!(kind, ResultKind::FirstResponse(_)));
        holds('R', first_responses.count() <= 1, || {
            format!("{id} has more than one first response")
        })?;
        bounded("results", results.iter().count(), limits::RESULTS_MAX)
    }

    /// Checks that each participant and invited agent is permitted in their role and appears only once.
    fn check_participants(&self, row: &Conversation) -> Result<(), Violation> {
        let Some(extras) = &row.extras else { return Ok(()) };
        let id = row.id;
        holds('H', **extras != ConversationExtras::default(), || {
            format!("{id} stores empty extras")
        })?;
        let owned = matches!(row.stage, Stage::Assigned { .. } | Stage::Paused { .. });
        let mut seen: Vec<AgentId> = row.owner().into_iter().collect();
        for (agent, role) in &extras.participants {
            let may = self
                .stored
                .agents
                .get(agent)
                .is_some_and(|who| who.presence != Presence::Offline);
            let here = if role.supervises() { row.open() } else { owned };
            holds('C', may && here && !seen.contains(agent), || {
                format!(
                    "{id} is {} and has an invalid participant {agent} with role {role:?}",
                    row.stage.as_str()
                )
            })?;
            seen.push(*agent);
        }
        for (agent, role, until_ms) in &extras.invited {
            let may = owned && !role.supervises() && !seen.contains(agent) && self.stored.agents.contains(agent);
            holds('C', may, || {
                format!("{id} has an invalid invitation for {agent} with role {role:?}")
            })?;
            holds('I', row.alarm(Alarm::InvitationEnd(*agent)) == Some(*until_ms), || {
                format!("{id} has an invitation for {agent} without a matching expiry alarm")
            })?;
            seen.push(*agent);
        }
        bounded(
            "participants",
            extras.participants.len() + extras.invited.len(),
            limits::PARTICIPANTS_MAX,
        )
    }

    /// Checks each agent's load, capacity and event stream, and the size limits of idempotency windows.
    pub(crate) fn check_agents(&self) -> Result<(), Violation> {
        let mut loads: BTreeMap<AgentId, BTreeMap<Channel, u16>> = BTreeMap::new();
        for (_, row) in self.stored.conversations.iter() {
            for agent in row.occupants() {
                *loads
                    .entry(agent)
                    .or_default()
                    .entry(Channel::clone(&row.channel))
                    .or_default() += 1;
            }
        }
        for (id, agent) in self.stored.agents.iter() {
            let counted = loads.remove(id).unwrap_or_default();
            holds('D', counted == agent.load, || {
                format!(
                    "{id} has an actual load of {counted:?}, but a stored load of {:?}",
                    agent.load
                )
            })?;
            check_capacity(*id, agent)?;
            let drained = agent.presence == Presence::Draining && agent.load.is_empty();
            let waits_for_room = self.index.returning.range((*id, 0, 0, ConversationId(0))..);
            let mut theirs = waits_for_room.take_while(|(owner, ..)| owner == id);
            let has_capacity =
                |channel: &Channel| agent.is_connected() && agent.supply(*id).no_capacity_for(channel).is_none();
            let late = theirs.find(|(.., c)| {
                let row = self.stored.conversations.get(c);
                agent.presence == Presence::Offline || row.is_none_or(|row| has_capacity(&row.channel))
            });
            holds('I', late.is_none(), || {
                format!("{id} has capacity or is offline, but {late:?} is still waiting to resume")
            })?;
            let counted = agent.settings.rate.map_or(0, |rate| usize::from(rate.max));
            bounded("offers in the rate limit window", agent.recent.len(), counted)?;
            holds('I', !drained, || {
                format!("{id} is still draining but has no conversations")
            })?;
            self.check_stream(*id, agent)?;
        }
        for (key, window) in self.stored.windows.iter() {
            bounded(
                "results in an idempotency window",
                window.len(),
                limits::IDEMPOTENCY_WINDOW,
            )?;
            holds('L', self.stored.expire_at_ms.is_some(), || {
                format!("idempotency window {key:?} has no expiry timer")
            })?;
        }
        Ok(())
    }

    fn check_stream(&self, id: AgentId, agent: &Agent) -> Result<(), Violation> {
        let Some(stream) = self.stored.streams.get(&id) else {
            return holds('E', agent.agent_seq == 0, || {
                format!("{id} has a stream position but no event stream")
            });
        };
        let mut last = None;
        for item in stream.items() {
            if let Some(last) = last {
                follows("agent item", last, item.agent_seq)?;
            }
            last = Some(item.agent_seq);
        }
        holds('E', last == Some(agent.agent_seq), || {
            format!(
                "{id} has stream position {}, but its last stream item is {last:?}",
                agent.agent_seq
            )
        })?;
        bounded(
            "items in an agent's event stream",
            stream.items().count(),
            limits::AGENT_STREAM_WINDOW,
        )
    }

    /// Checks that each agent's time tracking matches their actual status and load. Also checks that report data is
    /// within its size limits and has an eviction timer.
    fn check_report(&self) -> Result<(), Violation> {
        let report = &self.stored.report;
        let mut held: BTreeMap<AgentId, u32> = BTreeMap::new();
        for (_, row) in self.stored.conversations.iter() {
            for agent in crate::state::report::working(Some(row)) {
                *held.entry(agent).or_default() += 1;
            }
        }
        for (id, agent) in self.stored.agents.iter() {
            let meter = report.meters.get(id);
            let (counted, stored) = (held.remove(id).unwrap_or(0), meter.map_or(0, |meter| meter.held));
            holds('H', counted == stored, || {
                format!("{id} has {counted} conversations, but its meter counts {stored}")
            })?;
            let measured = meter.is_some_and(|meter| meter.signed_in);
            holds('H', measured == (agent.presence != Presence::Offline), || {
                format!("{id} is {:?}, but its meter has signed_in = {measured}", agent.presence)
            })?;
        }
        let some = report.rows.len() > 0 || report.meters.len() > 0;
        holds('I', !some || report.due_ms.is_some(), || {
            "report data exists but has no interval timer".to_owned()
        })?;
        bounded("report rows", report.rows.len(), limits::REPORT_ROWS_MAX)
    }

    /// Checks that each queue is open exactly when its calendar is.
    pub(crate) fn check_calendars(&self) -> Result<(), Violation> {
        bounded("calendars", self.stored.calendars.len(), limits::CALENDARS_MAX)?;
        for (id, queue) in &self.stored.queues {
            let says = match queue.settings.calendar {
                Some(calendar) => self.stored.calendars.get(&calendar).map(|row| row.open),
                None => Some(true),
            };
            holds('H', says == Some(queue.open), || {
                format!("{id} has open = {}, but its calendar has open = {says:?}", queue.open)
            })?;
        }
        Ok(())
    }

    /// Checks that the index of waiting conversations matches the result of scanning all conversations.
    fn check_waiting(&self) -> Result<(), Violation> {
        let mut scanned: BTreeMap<(QueueId, u8), WaitingClass> = BTreeMap::new();
        for (_, row) in self.stored.conversations.iter() {
            let Some(queue) = row.queue.filter(|_| row.in_queue()) else {
                continue;
            };
            let class = scanned.entry((queue, row.priority)).or_insert(WaitingClass {
                waiting: 0,
                oldest_since_ms: row.since_ms,
            });
            class.waiting += 1;
            class.oldest_since_ms = class.oldest_since_ms.min(row.since_ms);
        }
        let indexed: Vec<_> = self.waiting_classes().collect();
        let scanned: Vec<_> = scanned.into_iter().collect();
        holds('H', indexed == scanned, || {
            format!("a scan finds {scanned:?} waiting, but the index has {indexed:?}")
        })
    }

    /// Checks that the indexes and the agents' time tracking match the rows that they are derived from.
    pub(crate) fn check_index(&self) -> Result<(), Violation> {
        let mut index = Index::default();
        for (_, row) in self.stored.conversations.iter() {
            index.conversation(None, Some(row));
        }
        for (id, row) in self.stored.agents.iter() {
            index.agent(*id, None, Some(row));
        }
        for (id, row) in &self.stored.queues {
            index.queue(*id, None, Some(row));
        }
        self.check_report()?;
        self.check_waiting()?;
        holds('H', index == self.index, || "an index differs from its rows".to_owned())
    }
}

/// Checks that an agent's load is within their capacity, unless the capacity was lowered or waived.
fn check_capacity(id: AgentId, agent: &Agent) -> Result<(), Violation> {
    holds('D', agent.fits() || agent.over_capacity, || {
        format!("{id} has a load of {:?}, which exceeds its capacity", agent.load)
    })
}

/// Checks that a conversation has every timer that its lifecycle stage needs, and none that the stage forbids.
fn check_alarms(row: &Conversation) -> Result<(), Violation> {
    let id = row.id;
    for (alarm, _) in &row.alarms {
        holds('I', row.stage.allows(*alarm), || {
            format!("{id} is {} and must not have the alarm {alarm:?}", row.stage.as_str())
        })?;
    }
    let sorted = row.alarms.windows(2).all(|pair| pair[0].0 < pair[1].0);
    holds('I', sorted, || {
        format!("{id} has unsorted or duplicate alarms: {:?}", row.alarms)
    })?;
    let needs = |alarm: Alarm, due: Option<u64>| {
        let is = row.alarm(alarm);
        holds('I', is == due, || {
            format!(
                "{id} is {} and its {alarm:?} alarm is {is:?}, expected {due:?}",
                row.stage.as_str()
            )
        })
    };
    match row.stage {
        Stage::Offered { deadline_ms, .. } => needs(Alarm::OfferDeadline, Some(deadline_ms))?,
        Stage::WrapUp { deadline_ms, .. } => needs(Alarm::WrapUpEnd, Some(deadline_ms))?,
        Stage::Closed { .. } => holds('I', row.alarm(Alarm::Archive).is_some(), || {
            format!("{id} is closed but is never evicted")
        })?,
        Stage::Scheduled => {
            let due = row.alarm(Alarm::Scheduled).is_some() || row.queueing().pending_queue.is_some();
            let until = row.extras.as_ref().is_some_and(|extras| extras.schedule.is_some());
            holds('I', due && until, || {
                format!("{id} is snoozed but lacks a schedule or an alarm")
            })?;
        }
        Stage::Waiting => {
            let held = row.alarm(Alarm::AbandonHold).is_some();
            holds('I', held == row.held(), || {
                format!("{id} must have an AbandonHold alarm if and only if it is held")
            })?;
        }
        Stage::Assigned { .. } | Stage::Paused { .. } => {}
    }
    needs(
        Alarm::DeliveryDeadline,
        crate::state::platform::outbox::next_deadline_ms(row),
    )?;
    let waited_for = row.alarm(Alarm::PreferenceEnd).is_some();
    holds('I', waited_for == row.offers.only.is_some(), || {
        format!(
            "{id} has preferred agent {:?}, which is inconsistent with its PreferenceEnd alarm",
            row.offers.only
        )
    })?;
    needs(
        Alarm::ExclusionEnd,
        row.offers.excluded.iter().map(|(_, until)| *until).min(),
    )
}

/// Checks that a conversation's current skill requirements are no stricter than those originally requested. They may
/// differ only if the queue has lowered them because of a long wait.
fn check_relaxed(row: &Conversation) -> Result<(), Violation> {
    let id = row.id;
    let as_asked = row.needs.required == row.needs.asked_required && row.needs.preferred == row.needs.asked_preferred;
    holds('C', row.relaxed != 0 || as_asked, || {
        format!("{id} has changed skill requirements without a relaxation step")
    })?;
    let asked = |one: &crate::settings::Requirement| {
        row.needs
            .asked_required
            .iter()
            .any(|asked| asked.skill == one.skill && one.level <= asked.level)
    };
    holds('C', row.needs.required.iter().all(asked), || {
        format!(
            "{id} requires {:?}, which exceeds the original requirements {:?}",
            row.needs.required, row.needs.asked_required
        )
    })
}

/// Checks that no read position is past the end of the transcript.
fn check_cursors(row: &Conversation) -> Result<(), Violation> {
    let id = row.id;
    let ordered = row.last_seq_for_customer <= row.last_seq;
    holds('E', ordered, || {
        format!(
            "{id}: the last customer-visible entry {} is past the last entry {}",
            row.last_seq_for_customer, row.last_seq
        )
    })?;
    for (reader, seq) in &row.notes.read {
        let last = if *reader == Reader::Customer {
            row.last_seq_for_customer
        } else {
            row.last_seq
        };
        holds('E', *seq <= last, || {
            format!("{id}: {reader:?} has read up to entry {seq}, but the last entry is {last}")
        })?;
    }
    Ok(())
}
