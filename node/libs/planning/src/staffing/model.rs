//! Combines the policy, agents, demand and options into the model that is staffed and simulated.

use routing::conditions::Facts;
use routing::ids::{CalendarId, Channel, Millis, QueueId};
use routing::limits::PRIORITY_DEFAULT;
use routing::settings::{AgentSettings, Calendar, ChannelCapacity, Classification, Policy, WrapUp};

use super::backlog::{self, Work};
use super::classes::{self, Class};
use super::groups::{self, Group, Link};
use super::input::{ContactCenter, Demand, DemandSeries, QueueStaffingOptions, StaffingGoals, StaffingOptions};
use super::output::{StaffingError, StaffingWarning, StaffingWarningKind};
use super::validation::within;
use crate::control::Control;

const DEFAULT_RESPONSE_TIME_S: f64 = 4.0 * 3_600.0;
/// The most conversations that can be in progress at once.
const ERLANGS_MAX: f64 = 30_000.0;
const CLASSES_MAX: f64 = 1_000.0;
/// The most cells in a table with a row for each interval and a column for each class and group.
const CELLS_MAX: f64 = 10e6;

/// The demand and goals of one queue and channel.
pub(super) struct Series<'a> {
    pub goals: &'a StaffingGoals,
    pub is_asynchronous: bool,
    pub threshold_s: f64,
    /// The part of the threshold that is left after work has been deferred on purpose.
    pub queueing_s: f64,
    pub accept_s: f64,
    pub patience_s: Option<f64>,
    /// The calendar whose hours count toward the threshold.
    pub clock: Option<&'a Calendar>,
    /// The hours outside which no conversations arrive.
    pub arrival_hours: Option<&'a Calendar>,
    /// The work by the interval in which it arrives.
    pub arrivals: Vec<Work>,
    /// The work by the interval in which it is handled.
    pub work: Vec<Work>,
    /// The offered load of each interval.
    erlangs: Vec<f64>,
}

/// A constant flow of conversations.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// The arrival rate times the handle time.
    pub erlangs: f64,
    /// The mean time for which a conversation uses capacity, from the offer to the end of wrap-up.
    pub handle_s: f64,
}

impl Load {
    /// Returns the arrivals per second.
    pub(super) fn rate(&self) -> f64 {
        self.erlangs / self.handle_s
    }
}

impl Work {
    pub(super) fn handle_s(&self) -> f64 {
        if self.volume > 0.0 {
            self.seconds / self.volume
        } else {
            1.0
        }
    }
}

/// A validated staffing problem, with the context in which it is solved.
pub(super) struct Model<'a> {
    pub demand: &'a Demand,
    pub options: &'a StaffingOptions,
    pub control: &'a Control,
    pub policy: Policy,
    pub agents: Vec<AgentSettings>,
    pub series: Vec<Series<'a>>,
    pub classes: Vec<Class>,
    pub groups: Vec<Group>,
    /// The groups that can take each class. No list is empty.
    pub links: Vec<Vec<Link>>,
    pub warnings: Vec<StaffingWarning>,
}

impl<'a> Model<'a> {
    pub(super) fn new(
        center: &'a ContactCenter,
        demand: &'a Demand,
        options: &'a StaffingOptions,
        control: &'a Control,
    ) -> Result<Self, StaffingError> {
        options.validate()?;
        demand.validate()?;
        let humans = center.agents.iter().filter(|agent| !agent.is_bot());
        let mut model = Self {
            demand,
            options,
            control,
            policy: simulated_policy(&center.policy),
            agents: humans
                .map(|agent| simulated_agent(agent, &center.policy, options))
                .collect(),
            series: Vec::new(),
            classes: Vec::new(),
            groups: Vec::new(),
            links: Vec::new(),
            warnings: Vec::new(),
        };
        for (index, given) in demand.series.iter().enumerate() {
            control.report(0.0)?;
            let mut queues = center.policy.queues.iter();
            let queue = queues.find(|(_, queue)| queue.name == given.queue).map(|(id, _)| *id);
            model.add_classes(index, queue);
            model.add_series(index, queue, &center.policy);
            within(
                "the number of combinations of queue, channel and skills",
                model.classes.len() as f64,
                0.0..=CLASSES_MAX,
            )?;
        }
        model.groups = groups::derive(model.agents.len(), &model.classes, demand);
        model.links = groups::links(&model.agents, &model.classes, &model.groups);
        let cells = demand.intervals() * (model.groups.len() + model.classes.len());
        within(
            "the number of intervals times that of skill groups and queues",
            cells as f64,
            0.0..=CELLS_MAX,
        )?;
        for interval in 0..demand.intervals() {
            let seconds: f64 = model.series.iter().map(|series| series.work[interval].seconds).sum();
            within(
                "the number of simultaneous conversations",
                (seconds / model.interval_s()).round(),
                0.0..=ERLANGS_MAX,
            )?;
        }
        Ok(model)
    }

    pub(super) fn interval_s(&self) -> f64 {
        self.demand.interval_ms() as f64 / 1e3
    }

    pub(super) fn series_of(&self, class: usize) -> &Series<'a> {
        &self.series[self.classes[class].series]
    }

    /// Returns the load of each class in an interval.
    pub(super) fn loads(&self, interval: usize) -> Vec<Load> {
        let load = |class: &Class| Load {
            erlangs: self.series[class.series].erlangs[interval] * class.share,
            handle_s: self.series[class.series].work[interval].handle_s(),
        };
        self.classes.iter().map(load).collect()
    }

    pub(super) fn warn(&mut self, series: usize, kind: StaffingWarningKind) {
        let given = &self.demand.series[series];
        let warning = StaffingWarning {
            kind,
            queue: given.queue.clone(),
            channel: given.channel.clone(),
        };
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    fn options_of(&self, given: &DemandSeries) -> Option<&'a QueueStaffingOptions> {
        let find = |channel| {
            self.options
                .queues
                .iter()
                .find(|own| own.queue == given.queue && own.channel.as_ref() == channel)
        };
        find(Some(&given.channel)).or_else(|| find(None))
    }

    fn add_classes(&mut self, index: usize, queue: Option<QueueId>) {
        let Some(queue) = queue else {
            return self.warn(index, StaffingWarningKind::NoAgents);
        };
        let given = &self.demand.series[index];
        let channel = Channel(given.channel.clone());
        let mix = self.options_of(given).map_or(&[][..], |own| &own.mix);
        let variants = classes::variants(&self.policy, queue, &channel, mix);
        let has_priorities = variants
            .iter()
            .any(|(_, variant)| variant.priority != variants[0].1.priority);
        let classes = classes::split(&self.policy, &self.agents, index, &channel, variants);
        if mix.is_empty() && (has_priorities || classes.len() > 1) {
            self.warn(index, StaffingWarningKind::AssumedMix);
        }
        for class in classes {
            match class.agents.is_empty() {
                true => self.warn(index, StaffingWarningKind::NoAgents),
                false => self.classes.push(class),
            }
        }
    }

    fn add_series(&mut self, index: usize, queue: Option<QueueId>, policy: &'a Policy) {
        let given = &self.demand.series[index];
        let own = self.options_of(given);
        let goals = own.and_then(|own| own.goals.as_ref()).unwrap_or(&self.options.goals);
        let settings = queue.map(|queue| policy.queues[&queue].clone()).unwrap_or_default();
        let calendar = |id: Option<CalendarId>| policy.calendars.get(&id?);
        let channel = Channel(given.channel.clone());
        let series = if channel.is_asynchronous() {
            let facts = Facts {
                channel: Some(&channel),
                queue,
                priority: Some(PRIORITY_DEFAULT),
                ..Facts::default()
            };
            let sla = policy.slas.iter().find(|sla| sla.conditions.matches(&facts));
            let hours = calendar(settings.calendar.or(sla.and_then(|sla| sla.calendar)));
            let target = sla.and_then(|sla| Some((sla.first_response_ms? as f64 / 1e3, calendar(sla.calendar))));
            let target = goals.response_time_s.map(|seconds| (seconds, hours)).or(target);
            self.deferred_series(index, goals, hours, target.unwrap_or((DEFAULT_RESPONSE_TIME_S, hours)))
        } else {
            let accept_s = if settings.auto_accept { 0.0 } else { goals.accept_s };
            let threshold_s = goals.threshold_s.unwrap_or(settings.sla_threshold_ms as f64 / 1e3);
            self.live_series(index, goals, calendar(settings.calendar), threshold_s, accept_s)
        };
        self.series.push(series);
    }

    fn live_series(
        &mut self,
        index: usize,
        goals: &'a StaffingGoals,
        hours: Option<&'a Calendar>,
        threshold_s: f64,
        accept_s: f64,
    ) -> Series<'a> {
        let mut arrivals = self.arrivals(index, goals.wrap_up_s + accept_s);
        let mut erlangs = Vec::new();
        let mut in_progress = None;
        for (work, open) in arrivals.iter_mut().zip(self.open_fractions(hours)) {
            if open == 0.0 && std::mem::take(work).volume > 0.0 {
                self.warn(index, StaffingWarningKind::Closed);
            }
            if work.volume == 0.0 {
                in_progress = None;
                erlangs.push(0.0);
                continue;
            }
            // Conversations outlast their interval, so the load lags behind the arrivals. This is the modified offered
            // load of Jennings, Mandelbaum, Massey and Whitt (1996), averaged over the interval.
            let open_s = open * self.interval_s();
            let (steady, decay) = (work.seconds / open_s, open_s / work.handle_s());
            let excess = in_progress.unwrap_or(steady) - steady;
            in_progress = Some(steady + excess * (-decay).exp());
            erlangs.push(steady - excess * (-decay).exp_m1() / decay);
        }
        Series {
            goals,
            is_asynchronous: false,
            threshold_s,
            queueing_s: threshold_s,
            accept_s,
            patience_s: goals.patience_s,
            clock: None,
            arrival_hours: hours,
            work: arrivals.clone(),
            arrivals,
            erlangs,
        }
    }

    fn deferred_series(
        &mut self,
        index: usize,
        goals: &'a StaffingGoals,
        hours: Option<&'a Calendar>,
        (threshold_s, clock): (f64, Option<&'a Calendar>),
    ) -> Series<'a> {
        let mut arrivals = self.arrivals(index, goals.wrap_up_s);
        let backlog = self
            .options_of(&self.demand.series[index])
            .map_or(0.0, |own| own.backlog.into());
        let handle_s = arrivals.iter().find(|work| work.volume > 0.0).map(Work::handle_s);
        arrivals[0].volume += backlog;
        arrivals[0].seconds += backlog * handle_s.unwrap_or_else(|| self.handle_s(index, 0) + goals.wrap_up_s);
        let [open, clock_runs] =
            [hours, clock].map(|calendar| Vec::from_iter(self.open_fractions(calendar).iter().map(|open| *open > 0.0)));
        let response_time = threshold_s / self.interval_s();
        let work = backlog::spread(&arrivals, &open, &clock_runs, response_time);
        let total = |part: fn(&Work) -> f64| work.iter().map(part).sum::<f64>();
        if !open.contains(&true) {
            self.warn(index, StaffingWarningKind::Closed);
        } else if total(|work| work.overdue) > (1.0 - goals.service_level) * total(|work| work.volume) {
            self.warn(index, StaffingWarningKind::GoalMissed);
        }
        let deferred_s = ((response_time / 2.0).floor() - 1.0).max(0.0) * self.interval_s();
        Series {
            goals,
            is_asynchronous: true,
            threshold_s,
            queueing_s: threshold_s - deferred_s,
            accept_s: 0.0,
            patience_s: None,
            clock,
            arrival_hours: None,
            arrivals,
            erlangs: work.iter().map(|work| work.seconds / self.interval_s()).collect(),
            work,
        }
    }

    fn handle_s(&self, series: usize, interval: usize) -> f64 {
        (self.demand.series[series].handle_time_s[interval] * self.options.what_if.handle_time_factor).max(1.0)
    }

    fn arrivals(&self, series: usize, overhead_s: f64) -> Vec<Work> {
        let work = |(interval, volume): (usize, &f64)| {
            // Rounding keeps the residue of a forecast's arithmetic from requiring an agent.
            let volume = (volume * self.options.what_if.volume_factor * 1e4).round() / 1e4;
            Work {
                volume,
                seconds: volume * (self.handle_s(series, interval) + overhead_s),
                ..Work::default()
            }
        };
        self.demand.series[series].volume.iter().enumerate().map(work).collect()
    }

    fn open_fractions(&self, calendar: Option<&Calendar>) -> Vec<f64> {
        let demand = self.demand;
        let open_ms = |at| open_ms(calendar, demand.start_of(at), demand.start_of(at + 1));
        (0..demand.intervals())
            .map(|at| open_ms(at) as f64 / demand.interval_ms() as f64)
            .collect()
    }
}

/// Returns the business time between two instants.
pub(super) fn open_ms(calendar: Option<&Calendar>, from_ms: Millis, until_ms: Millis) -> u64 {
    let overlap = |start_ms: Millis, end_ms: Millis| end_ms.min(until_ms).saturating_sub(start_ms.max(from_ms));
    let Some(calendar) = calendar else {
        return overlap(0, Millis::MAX);
    };
    let first = calendar.hours.partition_point(|hours| hours.to_ms <= from_ms);
    let hours = calendar.hours[first..]
        .iter()
        .take_while(|hours| hours.from_ms < until_ms);
    hours.map(|hours| overlap(hours.from_ms, hours.to_ms)).sum::<u64>()
        + overlap(calendar.covered_until_ms, Millis::MAX)
}

/// Removes what depends on messages or on particular agents, neither of which is simulated.
fn simulated_policy(policy: &Policy) -> Policy {
    let mut policy = policy.clone();
    for queue in policy.queues.values_mut() {
        (queue.no_reply, queue.idle_pause_ms, queue.silent_abandon_ms) = (None, 0, 0);
        queue.greeting.clear();
        // Agents are assumed to pick conversations as soon as they have capacity.
        queue.pick_only = false;
        // Wrap-up is part of the handle time.
        queue.wrap_up = WrapUp::None;
    }
    let parts = policy
        .rules
        .iter_mut()
        .flat_map(|rule| &mut rule.parts)
        .map(|(_, part)| part);
    for Classification { preferred_agent, .. } in parts.chain(&mut policy.fallback) {
        *preferred_agent = None;
    }
    policy
}

/// Applies the concurrency limits, and removes references that the policy cannot resolve.
fn simulated_agent(agent: &AgentSettings, policy: &Policy, options: &StaffingOptions) -> AgentSettings {
    let mut agent = agent.clone();
    routing::settings::roles::AGENT.clone_into(&mut agent.role);
    agent.teams.clear();
    agent.queues.retain(|queue, _| policy.queues.contains_key(queue));
    agent.skills.retain(|skill, _| policy.skills.contains_key(skill));
    for (channel, most) in &options.concurrency {
        let channel = Channel(channel.clone());
        if let Some(limits) = agent.capacity.of(&channel) {
            let limits = ChannelCapacity {
                concurrent_max: limits.concurrent_max.min(*most),
                ..*limits
            };
            agent.capacity.channels.insert(channel, limits);
        }
    }
    agent
}
