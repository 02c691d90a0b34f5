//! The chaos scenarios, each of which combines a cluster layout with a set of faults.
//!
//! A run first injects each of the scenario's faults once, and then picks faults at random by weight, often two at a
//! time.

use anyhow::{Result, bail};

use crate::archive::ArchiveKind;
use crate::lab::disk::loop_disk::{self, FileSystem};
use crate::lab::disk::{faulty_fs, throttle};
use crate::testbed::DiskKind;
use crate::{faults, lab};

/// A cluster layout and the faults to inject into it.
pub struct Scenario {
    /// The name that selects the scenario on the command line.
    pub name: &'static str,
    /// A one-line description of the scenario, which `kaiwa-chaos list` prints.
    pub about: &'static str,
    /// The disk type of each node. The length is the size of the cluster.
    pub disks: &'static [DiskKind],
    /// The IDs of the nodes whose wall clock can be manipulated.
    pub clocks: &'static [u64],
    /// The faults to inject, as (name, relative weight).
    pub faults: &'static [(&'static str, u32)],
}

impl Scenario {
    /// Returns where the archive is, if the scenario tests it.
    pub fn archive(&self) -> Option<ArchiveKind> {
        match self.name {
            ARCHIVE => Some(ArchiveKind::Directory),
            ARCHIVE_BUCKET => Some(ArchiveKind::Bucket),
            _ => None,
        }
    }

    /// Checks that this machine can run the scenario.
    ///
    /// # Errors
    /// Returns an error that names the missing prerequisite, such as root privileges, namespaces, a device or a tool.
    pub fn check_prerequisites(&self) -> Result<()> {
        let disk = |disk: &DiskKind| match disk {
            DiskKind::Plain => None,
            DiskKind::Loop(file_system) => loop_disk::why_not_possible(*file_system),
            DiskKind::Faulty => faulty_fs::why_not_possible(),
        };
        let throttles = self.faults.iter().any(|(name, _)| *name == "slow-device");
        let missing = (lab::is_possible().err())
            .or_else(|| self.disks.iter().find_map(disk))
            .or_else(|| self.clocks.first().and_then(|_| lab::clock::is_possible().err()))
            .or_else(|| throttles.then(throttle::why_not_possible).flatten());
        match missing {
            Some(missing) => bail!("this machine cannot run the scenario `{}`: {missing}", self.name),
            None => Ok(()),
        }
    }
}

/// The name of the short scenario that runs in CI.
pub const SMOKE: &str = "smoke";
pub(crate) const AUTOMATION: &str = "automation";
const ARCHIVE: &str = "archive";
const ARCHIVE_BUCKET: &str = "archive-bucket";

const PLAIN: DiskKind = DiskKind::Plain;
const EXT4: DiskKind = DiskKind::Loop(FileSystem::Ext4);
const XFS: DiskKind = DiskKind::Loop(FileSystem::Xfs);
const FAULTY: DiskKind = DiskKind::Faulty;

/// Lists the crashes at each step of sealing and rewriting, followed by the given faults.
macro_rules! archive_faults {
    ($($fault:expr),* $(,)?) => {
        &[
            ("kill-at-built", 1),
            ("kill-at-stored", 1),
            ("kill-at-proposed", 1),
            ("kill-at-evicting", 1),
            ("kill-at-rewriting", 1),
            ("kill-at-deleting", 1),
            ("power-at-built", 1),
            ("power-at-stored", 1),
            ("power-at-proposed", 1),
            ("power-at-evicting", 1),
            ("power-at-rewriting", 1),
            ("power-at-deleting", 1),
            ("erase-during-rewrite", 1),
            $($fault),*
        ]
    };
}

/// All scenarios, in the order in which the suite runs them.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "kills",
        about: "killed processes, torn writes and leadership transfers",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("kill-one", 4),
            ("kill-leader", 1),
            ("kill-rolling", 1),
            ("kill-all", 2),
            ("torn-write", 2),
            ("leader-transfer", 2),
        ],
    },
    Scenario {
        name: AUTOMATION,
        about: "SLA alerts and automation rules while their leader is killed",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("kill-rule-leader", 8),
            ("kill-rolling", 1),
            ("kill-all", 1),
            ("pause", 1),
        ],
    },
    Scenario {
        name: "move-kills",
        about: "a kill at every step of a tenant move",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("kill-move-claimed", 1),
            ("kill-move-begun", 1),
            ("kill-move-copied", 1),
            ("kill-move-drained", 1),
            ("kill-move-frozen", 1),
            ("kill-move-prepared", 1),
            ("kill-move-committed", 1),
            ("kill-move-activated", 1),
            ("kill-move-released", 1),
            ("kill-move-aborted", 1),
            ("kill-move-resumed", 1),
            ("kill-move-discarded", 1),
        ],
    },
    Scenario {
        name: "move-partitions",
        about: "a partition at every step of a tenant move",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("partition-move-claimed", 1),
            ("partition-move-begun", 1),
            ("partition-move-copied", 1),
            ("partition-move-drained", 1),
            ("partition-move-frozen", 1),
            ("partition-move-prepared", 1),
            ("partition-move-committed", 1),
            ("partition-move-activated", 1),
            ("partition-move-released", 1),
            ("partition-move-aborted", 1),
            ("partition-move-resumed", 1),
            ("partition-move-discarded", 1),
        ],
    },
    Scenario {
        name: "shards",
        about: "kills and partitions while shards are added and a tenant is isolated",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("kill-shard-opened", 1),
            ("kill-shard-founded", 1),
            ("kill-isolation", 1),
            ("partition-shard-opened", 1),
            ("partition-shard-founded", 1),
            ("partition-isolation", 1),
        ],
    },
    Scenario {
        name: "balancer-kills",
        about: "kills while the balancer moves a tenant by load",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[("kill-balancing", 1), ("kill-one", 1)],
    },
    Scenario {
        name: "balancer-partitions",
        about: "partitions while the balancer moves a tenant by load",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[("partition-balancing", 1), ("partition-lonely", 1)],
    },
    Scenario {
        name: "partitions",
        about: "network partitions in a five-node cluster",
        disks: &[PLAIN, PLAIN, PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("partition-lonely", 3),
            ("partition-gone", 2),
            ("partition-one-way", 3),
            ("partition-bridge", 2),
            ("partition-ring", 2),
            ("partition-clients", 1),
            ("placement", 2),
            ("kill-one", 1),
        ],
    },
    Scenario {
        name: "lines",
        about: "packet loss, delay, reordering and duplication, and connection resets",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("line-loss", 2),
            ("line-delay", 2),
            ("line-reorder", 2),
            ("line-duplicate", 2),
            ("reset-links", 2),
            ("reset-clients", 1),
            ("partition-bridge", 1),
        ],
    },
    Scenario {
        name: "time",
        about: "process pauses, clock jumps and clock drift",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[2, 3],
        faults: &[
            ("pause", 4),
            ("clock-jump", 2),
            ("clock-drift", 2),
            ("leader-transfer", 1),
        ],
    },
    Scenario {
        name: "power",
        about: "power loss on one node or all nodes, with ext4 and XFS",
        disks: &[EXT4, XFS, EXT4],
        clocks: &[],
        faults: &[("power-one", 4), ("power-all", 2), ("kill-one", 1)],
    },
    Scenario {
        name: "torn-power",
        about: "power loss on slow disks that lose some or all unsynced data",
        disks: &[FAULTY, FAULTY, FAULTY],
        clocks: &[],
        faults: &[("power-one", 2), ("power-all", 3), ("slow-disk", 1)],
    },
    Scenario {
        name: "disks",
        about: "full disks, slow disks and fsync failures",
        disks: &[EXT4, FAULTY, FAULTY],
        clocks: &[],
        faults: &[
            ("disk-full", 3),
            ("slow-disk", 2),
            ("slow-device", 2),
            ("fsync-fails-log", 2),
            ("fsync-fails-rows", 2),
            ("fsync-fails-journal", 2),
        ],
    },
    Scenario {
        name: "low-disks",
        about: "nearly full disks on all nodes, which refuse new content but serve audited reads",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[("disks-low", 3), ("leader-transfer", 1)],
    },
    Scenario {
        name: "rot",
        about: "bit flips in the log, snapshots and row store of a stopped node",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[("rot-log", 1), ("rot-snapshot", 1), ("rot-rows", 1), ("rot-journal", 1)],
    },
    Scenario {
        name: "members",
        about: "membership changes, interrupted snapshot transfers and rolling restarts",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("membership", 2),
            ("snapshot-cut", 2),
            ("restart-rolling", 1),
            ("leader-transfer", 2),
        ],
    },
    Scenario {
        name: "upgrade",
        about: "a rolling upgrade to the next log format, a rollback, and an outdated node after finalization",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[("upgrade-rolling", 1), ("kill-one", 3), ("leader-transfer", 2)],
    },
    Scenario {
        name: "operations",
        about: "backups, certificate rotation, address changes, rolling restarts, an upgrade and a rollback, \
                followed by a full restore from backup",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            (faults::BACKUP, 2),
            ("new-certificates", 1),
            ("other-address", 2),
            ("restart-rolling", 1),
            ("upgrade-rolling", 1),
            ("kill-one", 3),
        ],
    },
    Scenario {
        name: "clients",
        about: "flapping agents, stalled and slow clients, and actor panics",
        disks: &[PLAIN, PLAIN, PLAIN],
        clocks: &[],
        faults: &[
            ("agents-flap", 2),
            ("shift-change", 1),
            ("reconnect-storm", 2),
            ("clients-stall", 1),
            ("slow-loris", 1),
            ("actor-panic", 3),
            ("kill-one", 1),
        ],
    },
    Scenario {
        name: ARCHIVE,
        about: "crashes at each step of sealing to directories, damaged segments and a deleted index",
        disks: &[EXT4, XFS, FAULTY],
        clocks: &[],
        faults: archive_faults![
            ("kill-in-compaction", 2),
            ("power-in-compaction", 2),
            ("kill-in-merge", 1),
            ("power-in-merge", 1),
            ("segment-corrupt", 1),
            ("segment-deleted", 1),
            ("index-deleted", 1),
            ("partition-lonely", 1),
        ],
    },
    Scenario {
        name: ARCHIVE_BUCKET,
        about: "crashes at each step of sealing to a bucket that fails, hangs, is full or loses acknowledgments",
        disks: &[EXT4, XFS, FAULTY],
        clocks: &[],
        faults: archive_faults![
            ("bucket-fails", 1),
            ("bucket-hangs", 1),
            ("bucket-full", 1),
            ("bucket-loses-ack", 1),
            ("index-deleted", 1),
            ("kill-leader", 1),
        ],
    },
    Scenario {
        name: SMOKE,
        about: "the most important faults, for CI",
        disks: &[EXT4, XFS, FAULTY],
        clocks: &[],
        faults: &[
            ("kill-leader", 1),
            ("kill-all", 1),
            ("partition-lonely", 1),
            ("power-all", 1),
        ],
    },
    Scenario {
        name: "everything",
        about: "most fault types combined, on three nodes",
        disks: &[EXT4, XFS, FAULTY],
        clocks: &[2],
        faults: &[
            ("kill-one", 3),
            ("kill-rolling", 1),
            ("kill-all", 1),
            ("torn-write", 1),
            ("power-one", 2),
            ("power-all", 1),
            ("rot-log", 1),
            ("rot-snapshot", 1),
            ("rot-rows", 1),
            ("rot-journal", 1),
            ("disk-full", 2),
            ("slow-disk", 2),
            ("slow-device", 1),
            ("fsync-fails-log", 1),
            ("fsync-fails-rows", 1),
            ("fsync-fails-journal", 1),
            ("partition-lonely", 2),
            ("partition-gone", 1),
            ("partition-one-way", 2),
            ("partition-bridge", 1),
            ("partition-clients", 1),
            ("line-loss", 1),
            ("line-delay", 1),
            ("line-reorder", 1),
            ("line-duplicate", 1),
            ("reset-links", 1),
            ("reset-clients", 1),
            ("pause", 2),
            ("clock-jump", 1),
            ("clock-drift", 1),
            ("membership", 1),
            ("snapshot-cut", 1),
            ("leader-transfer", 1),
            ("restart-rolling", 1),
            ("agents-flap", 1),
            ("reconnect-storm", 1),
            ("clients-stall", 1),
            ("slow-loris", 1),
            ("actor-panic", 2),
        ],
    },
    Scenario {
        name: "everything-of-five",
        about: "many fault types combined, on five nodes",
        disks: &[EXT4, FAULTY, PLAIN, PLAIN, PLAIN],
        clocks: &[3],
        faults: &[
            ("kill-one", 3),
            ("kill-all", 1),
            ("power-one", 2),
            ("disk-full", 1),
            ("slow-disk", 1),
            ("fsync-fails-log", 1),
            ("partition-lonely", 2),
            ("partition-one-way", 2),
            ("partition-bridge", 2),
            ("partition-ring", 2),
            ("line-loss", 1),
            ("line-delay", 1),
            ("reset-links", 1),
            ("pause", 2),
            ("clock-jump", 1),
            ("membership", 1),
            ("placement", 1),
            ("leader-transfer", 1),
            ("agents-flap", 1),
            ("reconnect-storm", 1),
            ("actor-panic", 1),
        ],
    },
];

/// The scenarios that `cargo xtask suite upgrade` runs by name.
const UPGRADE_SUITE: [&str; 2] = ["upgrade", "operations"];

/// Returns the scenarios that `kaiwa-chaos suite` runs: all except the smoke, upgrade, operations and soak scenarios.
pub fn suite() -> impl Iterator<Item = &'static Scenario> {
    ALL.iter().filter(|Scenario { name, .. }| {
        *name != SMOKE && !UPGRADE_SUITE.contains(name) && !name.starts_with("everything")
    })
}

/// Returns the scenario called `name`, or `None` if there is no such scenario.
pub fn named(name: &str) -> Option<&'static Scenario> {
    ALL.iter().find(|scenario| scenario.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::faults;

    #[test]
    fn scenario_faults_exist_and_every_fault_is_in_a_suite() {
        let mut used = BTreeSet::new();
        for scenario in super::ALL {
            for (name, weight) in scenario.faults {
                assert!(faults::named(name).is_some(), "{}: {name}", scenario.name);
                assert!(*weight > 0);
            }
        }
        for scenario in super::suite().chain(super::UPGRADE_SUITE.map(|name| super::named(name).unwrap())) {
            used.extend(scenario.faults.iter().map(|(name, _)| *name));
        }
        for kind in faults::all() {
            assert!(
                used.contains(kind.name),
                "no suite scenario includes the fault {}",
                kind.name
            );
        }
    }
}
