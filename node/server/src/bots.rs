//! Bots that the cluster runs, and the work that models do unasked.
//!
//! The node that leads a tenant's shard looks at what its bots hold, and has a task for each conversation in which something has happened
//! ([`turn`]). It keeps nothing that matters: where a bot is in a conversation is written with what it says ([`routing::turn`]), so the next leader
//! looks at everything once and goes on. A bot that fails costs its conversation a hand-over, and never a shard its leader.

pub mod flow;
pub mod turn;
mod webhook;

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use futures::FutureExt;
use policy::documents::{Assistant, Bot, Document, id_of};
use routing::command::{Command, PresenceChange};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::state::Tenant;
use routing::view::Presence;
use tokio_util::task::AbortOnDropHandle;

use crate::api::ApiState;
use crate::api::problem::Problem;
use crate::engine::Engine;
use crate::models;

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Most clusters have neither bots nor models.
const LOOK_IDLE_EVERY: Duration = Duration::from_millis(500);
/// After the cluster could not be asked.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Tasks of one tenant; a new leader may find thousands of conversations to look at.
const AT_ONCE: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Work {
    SignIn(AgentId),
    SignOut(AgentId),
    Conversation(AgentId, ConversationId),
    Feed,
}

/// Up to which entry, or item of the feed, a task has come; and when it is due again though nothing happens.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Done {
    pub until: u64,
    pub again: Option<Instant>,
}

impl Done {
    pub(crate) fn until(until: u64) -> Self {
        Self { until, again: None }
    }

    /// Whatever happens, not before so long.
    fn pause(pause: Duration) -> Self {
        Self {
            until: u64::MAX,
            again: Some(Instant::now() + pause),
        }
    }
}

#[derive(Default)]
struct Job {
    task: Option<AbortOnDropHandle<Result<Done, Problem>>>,
    done: Option<Done>,
}

/// Whether the cluster runs this agent, who then needs no connection.
pub(crate) fn is_hosted(tenant: &Tenant, agent: AgentId) -> bool {
    let settings = tenant.agent(agent).map(|view| view.settings);
    settings.is_some_and(|settings| settings.is_bot() && tenant.document(&id_of::<Bot>(&settings.name)).is_some())
}

/// All that there may be to do, with how far each has to come. `hosted`: the bots of the last look, to be signed out when their documents go.
fn wanted(engine: &Engine, hosted: &mut HashMap<TenantId, HashSet<AgentId>>) -> HashMap<(TenantId, Work), u64> {
    let (mut all, mut before, directory) = (HashMap::new(), std::mem::take(hosted), engine.directory());
    for state in engine.led_states() {
        for (id, tenant) in state.read().tenants() {
            if tenant.documents(Assistant::KIND, "").next().is_some() {
                all.insert((id, Work::Feed), tenant.feed().1);
            }
            let named = tenant
                .documents(Bot::KIND, "")
                .filter_map(|(bot, _)| tenant.agent_named(&bot.name));
            let mut bots = before.remove(&id).unwrap_or_default();
            bots.extend(named.filter(|bot| is_hosted(tenant, *bot)));
            for bot in bots {
                let Some(view) = tenant.agent(bot) else { continue };
                if is_hosted(tenant, bot) && !directory.is_disabled(id, bot) {
                    all.extend((view.presence != Presence::Available).then_some(((id, Work::SignIn(bot)), 0)));
                    let held = tenant.conversations_of_agent(bot);
                    all.extend(
                        held.filter_map(|one| Some(((id, Work::Conversation(bot, one)), tenant.last_seq(one)?))),
                    );
                } else if view.presence == Presence::Offline {
                    continue;
                } else {
                    all.insert((id, Work::SignOut(bot)), 0);
                }
                hosted.entry(id).or_default().insert(bot);
            }
        }
    }
    all
}

/// Until the process ends.
pub(crate) async fn keep(engine: Engine, state: ApiState) {
    let mut jobs: HashMap<(TenantId, Work), Job> = HashMap::new();
    let mut hosted = HashMap::new();
    loop {
        let is_idle = jobs.is_empty() && hosted.is_empty();
        tokio::time::sleep(if is_idle { LOOK_IDLE_EVERY } else { LOOK_EVERY }).await;
        let wanted = wanted(&engine, &mut hosted);
        let mut running: HashMap<TenantId, usize> = HashMap::new();
        jobs.retain(|(tenant, work), job| {
            if let Some(ended) = job.task.as_mut().and_then(FutureExt::now_or_never) {
                let ended = ended.unwrap_or_else(|_| Err(Problem::internal()));
                job.task = None;
                job.done = Some(ended.unwrap_or_else(|problem| {
                    tracing::debug!(%tenant, ?work, code = problem.code, "it is tried again");
                    Done::pause(RETRY_AFTER)
                }));
            }
            *running.entry(*tenant).or_default() += usize::from(job.task.is_some());
            // One that has just handed its conversation over still counts what it did. The feed is the next leader's.
            wanted.contains_key(&(*tenant, *work)) || (job.task.is_some() && *work != Work::Feed)
        });
        let now = Instant::now();
        for ((tenant, work), until) in wanted {
            let (job, running) = (
                jobs.entry((tenant, work)).or_default(),
                running.entry(tenant).or_default(),
            );
            let is_due = job
                .done
                .is_none_or(|done| done.until < until || done.again.is_some_and(|at| at <= now));
            if is_due && job.task.is_none() && *running < AT_ONCE {
                *running += 1;
                let read = job.done.filter(|done| done.again.is_none()).map(|done| done.until);
                job.task = Some(AbortOnDropHandle::new(tokio::spawn(run(
                    state.clone(),
                    tenant,
                    work,
                    (read, until),
                ))));
            }
        }
    }
}

async fn run(state: ApiState, tenant: TenantId, work: Work, feed: (Option<u64>, u64)) -> Result<Done, Problem> {
    let command = match work {
        Work::Conversation(bot, conversation) => return turn::serve(&state, tenant, bot, conversation).await,
        Work::Feed => {
            return models::watch::follow(&*state.backend, tenant, feed)
                .await
                .map(Done::until);
        }
        Work::SignIn(agent) => Command::SignIn {
            agent,
            presence: PresenceChange::Available,
        },
        Work::SignOut(agent) => Command::SignOut { agent },
    };
    state.backend.command(tenant, None, command).await?;
    Ok(Done::pause(RETRY_AFTER))
}
