//! Hosted bots, which run inside the server and answer customers with a flow, an AI agent or a webhook.
//!
//! Each bot runs as an event subscription on the leader of its tenant's shard, and is signed in through its own agent
//! account. Whenever one of its conversations changes, the bot submits a [`turn`] to that conversation's actor.
//!
//! Bots need no checkpoint, because each turn saves the bot's progress together with its messages ([`routing::conversation::turn`]).
//! After a failover, the new leader examines each conversation once and resumes from the saved progress.

pub(crate) mod ai_agent;
pub(crate) mod builder;
pub mod flow;
pub(crate) mod notices;
pub mod recordings;
pub(crate) mod talk;
pub mod turn;
pub(crate) mod webhook;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use engine::actors::effect::Effects;
use engine::actors::leader_context::LeaderContext;
use engine::actors::sink::{Changes, PerTenant, Sink, Subscription};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use policy::resources::{Bot, Resource};
use routing::command::{Command, PresenceChange, Value};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::settings::{AgentSettings, BOT, Capacity};
use routing::state::Tenant;
use routing::view::Presence;
use runtime::workers::RestartPolicy;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The delay before retrying a failed bot turn or a failed attempt to sign a bot in or out.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The maximum number of bot turns that run concurrently per tenant. The limit matters after a failover, when the new
/// leader may have thousands of conversations to examine.
const CONCURRENT_TURNS_MAX: usize = 256;
/// The capacity of the agent that is created for a bot. A silent customer uses one unit until `close_after`.
const CONVERSATIONS_MAX: u32 = 10_000;
/// The away reason of a bot that takes no new conversations.
const PAUSED: &str = "paused";

/// Returns a command that creates a bot's agent. It joins no queue: new conversations are reserved for it instead, so
/// that it never receives one that waits for a human agent.
fn create_agent(name: &str) -> Command {
    Command::PutAgent {
        agent: AgentId(runtime::clock::new_id()),
        settings: AgentSettings {
            name: name.to_owned(),
            capacity: Capacity {
                total: CONVERSATIONS_MAX,
                other_channels: true,
                ..Capacity::default()
            },
            attributes: [(BOT.to_owned(), Value::Bool(true))].into(),
            ..AgentSettings::default()
        },
    }
}

/// The event sink that runs a tenant's hosted bots on the shard's leader.
pub struct BotSink {
    state: AppState,
    permits: PerTenant<Semaphore>,
}

impl BotSink {
    pub(crate) fn new(state: AppState) -> Self {
        let permits = PerTenant::default();
        Self { state, permits }
    }
}

impl Sink for BotSink {
    fn kind(&self) -> &'static str {
        Bot::KIND
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let tenant = subscription.tenant;
            let name = subscription.resource.name.clone();
            let settings = loop {
                match self.state.resource::<Bot>(tenant, &name).await {
                    Ok(Some(settings)) => break settings,
                    Ok(None) => return Ok(()),
                    Err(problem) => tracing::debug!(%tenant, code = problem.code, "failed to read a bot; will retry"),
                }
                if !subscription.sleep(RETRY_AFTER).await {
                    return Ok(());
                }
            };
            let host = BotHost {
                settings,
                state: self.state.clone(),
                leader: subscription.leader.clone(),
                effects: subscription.effects.clone(),
                permits: self
                    .permits
                    .get_or_create(tenant, || Semaphore::new(CONCURRENT_TURNS_MAX)),
                tenant,
            };
            host.run(subscription).await;
            Ok(())
        })
    }
}

/// The task that manages one bot's presence and conversations.
struct BotHost {
    /// The task restarts when these change.
    settings: Bot,
    state: AppState,
    leader: Arc<LeaderContext>,
    effects: Effects,
    permits: Arc<Semaphore>,
    tenant: TenantId,
}

impl BotHost {
    async fn run(&self, subscription: &mut Subscription) {
        let name = subscription.resource.name.clone();
        // `hosted` is the agent that the bot resource names. `active` is the same agent, or `None` while it is
        // disabled.
        let (mut hosted, mut active) = (None, None);
        let mut wakers: HashMap<ConversationId, watch::Sender<()>> = HashMap::new();
        let mut conversations = FuturesUnordered::new();
        let mut changes = Changes::default();
        let mut presence_retry_at = Instant::now();
        loop {
            self.find_agent(&name, &mut hosted);
            if subscription.is_stopping() {
                // Turns in flight finish in their actors, and the next run's turns queue behind them.
                return;
            }
            let enabled = hosted.filter(|bot| !self.state.backend.metadata().is_disabled(self.tenant, *bot));
            if active != enabled {
                active = enabled;
                wakers.clear();
                conversations.clear();
                changes.overflowed = true;
                presence_retry_at = Instant::now();
            }
            let presence_change = match hosted {
                Some(bot) => self.presence_change(bot, active.is_some()),
                None => self.needs_agent(&name).then(|| create_agent(&name)),
            };
            let is_presence_wrong = presence_change.is_some();
            if let Some(command) = presence_change.filter(|_| presence_retry_at <= Instant::now()) {
                self.leader.propose(self.tenant, command);
                presence_retry_at = Instant::now() + RETRY_AFTER;
            }
            let Changes {
                conversations: mut changed,
                overflowed,
            } = std::mem::take(&mut changes);
            if let Some(bot) = active {
                if overflowed {
                    changed.extend(wakers.keys().copied());
                    self.read(|tenant| changed.extend(tenant.conversations_of_agent(bot)));
                }
                for id in changed {
                    match wakers.entry(id) {
                        Entry::Occupied(waker) => waker.get().send_replace(()),
                        Entry::Vacant(slot) if self.holds(bot, id) => {
                            let woken = slot.insert(watch::Sender::new(())).subscribe();
                            conversations.push(self.serve(bot, id, woken));
                        }
                        Entry::Vacant(_) => {}
                    }
                }
            }
            tokio::select! {
                Some(released) = conversations.next() => {
                    wakers.remove(&released);
                }
                next = subscription.changed() => changes = next.unwrap_or_default(),
                () = sleep_until(presence_retry_at), if is_presence_wrong => {}
            }
        }
    }

    fn read<T>(&self, read: impl FnOnce(&Tenant) -> T) -> Option<T> {
        self.leader.state.read().tenant(self.tenant).map(read)
    }

    fn needs_agent(&self, name: &str) -> bool {
        !self.settings.queues.is_empty() && self.read(|tenant| tenant.agent_named(name).is_none()) == Some(true)
    }

    fn holds(&self, bot: AgentId, conversation: ConversationId) -> bool {
        self.read(|tenant| tenant.involves(bot, conversation)) == Some(true)
    }

    /// Looks up the agent account of the hosted bot `name` and stores its ID, or `None`, in `hosted`. If `hosted` held
    /// an agent that is no longer a hosted bot, that agent is signed out.
    fn find_agent(&self, name: &str, hosted: &mut Option<AgentId>) {
        let found = self.read(|tenant| tenant.agent_named(name).filter(|agent| tenant.is_hosted_bot(*agent)));
        let previous = std::mem::replace(hosted, found.flatten());
        let former = previous
            .filter(|agent| previous != *hosted && self.read(|tenant| tenant.is_hosted_bot(*agent)) == Some(false));
        if let Some(sign_out) = former.and_then(|agent| self.presence_change(agent, false)) {
            self.leader.propose(self.tenant, sign_out);
        }
    }

    /// Returns a command that signs the bot's agent in if `available` is `true`, or out otherwise. Returns `None` if no
    /// change is needed.
    fn presence_change(&self, agent: AgentId, available: bool) -> Option<Command> {
        let (view, is_hosted) = self.read(|tenant| (tenant.agent(agent), tenant.is_hosted_bot(agent)))?;
        let view = view?;
        if available {
            let (wanted, presence) = match self.settings.enabled {
                true => (Presence::Available, PresenceChange::Available),
                false => (
                    Presence::Away(PAUSED.to_owned()),
                    PresenceChange::Away(PAUSED.to_owned()),
                ),
            };
            // The bot may have been deleted, and therefore signed out, since the caller checked.
            (is_hosted && view.presence != wanted).then_some(Command::SignIn { agent, presence })
        } else {
            (view.presence != Presence::Offline).then_some(Command::SignOut { agent })
        }
    }

    /// Runs a bot turn whenever the conversation changes or a timer expires, for as long as the bot handles the
    /// conversation. Returns the conversation's ID.
    async fn serve(
        &self,
        bot: AgentId,
        conversation: ConversationId,
        mut woken: watch::Receiver<()>,
    ) -> ConversationId {
        let (tenant, mut failures) = (self.tenant, RestartPolicy::default());
        while self.holds(bot, conversation) {
            let permit = self.permits.acquire().await;
            woken.mark_unchanged();
            let state = self.state.clone();
            let take_turn = move || {
                let state = state.clone();
                async move { turn::serve(&state, tenant, bot, conversation).await }
            };
            let result = self.effects.perform(conversation, take_turn).await;
            drop(permit);
            if result.is_ok() {
                failures = RestartPolicy::default();
            }
            match result {
                Ok(Ok(Some(due_in))) => _ = timeout(due_in, woken.changed()).await,
                Ok(Ok(None)) => _ = woken.changed().await,
                Ok(Err(problem)) => {
                    tracing::debug!(%tenant, %conversation, code = problem.code, "a bot turn failed; will retry");
                    sleep(RETRY_AFTER).await;
                }
                Err(_) => sleep(failures.failed(Duration::ZERO)).await,
            }
        }
        if let Err(problem) = ai_agent::release(&self.state, tenant, bot, conversation).await {
            tracing::debug!(%tenant, %conversation, code = problem.code, "failed to leave an AI agent's summary");
        }
        conversation
    }
}
