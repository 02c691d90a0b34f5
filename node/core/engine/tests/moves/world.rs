//! The shards, their replicas and the invariants.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster::codec;
use cluster::state_machine::{Batch, ShardId, StateMachine};
use cluster::storage::RowStore;
use cluster::storage::simulated::{DiskBehavior, SimulatedDisk, SimulatedRows};
use engine::metadata::{ClusterMetadata, MetadataCommand, MetadataStateMachine, SharedMetadata};
use engine::moves::Cut;
use engine::store::journal::Journals;
use engine::store::log_codec;
use engine::store::log_encryption::{self, LogCipher};
use engine::store::state_machine::{ShardStateMachine, SharedState};
use engine::store::tables::FEED;
use engine::store::tenant_rows::{locate, remove_stay, tables};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use routing::command::{Command, IdempotencyKey, VERSION};
use routing::ids::{QueueId, TenantId};
use routing::settings::QueueSettings;
use routing::state::Tenant;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::Coverage;

pub(crate) const TENANT: TenantId = TenantId(7);
pub(crate) const QUEUE: QueueId = QueueId(1);
/// The metadata shard and three tenant shards.
pub(crate) const SHARDS: usize = 4;
const START_MS: u64 = 1_800_000_000_000;

#[derive(Clone)]
struct Entry {
    index: u64,
    at_ms: u64,
    commands: Vec<Bytes>,
}

pub(crate) struct Replica {
    shard: ShardId,
    machine: Box<dyn StateMachine>,
    metadata: SharedMetadata,
    pub state: SharedState,
    pub journals: Journals,
    pub rows: SimulatedRows,
    /// The epochs whose rows were removed.
    removed: Mutex<BTreeSet<u64>>,
    /// The number of entries applied.
    applied: usize,
}

impl Replica {
    fn new(shard: usize) -> Self {
        let (metadata, state, journals) = (SharedMetadata::default(), SharedState::default(), Journals::default());
        let machine: Box<dyn StateMachine> = match shard {
            0 => Box::new(MetadataStateMachine::new(metadata.clone(), Default::default())),
            _ => Box::new(
                ShardStateMachine::new(state.clone(), Default::default(), Default::default())
                    .with_journals(journals.clone()),
            ),
        };
        let rows = SimulatedDisk::new(0, DiskBehavior::default()).open_rows();
        Self {
            shard: ShardId(shard as u32),
            machine,
            metadata,
            state,
            journals,
            rows,
            removed: Mutex::default(),
            applied: 0,
        }
    }

    fn apply(&mut self, entry: &Entry) -> Vec<Bytes> {
        let batch = Batch {
            index: entry.index,
            term: 1,
            at_ms: entry.at_ms,
            version: VERSION,
            commands: &entry.commands,
        };
        let applied = self.machine.apply(batch).unwrap();
        self.rows.write(self.shard, entry.index, applied.rows).unwrap();
        self.applied += 1;
        applied.replies
    }

    pub(crate) fn restart(&mut self) {
        let mut snapshot = Vec::new();
        self.machine.snapshot()(&mut snapshot).unwrap();
        self.machine.restore(&mut &snapshot[..]).unwrap();
        let index = self.state.read().index();
        self.machine.restored_at(index);
    }

    pub(crate) fn remove_retired_rows(&self) {
        for epoch in self.state.read().moves().values().flat_map(|known| &known.retired) {
            if self.removed.lock().insert(*epoch) {
                remove_stay(&self.rows, self.shard, TENANT, *epoch).unwrap();
            }
        }
    }

    fn scan(&self, table: u8, prefix: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        self.rows
            .scan(
                self.shard,
                table,
                prefix,
                &[prefix, &[u8::MAX; 64]].concat(),
                usize::MAX,
            )
            .unwrap()
    }

    /// Returns the rows of the tenant's current stay, without their prefix.
    fn tenant_rows(&self) -> Vec<(u8, Vec<u8>, Bytes)> {
        let (id, mut all) = (TENANT.0.to_be_bytes(), Vec::new());
        if let Some(tenant) = self.state.read().tenant(TENANT) {
            for table in tables() {
                let (stored, prefix) = locate(TENANT, tenant.residence().epoch, table, &id);
                all.extend(
                    self.scan(stored, &prefix)
                        .into_iter()
                        .map(|(key, value)| (table, key[prefix.len()..].to_vec(), value)),
                );
            }
        }
        all
    }
}

pub(crate) struct Proposal {
    pub command: Bytes,
    /// Whether the oracle must apply it too.
    pub is_client: bool,
    pub reply: oneshot::Sender<(usize, Bytes)>,
}

pub(crate) struct Shard {
    log: Vec<Entry>,
    first_index: u64,
    skew_ms: u64,
    /// The leader, and a follower that lags.
    pub replicas: [Replica; 2],
    pub queued: Vec<Proposal>,
    pub cut_off_until: Instant,
    /// The number of entries that the standby site is known to have.
    pub on_standby: usize,
}

impl Shard {
    pub(crate) fn catch_up(&mut self) {
        for replica in &mut self.replicas {
            self.log[replica.applied..]
                .iter()
                .for_each(|entry| drop(replica.apply(entry)));
        }
    }
}

pub(crate) struct World {
    pub rng: SmallRng,
    pub shards: Vec<Shard>,
    pub has_faults: bool,
    /// Whether log version 2 is enabled, so that moves may continue without the standby site and can be adopted.
    pub can_revert: bool,
    pub is_standby_down: bool,
    pub coverage: Coverage,
    /// The tenant as it would be without moves. A recovered cluster has none, because it may have lost commands.
    oracle: Option<Replica>,
    cipher: Option<LogCipher>,
    /// After each entry: how many entries of each shard the standby has at least, and how many there are.
    history: Vec<[(usize, usize); SHARDS]>,
    /// The moments of `history` at which the tenant was frozen, resumed or activated.
    owner_changes: Vec<usize>,
    started: Instant,
    violation: Option<anyhow::Error>,
}

impl World {
    fn empty(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let shard = |number| Shard {
            log: Vec::new(),
            first_index: rng.random_range(1..100_000),
            skew_ms: rng.random_range(0..1_500),
            replicas: [Replica::new(number), Replica::new(number)],
            queued: Vec::new(),
            cut_off_until: Instant::now(),
            on_standby: 0,
        };
        Self {
            shards: (0..SHARDS).map(shard).collect(),
            rng,
            has_faults: true,
            can_revert: !seed.is_multiple_of(3),
            is_standby_down: false,
            coverage: Coverage::new(),
            oracle: None,
            cipher: None,
            history: Vec::new(),
            owner_changes: Vec::new(),
            started: Instant::now(),
            violation: None,
        }
    }

    pub(crate) fn new(seed: u64) -> Self {
        let (mut world, mut oracle, name) = (Self::empty(seed), Replica::new(1), "shop".to_owned());
        let put = MetadataCommand::PutTenant {
            tenant: TENANT,
            name: name.clone(),
            shards: 1,
            busy: Default::default(),
        };
        world.append(0, vec![codec::encode(&put)]);
        let queue = Command::PutQueue {
            queue: QUEUE,
            settings: QueueSettings::named("support"),
        };
        let setup = [
            Command::PutTenant { name },
            Command::InitializeKeys { seed: [7; 16] },
            queue,
        ];
        world.append(1, setup.map(|command| world.encode(None, command)).into());
        oracle.apply(&world.shards[1].log[0]);
        world.cipher = oracle
            .state
            .read()
            .tenant(TENANT)
            .unwrap()
            .keys()
            .log_key()
            .map(|key| LogCipher::new(TENANT, &key));
        world.cipher.iter().for_each(LogCipher::enable_compact);
        world.oracle = Some(oracle);
        for shard in &mut world.shards {
            shard.catch_up();
            shard.on_standby = shard.log.len();
        }
        world
    }

    pub(crate) fn encode(&self, key: Option<IdempotencyKey>, command: Command) -> Bytes {
        match self
            .cipher
            .as_ref()
            .filter(|_| log_encryption::is_confidential(&command))
        {
            Some(cipher) => cipher.encode(key, command),
            None => log_codec::encode(TENANT, key, command).unwrap(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        START_MS + self.started.elapsed().as_millis() as u64
    }

    pub(crate) fn fault(&mut self, percent: u32) -> bool {
        self.has_faults && self.rng.random_ratio(percent, 100)
    }

    pub(crate) fn count(&mut self, what: impl Into<String>) {
        *self.coverage.entry(what.into()).or_default() += 1;
    }

    pub(crate) fn metadata(&self, replica: usize) -> Arc<ClusterMetadata> {
        self.shards[0].replicas[replica].metadata.read().clone()
    }

    /// Returns the digests of the metadata and the oracle. Those of tenant shards include random nonces.
    pub(crate) fn digests(&self) -> Vec<u64> {
        self.oracle
            .iter()
            .chain(&self.shards[0].replicas)
            .map(|replica| replica.machine.digest())
            .collect()
    }

    pub(crate) fn owners(&self) -> Vec<usize> {
        (1..SHARDS)
            .filter(|shard| self.shards[*shard].replicas[0].state.read().tenant(TENANT).is_some())
            .collect()
    }

    fn append(&mut self, shard: usize, commands: Vec<Bytes>) -> Vec<Bytes> {
        let now_ms = self.now_ms();
        let shard = &mut self.shards[shard];
        let index = shard.log.last().map_or(shard.first_index, |last| last.index + 1);
        let entry = Entry {
            index,
            at_ms: now_ms + shard.skew_ms,
            commands,
        };
        let replies = shard.replicas[0].apply(&entry);
        shard.log.push(entry);
        replies
    }

    /// Commits a shard's queued proposals as one entry, and checks the invariants.
    pub(crate) fn commit(&mut self, shard: usize) {
        let proposals = std::mem::take(&mut self.shards[shard].queued);
        if proposals.is_empty() || self.violation.is_some() {
            return;
        }
        let owners = self.owners();
        let residence = self.shards[shard].replicas[0]
            .state
            .read()
            .tenant(TENANT)
            .map(Tenant::residence);
        let replies = self.append(shard, proposals.iter().map(|one| one.command.clone()).collect());
        let of_clients = proposals.iter().zip(&replies).filter(|(one, _)| one.is_client);
        let (commands, answers): (Vec<_>, Vec<_>) = of_clients
            .map(|(one, reply)| (one.command.clone(), reply.clone()))
            .unzip();
        let served = residence.filter(|_| !commands.is_empty()).map(|residence| {
            let state = self.shards[shard].replicas[0].state.read();
            Entry {
                index: residence.position(state.index()),
                at_ms: state.at_ms(),
                commands,
            }
        });
        self.violation = self.check_entry(served, &answers, &owners).err();
        if self.owners() != owners {
            self.owner_changes.push(self.history.len());
        }
        self.history.push(std::array::from_fn(|shard| {
            (self.shards[shard].on_standby, self.shards[shard].log.len())
        }));
        for (proposal, reply) in proposals.into_iter().zip(replies) {
            // The proposer may have crashed or timed out.
            let _ = proposal.reply.send((self.shards[shard].log.len(), reply));
        }
    }

    fn check_entry(&mut self, served: Option<Entry>, answers: &[Bytes], owners_before: &[usize]) -> Result<()> {
        let (owners, metadata) = (self.owners(), self.metadata(0));
        let Some(oracle) = &mut self.oracle else { return Ok(()) };
        ensure!(owners.len() <= 1, "the tenant has two owners: shards {owners:?}");
        let error = metadata.moves.get(&TENANT).and_then(|last| last.error.as_deref());
        ensure!(
            !error.is_some_and(|error| error.contains("differs")),
            "the target's replay diverged"
        );
        if let Some(entry) = served {
            ensure!(
                entry.index > oracle.state.read().index(),
                "the tenant's position went backward"
            );
            ensure!(
                entry.at_ms >= oracle.state.read().at_ms(),
                "the tenant's time went backward"
            );
            ensure!(
                oracle.apply(&entry) == answers,
                "a client got another answer than without moves"
            );
        }
        match owners.first().filter(|_| owners != owners_before) {
            Some(owner) => self.check_data(&self.shards[*owner].replicas[0]),
            None => Ok(()),
        }
    }

    fn check_data(&self, owner: &Replica) -> Result<()> {
        let (rows, state) = (owner.tenant_rows(), owner.state.read());
        let tenant = state
            .tenant(TENANT)
            .context("a replica of the owner lacks the tenant")?;
        routing::invariants::check(&state).map_err(|violation| anyhow::anyhow!("{violation}"))?;
        ensure!(
            rows.iter().filter(|row| row.0 == FEED).count() as u64 == tenant.feed().1,
            "the event feed has a gap"
        );
        if let Some(oracle) = &self.oracle {
            ensure!(rows == oracle.tenant_rows(), "the rows differ from those without moves");
            let summary = |of: &Tenant| {
                (
                    of.views().timers,
                    of.conversations(None).collect::<Vec<_>>(),
                    of.keys().clone(),
                    of.audit(),
                    of.files_bytes(),
                )
            };
            ensure!(
                Some(summary(tenant)) == oracle.state.read().tenant(TENANT).map(summary),
                "the state differs from that without moves"
            );
        }
        Ok(())
    }

    pub(crate) fn verdict(&mut self) -> Result<()> {
        self.violation.take().map_or(Ok(()), Err)
    }

    /// Checks a cluster in which no move runs.
    pub(crate) fn check_settled(&mut self) -> Result<()> {
        self.verdict()?;
        self.shards.iter_mut().for_each(Shard::catch_up);
        let (owner, owners) = (
            self.metadata(0).shard_of(TENANT).map(|shard| shard.0 as usize),
            self.owners(),
        );
        ensure!(
            owners == owner.as_slice(),
            "the metadata names {owner:?}, but the tenant is on {owners:?}"
        );
        for (number, shard) in self.shards.iter().enumerate().skip(1) {
            let [leader, follower] = shard
                .replicas
                .each_ref()
                .map(|replica| replica.state.read().full_hash());
            ensure!(leader == follower, "the replicas of shard {number} differ");
            for replica in &shard.replicas {
                ensure!(
                    replica.state.read().parked(TENANT).is_none(),
                    "shard {number} keeps a copy of the state"
                );
                replica.remove_retired_rows();
                if owner == Some(number) {
                    self.check_data(replica)?;
                }
                // Another worker removes the rows of a deleted tenant from its last shard.
                if self.metadata(0).deleted.get(&TENANT) != Some(&(number as u32)) {
                    let stored: usize = (0..=u8::MAX).map(|table| replica.scan(table, &[]).len()).sum();
                    ensure!(
                        stored == replica.tenant_rows().len(),
                        "shard {number} keeps unused rows"
                    );
                }
            }
        }
        Ok(())
    }

    /// Returns every cluster that a forced promotion could lead to now.
    pub(crate) fn promotions(&self) -> Vec<Self> {
        let mut cuts: Vec<Vec<usize>> = vec![Vec::new()];
        for shard in &self.shards {
            for cut in std::mem::take(&mut cuts) {
                for length in shard.on_standby..=shard.log.len() {
                    cuts.push(cut.iter().copied().chain([length]).collect());
                }
            }
        }
        let mut all = Vec::new();
        for (seed, cut) in (0..).zip(cuts) {
            let mut promoted = Self::empty(seed);
            promoted.started = self.started;
            for (number, shard) in promoted.shards.iter_mut().enumerate() {
                shard.log = self.shards[number].log[..cut[number]].to_vec();
                shard.catch_up();
            }
            all.push(promoted);
        }
        all
    }

    /// Returns clusters that start from prefixes of the logs, as after a forced promotion or a restore.
    pub(crate) fn recoveries(&mut self) -> Vec<(&'static str, Self)> {
        let mut all = Vec::new();
        for kind in ["promotion", "restore"].repeat(3) {
            // Early moments are as good as late ones, and cheaper to replay.
            let moment = self.rng.random_range(0..self.history.len() / 3);
            let change = self.owner_changes.iter().find(|change| **change >= moment);
            let moment = change.copied().filter(|_| self.rng.random()).unwrap_or(moment);
            let (mut recovered, mut cut) = (Self::empty(self.rng.random()), Cut::default());
            recovered.started = self.started;
            for (number, shard) in recovered.shards.iter_mut().enumerate() {
                let (least, most) = match kind {
                    "promotion" => self.history[moment][number],
                    _ => (
                        self.history[moment.saturating_sub(15)][number].1,
                        self.history[moment][number].1,
                    ),
                };
                let length = [least, most, self.rng.random_range(least..=most)][self.rng.random_range(0..3)];
                shard.log = self.shards[number].log[..length].to_vec();
                shard.catch_up();
                cut.add(ShardId(number as u32), &shard.replicas[0].state.read());
            }
            if kind == "restore" && cut.check(&recovered.metadata(0)).is_err() {
                self.count("refused backup");
            } else {
                self.count(kind);
                all.push((kind, recovered));
            }
        }
        all
    }
}
