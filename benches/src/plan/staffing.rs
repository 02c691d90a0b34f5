//! Times the staffing of a week for 1,000 agents and 20 skills, beside the replay of one of its days.

use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use planning::Control;
use planning::staffing::{
    self, ContactCenter, Demand, DemandSeries, DutyPeriod, StaffingInterval, StaffingOptions, StaffingPlan,
    VolumeUncertainty,
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rand_distr::Exp1;
use replay::people::People;
use replay::simulation::{recorded_plan, simulate};
use replay::trace::{HistoryConversation, Setting, TRACE_FORMAT, Trace};
use routing::event::CloseOutcome;
use routing::ids::{AgentId, Channel, ConversationId, QueueId, SkillName};
use routing::settings::{AgentSettings, Capacity, Classification, Membership, QueueSettings, Requirement, Rule};
use routing::view::Presence;

use super::cpu_seconds;

const AGENTS: usize = 1_000;
const SKILLS: usize = 20;
const INTERVALS_PER_DAY: usize = 96;
/// Monday, January 4, 2027, 00:00 UTC.
const START_MS: u64 = 1_799_020_800_000;

/// Returns whether the week took less than a minute and no longer than the replay.
pub(super) fn run() -> Result<bool> {
    let (center, week, day) = (center(), demand(7), demand(1));
    let mut options = StaffingOptions {
        threads: 2,
        ..StaffingOptions::default()
    };
    // With the default limit, occupancy would decide instead of the service level.
    options.goals.max_occupancy = 0.95;
    let (control, mut out) = (Control::default(), std::io::stdout());
    let (plan, plan_s) = timed("staffing a week", || {
        Ok(staffing::plan(&center, &week, &options, &control)?)
    })?;
    let hours = |agents: fn(&StaffingInterval) -> u32| plan.intervals.iter().map(agents).sum::<u32>() / 4;
    writeln!(
        out,
        "  {:.0} calls ({} simulated), {} skill groups, {} agent hours (Erlang A {}, Erlang C {})",
        plan.intervals.iter().map(|interval| interval.volume).sum::<f64>(),
        plan.simulated_conversations,
        plan.groups.len(),
        hours(|interval| interval.required),
        hours(|interval| interval.erlang_a),
        hours(|interval| interval.erlang_c),
    )?;
    writeln!(
        out,
        "  service level {}",
        plan.service.context("the week has no calls")?.service_level
    )?;

    let schedule = exact_cover(&plan, &day);
    let trace = trace(&center, &day, &schedule);
    let (replayed, replay_s) = timed("replaying Monday", || {
        Ok(simulate(
            &trace,
            &People::of(&trace.conversations),
            &recorded_plan(&trace)?,
            0,
        )?)
    })?;
    writeln!(
        out,
        "  {} calls, {} answered",
        replayed.all.offered, replayed.all.answered
    )?;

    let poisson = VolumeUncertainty::Forecast {
        daily_error: 0.0,
        interval_error: 0.0,
    };
    let (check, _) = timed("evaluating Monday with the required agents", || {
        Ok(staffing::evaluate(
            &center, &day, &options, &schedule, poisson, &control,
        )?)
    })?;
    let levels = check
        .queues
        .iter()
        .filter_map(|queue| Some(queue.service?.service_level.mean));
    let overall = check.service.context("Monday has no calls")?.service_level;
    writeln!(
        out,
        "  service level {overall}, worst queue {:.1}%",
        100.0 * levels.fold(1.0, f64::min)
    )?;
    Ok(plan_s <= replay_s.min(60.0))
}

/// Prints how long `work` takes, and returns its result and the elapsed seconds.
fn timed<T>(name: &str, work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let (started, before_s) = (Instant::now(), cpu_seconds());
    let result = work()?;
    let elapsed_s = started.elapsed().as_secs_f64();
    writeln!(
        std::io::stdout(),
        "{name}: {elapsed_s:.2} s, {:.2} s of CPU",
        cpu_seconds() - before_s
    )?;
    Ok((result, elapsed_s))
}

fn name(skill: usize) -> String {
    format!("skill-{skill:02}")
}

fn queue(skill: usize) -> QueueId {
    QueueId(skill as u128 + 1)
}

/// Returns a center with one queue per skill. A third of the agents each have one, two and three skills.
fn center() -> ContactCenter {
    let mut center = ContactCenter::default();
    for skill in 0..SKILLS {
        let classification = Classification {
            queues: vec![queue(skill)],
            priority: if skill % 5 == 0 { 7 } else { 5 },
            required: vec![Requirement {
                skill: SkillName(name(skill)),
                level: 1,
            }],
            ..Classification::default()
        };
        center.policy.skills.insert(SkillName(name(skill)), String::new());
        center
            .policy
            .queues
            .insert(queue(skill), QueueSettings::named(&name(skill)));
        center.policy.rules.push(Rule {
            name: name(skill),
            conditions: Default::default(),
            when: format!("attributes.topic == {skill}"),
            parts: vec![(1, classification)],
        });
    }
    for agent in 0..AGENTS {
        let skills = [0, 1, 7]
            .map(|step| (agent + step) % SKILLS)
            .into_iter()
            .take(1 + agent % 3);
        center.agents.push(AgentSettings {
            name: format!("agent-{agent}"),
            skills: skills.clone().map(|skill| (SkillName(name(skill)), 5)).collect(),
            queues: Membership::plain(skills.map(queue)),
            capacity: Capacity::every_channel(1),
            ..AgentSettings::default()
        });
    }
    center
}

/// Returns calls around the clock. The skills differ in volume, handle time and peak hour.
fn demand(days: usize) -> Demand {
    let series = |skill: usize| {
        let volume = |interval: usize| {
            let from_peak = (interval % INTERVALS_PER_DAY) as f64 / 4.0 - 12.0 - (skill % 3) as f64;
            let weekday = [1.0, 0.95, 0.9, 0.9, 0.85, 0.55, 0.45][interval / INTERVALS_PER_DAY];
            (55.0 + 3.0 * skill as f64) * weekday * (0.05 + (-(from_peak / 5.0).powi(2)).exp())
        };
        DemandSeries {
            queue: name(skill),
            channel: "voice".to_owned(),
            volume: (0..days * INTERVALS_PER_DAY).map(volume).collect(),
            handle_time_s: vec![240.0 + 40.0 * (skill % 4) as f64; days * INTERVALS_PER_DAY],
        }
    };
    Demand {
        start_ms: START_MS,
        interval_minutes: 15,
        series: (0..SKILLS).map(series).collect(),
    }
}

/// Returns duty periods that follow the requirement, as far as the groups have members.
fn exact_cover(plan: &StaffingPlan, day: &Demand) -> Vec<DutyPeriod> {
    let mut periods: Vec<DutyPeriod> = Vec::new();
    for group in &plan.groups {
        for (rank, agent) in (0..).zip(&group.agents) {
            for interval in (0..day.intervals()).filter(|interval| group.required[*interval] > rank) {
                let (start_ms, end_ms) = (day.start_of(interval), day.start_of(interval + 1));
                match periods
                    .last_mut()
                    .filter(|last| last.agent == *agent && last.end_ms == start_ms)
                {
                    Some(last) => last.end_ms = end_ms,
                    None => periods.push(DutyPeriod {
                        agent: agent.clone(),
                        start_ms,
                        end_ms,
                    }),
                }
            }
        }
    }
    periods
}

/// Returns the day as `kaiwa replay export` would write it.
fn trace(center: &ContactCenter, day: &Demand, schedule: &[DutyPeriod]) -> Trace {
    let agents: Vec<_> = (1..)
        .map(AgentId)
        .zip(center.agents.iter().cloned().map(Arc::new))
        .collect();
    let mut presences = Vec::new();
    for (id, agent) in &agents {
        for period in schedule.iter().filter(|period| period.agent == agent.name) {
            presences.extend([
                (*id, period.start_ms, Presence::Available),
                (*id, period.end_ms, Presence::Draining),
            ]);
        }
    }
    presences.sort_by_key(|(_, at_ms, _)| *at_ms);
    let (mut random, mut conversations) = (ChaCha8Rng::seed_from_u64(1), Vec::new());
    for (series, rule) in day.series.iter().zip(&center.policy.rules) {
        let calls = series.volume.iter().enumerate();
        for interval in calls.flat_map(|(interval, volume)| std::iter::repeat_n(interval, volume.round() as usize)) {
            let at_ms = random.random_range(day.start_of(interval)..day.start_of(interval + 1));
            let served_ms = (1e3 * series.handle_time_s[interval] * random.sample::<f64, _>(Exp1)) as u64;
            conversations.push(call(
                ConversationId(conversations.len() as u128 + 1),
                rule,
                at_ms,
                served_ms,
            ));
        }
    }
    Trace {
        kaiwa_trace: TRACE_FORMAT,
        tenant: "bench".to_owned(),
        from_ms: day.start_ms,
        until_ms: day.start_of(day.intervals()),
        setting: Setting {
            policy: Box::new(center.policy.clone()),
            agents,
        },
        presences,
        conversations,
    }
}

fn call(conversation: ConversationId, rule: &Rule, at_ms: u64, served_ms: u64) -> HistoryConversation {
    let (_, classification) = &rule.parts[0];
    HistoryConversation {
        conversation,
        channel: Channel("voice".to_owned()),
        started_at_ms: at_ms,
        rule: Some(rule.name.clone()),
        entered: Some(classification.queues[0]),
        priority: classification.priority,
        required: classification.required.clone(),
        preferred: Vec::new(),
        selectors: Vec::new(),
        attributes: Default::default(),
        unverified: Default::default(),
        tags: Default::default(),
        answered_at_ms: Some(at_ms),
        ended_at_ms: Some(at_ms + served_ms),
        outcome: Some(CloseOutcome::Answered),
        served_ms,
        waited_ms: Some(0),
        story: Vec::new(),
        schedule: None,
        offers_failed: 0,
        imported_replies: Vec::new(),
    }
}
