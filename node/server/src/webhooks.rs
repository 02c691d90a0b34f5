//! Webhooks: what happens in a tenant is sent to where its operators want it, as CloudEvents signed by the rules of Standard Webhooks.
//!
//! They read the feed like anybody else. The node that leads a tenant's shard has a task for each of its webhooks, and notes in the log how
//! far it has come ([`progress`]); the next leader goes on from there. So each event arrives at least once; the same one always has the same
//! `webhook-id`. Nobody waits for another's receiver.
//!
//! Accounts of channels ([`crate::channels::out`]) read the feed in the same way. What they send cannot always be sent twice: so the log has what is about
//! to leave before it does, and what was on its way when a leader died is told to the agent.

pub(crate) mod pages;
pub mod progress;
pub(crate) mod sending;

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::shards::Lane;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use policy::documents::{ChannelAccount, Document, Secret, Webhook};
use routing::command::Command;
use routing::documents::{Checkpoint, DocumentId};
use routing::ids::{Millis, TenantId};
use routing::state::State;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::pages::Pages;
use self::progress::{Deliveries, Progress};
use self::sending::Receiver;
use crate::actors::supervisor::LeaderContext;
use crate::channels::out::Sender;
use crate::feed::wants;
use crate::metrics;
use crate::wall_clock::now_ms;

/// Between looks at what is new in the feeds, and which webhooks there are.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Between two notes of how far one has come: so much is sent again after a leader has died.
const NOTE_EVERY: Duration = Duration::from_secs(2);
/// How long a note may take; it is written again later.
const NOTE_MAX: Duration = Duration::from_secs(10);
/// Between two updates of the metrics.
const TOLD_EVERY: Duration = Duration::from_secs(5);
/// Between two beginnings of one that ended at once; twice as long each time.
const BEGIN_PAUSE: Duration = Duration::from_secs(1);
const BEGIN_PAUSE_DOUBLED_MAX: u32 = 6;
/// The log says that a receiver takes nothing when this try has failed, some seconds after the first.
const DOWN_SAID_AT: u32 = 3;
/// For so long after a message in a chat its customer may turn out to have left before they saw it.
const LEFT_BEFORE_MS: Millis = 15_000;
/// Between two looks whether they have.
const YOUNG_EVERY: Duration = Duration::from_secs(1);
/// Of such messages, so many are looked after.
const YOUNG_MAX: usize = 10_000;

/// An event, ready to be sent.
#[derive(Debug, Default)]
pub struct Event {
    /// Its number in the feed.
    pub number: u64,
    /// As outsiders know it.
    pub id: String,
    /// Its type.
    pub kind: String,
    /// What it is about: those about one thing arrive in order.
    pub subject: String,
    /// When it happened.
    pub at_ms: Millis,
    /// The CloudEvent.
    pub body: Bytes,
}

/// What came of sending an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// 2xx.
    Delivered,
    /// The receiver does not take this event: why.
    Refused(String),
    /// It does not answer, or says that it cannot cope now: why, and how long it asks to be left alone, in milliseconds.
    Silent(String, u64),
    /// It wants nothing more.
    Gone,
}

impl Outcome {
    /// Returns the `outcome` label of `kaiwa_webhook_attempts_total`.
    fn label(&self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Refused(_) => "rejected",
            Self::Silent(..) => "unavailable",
            Self::Gone => "gone",
        }
    }
}

/// A webhook as it is set: another version of its document, of a secret, or of an account, is another one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Wanted {
    tenant: TenantId,
    document: DocumentId,
    version: u64,
    others: u64,
}

impl Wanted {
    /// The same, as it was set before.
    fn is_of(&self, other: &Self) -> bool {
        (self.tenant, &self.document) == (other.tenant, &other.document)
    }
}

struct Running {
    task: JoinHandle<()>,
    began: Instant,
    /// How often it has ended at once before.
    tries: u32,
    /// It is set otherwise now, and finishes what it has begun: the next one would not know whether that has left.
    ends: CancellationToken,
    /// When the oldest event happened that it has not delivered; 0: there is none.
    oldest_ms: Arc<AtomicU64>,
}

impl Running {
    /// `Some`: it has ended, and how often at once so far.
    fn has_to_begin_anew(&self) -> Option<u32> {
        let pause = BEGIN_PAUSE * (1 << self.tries.min(BEGIN_PAUSE_DOUBLED_MAX));
        let elapsed = self.began.elapsed();
        let tries = if elapsed > 2 * pause { 1 } else { self.tries + 1 };
        (self.task.is_finished() && elapsed > pause).then_some(tries)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// What there is of a tenant's feed, for its webhooks.
struct OfTenant {
    pages: Arc<Pages>,
    last: watch::Sender<u64>,
}

/// Looks after the webhooks of a shard until the leadership ends.
pub fn keep(leader: Arc<LeaderContext>) {
    tokio::spawn(async move {
        let mut running: HashMap<Wanted, Running> = HashMap::new();
        let mut set: HashMap<Wanted, u64> = HashMap::new();
        let mut tenants: HashMap<TenantId, OfTenant> = HashMap::new();
        let mut seen = None;
        let mut told = Instant::now();
        loop {
            tokio::select! {
                () = leader.ended.cancelled() => return,
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
            let (index, wanted) = {
                let state = leader.state.read();
                match seen == Some(state.index()) {
                    true => (state.index(), None),
                    false => (state.index(), Some(wanted(&state))),
                }
            };
            if let Some(wanted) = wanted {
                seen = Some(index);
                let theirs: HashSet<TenantId> = wanted.keys().map(|one| one.tenant).collect();
                tenants.retain(|tenant, _| theirs.contains(tenant));
                for (one, last) in &wanted {
                    let of_tenant = tenants.entry(one.tenant).or_insert_with(|| OfTenant {
                        pages: Arc::new(Pages::new(&leader, one.tenant)),
                        last: watch::Sender::new(*last),
                    });
                    of_tenant
                        .last
                        .send_if_modified(|known| std::mem::replace(known, *last) != *last);
                }
                set = wanted;
            }
            let mut were = HashSet::new();
            running.retain(|one, task| {
                if set.contains_key(one) {
                    return true;
                }
                task.ends.cancel();
                were.insert((one.tenant, one.document.clone()));
                !task.task.is_finished()
            });
            for one in set.keys() {
                let (tries, is_set_anew) = match running.get(one).map(Running::has_to_begin_anew) {
                    Some(Some(tries)) => (tries, false),
                    Some(None) => continue,
                    None => (0, were.contains(&(one.tenant, one.document.clone()))),
                };
                if is_set_anew && running.keys().any(|other| other.is_of(one)) {
                    continue;
                }
                let begun = begin(&leader, &tenants[&one.tenant], one, (tries, is_set_anew));
                running.insert(one.clone(), begun);
            }
            if told.elapsed() > TOLD_EVERY {
                told = Instant::now();
                tell(&leader, &running);
            }
        }
    });
}

fn tell(leader: &LeaderContext, running: &HashMap<Wanted, Running>) {
    let mut oldest: HashMap<TenantId, Millis> = HashMap::new();
    for (one, task) in running {
        let oldest_ms = task.oldest_ms.load(Ordering::Relaxed);
        if oldest_ms > 0 {
            let known = oldest.entry(one.tenant).or_insert(oldest_ms);
            *known = oldest_ms.min(*known);
        }
    }
    for (tenant, oldest_ms) in oldest {
        let behind = Duration::from_millis(now_ms().saturating_sub(oldest_ms));
        metrics::webhook_lag_seconds(&leader.tenant_name(tenant), behind);
    }
}

/// With where each tenant's feed ends.
fn wanted(state: &State) -> HashMap<Wanted, u64> {
    let mut all = HashMap::new();
    for (tenant, rows) in state.tenants() {
        let mut others = None;
        let channels = rows.documents(ChannelAccount::KIND, "");
        for (document, version) in rows.documents(Webhook::KIND, "").chain(channels) {
            let newest = || {
                let kinds = [Secret::KIND, ChannelAccount::KIND].into_iter();
                let all = kinds.flat_map(|kind| rows.documents(kind, ""));
                all.map(|(_, version)| version).max()
            };
            let one = Wanted {
                tenant,
                document: document.clone(),
                version,
                others: *others.get_or_insert_with(|| newest().unwrap_or(0)),
            };
            all.insert(one, rows.feed().1);
        }
    }
    all
}

fn begin(
    leader: &Arc<LeaderContext>,
    of_tenant: &OfTenant,
    one: &Wanted,
    (tries, is_set_anew): (u32, bool),
) -> Running {
    let ends = CancellationToken::new();
    let webhook = Delivering {
        leader: leader.clone(),
        pages: of_tenant.pages.clone(),
        last: of_tenant.last.subscribe(),
        tenant: one.tenant,
        document: one.document.clone(),
        oldest_ms: Arc::default(),
        ends: ends.clone(),
        is_set_anew,
    };
    let oldest_ms = webhook.oldest_ms.clone();
    let name = one.document.name.clone();
    Running {
        task: tokio::spawn(async move {
            if let Err(error) = webhook.run().await {
                tracing::warn!(webhook = name, %error, "a webhook begins anew");
            }
        }),
        began: Instant::now(),
        tries,
        ends,
        oldest_ms,
    }
}

/// To whom events go.
enum Target {
    Webhook(Receiver, Vec<String>),
    Channel(Box<Sender>),
    Paused,
}

impl Target {
    fn wants(&self, event: &Event) -> bool {
        match self {
            Self::Webhook(_, types) => wants(types, &event.kind),
            Self::Channel(sender) => !sender.going(event).is_empty(),
            Self::Paused => false,
        }
    }

    fn may_yet_want(&self, event: &Event) -> bool {
        matches!(self, Self::Channel(sender) if sender.may_yet_want(event))
    }

    fn says_before(&self) -> bool {
        matches!(self, Self::Channel(sender) if !sender.repeats())
    }

    async fn send(&self, event: Arc<Event>) -> (u64, Outcome) {
        match self {
            Self::Webhook(receiver, _) => receiver.send(event).await,
            Self::Channel(sender) => sender.send(event).await,
            Self::Paused => (event.number, Outcome::Delivered),
        }
    }
}

/// What was said in chats a moment ago, while their customers were there as far as anybody knew. When a leader dies, they are not looked after any more: the
/// message itself is in the chat.
#[derive(Default)]
struct Young {
    events: VecDeque<Arc<Event>>,
    looked: Option<Instant>,
}

impl Young {
    /// Those whose customers have left without having read them.
    fn wanted_now(&mut self, target: &Target) -> Vec<Arc<Event>> {
        if self.looked.is_some_and(|looked| looked.elapsed() < YOUNG_EVERY) {
            return Vec::new();
        }
        self.looked = Some(Instant::now());
        let since_ms = now_ms().saturating_sub(LEFT_BEFORE_MS);
        let too_many = self.events.len().saturating_sub(YOUNG_MAX);
        self.events.drain(..too_many);
        let (mut wanted, mut waiting) = (Vec::new(), VecDeque::new());
        for event in self.events.drain(..) {
            match target.wants(&event) {
                true => wanted.push(event),
                false if event.at_ms > since_ms => waiting.push_back(event),
                false => {}
            }
        }
        self.events = waiting;
        wanted
    }

    /// Those of the same conversation: they go first.
    fn before(&mut self, event: &Event) -> VecDeque<Arc<Event>> {
        let (same, others) = self.events.drain(..).partition(|other| other.subject == event.subject);
        self.events = others;
        same
    }
}

struct Delivering {
    leader: Arc<LeaderContext>,
    pages: Arc<Pages>,
    last: watch::Receiver<u64>,
    tenant: TenantId,
    document: DocumentId,
    oldest_ms: Arc<AtomicU64>,
    ends: CancellationToken,
    /// What was in the way may have been mended: it is tried at once.
    is_set_anew: bool,
}

impl Delivering {
    fn checkpoint(&self) -> Option<Checkpoint> {
        let state = self.leader.state.read();
        state.tenant(self.tenant)?.checkpoint(&self.document).cloned()
    }

    /// Until it is set otherwise, or somebody else has written how far it is: it then begins anew.
    async fn run(mut self) -> anyhow::Result<()> {
        let (Some(target), Some(checkpoint)) = (self.target()?, self.checkpoint()) else {
            return Ok(());
        };
        if let Target::Paused = target {
            // The next one begins only when this one has ended.
            self.ends.cancelled().await;
            return Ok(());
        }

        let mut revision = checkpoint.revision;
        let mut progress = Progress::read(&checkpoint.content, checkpoint.begins_after);
        if self.is_set_anew {
            progress.try_now();
        }
        let open: Vec<u64> = progress.open.keys().copied().collect();
        let leaving = progress.leaving.clone();
        let mut deliveries = Deliveries::new(progress);
        for number in open {
            let event = self.pages.at(number).await?.filter(|event| target.wants(event));
            match (&target, &event) {
                (Target::Channel(sender), Some(event)) if leaving.contains(&number) && !sender.repeats() => {
                    sender.unknown(event).await;
                    deliveries.came(number, None);
                }
                _ => deliveries.came(number, event),
            }
        }
        let mut sending = FuturesUnordered::new();
        let mut noted = Instant::now();
        let mut young = Young::default();
        loop {
            if self.ends.is_cancelled() && sending.is_empty() {
                self.note(revision, deliveries.kept()).await?;
                return Ok(());
            }
            for event in young.wanted_now(&target) {
                deliveries.came(event.number, Some(event));
            }
            let last = *self.last.borrow_and_update();
            while !self.ends.is_cancelled() && deliveries.has_room() && deliveries.kept().read < last {
                let after = deliveries.kept().read;
                let (first, events) = self.pages.after(after).await?;
                deliveries.begins_at(first);
                if events.is_empty() {
                    break;
                }
                for event in events {
                    let wanted = target.wants(&event);
                    if wanted {
                        let before = young.before(&event).into_iter().filter(|before| target.wants(before));
                        before.for_each(|event| deliveries.came(event.number, Some(event)));
                    } else if target.may_yet_want(&event) {
                        young.events.push_back(event.clone());
                    }
                    deliveries.came(event.number, wanted.then_some(event));
                }
            }
            let goes_on = !self.ends.is_cancelled();
            let leaving: Vec<_> = std::iter::from_fn(|| goes_on.then(|| deliveries.next(now_ms()))?).collect();
            if !leaving.is_empty() && target.says_before() {
                // Whoever comes after this node has to know that it may have left.
                deliveries.leave(&leaving);
                deliveries.changed = false;
                noted = Instant::now();
                revision = self.note(revision, deliveries.kept()).await?;
            }
            sending.extend(leaving.into_iter().map(|event| target.send(event)));
            self.oldest_ms.store(deliveries.oldest_ms(), Ordering::Relaxed);
            if deliveries.changed && noted.elapsed() >= NOTE_EVERY {
                deliveries.changed = false;
                noted = Instant::now();
                revision = self.note(revision, deliveries.kept()).await?;
            }
            let due_ms = deliveries.due_ms().map(|due_ms| due_ms.saturating_sub(now_ms()));
            let note_in = NOTE_EVERY.saturating_sub(noted.elapsed());
            let pause = due_ms.map_or(NOTE_EVERY, Duration::from_millis).min(NOTE_EVERY);
            let pause = if deliveries.changed { pause.min(note_in) } else { pause };
            let pause = if young.events.is_empty() {
                pause
            } else {
                pause.min(YOUNG_EVERY)
            };
            tokio::select! {
                Some((number, outcome)) = sending.next() => {
                    if let Target::Webhook(..) = target {
                        metrics::webhook_attempt(outcome.label());
                    }
                    let attempts = |deliveries: &Deliveries| deliveries.kept().down.as_ref().map_or(0, |down| down.attempts);
                    let before = attempts(&deliveries);
                    deliveries.answered(number, outcome, now_ms());
                    // Once, and not for each call that goes wrong.
                    if let Some(down) = &deliveries.kept().down && before < attempts(&deliveries) && down.attempts == DOWN_SAID_AT {
                        let (kind, name) = (&self.document.kind, &self.document.name);
                        tracing::warn!(tenant = %self.tenant, kind, name, why = down.answer, "it takes nothing, and is tried again");
                    }
                }
                () = self.ends.cancelled(), if goes_on => {}
                changed = self.last.changed(), if deliveries.has_room() => changed?,
                () = tokio::time::sleep(pause) => {}
            }
            if self.checkpoint().is_none_or(|now| now.revision != revision) {
                return Ok(());
            }
        }
    }

    /// As its document says now; `None`: it is gone.
    fn target(&self) -> anyhow::Result<Option<Target>> {
        let name = &self.document.name;
        if self.document.kind == ChannelAccount::KIND {
            let Some(said) = self.pages.document::<ChannelAccount>(name)? else {
                return Ok(None);
            };
            if said.paused {
                return Ok(Some(Target::Paused));
            }
            let (leader, pages) = (self.leader.clone(), self.pages.clone());
            let sender = Sender::new(leader, pages, self.tenant, name, said)?;
            return Ok(Some(Target::Channel(Box::new(sender))));
        }
        let Some(webhook) = self.pages.document::<Webhook>(name)? else {
            return Ok(None);
        };
        if webhook.paused {
            return Ok(Some(Target::Paused));
        }
        let secrets = webhook.secrets.iter().map(|name| self.pages.document::<Secret>(name));
        let secrets: Vec<Secret> = secrets.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        Ok(Some(Target::Webhook(Receiver::new(&webhook, &secrets)?, webhook.types)))
    }

    /// The next revision. What is not noted now is noted later.
    async fn note(&self, revision: u64, progress: &Progress) -> anyhow::Result<u64> {
        let command = Command::Checkpoint {
            document: self.document.clone(),
            expected: revision,
            content: progress.write(),
        };
        let noted = self.leader.try_propose(self.tenant, Lane::Decision, &command, NOTE_MAX);
        noted.await??;
        Ok(revision + 1)
    }
}
