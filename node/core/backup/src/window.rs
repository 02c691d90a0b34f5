//! Computes which times can be restored, and from which files. It does no I/O. Times are Unix milliseconds.

use std::ops::RangeInclusive;

use cluster::backup::BackupInfo;

use crate::log::{LogFile, LogHead};
use crate::store::BackupFile;

/// A period in which every time can be restored.
pub type Window = RangeInclusive<u64>;

/// Formats a time as `kaiwa restore --time` accepts it.
pub fn format_time(at_ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(at_ms as i64);
    time.map_or_else(|_| at_ms.to_string(), |time| format!("{time:.3}"))
}

/// The backups and the archived log of one shard.
#[derive(Debug, Default)]
pub struct ShardHistory {
    /// The backups whose chain reaches back to a full backup, oldest first.
    pub backups: Vec<(BackupFile, BackupInfo)>,
    /// The log files in ascending order. They can overlap.
    pub files: Vec<LogFile>,
    pub(crate) head: Option<LogHead>,
}

/// The files that restore one shard to a time.
#[derive(Debug, PartialEq, Eq)]
pub struct ShardPlan {
    /// The backups up to the one that the replay starts from. It is empty if the replay starts with an empty shard.
    pub backups: Vec<BackupFile>,
    /// The log files to replay.
    pub files: Vec<LogFile>,
}

impl ShardHistory {
    /// Returns the log index and time of each state that a replay can start from: the empty shard, then each backup.
    fn bases(&self) -> Vec<(u64, u64)> {
        let backups = self.backups.iter().map(|(_, info)| (info.index, info.last_entry_ms));
        [(0, 0)].into_iter().chain(backups).collect()
    }

    /// Follows the log from `index` until it covers `target_ms` or breaks off. Returns the files on the way and the
    /// latest time that they cover.
    pub(crate) fn follow(&self, mut index: u64, target_ms: u64) -> (Vec<LogFile>, Option<u64>) {
        let (mut files, mut covered) = (Vec::new(), None);
        for file in &self.files {
            if file.after > index {
                break;
            }
            covered = covered.max(Some(file.from_ms));
            if covered >= Some(target_ms) {
                break;
            }
            if file.last > index {
                files.push(*file);
                index = file.last;
            }
            covered = covered.max(Some(file.until_ms));
        }
        let head = self.head.filter(|head| head.index <= index);
        (files, covered.max(head.map(|head| head.until_ms)))
    }

    /// Returns the shortest replay to `target_ms`, or `None` if that time is in none of the [`Self::windows`].
    pub(crate) fn plan(&self, target_ms: u64) -> Option<ShardPlan> {
        let bases = self.bases();
        let count = bases.iter().rposition(|(_, at_ms)| *at_ms <= target_ms)?;
        let (files, covered) = self.follow(bases[count].0, target_ms);
        let backups = self.backups[..count].iter().map(|(file, _)| *file).collect();
        (covered >= Some(target_ms)).then_some(ShardPlan { backups, files })
    }

    /// Returns the restorable periods in ascending order. A shard that is archived from its first entry starts at 0.
    pub(crate) fn windows(&self) -> Vec<Window> {
        let mut windows: Vec<Window> = Vec::new();
        for (index, from_ms) in self.bases() {
            if let Some(until_ms) = self.follow(index, u64::MAX).1.filter(|until_ms| *until_ms >= from_ms) {
                let joined = windows.pop_if(|last| from_ms <= last.end() + 1);
                windows.push(joined.map_or(from_ms, |last| *last.start())..=until_ms);
            }
        }
        windows
    }

    /// Returns the ranges of indexes that are missing after the oldest backup or log file.
    pub fn gaps(&self) -> Vec<RangeInclusive<u64>> {
        let oldest = self.backups.first().map(|(_, info)| info.index);
        let mut reached = oldest
            .into_iter()
            .chain(self.files.first().map(|file| file.after))
            .min();
        let ranges = self.files.iter().map(|file| (file.after, file.last));
        let mut gaps = Vec::new();
        for (after, last) in ranges.chain(self.head.map(|head| (head.index, head.index))) {
            gaps.extend(
                reached
                    .filter(|reached| *reached < after)
                    .map(|reached| reached + 1..=after),
            );
            reached = reached.max(Some(last));
        }
        gaps
    }

    /// Returns the newest full backup from which `keep_from_ms` can be reached. Nothing older is needed.
    pub fn oldest_needed(&self, keep_from_ms: u64) -> Option<&BackupInfo> {
        let mut backups = self.backups.iter().map(|(_, info)| info);
        backups.rfind(|info| info.after == 0 && info.last_entry_ms <= keep_from_ms)
    }
}

/// Returns the periods that are in both lists.
pub(crate) fn intersect(left: &[Window], right: &[Window]) -> Vec<Window> {
    let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
    let common = pairs.map(|(a, b)| *a.start().max(b.start())..=*a.end().min(b.end()));
    common.filter(|window| !window.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use cluster::log_archive::Timeline;
    use cluster::state_machine::ShardId;

    use super::*;

    /// Builds a history in which entry `n` has the time `10 * n`. Backups and files are `(after, last)`.
    fn history(backups: &[(u64, u64)], files: &[(u64, u64)]) -> ShardHistory {
        let (shard, timeline) = (ShardId(1), Timeline::parse("1-0").unwrap());
        let backup = |&(after, index): &(u64, u64)| {
            let info = BackupInfo {
                timeline,
                shard,
                after,
                index,
                at_ms: 10 * index,
                last_entry_ms: 10 * index,
            };
            (BackupFile { shard, index, bytes: 1 }, info)
        };
        let file = |&(after, last): &(u64, u64)| LogFile {
            after,
            last,
            from_ms: 10 * after,
            until_ms: 10 * last,
        };
        ShardHistory {
            backups: backups.iter().map(backup).collect(),
            files: files.iter().map(file).collect(),
            head: None,
        }
    }

    #[test]
    fn gap_ends_the_window_until_the_next_backup() {
        let history = history(&[(0, 5), (5, 35)], &[(3, 10), (10, 20), (30, 40)]);
        let windows = history.windows();
        assert_eq!(windows, [50..=200, 350..=400]);
        assert_eq!(history.gaps(), Vec::from_iter(Some(21..=30)));
        for time in 0..500 {
            assert_eq!(
                history.plan(time).is_some(),
                windows.iter().any(|window| window.contains(&time)),
                "{time}"
            );
        }
        assert_eq!(
            intersect(&windows, &[0..=60, 190..=360]),
            [50..=60, 190..=200, 350..=360]
        );
    }

    #[test]
    fn plan_skips_files_that_it_does_not_need() {
        let history = history(&[(0, 12)], &[(0, 10), (10, 20), (11, 15), (15, 30), (30, 40)]);
        let plan = history.plan(250).unwrap();
        assert_eq!(
            (plan.backups.len(), plan.files),
            (1, vec![history.files[1], history.files[3]])
        );
        let plan = history.plan(90).unwrap();
        assert_eq!((plan.backups.len(), plan.files), (0, vec![history.files[0]]));
    }

    #[test]
    fn head_extends_the_window_only_if_its_entries_are_present() {
        let mut history = history(&[], &[(0, 10)]);
        for (index, is_covered) in [(10, true), (11, false)] {
            history.head = Some(LogHead {
                index,
                until_ms: 900,
                ..LogHead::default()
            });
            assert_eq!(history.plan(900).is_some(), is_covered);
            assert_eq!(history.gaps().is_empty(), is_covered);
        }
    }

    #[test]
    fn retention_keeps_the_full_backup_before_the_window() {
        let history = history(&[(0, 5), (5, 10), (0, 20)], &[]);
        let oldest = [40, 150, 200].map(|time| history.oldest_needed(time).map(|info| info.index));
        assert_eq!(oldest, [None, Some(5), Some(20)]);
    }
}
