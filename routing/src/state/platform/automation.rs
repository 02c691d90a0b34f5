//! Admits each run of an automation rule once, and keeps the rules' statistics. See [`crate::platform::automation`].

pub(crate) mod hold;
pub(super) mod marks;
mod steps;
pub(super) mod traits;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::event::feed::FeedItem;
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::{ConversationId, Millis};
use crate::limits;
use crate::platform::automation::{
    AutomationCommand, Cause, Cursor, EVENT_IDS_MAX, EVENT_MAX_BYTES, ElapsedSince, ExternalEvent, RULE_KIND,
    RuleFailure, RuleRun, RuleState, STATE_RULES_SINCE,
};
use crate::rejection::Rejection;
use crate::settings::resources::ResourceId;
use crate::state::draft::Draft;
use crate::state::rows::email_tables::insert_bounded;
use crate::state::{Tenant, validate};

/// The bookkeeping for a command, which is applied once the command has succeeded.
pub(crate) enum Change {
    Ran {
        rule: String,
        /// `None` if the conversation remembers the run.
        cause: Option<Cause>,
        failure: Option<RuleFailure>,
    },
    Advanced(Cursor),
    Received(u64),
    RulesSaved,
}

pub(crate) fn apply(d: &mut Draft<'_>, command: &AutomationCommand) -> Result<Receipt, Rejection> {
    match command {
        AutomationCommand::RunRule(run) => run_rule(d, run),
        AutomationCommand::RunMacro(run) => steps::run_macro(d, run),
        AutomationCommand::ReceiveEvent { key, event } => receive(d, key, event),
        AutomationCommand::AdoptRule { name, version, traits } => traits::adopt(d, name, *version, traits),
        AutomationCommand::Release { conversations } => hold::release(d, conversations),
        AutomationCommand::Advance(to) => {
            let to = Cursor {
                event: to.event.min(d.stored().feed.last),
                // From then on, this is the time up to which log version 1 has handled the deadlines.
                at_ms: match d.version >= STATE_RULES_SINCE {
                    true => 0,
                    false => to.at_ms.min(d.at_ms),
                },
            };
            d.changes.automation = Some(Change::Advanced(to));
            Ok(d.receipt())
        }
    }
}

fn duplicate(d: &Draft<'_>) -> Receipt {
    Receipt {
        repeated: true,
        ..d.receipt()
    }
}

fn resource_of(rule: &str) -> ResourceId {
    ResourceId {
        kind: RULE_KIND.to_owned(),
        name: rule.to_owned(),
    }
}

fn must_be_current(d: &Draft<'_>, rule: &str, expected: u64) -> Result<(), Rejection> {
    match d.resource(&resource_of(rule)).map_or(0, |row| row.version) {
        current if current == expected => Ok(()),
        current => Err(Rejection::StaleVersion { expected, current }),
    }
}

fn run_rule(d: &mut Draft<'_>, run: &RuleRun) -> Result<Receipt, Rejection> {
    let (progress, name) = (&d.stored().automation, &run.plan.name);
    let period = match run.cause {
        Cause::Elapsed {
            conversation,
            since,
            since_ms,
            ..
        } if d.version >= STATE_RULES_SINCE => Some((conversation, since, since_ms)),
        _ => None,
    };
    let has_run = match period {
        Some((id, since, since_ms)) => d.base().handled_periods(name, since)(id, since_ms),
        None => progress.cursor.covers(run.cause) || progress.runs.contains(&(run.cause, name.clone())),
    };
    if has_run {
        return Ok(duplicate(d));
    }
    must_be_current(d, name, run.version)?;
    let is_trigger = match run.cause {
        Cause::Event(number) => number <= d.stored().feed.last && !progress.is_own_event(number),
        Cause::Elapsed {
            due_ms,
            conversation,
            since,
            since_ms,
        } => {
            d.must_be_due(Some(due_ms))?;
            d.base().period_start_ms(conversation, since) == Some(since_ms)
        }
    };
    let enabled_at = progress.rules.get(name).and_then(|rule| rule.enabled_at);
    let applies = enabled_at.is_some_and(|enabled_at| match period {
        Some(_) => d.base().rule_traits(name).is_some(),
        None => !enabled_at.covers(run.cause),
    });
    if !is_trigger || !applies {
        return Err(Rejection::NothingOutstanding);
    }
    if let Some(id) = run.conversation {
        let triage = d.conversation(id)?.triage();
        if triage.spam || triage.quarantine.is_some() || triage.merged_into.is_some() {
            return Err(Rejection::NothingOutstanding);
        }
    }
    if let Some((id, _, since_ms)) = period {
        let tenant = d.base();
        marks::mark(tenant, d.conversation_mut(id)?, name, since_ms);
    }
    let failure = steps::run_rule(d, run)?;
    d.changes.automation = Some(Change::Ran {
        rule: name.clone(),
        cause: period.is_none().then_some(run.cause),
        failure,
    });
    Ok(Receipt {
        conversation: run.conversation,
        ..d.receipt()
    })
}

fn receive(d: &mut Draft<'_>, key: &str, event: &ExternalEvent) -> Result<Receipt, Rejection> {
    validate::length("event", event.json.len(), EVENT_MAX_BYTES)?;
    let key = d.base().keys().hash("event", key);
    if d.stored()
        .event_ids
        .get(&key)
        .is_some_and(|expires_ms| d.at_ms < **expires_ms)
    {
        return Ok(duplicate(d));
    }
    d.changes.automation = Some(Change::Received(key));
    d.emit(Event::External(Arc::new(event.clone())));
    Ok(d.receipt())
}

impl Tenant {
    /// `events` are all of the command's events. The feed does not count them yet.
    pub(crate) fn commit_automation(&mut self, change: Change, events: &[Event], at_ms: Millis) {
        let last = self.stored.feed.last;
        let progress = Arc::make_mut(&mut self.stored.automation);
        match change {
            Change::Advanced(to) => progress.advance(to),
            Change::Received(key) => {
                let expires_ms = at_ms.saturating_add(limits::FEED_RETENTION_MS);
                insert_bounded(
                    &mut self.stored.event_ids,
                    key,
                    expires_ms,
                    EVENT_IDS_MAX,
                    at_ms,
                    |row| *row,
                );
            }
            Change::Ran { rule, cause, failure } => {
                for (number, event) in (last + 1..).zip(events.iter().filter(|event| FeedItem::exists_for(event))) {
                    // Any command can be the one that records an SLA alert, which must still trigger its rules.
                    if !matches!(event, Event::Entry(entry) if matches!(entry.kind, EntryKind::Sla { .. })) {
                        let first = progress.own_events.remove(&(number - 1)).unwrap_or(number);
                        progress.own_events.insert(number, first);
                    }
                }
                if let Some(state) = progress.rules.get_mut(&rule) {
                    state.runs += 1;
                    state.last_run_at_ms = Some(at_ms);
                    if failure.is_some() {
                        state.failures += 1;
                        state.last_failure = failure;
                    }
                }
                progress.runs.extend(cause.map(|cause| (cause, rule)));
            }
            Change::RulesSaved => {
                for event in events {
                    if let Event::Resource(saved) = event
                        && saved.resource.kind == RULE_KIND
                    {
                        let name = &saved.resource.name;
                        match &saved.body {
                            Some(body) => progress.save_rule(name, is_enabled(body), Cursor { event: last, at_ms }),
                            None => _ = progress.rules.remove(name),
                        }
                    }
                }
            }
        }
    }

    /// Returns the position up to which the automation rules have been evaluated.
    pub fn automation_cursor(&self) -> Cursor {
        self.stored.automation.cursor
    }

    /// Returns the state of each automation rule, by name.
    pub fn automation_rules(&self) -> &BTreeMap<String, RuleState> {
        &self.stored.automation.rules
    }

    /// Returns whether a rule produced the feed item `number`, which must be beyond the cursor. Such an item triggers no rule.
    pub fn is_rule_event(&self, number: u64) -> bool {
        self.stored.automation.is_own_event(number)
    }

    /// Returns the start of a conversation's period in Unix milliseconds, or `None` if that period is not running.
    pub fn period_start_ms(&self, id: ConversationId, since: ElapsedSince) -> Option<Millis> {
        self.stored
            .conversations
            .get(&id)?
            .period_start_ms(since, self.responses_since_ms().is_some())
    }

    /// Returns the conversations in memory from the ID `from` on, each with the starts of [`ElapsedSince::ALL`].
    pub fn period_starts(&self, from: ConversationId) -> impl Iterator<Item = (ConversationId, [Option<Millis>; 4])> {
        let rows = self.stored.conversations.iter_from(from);
        rows.map(|(id, row)| {
            (
                *id,
                ElapsedSince::ALL.map(|since| row.period_start_ms(since, self.responses_since_ms().is_some())),
            )
        })
    }
}

fn is_enabled(body: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(body).is_ok_and(|rule| rule["enabled"].as_bool() == Some(true))
}
