//! Who takes part in a run, in which process, and when it is measured.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use crate::run::fixture::Tenant;

pub(super) const CHATS_PER_AGENT: usize = 3;
/// The number of connections that a browser opens to one host.
pub(super) const HTTP_CONNECTIONS: usize = 6;
const AGENTS_PER_TEAM: u64 = 100;
const AGENTS_PER_SUPERVISOR: u64 = 25;
/// Each team needs a routing rule.
pub(super) const AGENTS_MAX: u64 = AGENTS_PER_TEAM * routing::limits::RULES_MAX as u64;
const TENANT_WALLBOARDS: usize = 2;
/// A generator has one thread, which a higher file limit must not overload.
const TEAMS_PER_GENERATOR_MAX: usize = 20;
/// The files that a generator keeps for customers who are arriving or leaving.
const SPARE_FILES: u64 = 1_000;
/// The time between two windows, so that an event does not delay the last operations of the previous one.
const PAUSE: Duration = Duration::from_secs(5);
const FAILOVER_LENGTH_MAX: Duration = Duration::from_secs(30);
/// The time within which the people of an event arrive by default.
const RAMP_MAX: Duration = Duration::from_secs(60);

/// A kind of user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    Agent,
    Supervisor,
    Customer,
}

/// What happens during a measurement, in addition to the chats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Period {
    Steady,
    SignIn,
    Surge,
    Failover,
}

impl Period {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Steady => "Steady load",
            Self::SignIn => "All agents sign in",
            Self::Surge => "Surge of waiting customers",
            Self::Failover => "Leader killed",
        }
    }
}

/// A span of time that is measured. `from` counts from the start of the warm-up.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Window {
    pub period: Period,
    pub from: Duration,
    pub length: Duration,
    /// The time within which the people of this event arrive.
    pub ramp: Duration,
}

impl Window {
    pub(super) fn until(&self) -> Duration {
        self.from + self.length
    }
}

/// Returns consecutive windows for `periods`.
pub(super) fn windows(periods: impl Iterator<Item = Period>, warm_up_ms: u64, length_ms: u64) -> Vec<Window> {
    let (mut from, length) = (Duration::from_millis(warm_up_ms), Duration::from_millis(length_ms));
    let window = |period| {
        let length = match period {
            Period::Failover => length.min(FAILOVER_LENGTH_MAX),
            _ => length,
        };
        let window = Window {
            period,
            from,
            length,
            ramp: length.min(RAMP_MAX),
        };
        from = window.until() + PAUSE;
        window
    };
    periods.map(window).collect()
}

/// Lets the surge's customers arrive within `ramp`, and then wait for the former length of its window.
pub(super) fn spread_surge(windows: &mut [Window], ramp: Duration) {
    let mut from_surge = windows.iter_mut().skip_while(|window| window.period != Period::Surge);
    if let Some(surge) = from_surge.next() {
        (surge.ramp, surge.length) = (ramp, surge.length + ramp);
    }
    from_surge.for_each(|later| later.from += ramp);
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SupervisorPlan {
    pub name: String,
    /// Whether the supervisor sees only their team's queue.
    pub is_limited: bool,
    /// Whether the supervisor has the wallboard open, instead of the view All.
    pub has_wallboard: bool,
}

/// A queue and the people who serve it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TeamPlan {
    pub index: u64,
    pub agents: Vec<String>,
    pub supervisors: Vec<SupervisorPlan>,
    /// The team's share of the surge's customers.
    pub surge: u64,
}

impl TeamPlan {
    /// Returns the name of the team, its queue and its customers' topic.
    pub(super) fn name(&self) -> String {
        format!("team-{}", self.index)
    }

    /// Returns the number of connections that the team can have open.
    fn files(&self) -> u64 {
        let staff = self.agents.len() + self.supervisors.len();
        (staff * (1 + HTTP_CONNECTIONS) + self.agents.len() * CHATS_PER_AGENT) as u64 + self.surge
    }
}

/// Divides `agents` and the `surge` customers evenly among as few teams as possible.
pub(super) fn teams(agents: u64, surge: u64) -> Vec<TeamPlan> {
    let count = agents.div_ceil(AGENTS_PER_TEAM);
    let share = |total: u64, index: u64| total * index / count..total * (index + 1) / count;
    let team = |index| TeamPlan {
        index,
        agents: share(agents, index).map(|n| format!("agent-{n:05}")).collect(),
        supervisors: share(agents.div_ceil(AGENTS_PER_SUPERVISOR), index)
            .map(|n| SupervisorPlan {
                name: format!("supervisor-{n:04}"),
                is_limited: true,
                has_wallboard: n % 2 == 1,
            })
            .collect(),
        surge: share(surge, index).count() as u64,
    };
    let mut teams: Vec<TeamPlan> = (0..count).map(team).collect();
    teams[0]
        .supervisors
        .extend((0..TENANT_WALLBOARDS).map(|n| SupervisorPlan {
            name: format!("wallboard-{n}"),
            is_limited: false,
            has_wallboard: true,
        }));
    teams
}

/// Divides the teams evenly among as few generators as a limit of `files_max` open files per process allows.
///
/// # Errors
///
/// Fails if a single team needs more files than that.
pub(super) fn divide(teams: &[TeamPlan], files_max: u64) -> Result<Vec<Vec<TeamPlan>>> {
    let files = teams.iter().map(TeamPlan::files).max().unwrap_or(1);
    let fitting = (files_max.saturating_sub(SPARE_FILES) / files) as usize;
    ensure!(
        fitting > 0,
        "one team needs {} open files, but the limit is {files_max}; raise it with `ulimit -n`",
        files + SPARE_FILES
    );
    let generators = teams.len().div_ceil(fitting.min(TEAMS_PER_GENERATOR_MAX));
    let share = |first: usize| teams[first..].iter().step_by(generators).cloned().collect();
    Ok((0..generators).map(share).collect())
}

/// The work of one generator.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Assignment {
    pub tenant: Tenant,
    /// The addresses of the nodes' public listeners.
    pub nodes: Vec<SocketAddr>,
    /// Whether the nodes know the `watch` frame. Otherwise the clients send the requests of 1.0.
    pub has_watches: bool,
    pub teams: Vec<TeamPlan>,
    pub windows: Vec<Window>,
    /// The number of imported conversations.
    pub history: u64,
    pub seed: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_surge_delays_the_next_event() {
        let periods = [Period::Steady, Period::Surge, Period::Failover];
        let mut windows = windows(periods.into_iter(), 0, 20_000);
        spread_surge(&mut windows, Duration::from_secs(300));
        let seconds = |window: &Window| [window.from, window.ramp, window.length].map(|time| time.as_secs());
        let expected = [[0, 20, 20], [25, 300, 320], [350, 20, 20]];
        assert_eq!(Vec::from_iter(windows.iter().map(seconds)), expected);
    }

    #[test]
    fn the_tenant_grows_by_teams() {
        let teams = teams(250, 10);
        let sizes: Vec<_> = teams.iter().map(|team| (team.agents.len(), team.surge)).collect();
        assert_eq!(sizes, [(83, 3), (83, 3), (84, 4)]);
        let count = |is_limited, has_wallboard| {
            let all = teams.iter().flat_map(|team| &team.supervisors);
            all.filter(|plan| (plan.is_limited, plan.has_wallboard) == (is_limited, has_wallboard))
                .count()
        };
        assert_eq!((count(true, true), count(true, false), count(false, true)), (5, 5, 2));
    }

    #[test]
    fn each_generator_stays_within_the_file_limit() {
        for (surge, files_max, generators) in [(0, 20_000, 3), (20_000, 20_000, 4), (0, 4_096, 25), (0, 1 << 20, 3)] {
            let shares = divide(&teams(5_000, surge), files_max).unwrap();
            assert_eq!((shares.len(), shares.concat().len()), (generators, 50));
            for share in shares {
                assert!(share.iter().map(TeamPlan::files).sum::<u64>() < files_max);
            }
        }
        assert!(divide(&teams(100, 20_000), 20_000).is_err());
    }
}
