//! A bucket that fails, hangs, is full or loses acknowledgments. Chat must continue meanwhile.

use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind};
use crate::bucket::{Bucket, Failure};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "bucket-fails",
        about: "the bucket fails every request",
        holds: "IR",
        takes: Impact::Nothing,
        lasts_ms: (4000, 8000),
        alone: true,
        make: || Box::new(BucketFailure::new(Failure::Errors)),
    },
    Kind {
        name: "bucket-hangs",
        about: "the bucket does not respond, often for longer than the nodes wait",
        holds: "IR",
        takes: Impact::Nothing,
        lasts_ms: (8000, 16_000),
        alone: true,
        make: || Box::new(BucketFailure::new(Failure::Hangs)),
    },
    Kind {
        name: "bucket-full",
        about: "the bucket refuses new objects",
        holds: "IR",
        takes: Impact::Nothing,
        lasts_ms: (4000, 8000),
        alone: true,
        make: || Box::new(BucketFailure::new(Failure::Full)),
    },
    Kind {
        name: "bucket-loses-ack",
        about: "the bucket stores and deletes objects, but the acknowledgments are lost",
        holds: "R",
        takes: Impact::Nothing,
        lasts_ms: (4000, 8000),
        alone: false,
        make: || Box::new(BucketFailure::new(Failure::LosesAcknowledgments)),
    },
];

/// The time within which the cluster must acknowledge a chat message while the bucket is failing.
const CHAT_TIMEOUT: Duration = Duration::from_secs(5);

struct BucketFailure {
    failure: Failure,
    affected_before: u64,
}

impl BucketFailure {
    const fn new(failure: Failure) -> Self {
        Self {
            failure,
            affected_before: 0,
        }
    }
}

fn bucket(testbed: &Testbed) -> Result<&Bucket> {
    testbed.bucket.as_ref().context("the scenario has no bucket")
}

#[async_trait(?Send)]
impl Fault for BucketFailure {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        let bucket = bucket(testbed)?;
        self.affected_before = bucket.affected();
        bucket.set_failure(Some(self.failure));
        Ok(Some(format!("the bucket's failure is {:?}", self.failure)))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        // Lost acknowledgments can overlap with a fault that does stop chat.
        if self.failure != Failure::LosesAcknowledgments {
            let before = testbed.clients.acknowledged().await;
            let is_served = async |testbed: &mut Testbed| testbed.clients.acknowledged().await > before;
            testbed
                .until("chat continues without the bucket", CHAT_TIMEOUT, is_served)
                .await?;
        }
        let bucket = bucket(testbed)?;
        bucket.set_failure(None);
        Ok(FaultEffect::new(
            bucket.affected() - self.affected_before,
            "requests affected",
        ))
    }
}
