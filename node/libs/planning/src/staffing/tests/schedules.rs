//! The evaluation of given schedules.

use routing::settings::{EscalateAction, EscalateWhen, Escalation};

use super::*;

#[test]
fn absences_lower_the_service_level() {
    let (center, demand) = (center(&[(5, &[1])]), demand(2, &[("q1", "voice", 3.0)]));
    let mut options = options();
    let full = service_level(fully_staffed(&center, &demand, &options).service);
    options.what_if.absent_agents = 2;
    let reduced = service_level(fully_staffed(&center, &demand, &options).service);
    assert!(full > 0.8 && (0.3..0.65).contains(&reduced), "{full}, {reduced}");
}

#[test]
fn overflow_reaches_the_agents_of_another_queue_while_they_are_on_duty() {
    let mut center = center(&[(1, &[1]), (1, &[2])]);
    let overflow = Escalation {
        when: EscalateWhen::WaitedMs(10_000),
        action: EscalateAction::MoveQueue(QueueId(2)),
    };
    queue(&mut center, 1).escalations.push(overflow);
    let demand = demand(3, &[("q1", "web_chat", 1.0)]);
    let schedule = [on_duty("a1", 0..1), on_duty("a1", 0..2)];
    let result = evaluate(&center, &demand, &options(), &schedule, POISSON, &Control::default()).unwrap();
    assert!(service_level(result.intervals[1]) > 0.8, "{result:?}");
    assert_eq!(result.intervals[2].unwrap().abandonment.mean, 1.0);
}

#[test]
fn email_waits_for_the_opening_and_is_judged_in_business_time() {
    let mut center = center(&[(1, &[1])]);
    set_office_hours(&mut center);
    let demand = demand(24, &[("q1", "email", 0.1)]);
    let evaluated = |hours| {
        evaluate(
            &center,
            &demand,
            &options(),
            &[on_duty("a0", hours)],
            POISSON,
            &Control::default(),
        )
        .unwrap()
    };
    let punctual = evaluated(9..17);
    assert_eq!((service_level(punctual.service), punctual.intervals[20]), (1.0, None));
    assert_eq!(service_level(evaluated(14..17).intervals[3]), 0.0);
}
