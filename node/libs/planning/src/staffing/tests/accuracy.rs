//! Long comparisons with exact results, and of plans with simulations of their whole period.

use routing::settings::{AssignmentMethod, CrossQueue, Ring, RingOpens};

use super::*;

/// Returns options for a model whose unit of time is the mean handle time.
fn in_handle_times(theta: f64, target: f64) -> StaffingOptions {
    let mut options = StaffingOptions {
        threads: 2,
        ..options()
    };
    options.goals.patience_s = (theta > 0.0).then_some(HANDLE_S / theta);
    options.goals.threshold_s = Some(target * HANDLE_S);
    options
}

/// Checks a mean to three standard errors. Five replications are too few to estimate those, so they are given.
#[track_caller]
fn assert_agrees(estimate: RateEstimate, exact: f64, standard_error: f64) {
    eprintln!("simulated {}, exact {exact:.4}", estimate.mean);
    assert_near(estimate.mean, exact, 3.0 * standard_error);
}

#[test]
#[ignore = "simulates for minutes: cargo xtask suite workforce"]
fn simulation_reproduces_erlang_c_and_erlang_a() {
    for (channel, erlangs, theta, agents, target, level, abandonment, error) in [
        ("voice", 4.0, 0.0, 5, 0.5, 0.66391, 0.0, 0.015),
        ("voice", 8.0, 0.0, 10, 0.5, 0.84947, 0.0, 0.013),
        ("voice", 100.0, 0.0, 105, 0.1, 0.68721, 0.0, 0.034),
        ("voice", 4.0, 0.5, 5, 0.5, 0.82521, 0.07797, 0.005),
        ("voice", 10.0, 0.5, 10, 1.0 / 3.0, 0.67421, 0.10391, 0.012),
        ("voice", 12.0, 0.5, 10, 1.0 / 3.0, 0.39897, 0.19566, 0.012),
        ("voice", 105.0, 2.0, 100, 0.1, 0.81632, 0.07396, 0.008),
        ("web_chat", 28.8, 4.0, 10, 0.0625, 0.82397, 0.07793, 0.008),
    ] {
        let demand = demand(((400.0 / erlangs) as usize).max(12), &[("q1", channel, erlangs)]);
        // With a shared seed, all cases would err in the same direction.
        let options = StaffingOptions {
            seed: (level * 1e5) as u32,
            ..in_handle_times(theta, target)
        };
        let result = fully_staffed(&center(&[(agents, &[1])]), &demand, &options);
        assert_agrees(result.service.unwrap().service_level, level, error);
        assert_agrees(result.service.unwrap().abandonment, abandonment, 0.004);
    }
}

#[test]
#[ignore = "simulates for minutes: cargo xtask suite workforce"]
fn simulation_reproduces_the_v_and_n_models() {
    let check = |center: &ContactCenter, urgent: &str, erlangs: [f64; 2], waits: [f64; 2]| {
        let mut options = in_handle_times(0.5, 0.5);
        let mix = vec![DemandShare {
            weight: 1.0,
            priority: 9,
            required: Vec::new(),
        }];
        options.queues.push(QueueStaffingOptions {
            queue: urgent.into(),
            mix,
            ..Default::default()
        });
        let demand = demand(50, &[("q1", "voice", erlangs[0]), ("q2", "voice", erlangs[1])]);
        for (queue, wait) in fully_staffed(center, &demand, &options).queues.iter().zip(waits) {
            assert_agrees(queue.service.unwrap().abandonment, 0.5 * wait, 0.004);
        }
    };
    check(&center(&[(10, &[1, 2])]), "q1", [4.0, 6.0], [0.088290, 0.287518]);
    let mut center = center(&[(3, &[1]), (4, &[1, 2])]);
    queue(&mut center, 1).assignment_method = AssignmentMethod::FixedOrder;
    for agent in &mut center.agents[3..] {
        agent.queues.get_mut(&QueueId(1)).unwrap().position = 1;
    }
    check(&center, "q2", [4.0, 3.0], [0.253968, 0.298929]);
}

#[test]
#[ignore = "simulates for minutes: cargo xtask suite workforce"]
fn confidence_intervals_cover_the_exact_service_level() {
    let (center, demand) = (center(&[(1, &[1])]), demand(1, &[("q1", "voice", 10.0)]));
    let covers = |seed: &u32| {
        let plan = planned(
            &center,
            &demand,
            &StaffingOptions {
                seed: *seed,
                sample_size: 3_000,
                ..in_handle_times(0.5, 0.2)
            },
        );
        let station = crate::erlang::Station {
            lambda: 10.0,
            mu: 1.0,
            theta: 0.5,
            servers: plan.intervals[0].required,
        };
        let estimate = plan.service.unwrap().service_level;
        estimate.contains(station.service_level(0.2)) && estimate.high - estimate.low < 0.2
    };
    let covered = (0..30).filter(covers).count();
    eprintln!("{covered} of 30 intervals cover the exact value");
    assert!(covered >= 27);
}

#[test]
#[ignore = "simulates for minutes: cargo xtask suite workforce"]
fn plans_hold_when_their_whole_day_is_simulated() {
    let shared = center(&[(30, &[1]), (30, &[2]), (30, &[1, 2])]);
    let mut ranked = center(&[(90, &[1, 2])]);
    ranked.policy.routing.cross_queue = CrossQueue::StrictRank;
    queue(&mut ranked, 2).cross_queue.rank = 1;
    let mut overflow = center(&[(30, &[1]), (30, &[1, 2])]);
    queue(&mut overflow, 1).rings.push(Ring {
        opens: RingOpens::AfterMs(10_000),
    });
    for agent in &mut overflow.agents[30..] {
        agent.queues.get_mut(&QueueId(1)).unwrap().tier = 1;
    }
    for (name, center, channels, erlangs) in [
        ("shared skills", &shared, ["voice", "voice"], 8.0),
        ("ranked queues", &ranked, ["voice", "voice"], 8.0),
        ("overflow", &overflow, ["voice", "voice"], 8.0),
        ("calls and chats", &ranked, ["voice", "web_chat"], 12.0),
        ("few calls and chats", &ranked, ["voice", "web_chat"], 1.5),
        ("calls and email", &ranked, ["voice", "email"], 6.0),
    ] {
        let mut demand = demand(12, &[("q1", channels[0], erlangs), ("q2", channels[1], erlangs)]);
        for (phase, series) in demand.series.iter_mut().enumerate() {
            for (hour, volume) in series.volume.iter_mut().enumerate() {
                *volume *= 1.0 + 0.6 * (hour as f64 / 2.0 + phase as f64).sin();
            }
        }
        let options = StaffingOptions {
            sample_size: 24_000,
            threads: 2,
            ..options()
        };
        let plan = planned(center, &demand, &options);
        let mut schedule = Vec::new();
        for group in &plan.groups {
            for (hour, required) in (0..).zip(&group.required) {
                schedule.extend(
                    group.agents[..*required as usize]
                        .iter()
                        .map(|agent| on_duty(agent, hour..hour + 1)),
                );
            }
        }
        let actual = evaluate(center, &demand, &options, &schedule, POISSON, &Control::default()).unwrap();
        let predicted = [0, 1].map(|queue| service_level(plan.queues[queue].service));
        let actual = [0, 1].map(|queue| service_level(actual.queues[queue].service));
        let erlang_a: u32 = plan.intervals.iter().map(|interval| interval.erlang_a).sum();
        eprintln!(
            "{name}: {} hours (Erlang A {erlang_a}), predicted {predicted:?}, actual {actual:?}",
            schedule.len()
        );
        assert_near(predicted[0], actual[0], 0.05);
        assert_near(predicted[1], actual[1], 0.05);
        assert!(actual[0].min(actual[1]) > 0.78 && plan.warnings.is_empty(), "{name}");
    }
}

#[test]
#[ignore = "simulates for minutes: cargo xtask suite workforce"]
fn twenty_erlangs_in_two_languages_need_24_bilingual_agents() {
    let demand = demand(1, &[("q1", "voice", 10.0), ("q2", "voice", 10.0)]);
    let options = StaffingOptions {
        sample_size: 48_000,
        ..in_handle_times(0.0, 1.0 / 6.0)
    };
    let interval = &planned(&center(&[(14, &[1, 2])]), &demand, &options).intervals[0];
    assert_eq!((interval.required, interval.erlang_c), (24, 26));
}
