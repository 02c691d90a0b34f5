//! Moves a tenant's cursor through its feed and through time.

use engine::AppState;
use engine::executor::list_resources;
use engine::query::{self, FeedRecord};
use engine::store::state_machine::SharedState;
use policy::resources::{AutomationRule, AutomationTrigger};
use routing::ids::{Millis, TenantId};
use routing::platform::automation::{AutomationCommand, Cursor, RULE_KIND, RuleTraits, STATE_RULES_SINCE};
use routing::state::Tenant;
use runtime::metrics::automation as metrics;
use runtime::problem::Problem;

use super::deadlines::{Deadlines, rule_clock};
use super::firing::Evaluator;
use super::occurrence::Occurrence;
use super::periods::Periods;
use super::rule::Rule;

/// The number of occurrences that are evaluated together. It bounds the runs that the state must remember.
const PAGE: usize = 256;
/// How long the cursor may go unsaved while no rule matches.
const SAVE_INTERVAL_MS: u64 = 1_000;
/// The age from which an occurrence counts as late in the metrics.
const LATE_MS: u64 = 60_000;

/// The evaluator of one tenant's rules. Any number of them may run at once, as they do during a failover.
pub struct Runner {
    evaluator: Evaluator,
    /// The name and version of every rule, including the disabled ones.
    versions: Vec<(String, u64)>,
    schedule: Schedule,
    cursor: Cursor,
    /// Whether anything was evaluated since the cursor was saved.
    is_dirty: bool,
    saved_at_ms: Millis,
    /// The end of the feed at the previous step.
    feed_end: u64,
    /// The runs and failures that the metrics have counted.
    counted: (u64, u64),
}

/// The source of the triggers of elapsed-time rules, which depends on the log version.
enum Schedule {
    Moments(Deadlines),
    States(Periods),
}

impl Schedule {
    fn clear_until_ms(&self) -> Millis {
        match self {
            Self::Moments(deadlines) => deadlines.clear_until_ms(),
            Self::States(periods) => periods.clear_until_ms(),
        }
    }
}

fn has_state_rules(replica: &SharedState) -> bool {
    replica.read().version() >= STATE_RULES_SINCE
}

/// Gives a rule of log version 1 its traits. That version has handled the deadlines up to `handled_ms`.
async fn adopt(evaluator: &Evaluator, rule: &Rule, body: &str, handled_ms: Millis) -> Result<(), Problem> {
    let handled_before_ms = match rule.definition.trigger {
        AutomationTrigger::Elapsed { after_ms, calendar, .. } => {
            let clock = rule_clock(&evaluator.replica, evaluator.tenant, calendar, handled_ms);
            clock.map_or(handled_ms, |clock| clock.started_before_ms(handled_ms, after_ms))
        }
        _ => 0,
    };
    let command = AutomationCommand::AdoptRule {
        name: rule.name.clone(),
        version: rule.version,
        traits: RuleTraits::of(body, handled_before_ms),
    };
    evaluator.submit(command).await
}

fn totals(tenant: &Tenant) -> (u64, u64) {
    let rules = tenant.automation_rules().values();
    rules.fold((0, 0), |(ok, failed), rule| {
        (ok + rule.runs - rule.failures, failed + rule.failures)
    })
}

impl Runner {
    /// Loads the tenant's rules, and starts at its saved cursor. `replica` is the state of the tenant's shard.
    ///
    /// # Errors
    /// Fails if the tenant is unknown or its rules cannot be read.
    pub async fn load(state: AppState, replica: SharedState, tenant: TenantId) -> Result<Self, Problem> {
        // This is read first, because the cursor's time is final only from then on.
        let holds_on_states = has_state_rules(&replica);
        let resources = list_resources(&*state.backend, tenant, RULE_KIND).await?;
        let mut evaluator = Evaluator {
            state,
            replica,
            tenant,
            rules: Vec::new(),
        };
        let (cursor, feed_end, states, counted) = evaluator.read(|tenant| {
            metrics::runs(tenant.name(), 0, 0);
            (
                tenant.automation_cursor(),
                tenant.feed().1,
                tenant.automation_rules().clone(),
                totals(tenant),
            )
        })?;
        let mut versions = Vec::new();
        for saved in resources {
            let name = saved.resource.name;
            versions.push((name.clone(), saved.version));
            if let (Some(enabled_at), Some(body)) = (states.get(&name).and_then(|state| state.enabled_at), saved.body) {
                let definition: AutomationRule = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
                let rule = Rule::new(name, saved.version, definition, enabled_at);
                if holds_on_states && evaluator.read(|tenant| tenant.rule_traits(&rule.name).is_none())? {
                    adopt(&evaluator, &rule, &body, cursor.at_ms.max(enabled_at.at_ms)).await?;
                }
                evaluator.rules.push(rule);
            }
        }
        evaluator.rules.sort_by_key(|rule| rule.definition.position);
        let schedule = match holds_on_states {
            true => Schedule::States(Periods::new(&evaluator.rules)),
            false => Schedule::Moments(Deadlines::new(&evaluator.rules, cursor.at_ms)),
        };
        Ok(Self {
            evaluator,
            versions,
            schedule,
            cursor,
            is_dirty: false,
            saved_at_ms: 0,
            feed_end,
            counted,
        })
    }

    /// Returns whether any rule is enabled.
    pub fn has_rules(&self) -> bool {
        !self.evaluator.rules.is_empty()
    }

    /// Evaluates the next feed items and deadlines, and returns whether more are waiting. `recent` are consecutive feed
    /// items that the caller has in memory. All others are read from storage. `now_ms` is the wall clock.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or a rule changes during its run. The runner must then be loaded again.
    pub async fn step(&mut self, recent: Vec<FeedRecord>, now_ms: Millis) -> Result<bool, Problem> {
        let known_end = recent.last().map_or(self.feed_end, |last| last.number);
        let records = self.next_records(recent).await?;
        if (self.log_time_ms()..now_ms).contains(&self.schedule.clear_until_ms()) {
            // Only a command advances the time of an idle shard.
            self.is_dirty = true;
            self.save().await?;
        }
        let at_ms = self.log_time_ms();
        // This comes after the inputs are fixed, so that the cursor cannot pass anything that a newer rule should see.
        let (is_current, feed_end) = self.evaluator.read(|tenant| {
            let stored = tenant.resources(RULE_KIND, "").map(|(id, version)| (&id.name, version));
            (
                stored.eq(self.versions.iter().map(|(name, version)| (name, *version))),
                tenant.feed().1,
            )
        })?;
        let is_upgraded = matches!(self.schedule, Schedule::Moments(_)) && has_state_rules(&self.evaluator.replica);
        if !is_current || is_upgraded {
            self.save().await?;
            let Evaluator {
                state, replica, tenant, ..
            } = &self.evaluator;
            *self = Self::load(state.clone(), replica.clone(), *tenant).await?;
            return Ok(true);
        }
        self.feed_end = feed_end;

        let mut records = records.into_iter();
        loop {
            let page: Vec<FeedRecord> = records.by_ref().take(PAGE).collect();
            let Some(last) = page.last() else { break };
            self.cursor.event = last.number;
            let occurrences = page.into_iter().filter_map(Occurrence::of).collect();
            self.evaluate(occurrences, now_ms).await?;
        }
        let due = match &mut self.schedule {
            Schedule::Moments(deadlines) => {
                deadlines
                    .refill(&self.evaluator.replica, self.evaluator.tenant, at_ms)
                    .await;
                deadlines.take(at_ms, PAGE)
            }
            Schedule::States(periods) => periods.take(&self.evaluator, at_ms, PAGE).await?,
        };
        self.cursor.at_ms = at_ms.min(self.schedule.clear_until_ms());
        if !due.is_empty() {
            self.evaluate(due, now_ms).await?;
        }
        if now_ms >= self.saved_at_ms + SAVE_INTERVAL_MS {
            self.saved_at_ms = now_ms;
            self.save().await?;
        }
        let is_sweeping = matches!(&self.schedule, Schedule::States(periods) if periods.is_sweeping());
        Ok(self.cursor.event < known_end || self.cursor.at_ms < at_ms || is_sweeping)
    }

    fn log_time_ms(&self) -> Millis {
        self.evaluator.replica.read().at_ms()
    }

    /// Returns the feed items that follow the cursor.
    async fn next_records(&mut self, mut recent: Vec<FeedRecord>) -> Result<Vec<FeedRecord>, Problem> {
        let (after, tenant) = (self.cursor.event, self.evaluator.tenant);
        recent.retain(|record| record.number > after);
        if recent.first().map_or(self.feed_end, |first| first.number - 1) <= after {
            return Ok(recent);
        }
        let page = self
            .evaluator
            .state
            .query(tenant, query::Feed { after, limit: PAGE })
            .await?;
        let expired = page
            .items
            .first()
            .map_or(page.first, |first| first.number)
            .saturating_sub(after + 1);
        if expired > 0 {
            tracing::error!(%tenant, expired, "events left the feed before the automation rules were evaluated on them");
            metrics::evaluated("expired", expired);
            self.cursor.event += expired;
        }
        Ok(page.items)
    }

    async fn evaluate(&mut self, occurrences: Vec<Occurrence>, now_ms: Millis) -> Result<(), Problem> {
        let late = occurrences.iter().filter(|one| one.at_ms + LATE_MS < now_ms).count();
        metrics::evaluated("late", late as u64);
        metrics::evaluated("on_time", (occurrences.len() - late) as u64);
        self.is_dirty = true;
        let new = occurrences.iter().filter_map(Occurrence::new_conversation).collect();
        let has_run = self.evaluator.run(occurrences).await?;
        self.evaluator.release(new).await?;
        if !has_run {
            tokio::task::yield_now().await;
            return Ok(());
        }
        self.counted = self.evaluator.read(|tenant| {
            let (ok, failed) = totals(tenant);
            metrics::runs(
                tenant.name(),
                ok.saturating_sub(self.counted.0),
                failed.saturating_sub(self.counted.1),
            );
            (ok, failed)
        })?;
        self.save().await
    }

    /// Commits the cursor if it has moved.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn save(&mut self) -> Result<(), Problem> {
        match std::mem::take(&mut self.is_dirty) {
            true => self.evaluator.submit(AutomationCommand::Advance(self.cursor)).await,
            false => Ok(()),
        }
    }
}
