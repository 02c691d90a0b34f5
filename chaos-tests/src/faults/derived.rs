//! Damage to files that a running node must replace by itself: its copies of segments, and its search index.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::archive::{ArchiveWorkload, local_objects};
use crate::testbed::{Testbed, WAIT_TIMEOUT};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "segment-corrupt",
        about: "a bit flips in each segment of one node",
        holds: "R",
        takes: Impact::Nothing,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(SegmentDamage::new(false)),
    },
    Kind {
        name: "segment-deleted",
        about: "the segments of one node are deleted",
        holds: "R",
        takes: Impact::Nothing,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(SegmentDamage::new(true)),
    },
    Kind {
        name: "index-deleted",
        about: "the search indexes of a running node are deleted",
        holds: "R",
        takes: Impact::Nothing,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(IndexDeletion::default()),
    },
];

const REPAIRS: &str = "kaiwa_archive_repairs_total";

struct SegmentDamage {
    deletes: bool,
    node: u64,
    repairs_before: f64,
}

impl SegmentDamage {
    const fn new(deletes: bool) -> Self {
        Self {
            deletes,
            node: 0,
            repairs_before: 0.0,
        }
    }
}

fn flip_bit(path: &Path, random: u64) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let (offset, mut byte) = (random % file.metadata()?.len().max(1), [0]);
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 1], offset)
}

/// Returns whether an archive status shows every node with all of its objects intact.
fn is_intact(status: &Value) -> bool {
    let is_empty = |list: &Value| list.as_array().is_some_and(Vec::is_empty);
    let is_done = |node: &Value| node["scrubbing"] == false && node["pending_bytes"] == 0 && is_empty(&node["damaged"]);
    is_empty(&status["unreachable"])
        && status["nodes"]
            .as_array()
            .is_some_and(|nodes| nodes.iter().all(is_done))
}

#[async_trait(?Send)]
impl Fault for SegmentDamage {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        (self.node, self.repairs_before) = (node, testbed.metric(REPAIRS).await);
        let (random, mut damaged) = (dice.random(), 0);
        // A majority of the nodes has each object, so an intact copy remains.
        for path in local_objects(testbed.data(node)) {
            let result = if self.deletes {
                fs::remove_file(&path)
            } else {
                flip_bit(&path, random)
            };
            match result {
                Ok(()) => damaged += 1,
                // The node has just deleted it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok((damaged > 0).then(|| format!("{damaged} objects of node {node}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let (node, body) = (self.node, json!({}));
        let is_repaired = async |testbed: &mut Testbed| {
            let cluster = &testbed.world.cluster;
            let status = cluster
                .admin(node, Method::POST, "/v1/admin/archive/scrub", Some(&body))
                .await;
            status.is_ok_and(|status| is_intact(&status))
        };
        testbed
            .until("the segments are repaired", WAIT_TIMEOUT, is_repaired)
            .await?;
        let repairs = testbed.metric(REPAIRS).await - self.repairs_before;
        Ok(FaultEffect::new(repairs as u64, "objects repaired"))
    }
}

#[derive(Default)]
struct IndexDeletion {
    node: u64,
    deleted: u64,
}

#[async_trait(?Send)]
impl Fault for IndexDeletion {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        self.node = node;
        for index in fs::read_dir(testbed.data(node).join("search"))? {
            let path = index?.path();
            // The node keeps adding files, so an attempt can find the directory not empty.
            self.deleted += u64::from((0..10).any(|_| fs::remove_dir_all(&path).is_ok()));
        }
        Ok(Some(format!("{} indexes of node {node}", self.deleted)))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let path = format!(
            "/v1/admin/tenants/{}/conversations?text=parcel",
            ArchiveWorkload::TENANT
        );
        let node = self.node;
        let is_rebuilt = async |testbed: &mut Testbed| {
            let page = testbed.world.cluster.admin(node, Method::GET, &path, None).await;
            page.is_ok_and(|page| page["incomplete"] == false && page["total"] != 0)
        };
        testbed.until("the index is rebuilt", WAIT_TIMEOUT, is_rebuilt).await?;
        Ok(FaultEffect::new(self.deleted, "indexes deleted"))
    }
}
