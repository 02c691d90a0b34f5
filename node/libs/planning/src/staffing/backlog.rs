//! Decides when to do work that can wait, such as email.
//!
//! Each interval's arrivals are spread evenly over the open intervals in the first half of their response time. This is
//! the average rate heuristic of Yao, Demers and Shenker (1995). The second half absorbs random queueing.
//!
//! The period is treated as a cycle. What is left at its end, such as a weekend's email, is also assumed to be waiting
//! at its start.

/// The work of one queue and channel in one interval.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Work {
    /// The number of conversations to handle.
    pub volume: f64,
    /// Their total handle time.
    pub seconds: f64,
    /// The part of `volume` whose deadline passed while the queue was closed.
    pub overdue: f64,
    /// The number of conversations that are deferred beyond the interval.
    pub backlog: f64,
}

/// Moves `arrivals` to the intervals in which they are handled. `response_time` is measured in intervals, of which only
/// those with `clock_runs` count.
pub(super) fn spread(arrivals: &[Work], open: &[bool], clock_runs: &[bool], response_time: f64) -> Vec<Work> {
    let count = arrivals.len();
    let mut work = vec![Work::default(); count];
    for (start, arrived) in arrivals.iter().enumerate().filter(|(_, work)| work.volume > 0.0) {
        let cycle = || (start..count).chain(0..start);
        let closed = cycle().take_while(|at| !open[*at]);
        let lost = closed.filter(|at| clock_runs[*at]).count() as f64;
        let is_overdue = lost > response_time;
        let mut time_left = if is_overdue {
            response_time
        } else {
            response_time - lost
        } / 2.0;
        let mut parts = 0;
        for at in cycle().skip_while(|at| !open[*at]) {
            parts += u32::from(open[at]);
            time_left -= f64::from(clock_runs[at] || open[at]);
            if time_left < 1.0 {
                break;
            }
        }
        let (volume, seconds) = (arrived.volume / f64::from(parts), arrived.seconds / f64::from(parts));
        for at in cycle() {
            if parts == 0 {
                break;
            }
            if open[at] {
                parts -= 1;
                work[at].volume += volume;
                work[at].seconds += seconds;
                work[at].overdue += if is_overdue { volume } else { 0.0 };
            }
            work[at].backlog += volume * f64::from(parts);
        }
    }
    work
}
