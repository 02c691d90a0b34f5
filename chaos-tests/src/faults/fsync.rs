//! A failed fsync that loses the unsynced data.
//!
//! The node must not retry the fsync or acknowledge further writes to that log. Healing repairs the disk and restarts
//! the node, as an operator would.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::faulty_fs::{self, ArmedFault, PathMatch, Times};
use crate::testbed::{Disk, SHARD, Testbed};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "fsync-fails-log",
        about: "an fsync of the Raft log fails with EIO, and the unsynced data is lost",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (1500, 5000),
        alone: false,
        make: || Box::new(FsyncFailure::new(SyncTarget::Log)),
    },
    Kind {
        name: "fsync-fails-rows",
        about: "an fsync of the row store's sled database fails with EIO, and the unsynced data is lost",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (8_000, 14_000),
        alone: false,
        make: || Box::new(FsyncFailure::new(SyncTarget::Rows)),
    },
    Kind {
        name: "fsync-fails-journal",
        about: "an fsync of the row store's journal fails with EIO, and the unsynced data is lost",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (4000, 8000),
        alone: false,
        make: || Box::new(FsyncFailure::new(SyncTarget::RowJournal)),
    },
];

#[derive(Clone, Copy)]
enum SyncTarget {
    Log,
    /// sled's file alone. The journal is synced before it, and would otherwise always fail first.
    Rows,
    RowJournal,
}

struct FsyncFailure {
    place: SyncTarget,
    armed: Option<(u64, ArmedFault, Duration)>,
}

impl FsyncFailure {
    const fn new(place: SyncTarget) -> Self {
        Self { place, armed: None }
    }

    /// Returns the directory in which no fsync may follow a failed one, and the paths in it whose fsyncs fail.
    fn paths(&self) -> (PathBuf, PathMatch) {
        let is_target: fn(&Path) -> bool = match self.place {
            SyncTarget::Log => |_| true,
            SyncTarget::Rows => |path| path.ends_with("db"),
            SyncTarget::RowJournal => |path| path.extension().is_some_and(|extension| extension == "journal"),
        };
        let dir = PathBuf::from(match self.place {
            SyncTarget::Log => format!("data/shards/{SHARD}/log"),
            SyncTarget::Rows | SyncTarget::RowJournal => "data/rows".to_owned(),
        });
        let is_inside = faulty_fs::under(dir.clone());
        let paths: PathMatch = Arc::new(move |path: &Path| is_inside(path) && is_target(path));
        (dir, paths)
    }
}

#[async_trait(?Send)]
impl Fault for FsyncFailure {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let faulty = testbed.with_disk(|disk| matches!(disk, Disk::Faulty(_)));
        let can = testbed.awake_among(faulty);
        let Some(node) = any(&can, dice) else { return Ok(None) };
        let (dir, paths) = self.paths();
        let Disk::Faulty(layer) = testbed.disk(node) else {
            return Ok(None);
        };
        let times = if dice.random_bool(0.5) {
            Times::First(1)
        } else {
            Times::Always
        };
        let faults = layer.faults();
        let armed = faults.arm(faulty_fs::Fault::SyncFails, times, paths);
        self.armed = Some((node, armed, faults.now()));
        Ok(Some(format!(
            "fsyncs of node {node} under {} fail: {times:?}",
            dir.display()
        )))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some((node, armed, since)) = self.armed.take() else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let (dir, _) = self.paths();
        let Disk::Faulty(layer) = testbed.disk(node) else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let faults = layer.faults();
        let fired = faults.fired(armed);
        // A failed fsync must never be retried, so no successful fsync may follow it in this directory.
        let syncs = faults.syncs();
        let of_this = syncs
            .iter()
            .filter(|sync| sync.at >= since && sync.path.starts_with(&dir));
        let mut failed_at = None;
        let mut retried = None;
        for sync in of_this {
            match (&sync.result, failed_at) {
                (Err(_), None) => failed_at = Some(sync.at + sync.took),
                (Ok(()), Some(failed)) if sync.at > failed => retried = Some(sync.clone()),
                _ => {}
            }
        }
        // The rule applies only to this process. A restarted node may sync the files again.
        testbed.kill(node)?;
        let Disk::Faulty(layer) = testbed.disk(node) else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        layer.faults().disarm(armed);
        testbed.distrust.looked += u64::from(fired > 0);
        if let Some(retried) = retried {
            testbed.distrust.violations.push(format!(
                "node {node} synced {} again at {:?} after an fsync had failed",
                retried.path.display(),
                retried.at
            ));
        }
        testbed.start_node(node)?;
        Ok(FaultEffect::new(fired, "fsyncs failed"))
    }
}
