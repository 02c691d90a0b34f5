//! The invariants of the site simulation.
//!
//! - **Durability:** an acknowledged command is lost only by a promotion, and only after the reported index. One that
//!   `wait_for_standby` confirmed is never lost.
//! - **Fencing:** with a witness, no epoch serves after a newer one has. Without one, none serves after first contact.
//! - **Reads** see every command that was acknowledged before them in their epoch.
//! - **Origin:** a command is applied at most once, and never after a definite refusal.

use std::collections::{BTreeMap, BTreeSet};

use super::super::invariants::CheckResult;
use super::super::oracle::CommandId;
use cluster::sites::PromotionReport;
use cluster::state_machine::ShardId;

#[derive(Clone, Copy, Debug)]
pub(super) struct Acknowledgment {
    pub(super) shard: ShardId,
    pub(super) epoch: u64,
    pub(super) index: u64,
}

#[derive(Default)]
pub(super) struct History {
    acknowledged: BTreeMap<CommandId, Acknowledgment>,
    pub(super) on_standby: BTreeSet<CommandId>,
    pub(super) refused: BTreeSet<CommandId>,
    /// The highest acknowledged index in each epoch and shard.
    highest: BTreeMap<(u64, ShardId), u64>,
    /// The oldest epoch that may still serve.
    oldest_epoch: u64,
    /// The report that ended each epoch in which a disaster struck.
    promotions: BTreeMap<u64, PromotionReport>,
}

impl History {
    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged.len() as u64
    }

    pub(super) fn acknowledge(&mut self, command: CommandId, at: Acknowledgment) {
        self.acknowledged.insert(command, at);
        let highest = self.highest.entry((at.epoch, at.shard)).or_default();
        *highest = at.index.max(*highest);
    }

    pub(super) fn highest(&self, epoch: u64, shard: ShardId) -> u64 {
        self.highest.get(&(epoch, shard)).copied().unwrap_or(0)
    }

    pub(super) fn served(&mut self, node: u64, epoch: u64, has_witness: bool) -> CheckResult {
        if epoch < self.oldest_epoch {
            return Err(format!(
                "fencing: node {node} served a request in epoch {epoch}, which has ended"
            ));
        }
        if has_witness {
            self.oldest_epoch = epoch;
        }
        Ok(())
    }

    /// Records a promotion, and checks that it kept what the standby had confirmed.
    pub(super) fn promoted(&mut self, old_epoch: u64, report: PromotionReport) -> CheckResult {
        let mut confirmed = self.on_standby.iter().map(|command| self.acknowledged[command]);
        if let Some(at) = confirmed.find(|at| at.epoch == old_epoch && at.index > report.shards[&at.shard].last_index) {
            return Err(format!("durability: the promotion lost {at:?}, which the standby had"));
        }
        self.promotions.insert(old_epoch, report);
        Ok(())
    }

    pub(super) fn fenced(&mut self, epoch: u64) {
        self.oldest_epoch = self.oldest_epoch.max(epoch + 1);
    }

    /// Checks the final content of a replica, given as each command with its log index.
    pub(super) fn check(&self, shard: ShardId, applied: &[(CommandId, u64)]) -> CheckResult {
        let indexes: BTreeMap<CommandId, u64> = applied.iter().copied().collect();
        if indexes.len() < applied.len() || self.refused.iter().any(|command| indexes.contains_key(command)) {
            return Err(format!(
                "origin: shard {shard} applied a command twice, or a refused one"
            ));
        }
        for (command, at) in self.acknowledged.iter().filter(|(_, at)| at.shard == shard) {
            let cut = self
                .promotions
                .get(&at.epoch)
                .map(|report| report.shards[&shard].last_index);
            let is_kept = cut.is_none_or(|cut| at.index <= cut) || self.on_standby.contains(command);
            let found = indexes.get(command);
            if found != is_kept.then_some(&at.index) {
                return Err(format!(
                    "durability: {at:?} is at {found:?}, and the reported cut is {cut:?}"
                ));
            }
        }
        Ok(())
    }
}
