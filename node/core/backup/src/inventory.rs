//! Lists what a backup location holds for point-in-time restore. It reads only names and headers.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow, bail};
use cluster::state_machine::ShardId;
use engine::metadata::METADATA_SHARD;

use crate::error::RecoveryError;
use crate::log::{self, ArchivedLog};
use crate::store::{BackupFile, Store};
use crate::window::{ShardHistory, ShardPlan, Window, format_time, intersect};

/// The backups and the archived log of all shards.
pub struct Inventory {
    /// The archived log, if the location has one.
    pub log: Option<ArchivedLog>,
    /// The shards that have a backup or an archived log.
    pub shards: BTreeMap<ShardId, ShardHistory>,
    /// The backup files that were left out, such as those with an earlier key, each with its error.
    pub unreadable: Vec<(BackupFile, anyhow::Error)>,
}

impl Inventory {
    /// Lists a location.
    ///
    /// # Errors
    /// Fails if the location is unavailable, or if it has a log and files of another timeline.
    pub async fn read(store: &Store, secret: Option<&str>) -> Result<Self> {
        if let Store::Directory(dir) = store
            && !dir.exists()
        {
            bail!("{}: no backup found", dir.display());
        }
        let (root, mut shards, mut unreadable) = (store.root()?, BTreeMap::<_, ShardHistory>::new(), Vec::new());
        let mut timelines = log::timelines(&*root).await?;
        let log = timelines.first().map(|&timeline| ArchivedLog {
            root,
            secret: secret.map(str::to_owned),
            timeline,
        });
        for file in store.files().await?.into_values().flatten() {
            let backups = &mut shards.entry(file.shard).or_default().backups;
            match store.header(&file, secret).await {
                Ok(info) if info.after <= backups.last().map_or(0, |(previous, _)| previous.index) => {
                    timelines.insert(info.timeline);
                    backups.push((file, info));
                }
                Ok(_) => unreadable.push((file, anyhow!("{file}: the backup before it is missing"))),
                Err(error) => unreadable.push((file, error)),
            }
        }
        if let Some(log) = &log {
            if let Some(other) = timelines.iter().find(|other| **other != log.timeline) {
                bail!(RecoveryError::TimelinesMixed(log.timeline, *other));
            }
            // A head that is read after the listing could count files that the listing lacks.
            for shard in log.shards().await? {
                let history = shards.entry(shard).or_default();
                history.head = log.head(shard).await?;
                history.files = log.files(shard).await?;
            }
        }
        Ok(Self {
            log,
            shards,
            unreadable,
        })
    }

    /// Returns the time at which each backup began, in ascending Unix milliseconds. Every run starts with shard 0, which
    /// has changed because it records the previous run.
    pub fn backup_times(&self) -> Vec<u64> {
        let backups = self.shards.get(&METADATA_SHARD).map(|metadata| &metadata.backups);
        backups.into_iter().flatten().map(|(_, info)| info.at_ms).collect()
    }

    /// Returns each shard's files up to the last backup that began at or before `at_ms`, in Unix milliseconds.
    ///
    /// # Errors
    /// Fails if the location has no such backup.
    pub fn backup_at(&self, at_ms: u64) -> Result<BTreeMap<ShardId, Vec<BackupFile>>> {
        let times = self.backup_times();
        if times.first().is_none_or(|first_ms| *first_ms > at_ms) {
            let (time, windows) = (
                format_time(at_ms),
                "no backup is that old: see `kaiwa backup list`".to_owned(),
            );
            bail!(RecoveryError::NotRestorable { time, windows });
        }
        let next_ms = times.into_iter().find(|began_ms| *began_ms > at_ms).unwrap_or(u64::MAX);
        let all = || self.shards.values().flat_map(|history| &history.backups);
        let written = all().map(|(_, info)| info.at_ms);
        let end_ms = written.filter(|written_ms| *written_ms < next_ms).max().unwrap_or(0);
        let mut files: BTreeMap<ShardId, Vec<BackupFile>> = BTreeMap::new();
        for (file, info) in all() {
            // A later full backup replaces the file of a shard that has not changed, and gives it a later time.
            if info.at_ms < next_ms || (file.shard != METADATA_SHARD && info.last_entry_ms <= end_ms) {
                files.entry(file.shard).or_default().push(*file);
            }
        }
        Ok(files)
    }

    /// Returns the periods to which all shards can be restored, in ascending order.
    pub fn windows(&self) -> Vec<Window> {
        // Other shards can be restored as empty to a time before they were added, but the cluster itself cannot.
        let first = self.shards.get(&METADATA_SHARD).map(|metadata| metadata.files.first());
        let created_ms = first.map(|file| file.filter(|file| file.after == 0).map_or(0, |file| file.until_ms));
        let all = Vec::from_iter(created_ms.map(|created_ms| created_ms..=u64::MAX));
        (self.shards.values()).fold(all, |common, shard| intersect(&common, &shard.windows()))
    }

    /// Describes the gaps and the restorable periods, one per line.
    pub fn describe(&self) -> String {
        if self.log.is_none() {
            return "the location has no archived log: set `log_archive.url` on all nodes".to_owned();
        }
        let mut lines = Vec::new();
        for (shard, history) in &self.shards {
            for (first, last) in history.gaps().into_iter().map(|gap| gap.into_inner()) {
                lines.push(format!(
                    "shard {shard}: gap in the archived log, entries {first} to {last}"
                ));
            }
            if history.windows().is_empty() {
                lines.push(format!(
                    "shard {shard}: the archived log does not continue from any backup"
                ));
            }
        }
        let windows = self.windows();
        if windows.is_empty() {
            lines.push("no time is restorable: take a backup while the log is being archived".to_owned());
        }
        for (from, until) in windows.into_iter().map(Window::into_inner) {
            lines.push(format!(
                "restorable from {} to {}",
                format_time(from),
                format_time(until)
            ));
        }
        lines.join("\n")
    }

    /// Chooses the files that restore each shard to `target_ms`, in Unix milliseconds.
    ///
    /// # Errors
    /// Fails if that time is in none of the [`Self::windows`].
    pub fn plan(&self, target_ms: u64) -> Result<(ArchivedLog, BTreeMap<ShardId, ShardPlan>)> {
        let plans = self
            .shards
            .iter()
            .map(|(shard, history)| Some((*shard, history.plan(target_ms)?)));
        let is_inside = self.windows().iter().any(|window| window.contains(&target_ms));
        let plan = self.log.clone().zip(plans.collect()).filter(|_| is_inside);
        plan.ok_or_else(|| {
            let (time, windows) = (format_time(target_ms), self.describe());
            RecoveryError::NotRestorable { time, windows }.into()
        })
    }
}

#[cfg(test)]
mod tests {
    use cluster::backup::BackupInfo;
    use cluster::log_archive::Timeline;

    use super::*;

    #[test]
    fn an_older_backup_includes_a_file_that_a_full_backup_has_replaced() {
        // Runs began at 100, 200 and 300. The last was full, and shard 1 had not changed since the second.
        let files = [
            (0, 10, 100, 90),
            (0, 20, 200, 110),
            (0, 30, 300, 210),
            (1, 11, 101, 90),
            (1, 21, 301, 150),
            (2, 12, 102, 90),
            (2, 32, 302, 250),
        ];
        let (timeline, mut shards) = (Timeline::parse("1-0").unwrap(), BTreeMap::<_, ShardHistory>::new());
        for (shard, index, at_ms, last_entry_ms) in files {
            let shard = ShardId(shard);
            let info = BackupInfo {
                timeline,
                shard,
                after: 0,
                index,
                at_ms,
                last_entry_ms,
            };
            let file = BackupFile { shard, index, bytes: 1 };
            shards.entry(shard).or_default().backups.push((file, info));
        }
        let inventory = Inventory {
            log: None,
            shards,
            unreadable: Vec::new(),
        };
        for (at_ms, expected) in [(100, [10, 11, 12]), (250, [20, 21, 12]), (300, [30, 21, 32])] {
            let chosen = inventory.backup_at(at_ms).unwrap();
            let newest: Vec<u64> = chosen.values().map(|files| files.last().unwrap().index).collect();
            assert_eq!(newest, expected, "at {at_ms}");
        }
        assert!(inventory.backup_at(99).is_err());
    }
}
