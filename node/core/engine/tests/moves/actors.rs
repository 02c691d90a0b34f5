//! The network, and the coordinators, clients and operator that use it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use cluster::codec;
use cluster::state_machine::ShardId;
use engine::metadata::{MetadataCommand, MetadataReply, MoveChange, MovePhase, TenantMove};
use engine::moves::{Port, RowCursor, Source, adopt_released, drive, leaves_a_copy, undo_forgotten};
use engine::query::Replica;
use engine::store::journal::Record;
use engine::store::move_steps::MoveCommand;
use engine::store::state_machine::SharedState;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::Rng;
use routing::command::{Author, Body, Command, IdempotencyKey, Principal, Value};
use routing::conversation::files::{Blob, FileRole};
use routing::event::Receipt;
use routing::ids::{Channel, ConversationId, CustomerId, FileId};
use routing::platform::contacts::ContactUpdate;
use routing::rejection::Rejection;
use routing::settings::Classification;
use routing::state::{CapturedState, MoveRefusal};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::world::{Proposal, QUEUE, SHARDS, TENANT, World};

type Shared = Arc<Mutex<World>>;

/// The longest time that a proposal is delayed.
const DELAY_MAX_MS: u64 = 4_000;
const REPLY_MAX_BYTES: usize = 1 << 20;

fn draw(world: &Shared, range: Range<u64>) -> u64 {
    world.lock().rng.random_range(range)
}

async fn pause(world: &Shared, range_ms: Range<u64>) {
    sleep(Duration::from_millis(draw(world, range_ms))).await;
}

/// Sends a proposal, which outlives its sender.
fn send(
    world: &Shared,
    shard: usize,
    command: Bytes,
    is_client: bool,
    delay_ms: u64,
) -> oneshot::Receiver<(usize, Bytes)> {
    let (world, (reply, replied)) = (world.clone(), oneshot::channel());
    tokio::spawn(async move {
        pause(&world, 0..delay_ms).await;
        let reachable_at = world.lock().shards[shard].cut_off_until;
        tokio::time::sleep_until(reachable_at).await;
        world.lock().shards[shard].queued.push(Proposal {
            command,
            is_client,
            reply,
        });
        pause(&world, 1..5).await;
        world.lock().commit(shard);
    });
    replied
}

/// Proposes a command, with one retry. Returns the length of the log and the reply.
async fn propose(world: &Shared, shard: usize, command: Bytes, is_client: bool) -> Result<(usize, Bytes)> {
    for _ in 0..2 {
        let [is_repeated, is_lost, is_reply_lost] = [10, 3, 3].map(|percent| world.lock().fault(percent));
        if is_repeated {
            let delay_ms = [50, DELAY_MAX_MS][draw(world, 0..2) as usize];
            drop(send(world, shard, command.clone(), is_client, delay_ms));
        }
        if !is_lost
            && let Ok(Ok(reply)) = timeout(
                Duration::from_millis(50),
                send(world, shard, command.clone(), is_client, 5),
            )
            .await
            && !is_reply_lost
        {
            return Ok(reply);
        }
    }
    bail!("the outcome is unknown")
}

async fn change(world: &Shared, change: MoveChange) -> Result<usize> {
    let command = codec::encode(&MetadataCommand::Move { tenant: TENANT, change });
    let (length, reply) = propose(world, 0, command, false).await?;
    let reply: MetadataReply = codec::decode(&reply, REPLY_MAX_BYTES)?;
    ensure!(reply == MetadataReply::Done, "{reply:?}");
    Ok(length)
}

struct SimulatedPort {
    world: Shared,
    source: Source,
    from: usize,
    replica: usize,
    committed: Mutex<[usize; SHARDS]>,
    crashed: Notify,
}

impl Port for SimulatedPort {
    fn source(&self) -> &Source {
        &self.source
    }

    fn now_ms(&self) -> u64 {
        self.world.lock().now_ms()
    }

    fn record(&self, update: MoveChange) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let length = change(&self.world, update).await?;
            self.committed.lock()[0] = length;
            Ok(())
        })
    }

    fn propose(&self, shard: ShardId, command: MoveCommand) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (length, reply) = propose(&self.world, shard.0 as usize, command.encode(), false).await?;
            self.committed.lock()[shard.0 as usize] = length;
            Ok(codec::decode::<Result<(), MoveRefusal>>(&reply, REPLY_MAX_BYTES)??)
        })
    }

    fn serialize(&self, state: CapturedState) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            let mut bytes = Vec::new();
            state.write(&mut bytes)?;
            Ok(bytes.into())
        })
    }

    fn read_rows(&self, cursor: RowCursor) -> BoxFuture<'_, Result<Option<(Vec<Record>, RowCursor)>>> {
        Box::pin(async move {
            let world = self.world.lock();
            let local = &world.shards[self.from].replicas[self.replica];
            Ok(cursor.next_page(&Replica::new(
                &local.state,
                &local.rows,
                ShardId(self.from as u32),
                TENANT,
            )?)?)
        })
    }

    fn drain(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            pause(&self.world, 0..30).await;
            Ok(())
        })
    }

    fn copy_archive(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            pause(&self.world, 0..30).await;
            Ok(())
        })
    }

    fn wait_for_standby(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            // The activation does not wait for long, so a failure matters most after the commit.
            let is_committed = self
                .world
                .lock()
                .metadata(0)
                .running_move(TENANT)
                .is_some_and(|running| running.phase == MovePhase::Committed);
            // A move that cannot continue without the standby would rarely finish.
            let percent = if is_committed || self.can_revert() { 30 } else { 2 };
            ensure!(!self.world.lock().is_standby_down, "the standby is down");
            ensure!(!self.world.lock().fault(percent), "the standby is behind");
            for (shard, length) in self.world.lock().shards.iter_mut().zip(*self.committed.lock()) {
                shard.on_standby = shard.on_standby.max(length);
            }
            Ok(())
        })
    }

    fn can_revert(&self) -> bool {
        self.world.lock().can_revert
    }

    fn reached(&self, step: &'static str) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if !self.world.lock().fault(16) {
                return Ok(());
            }
            let fault = ["crash", "stall", "restart", "partition"][draw(&self.world, 0..4) as usize];
            let (shard, duration) = (
                draw(&self.world, 0..SHARDS as u64) as usize,
                Duration::from_millis(draw(&self.world, 0..500)),
            );
            self.world.lock().count(format!("{fault} when {step}"));
            match fault {
                "crash" => {
                    self.crashed.notify_one();
                    std::future::pending().await
                }
                "stall" => sleep(duration * 3).await,
                "restart" => self.world.lock().shards[shard].replicas[0].restart(),
                _ => self.world.lock().shards[shard].cut_off_until = Instant::now() + duration,
            }
            Ok(())
        })
    }
}

/// Runs one coordinator on a replica of the source, until it ends or crashes.
async fn attempt(world: &Shared, record: TenantMove, replica: usize) -> Result<TenantMove> {
    let from = record.from as usize;
    let tenant_epoch = world.lock().metadata(0).tenants.get(&TENANT).map(|place| place.epoch);
    let source = {
        let local = &world.lock().shards[from].replicas[replica];
        Source {
            state: local.state.clone(),
            journals: local.journals.clone(),
            tenant_epoch,
        }
    };
    let port = SimulatedPort {
        world: world.clone(),
        source,
        from,
        replica,
        committed: Mutex::default(),
        crashed: Notify::new(),
    };
    tokio::select! {
        biased;
        () = port.crashed.notified() => bail!("crashed"),
        result = drive(&port, TENANT, record, draw(world, 0..u64::MAX)) => result,
    }
}

/// Drives moves. On the lagging replica, it is a former leader that acts late on what it has seen.
pub(crate) async fn coordinator(world: Shared, replica: usize) {
    loop {
        let found = world.lock().metadata(replica).running_move(TENANT).cloned();
        let delay_ms = if replica == 0 || draw(&world, 0..4) == 0 {
            40
        } else {
            2_000
        };
        pause(&world, 1..delay_ms).await;
        if let Some(record) = found {
            // The next round starts over from the record.
            let _ = attempt(&world, record, replica).await;
        }
    }
}

async fn start_move(world: &Shared) -> Result<TenantMove> {
    let metadata = world.lock().metadata(0);
    let from = metadata.shard_of(TENANT).context("the tenant is unknown")?.0;
    let to = (from + draw(world, 0..2) as u32) % 3 + 1;
    start_move_to(world, to).await
}

async fn start_move_to(world: &Shared, to: u32) -> Result<TenantMove> {
    let (metadata, at_ms) = (world.lock().metadata(0), 0);
    change(
        world,
        MoveChange::Start {
            epoch: metadata.next_epoch(TENANT),
            to,
            reason: String::new(),
            at_ms,
        },
    )
    .await?;
    Ok(world.lock().metadata(0).moves[&TENANT].clone())
}

/// Starts one move after the other, and cancels some.
pub(crate) async fn operator(world: Shared) {
    let mut counted = 0;
    loop {
        pause(&world, 1..100).await;
        let last = world.lock().metadata(0).moves.get(&TENANT).cloned();
        match last {
            Some(TenantMove { phase, epoch, .. }) if !phase.is_finished() => {
                if world.lock().fault(3) {
                    let _ = change(
                        &world,
                        MoveChange::RollBack {
                            epoch,
                            error: "canceled".to_owned(),
                        },
                    )
                    .await;
                }
            }
            Some(last) if last.epoch > counted => {
                counted = last.epoch;
                world.lock().count(last.phase.as_str());
            }
            _ => _ = start_move(&world).await,
        }
    }
}

/// Lets followers catch up, restarts them, and removes old rows at times that differ between replicas.
pub(crate) async fn faults(world: Shared) {
    loop {
        pause(&world, 1..60).await;
        let (shard, action) = (draw(&world, 0..SHARDS as u64) as usize, draw(&world, 0..40) as usize);
        let shard = &mut world.lock().shards[shard];
        match action {
            0 | 1 => shard.replicas[action].remove_retired_rows(),
            2..6 => shard.replicas[1].restart(),
            _ => shard.catch_up(),
        }
    }
}

/// Returns the commands of one visit, which insert, overwrite and delete rows, and may destroy keys.
fn visit(world: &Shared, customer: &CustomerId) -> Vec<Command> {
    let now_ms = world.lock().now_ms();
    let id = u128::from(now_ms) << 80 | u128::from(draw(world, 0..1 << 16)) << 64;
    let (conversation, file, by) = (ConversationId(id), FileId(id), Principal::Customer(customer.clone()));
    let message = Command::PostMessage {
        conversation,
        author: Author::Customer,
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "hello".to_owned(),
        },
    };
    let name = ContactUpdate::Fields([("name".to_owned(), Some(Value::Text(now_ms.to_string())))].into());
    // A full part makes a message between the shards span several commands.
    let bytes = if draw(world, 0..2) == 0 { 64 << 10 } else { 100 };
    let mut commands = vec![
        Command::StartConversation {
            conversation,
            channel: Channel("web_chat".to_owned()),
            customer: customer.clone(),
            attributes: Default::default(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        },
        Command::BeginFile {
            file,
            conversation,
            by: by.clone(),
            name: "a.txt".to_owned(),
            bytes: bytes as u64,
            role: FileRole::Message,
        },
        Command::AppendFile {
            file,
            offset: 0,
            content: Blob(vec![1; bytes].into()),
        },
        message.clone(),
        Command::PutTenant {
            name: format!("shop {now_ms}"),
        },
        Command::UpdateContacts {
            updates: vec![(customer.clone(), name)],
            by: by.clone(),
        },
        message,
        Command::RemoveFile { file },
        Command::Close {
            conversation,
            by: Author::Customer,
            disposition: None,
            resolved: None,
        },
    ];
    if draw(world, 0..3) == 0 {
        commands.push(Command::Erase {
            conversations: vec![conversation],
            customers: Vec::new(),
            by: Principal::Admin("root".to_owned()),
        });
    }
    commands
}

/// Sends each command until it is accepted, often to a shard that no longer has the tenant.
pub(crate) async fn client(world: Shared, instance: u64) {
    let mut routes = Vec::new();
    let (customer, mut number) = (CustomerId(format!("customer-{instance}")), 0);
    loop {
        for command in visit(&world, &customer) {
            number += 1;
            let principal = match command {
                Command::Erase { .. } | Command::PutTenant { .. } => Principal::Admin("root".to_owned()),
                _ => Principal::Customer(customer.clone()),
            };
            let key = IdempotencyKey {
                principal,
                instance,
                number,
            };
            let command = world.lock().encode(Some(key), command);
            loop {
                pause(&world, 1..400).await;
                routes.push(world.lock().metadata(1).tenants[&TENANT].shard as usize);
                let shard = match draw(&world, 0..4) {
                    0 => routes[draw(&world, 0..routes.len() as u64) as usize],
                    _ => routes[routes.len() - 1],
                };
                let Ok((_, reply)) = propose(&world, shard, command.clone(), true).await else {
                    continue;
                };
                match codec::decode::<Result<Receipt, Rejection>>(&reply, REPLY_MAX_BYTES).unwrap() {
                    Ok(receipt) => {
                        world
                            .lock()
                            .count(if receipt.repeated { "repeated" } else { "accepted" });
                        break;
                    }
                    Err(Rejection::UnknownTenant) => world.lock().count("misrouted"),
                    Err(why) => panic!("command {number} was rejected: {why}"),
                }
            }
        }
    }
}

/// Does what the `tenants` worker does for a deleted tenant.
async fn delete_from_owner(world: &Shared) {
    let owners = world.lock().owners();
    for shard in owners {
        let command = world.lock().encode(None, Command::DeleteTenant);
        // `settle` repeats it.
        let _ = propose(world, shard, command, true).await;
    }
}

pub(crate) async fn delete_during_a_move(world: &Shared) {
    let driving = tokio::spawn(coordinator(world.clone(), 0));
    for _ in 0..100 {
        if start_move(world).await.is_ok() {
            break;
        }
        pause(world, 50..100).await;
    }
    pause(world, 0..250).await;
    let command = codec::encode(&MetadataCommand::DeleteTenant { tenant: TENANT });
    if send(world, 0, command, false, 1).await.is_ok() {
        world.lock().count("deletion");
        delete_from_owner(world).await;
    }
    pause(world, 0..250).await;
    driving.abort();
}

/// Takes the standby site down, and checks that a move gets as far as serving the tenant from the target.
pub(crate) async fn move_without_standby(world: &Shared) -> Result<()> {
    {
        let mut world = world.lock();
        (world.has_faults, world.can_revert, world.is_standby_down) = (false, true, true);
    }
    let record = start_move(world).await?;
    let target = record.to as usize;
    let ended = attempt(world, record, 0).await;
    ensure!(ended.is_err(), "the move ended without the standby: {ended:?}");
    let owners = world.lock().owners();
    ensure!(owners == [target], "the tenant is on {owners:?}: {ended:?}");
    world.lock().verdict()
}

/// Completes a move to each shard of `route` in turn. Any of its steps may be missing from [`World::promotions`], as on
/// the survivor of a recovery. With several moves, that is true only of the metadata.
pub(crate) async fn move_along(world: &Shared, route: &[u32]) -> Result<()> {
    world.lock().has_faults = false;
    let before: Vec<usize> = world.lock().shards.iter().map(|shard| shard.on_standby).collect();
    for &to in route {
        let ended = attempt(world, start_move_to(world, to).await?, 0).await?;
        ensure!(ended.phase == MovePhase::Completed, "{ended:?}");
    }
    let mut world = world.lock();
    let lagging = if route.len() == 1 { SHARDS } else { 1 };
    for (shard, length) in world.shards.iter_mut().zip(before).take(lagging) {
        shard.on_standby = length;
    }
    world.verdict()
}

/// Checks a recovered cluster whose metadata names a shard that has released the tenant, while `holder` has a complete
/// copy. Returns `false` for any other cluster.
pub(crate) async fn recover_released(world: &Shared, holder: u32) -> Result<bool> {
    let state_of = |shard: u32| world.lock().shards[shard as usize].replicas[0].state.clone();
    let metadata = world.lock().metadata(0);
    let (named, kept) = (&metadata.tenants[&TENANT], state_of(holder));
    let has_copy = || {
        let state = kept.read();
        state.tenant(TENANT).is_some() || state.moves().get(&TENANT).is_some_and(|known| known.is_prepared())
    };
    let is_released = state_of(named.shard).read().has_retired(TENANT, named.epoch);
    if !is_released || !has_copy() {
        return Ok(false);
    }
    {
        let mut world = world.lock();
        (world.has_faults, world.can_revert) = (false, false);
    }
    // Until the tenant can be adopted, neither the worker nor a coordinator may discard its only copy.
    end_forgotten_moves(world).await?;
    if let Some(record) = metadata.running_move(TENANT) {
        let _ = attempt(world, record.clone(), 0).await;
    }
    ensure!(has_copy(), "the only copy was discarded");

    world.lock().can_revert = true;
    end_forgotten_moves(world).await?;
    let assigned = world.lock().metadata(0).shard_of(TENANT);
    ensure!(
        assigned == Some(ShardId(holder)),
        "the tenant is assigned to {assigned:?}"
    );
    settle(world).await?;
    Ok(true)
}

/// Does what the `moved_rows` worker does for moves that have no record.
async fn end_forgotten_moves(world: &Shared) -> Result<()> {
    let mut states: Vec<(ShardId, SharedState)> = Vec::new();
    for shard in 1..SHARDS {
        let state = world.lock().shards[shard].replicas[0].state.clone();
        states.push((ShardId(shard as u32), state));
    }
    let can_adopt = world.lock().can_revert;
    if can_adopt {
        let metadata = world.lock().metadata(0);
        for (_, adoption) in adopt_released(&states, &metadata, 0) {
            change(world, adoption).await?;
        }
    }
    // A target waits for the source, which may come later in the first round.
    for (shard, state) in states.iter().chain(&states) {
        let metadata = world.lock().metadata(0);
        let commands = undo_forgotten(*shard, &state.read(), &metadata);
        for command in commands {
            let (named, owners) = (metadata.shard_of(TENANT), world.lock().owners());
            let is_served = named.is_some_and(|named| owners.contains(&(named.0 as usize)));
            if leaves_a_copy(*shard, state, &metadata, TENANT, std::future::ready(is_served)).await {
                world.lock().count("forgotten move");
                propose(world, shard.0 as usize, command.encode(), false).await?;
            }
        }
    }
    Ok(())
}

/// Ends the faults, and checks that the running move ends and that the tenant can move again.
pub(crate) async fn settle(world: &Shared) -> Result<()> {
    world.lock().has_faults = false;
    sleep(Duration::from_millis(2 * DELAY_MAX_MS)).await;
    end_forgotten_moves(world).await?;
    world.lock().verdict()?;
    let metadata = world.lock().metadata(0);
    if let Some(record) = metadata.running_move(TENANT) {
        let is_revoked = record.phase.is_undecided() && world.lock().owners().contains(&(record.to as usize));
        let ended = attempt(world, record.clone(), 0).await;
        world.lock().verdict()?;
        let ended = ended.context("a move is stuck")?;
        let is_reverted = record.phase == MovePhase::Committed && ended.phase == MovePhase::RolledBack;
        if is_reverted {
            world.lock().count("reverted move");
        }
        let loses_writes = is_revoked || is_reverted;
        let error = world
            .lock()
            .metadata(0)
            .moves
            .get(&TENANT)
            .and_then(|last| last.error.clone());
        ensure!(
            error.is_some_and(|error| error.contains("lost")) == loses_writes,
            "a loss must be reported, and only a loss"
        );
        if loses_writes {
            world.lock().count("reported loss");
        }
    }
    if metadata.deleted.contains_key(&TENANT) {
        delete_from_owner(world).await;
        return world.lock().check_settled();
    }
    world.lock().check_settled()?;
    // A promotion can forget moves that were rolled back early, whose epochs the shards then refuse.
    for _ in 0..5 {
        let ended = attempt(world, start_move(world).await?, 0).await;
        world.lock().check_settled()?;
        if ended?.phase == MovePhase::Completed {
            return Ok(());
        }
    }
    bail!("the tenant cannot move: {:?}", world.lock().metadata(0).moves)
}
