//! Verification of the hard rules. It works on the shifts' timestamps and uses nothing of the solver's model.

use jiff::civil::Date;

use super::problem::{MINUTE_MS, ScheduleAgent, ScheduleProblem, Shift, by_agent, instant_ms, local_time};
use super::rules::{ScheduleRule, ScheduleViolation};

/// Returns every hard rule that the week's `shifts` break. The problem's requirements are not used.
///
/// A violation among the adjacent shifts alone is not reported, because this week cannot repair it.
pub fn check(problem: &ScheduleProblem, shifts: &[Shift]) -> Vec<ScheduleViolation> {
    let malformed = shifts.iter().filter(|shift| !shift.is_well_formed());
    let mut violations: Vec<_> = malformed
        .map(|shift| violation(ScheduleRule::MalformedShift, shift))
        .collect();
    let (mut current, adjacent) = (by_agent(shifts), by_agent(&problem.adjacent_shifts));
    for agent in &problem.agents {
        let entry = |shift, in_week| Entry::new(shift, in_week, agent, problem.week_start);
        let own = current.remove(agent.id.as_str()).unwrap_or_default();
        let mut entries: Vec<_> = own.into_iter().map(|shift| entry(shift, true)).collect();
        entries.sort_by_key(|entry| entry.shift.start_ms);
        let mut checker = Checker {
            agent,
            violations: &mut violations,
        };
        for entry in &entries {
            checker.placement(entry);
            checker.length_and_breaks(entry.shift);
        }
        checker.totals(&entries, problem.week_start);
        entries.extend(
            adjacent
                .get(agent.id.as_str())
                .into_iter()
                .flatten()
                .map(|shift| entry(shift, false)),
        );
        entries.sort_by_key(|entry| entry.shift.start_ms);
        checker.rest(&entries);
        entries.retain(|entry| entry.in_week || !(0..7).contains(&entry.day));
        checker.consecutive_days(&entries);
    }
    violations.extend(
        current
            .values()
            .flatten()
            .map(|shift| violation(ScheduleRule::UnknownAgent, shift)),
    );
    violations
}

fn violation(rule: ScheduleRule, shift: &Shift) -> ScheduleViolation {
    ScheduleViolation {
        agent: shift.agent.clone(),
        rule,
        shift_start_ms: Some(shift.start_ms),
        limit: None,
        actual: None,
    }
}

fn ms(minutes: u32) -> u64 {
    u64::from(minutes) * MINUTE_MS
}

struct Entry<'a> {
    shift: &'a Shift,
    /// False for an adjacent shift.
    in_week: bool,
    /// The local day of the start, counted from the start of the week.
    day: i32,
}

impl<'a> Entry<'a> {
    fn new(shift: &'a Shift, in_week: bool, agent: &ScheduleAgent, week_start: Date) -> Self {
        let day = (local_time(shift.start_ms, &agent.time_zone).date() - week_start).get_days();
        Self { shift, in_week, day }
    }
}

struct Checker<'a> {
    agent: &'a ScheduleAgent,
    violations: &'a mut Vec<ScheduleViolation>,
}

impl Checker<'_> {
    fn require(&mut self, holds: bool, rule: ScheduleRule, shift: &Shift) {
        if !holds {
            self.violations.push(violation(rule, shift));
        }
    }

    fn report(&mut self, rule: ScheduleRule, shift: Option<&Shift>, actual: u64, limit: u32) {
        self.violations.push(ScheduleViolation {
            agent: self.agent.id.clone(),
            rule,
            shift_start_ms: shift.map(|shift| shift.start_ms),
            limit: Some(limit),
            actual: u32::try_from(actual).ok(),
        });
    }

    fn at_least(&mut self, rule: ScheduleRule, shift: Option<&Shift>, actual: u64, limit: u32) {
        if actual < u64::from(limit) {
            self.report(rule, shift, actual, limit);
        }
    }

    fn at_most(&mut self, rule: ScheduleRule, shift: Option<&Shift>, actual: u64, limit: u32) {
        if actual > u64::from(limit) {
            self.report(rule, shift, actual, limit);
        }
    }

    fn placement(&mut self, entry: &Entry) {
        let (agent, contract, shift) = (self.agent, &self.agent.contract, entry.shift);
        let start = local_time(shift.start_ms, &agent.time_zone);
        self.require((0..7).contains(&entry.day), ScheduleRule::OutsideWeek, shift);
        self.require(agent.groups.contains(&shift.group), ScheduleRule::SkillGroup, shift);
        self.require(
            !agent.has_time_off(shift.start_ms, shift.end_ms),
            ScheduleRule::TimeOff,
            shift,
        );
        self.require(
            contract.weekdays.contains(&(start.weekday() as u8)),
            ScheduleRule::Weekdays,
            shift,
        );
        let minute = start.hour() as u64 * 60 + start.minute() as u64;
        self.at_least(
            ScheduleRule::StartTime,
            Some(shift),
            minute,
            contract.earliest_start_minute,
        );
        // If daylight saving time skips the latest start, the shift may start that much later.
        if shift.start_ms > instant_ms(start.date(), contract.latest_start_minute, &agent.time_zone) {
            self.at_most(
                ScheduleRule::StartTime,
                Some(shift),
                minute,
                contract.latest_start_minute,
            );
        }
    }

    fn length_and_breaks(&mut self, shift: &Shift) {
        let contract = &self.agent.contract;
        let length = shift.end_ms - shift.start_ms;
        self.at_least(
            ScheduleRule::ShiftLength,
            Some(shift),
            length / MINUTE_MS,
            contract.min_shift_minutes,
        );
        self.at_most(
            ScheduleRule::ShiftLength,
            Some(shift),
            length.div_ceil(MINUTE_MS),
            contract.max_shift_minutes,
        );
        for rule in contract
            .breaks
            .iter()
            .filter(|rule| length >= ms(rule.min_shift_minutes))
        {
            let window = ms(rule.earliest_after_minutes)..=ms(rule.latest_after_minutes);
            let matching = shift
                .breaks
                .iter()
                .filter(|pause| pause.paid == rule.paid && window.contains(&(pause.start_ms - shift.start_ms)));
            let longest = matching.map(|pause| pause.end_ms - pause.start_ms).max().unwrap_or(0);
            self.at_least(ScheduleRule::Breaks, Some(shift), longest / MINUTE_MS, rule.minutes);
        }
    }

    fn totals(&mut self, entries: &[Entry], week_start: Date) {
        let contract = &self.agent.contract;
        let paid: u64 = entries.iter().map(|entry| entry.shift.paid_ms()).sum();
        self.at_least(
            ScheduleRule::MinWeeklyMinutes,
            None,
            paid / MINUTE_MS,
            self.agent.min_weekly_minutes(week_start),
        );
        self.at_most(
            ScheduleRule::MaxWeeklyMinutes,
            None,
            paid.div_ceil(MINUTE_MS),
            contract.max_weekly_minutes,
        );
        let days = entries.chunk_by(|a, b| a.day == b.day).count();
        self.at_most(
            ScheduleRule::MaxDaysPerWeek,
            None,
            days as u64,
            contract.max_days_per_week,
        );
        for pair in entries.windows(2) {
            self.require(pair[0].day != pair[1].day, ScheduleRule::OneShiftPerDay, pair[1].shift);
        }
    }

    fn rest(&mut self, entries: &[Entry]) {
        let Some((mut latest, others)) = entries.split_first() else {
            return;
        };
        for next in others {
            if let Some(blamed) = [next, latest].into_iter().find(|entry| entry.in_week) {
                match next.shift.start_ms.checked_sub(latest.shift.end_ms) {
                    Some(rest) => self.at_least(
                        ScheduleRule::MinRest,
                        Some(blamed.shift),
                        rest / MINUTE_MS,
                        self.agent.contract.min_rest_minutes,
                    ),
                    None => self.violations.push(violation(ScheduleRule::Overlap, blamed.shift)),
                }
            }
            if next.shift.end_ms > latest.shift.end_ms {
                latest = next;
            }
        }
    }

    fn consecutive_days(&mut self, entries: &[Entry]) {
        let contract = &self.agent.contract;
        let blamed = |entries: &[Entry<'_>]| entries.iter().rposition(|entry| entry.in_week);
        for run in entries.chunk_by(|a, b| b.day - a.day <= 1) {
            if let Some(index) = blamed(run) {
                let days = run[run.len() - 1].day.abs_diff(run[0].day) + 1;
                self.at_most(
                    ScheduleRule::MaxConsecutiveDays,
                    Some(run[index].shift),
                    days.into(),
                    contract.max_consecutive_days,
                );
            }
        }
        for pair in entries.windows(2) {
            let days_off = pair[1].day - pair[0].day - 1;
            if let Some(index) = blamed(pair).filter(|_| days_off > 0) {
                self.at_least(
                    ScheduleRule::MinConsecutiveDaysOff,
                    Some(pair[index].shift),
                    days_off as u64,
                    contract.min_consecutive_days_off,
                );
            }
        }
    }
}
