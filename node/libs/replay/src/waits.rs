//! Compares each customer's wait in two runs, to show who gains from a policy and who pays for it.

use std::collections::BTreeMap;

use super::metrics::RunMetrics;
use super::trace::{HistoryConversation, Trace};

/// Two waits count as the same if they differ by at most this many milliseconds, or by a twentieth.
const TOLERANCE_MS: u64 = 5_000;

/// How the waits of a group of conversations differ between two runs.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WaitChanges {
    /// The number that waited less, or were answered only in the second run.
    pub shorter: u64,
    /// The number that waited about as long, or were answered in neither run.
    pub same: u64,
    /// The number that waited longer.
    pub longer: u64,
    /// The number that were answered only in the first run.
    pub unanswered: u64,
    /// Both waits of the conversations that both runs answered, in milliseconds.
    waits_ms: [Vec<u64>; 2],
}

impl WaitChanges {
    fn add(&mut self, before_ms: Option<u64>, after_ms: Option<u64>) {
        *match (before_ms, after_ms) {
            (Some(before), Some(after)) if before.abs_diff(after) <= TOLERANCE_MS.max(before / 20) => &mut self.same,
            (Some(before), Some(after)) if after > before => &mut self.longer,
            (_, Some(_)) => &mut self.shorter,
            (Some(_), None) => &mut self.unanswered,
            (None, None) => &mut self.same,
        } += 1;
        if let Some((before, after)) = before_ms.zip(after_ms) {
            self.waits_ms[0].push(before);
            self.waits_ms[1].push(after);
        }
    }
}

/// Returns the name of the queue that a conversation really entered.
pub fn queue_name<'a>(trace: &'a Trace, conversation: &HistoryConversation) -> &'a str {
    let queue = conversation
        .entered
        .and_then(|queue| trace.setting.policy.queues.get(&queue));
    queue.map_or("(none)", |queue| &queue.name)
}

/// Compares two runs for `all` conversations, and for groups such as `channel email`, `priority 9` and `queue sales`.
pub fn compare(trace: &Trace, before: &RunMetrics, after: &RunMetrics) -> BTreeMap<String, WaitChanges> {
    let mut groups: BTreeMap<String, WaitChanges> = BTreeMap::new();
    for one in &trace.conversations {
        let [before_ms, after_ms] = [before, after].map(|run| run.answered.get(&one.conversation).copied());
        for group in [
            "all".to_owned(),
            format!("channel {}", one.channel.0),
            format!("priority {}", one.priority),
            format!("queue {}", queue_name(trace, one)),
        ] {
            groups.entry(group).or_default().add(before_ms, after_ms);
        }
    }
    groups
}

fn median(mut waits_ms: Vec<u64>) -> String {
    waits_ms.sort_unstable();
    match waits_ms.get(waits_ms.len() / 2).map(|ms| *ms as f64 / 1_000.0) {
        None => "-".to_owned(),
        Some(seconds @ ..120.0) => format!("{seconds:.0} s"),
        Some(seconds @ ..7_200.0) => format!("{:.0} min", seconds / 60.0),
        Some(seconds) => format!("{:.1} h", seconds / 3_600.0),
    }
}

/// Formats the result of [`compare`] as a text table.
pub fn table(trace: &Trace, before: &RunMetrics, after: &RunMetrics) -> String {
    let mut lines = vec![
        format!("── waits under {}, compared with {}", after.name, before.name),
        format!("{:32}    shorter       same     longer unanswered   median wait", ""),
    ];
    for (group, changes) in compare(trace, before, after) {
        let WaitChanges {
            shorter,
            same,
            longer,
            unanswered,
            waits_ms,
        } = changes;
        let [before, after] = waits_ms.map(median);
        lines.push(format!(
            "  {group:<30.30}{shorter:11}{same:11}{longer:11}{unanswered:11}   {before} -> {after}"
        ));
    }
    lines.join("\n")
}
