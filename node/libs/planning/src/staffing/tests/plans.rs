//! The effect of the policy, the agents and the goals on the requirement.

use routing::ids::SkillName;
use routing::settings::{AssignmentRate, Classification, Requirement, Rule, SlaPolicy};

use super::*;
use crate::staffing::approximation::{pools, required_staff};
use crate::staffing::model::Model;

fn with_model<T>(center: &ContactCenter, demand: &Demand, options: &StaffingOptions, test: impl Fn(&Model) -> T) -> T {
    test(&Model::new(center, demand, options, &Control::default()).unwrap())
}

/// Returns the highest requirement before calibration, which takes no simulation.
fn uncorrected_peak(model: &Model) -> u32 {
    let corrections = vec![Default::default(); model.classes.len()];
    let total = |at| required_staff(model, &model.loads(at), &corrections).iter().sum();
    (0..model.demand.intervals()).map(total).max().unwrap()
}

#[test]
fn a_single_queue_agrees_with_erlang_a() {
    let mut options = StaffingOptions {
        shrinkage: 0.3,
        ..options()
    };
    options.goals = StaffingGoals {
        service_level: 0.74,
        threshold_s: Some(90.0),
        patience_s: Some(360.0),
        ..options.goals
    };
    let plan = planned(&center(&[(2, &[1])]), &demand(1, &[("q1", "voice", 4.0)]), &options);
    let interval = &plan.intervals[0];
    assert_eq!((interval.required, interval.erlang_a, interval.erlang_c), (5, 5, 6));
    assert_eq!(plan.groups[0].with_shrinkage, [8]);
    let service = interval.service.unwrap();
    assert!(
        service.service_level.contains(0.82521) && service.abandonment.contains(0.07797),
        "{service:?}"
    );
    assert_near(interval.occupancy, 0.73763, 0.02);
    let zone = jiff::tz::TimeZone::UTC;
    assert!(write_requirements(&plan, &zone).ends_with("2027-01-04T01:00:00+00:00,q1,5,8\n"));
    assert!(write_summary(&plan, &zone).contains("\n2027-01-04T00:00:00+00:00,80,5,8,6,5,0."));
}

#[test]
fn a_bilingual_agent_counts_once() {
    let center = center(&[(30, &[1, 2])]);
    let demand = demand(1, &[("q1", "voice", 10.0), ("q2", "voice", 10.0)]);
    let mut options = options();
    options.goals.patience_s = None;
    with_model(&center, &demand, &options, |model| {
        assert!(pools(model, &model.loads(0), &[14])[0].is_overloaded(&model.series[0]));
        assert_eq!(uncorrected_peak(model), 24);
    });
}

#[test]
fn agents_with_more_skills_are_not_preferred_where_others_suffice() {
    let center = center(&[(8, &[1]), (6, &[1, 2])]);
    let demand = demand(1, &[("q1", "web_chat", 2.4), ("q2", "web_chat", 0.2)]);
    let staff = |model: &Model| required_staff(model, &model.loads(0), &[Default::default(); 2]);
    assert_eq!(with_model(&center, &demand, &options(), staff), [1, 1]);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite workforce"]
fn an_overloaded_interval_has_no_estimate() {
    let mut options = options();
    (options.goals.patience_s, options.what_if.absent_agents) = (None, 2);
    let plan = planned(&center(&[(1, &[1])]), &demand(1, &[("q1", "voice", 1.1)]), &options);
    let interval = &plan.intervals[0];
    assert_eq!(
        (interval.required, interval.overloaded, interval.service),
        (3, true, None)
    );
    assert_eq!(
        (plan.queues[0].service_level[0], service_level(plan.service)),
        (None, 0.0)
    );
}

#[test]
fn a_looser_target_never_needs_more_agents() {
    for channel in ["voice", "email"] {
        let mut demand = demand(96, &[("q1", channel, 3.0)]);
        demand.series[0].volume[10] *= 3.0;
        let peaks = [0.01, 0.5, 3.0, 4.0, 24.0, 72.0].map(|hours| {
            let (mut options, target) = (options(), Some(hours * 3_600.0));
            (
                options.goals.threshold_s,
                options.goals.response_time_s,
                options.goals.patience_s,
            ) = (target, target, None);
            with_model(&center(&[(5, &[1])]), &demand, &options, uncorrected_peak)
        });
        assert!(
            peaks.is_sorted_by(|a, b| a >= b) && peaks[5] < peaks[0],
            "{channel}: {peaks:?}"
        );
    }
}

#[test]
fn each_goal_and_assumption_changes_the_requirement() {
    let required = |channel, change: fn(&mut StaffingOptions)| {
        let mut options = options();
        change(&mut options);
        with_model(
            &center(&[(5, &[1])]),
            &demand(1, &[("q1", channel, 10.0)]),
            &options,
            uncorrected_peak,
        )
    };
    assert_eq!(required("voice", |_| ()), 12);
    assert_eq!(required("web_chat", |_| ()), 4);
    assert_eq!(required("voice", |options| options.goals.max_occupancy = 0.5), 20);
    assert_eq!(
        required("voice", |options| options.goals.max_abandonment = Some(0.01)),
        15
    );
    assert_eq!(required("voice", |options| options.what_if.volume_factor = 1.2), 14);
    assert!(required("voice", |options| options.goals.wrap_up_s = 36.0) >= 14);
}

#[test]
fn the_simulation_finds_a_limit_that_erlang_does_not_know() {
    let mut center = center(&[(1, &[1])]);
    center.agents[0].rate = Some(AssignmentRate {
        max: 1,
        window_ms: 360_000,
    });
    let plan = planned(&center, &demand(1, &[("q1", "voice", 4.0)]), &options());
    // At ten calls per agent and hour, 80 calls keep eight agents busy.
    assert_eq!(plan.intervals[0].erlang_a, 6);
    assert!((10..=12).contains(&plan.intervals[0].required), "{plan:?}");
}

#[test]
fn an_unreachable_goal_is_reported_instead_of_staffed() {
    let mut options = options();
    (options.goals.accept_s, options.goals.threshold_s) = (10.0, Some(5.0));
    let plan = planned(&center(&[(1, &[1])]), &demand(1, &[("q1", "voice", 2.0)]), &options);
    assert_eq!(warnings(&plan.warnings), [StaffingWarningKind::GoalMissed]);
    assert!(
        plan.intervals[0].required <= 5 && service_level(plan.service) < 0.05,
        "{plan:?}"
    );
}

#[test]
fn rules_and_skills_define_the_groups_and_threads_change_nothing() {
    let mut center = center(&[(4, &[1])]);
    let skill = SkillName("japanese".into());
    center.policy.skills.insert(skill.clone(), String::new());
    center.agents[0].skills.insert(skill.clone(), 5);
    center.agents[1].skills.insert(skill.clone(), 2);
    let plain = Classification {
        queues: vec![QueueId(1)],
        ..Classification::default()
    };
    let skilled = Classification {
        required: vec![Requirement { skill, level: 3 }],
        ..plain.clone()
    };
    let parts = vec![(1, skilled), (9, plain)];
    center.policy.rules.push(Rule {
        name: "split".into(),
        conditions: Default::default(),
        when: "true".into(),
        parts,
    });
    let mut demand = demand(3, &[("q1", "web_chat", 6.0), ("q2", "voice", 1.0)]);
    demand.series[0].volume = vec![120.0, 0.0, 12.0];
    let options = StaffingOptions {
        shrinkage: 0.5,
        ..options()
    };
    let plan = planned(&center, &demand, &options);
    let [others, specialists] = &plan.groups[..] else {
        panic!("{plan:?}")
    };
    assert_eq!((&*specialists.name, &*others.name), ("q1 (japanese)", "q1"));
    assert_eq!(specialists.agents, ["a0"]);
    assert_eq!([specialists.with_shrinkage[2], others.with_shrinkage[2]], [1, 1]);
    assert_eq!(specialists.covers, ["q1"]);
    assert_eq!([&specialists.required[1..], &others.required[1..]], [[0, 1], [0, 0]]);
    assert_eq!(
        warnings(&plan.warnings),
        [StaffingWarningKind::AssumedMix, StaffingWarningKind::NoAgents]
    );
    assert_eq!(
        plan,
        planned(&center, &demand, &StaffingOptions { threads: 3, ..options })
    );
}

#[test]
fn overnight_email_is_handled_in_business_hours_within_its_sla() {
    let mut center = center(&[(5, &[1])]);
    set_office_hours(&mut center);
    let calendar = queue(&mut center, 1).calendar;
    center.policy.slas.push(SlaPolicy {
        first_response_ms: Some(8 * HOUR_MS),
        calendar,
        ..SlaPolicy::named("email")
    });
    let demand = demand(24, &[("q1", "email", 0.5)]);
    let plan = planned(&center, &demand, &options());
    let required = &plan.groups[0].required;
    assert_eq!(required[8..18], [0, 3, 3, 3, 3, 1, 1, 1, 1, 0]);
    // The backlog has 16 hours of arrivals, and 15 emails from the afternoon before.
    assert_eq!(
        (plan.queues[0].backlog[8], plan.queues[0].threshold_s),
        (175, 8.0 * 3_600.0)
    );
    assert!(
        service_level(plan.service) > 0.95 && plan.warnings.is_empty(),
        "{plan:?}"
    );

    let mut options = options();
    options.queues.push(QueueStaffingOptions {
        queue: "q1".into(),
        backlog: 160,
        ..Default::default()
    });
    assert_eq!(with_model(&center, &demand, &options, uncorrected_peak), 5);
    center.policy.slas[0].calendar = None;
    let around_the_clock = with_model(&center, &demand, &options, |model| warnings(&model.warnings));
    assert_eq!(around_the_clock, [StaffingWarningKind::GoalMissed]);
}

#[test]
fn a_closed_queue_needs_no_agents() {
    let mut center = center(&[(5, &[1])]);
    set_office_hours(&mut center);
    let plan = planned(&center, &demand(2, &[("q1", "voice", 3.0)]), &options());
    assert_eq!((&plan.groups[0].required[..], plan.service), (&[0, 0][..], None));
    assert_eq!(warnings(&plan.warnings), [StaffingWarningKind::Closed]);
}
