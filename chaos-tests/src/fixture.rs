//! A test tenant for the routing features that involve timers or several participants. Each feature has its own queue
//! and agents, so the cases in [`crate::situations`] can run concurrently without interfering.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::token::{Role, unix_now_s};
use reqwest::Method;
use routing::ids::{ConversationId, Millis};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::client_log::SharedClientLog;
use crate::oracle::{self, Transcript};
use crate::rest::Rest;
use crate::scripted::{ArrivalOptions, ScriptedAgent, Visitor, WAIT_TIMEOUT, until};
use crate::world::World;

/// The delay of the first timer in a routing test case, in milliseconds from the start of the case.
pub const STEP_MS: u64 = 10_000;
/// The delay of the second timer in a routing test case, in milliseconds from the start of the case.
pub const SECOND_STEP_MS: u64 = 11_000;
/// How late a timer may fire, in milliseconds. To allow for outages, lateness is measured from the first command that
/// the cluster accepts after the deadline.
pub const GRACE_MS: u64 = 2_000;

/// The tenant's skills and queues. The durations match [`STEP_MS`] and [`SECOND_STEP_MS`].
const QUEUES: &str = r#"
[[secret]]
name = "line"
value = "the-secret-of-the-voice-line"

# Customers can request callbacks only if a line allows them.
[[voice_line]]
name = "line"
secret = "line"
country = "JP"
bridge_url = "http://127.0.0.1:9"
allowed_destinations = ["+81"]

[[skill]]
name = "gold"

[[queue]]
name = "relaxed"
offer_timeout = "60s"
relaxations = [{ after = "10s", skill = "gold", lower_by = 2 }, { after = "11s", skill = "gold", drop = true }]

[[queue]]
name = "placed"
offer_timeout = "60s"
relaxations = [{ after = "10s", skill = "gold", lower_by = 2 }]

[[queue]]
name = "ringed"
offer_timeout = "60s"
rings = [{ after = "10s" }]

[[queue]]
name = "escalating"
offer_timeout = "60s"
escalations = [{ waited = "10s", raise_priority = 8 }, { waited = "11s", move_to = "escalated" }]

[[queue]]
name = "escalated"
offer_timeout = "60s"

[[queue]]
name = "closed"
calendar = "another_day"
when_closed = "move"
closed_move_to = "night"

[[queue]]
name = "night"
escalations = [{ waited = "10s", close = "Good night." }]

[[queue]]
name = "later"
offer_timeout = "60s"

[[queue]]
name = "callback"
offer_timeout = "60s"
abandon_hold = "10s"
short_abandon = "0s"

[[queue]]
name = "warm"
offer_timeout = "60s"

[[queue]]
name = "brief"
offer_timeout = "10s"

[[queue]]
name = "parallel"
parallel_offers = 3
offer_timeout = "60s"

[[queue]]
name = "expiring"
parallel_offers = 2
offer_timeout = "10s"
reoffer_delay = "1s"
auto_away_after_timeouts = 0

[[queue]]
name = "idle"
offer_timeout = "60s"
idle_pause = "10s"

[[queue]]
name = "silent"
offer_timeout = "60s"
silent_abandon = "10s"

[[queue]]
name = "returning"
offer_timeout = "60s"
return_when_full = "wait_for_assignee"
return_wait = "10s"

[[queue]]
name = "pulse"

[fallback]
queues = ["pulse"]
"#;

/// The routing rules, as (name, queue, whether the `gold` skill is required). A rule matches conversations whose `kind`
/// attribute equals its name.
const KINDS: [(&str, &str, bool); 17] = [
    ("relaxed", "relaxed", true),
    ("placed_gold", "placed", true),
    ("placed_plain", "placed", false),
    ("ringed", "ringed", false),
    ("escalating", "escalating", false),
    ("night", "closed", false),
    ("later", "later", false),
    ("callback", "callback", false),
    ("left", "callback", false),
    ("warm", "warm", false),
    ("brief", "brief", false),
    ("parallel", "parallel", false),
    ("expiring", "expiring", false),
    ("idle", "idle", false),
    ("silent", "silent", false),
    ("returning", "returning", false),
    ("filler", "returning", false),
];

struct Part {
    name: &'static str,
    queues: &'static str,
    gold: u8,
    room: u16,
    accepts: bool,
    role: Role,
}

const fn agent(name: &'static str, queues: &'static str, room: u16) -> Part {
    Part {
        name,
        queues,
        gold: 0,
        room,
        accepts: true,
        role: Role::Agent,
    }
}

const fn quiet(name: &'static str, queues: &'static str, room: u16) -> Part {
    Part {
        accepts: false,
        ..agent(name, queues, room)
    }
}

const fn golden(name: &'static str, queues: &'static str, room: u16) -> Part {
    Part {
        gold: 3,
        ..agent(name, queues, room)
    }
}

const fn supervisor(name: &'static str) -> Part {
    Part {
        role: Role::Supervisor,
        ..quiet(name, "", 1)
    }
}

/// The tenant's agents and supervisors.
const CAST: [Part; 26] = [
    golden("silver", "relaxed = {}", 4),
    agent("bronze", "relaxed = {}", 8),
    golden("single", "placed = {}", 1),
    agent("second-ring", "ringed = { tier = 1 }", 8),
    agent("escalated", "escalated = {}", 8),
    agent("later", "later = {}", 8),
    agent("caller", "callback = {}", 12),
    agent("owner", "warm = {}", 40),
    quiet("consultant", "", 40),
    quiet("conferrer", "", 40),
    supervisor("monitor"),
    supervisor("whisperer"),
    supervisor("barger"),
    agent("host", "brief = {}", 8),
    quiet("absent-minded", "", 8),
    quiet("parallel-1", "parallel = {}", 16),
    quiet("parallel-2", "parallel = {}", 16),
    quiet("parallel-3", "parallel = {}", 16),
    quiet("parallel-4", "parallel = {}", 16),
    quiet("expiring-1", "expiring = {}", 16),
    quiet("expiring-2", "expiring = {}", 16),
    agent("idle", "idle = {}", 8),
    agent("asker", "silent = {}", 8),
    agent("full", "returning = {}", 8),
    agent("anybody", "returning = {}", 8),
    supervisor("closer"),
];

/// Returns the test tenant's calendar, queues, routing rules and agents in the tenant file format.
pub fn tenant_file() -> String {
    // The calendar is open for one hour three days from now, so it is always closed during the test.
    const DAYS: [&str; 7] = ["thu", "fri", "sat", "sun", "mon", "tue", "wed"]; // The Unix epoch was a Thursday.
    let day = DAYS[(unix_now_s() as usize / 86_400 + 3) % 7];
    let mut file = format!(
        "[[calendar]]\nname = \"another_day\"\ntime_zone = \"UTC\"\nweekly = {{ {day} = \"10:00-11:00\" }}\n{QUEUES}"
    );
    for (kind, queue, gold) in KINDS {
        let required = if gold { "required = { gold = 5 }\n" } else { "" };
        file += &format!(
            "[[rule]]\nname = \"{kind}\"\nwhen = \"attributes.kind == '{kind}'\"\nqueues = [\"{queue}\"]\n{required}"
        );
    }
    for part in &CAST {
        let (name, queues, room) = (part.name, part.queues, part.room);
        let skills = match part.gold {
            0 => String::new(),
            level => format!("skills = {{ gold = {level} }}\n"),
        };
        let role = if matches!(part.role, Role::Supervisor) {
            "supervisor"
        } else {
            "agent"
        };
        file += &format!(
            "[[agent]]\nname = \"{name}\"\n{skills}queues = {{ {queues} }}\ndisconnect_grace = \"30s\"\nrole = {role:?}\n\
             channels = {{ web_chat = {{ concurrent_max = {room} }} }}\n"
        );
    }
    file
}

/// A three-node cluster with the test tenant and its signed-in agents, for testing routing features across a failover.
pub struct Fixture {
    /// The running cluster and its tenant.
    pub world: World,
    /// The record of everything that the agents and customers sent and received.
    pub client_log: SharedClientLog,
    /// A REST client that is authenticated as the tenant's supervisor.
    pub rest: Rest,
    /// A background client that records when the cluster accepts commands.
    pub pulse: Heartbeat,
    /// The number of the current test round, starting at 1. It keeps customer names unique.
    pub round: u32,
    desks: BTreeMap<&'static str, ScriptedAgent>,
}

impl Fixture {
    /// Starts three nodes, loads the test tenant and signs in all of its agents.
    ///
    /// # Errors
    /// Returns an error if the cluster does not start, the tenant cannot be loaded, or an agent cannot sign in.
    pub async fn open() -> Result<Self> {
        let world = World::with_tenant(3, Vec::new(), &tenant_file()).await?;
        let client_log = SharedClientLog::default();
        let rest = Rest::supervisor(&world, world.cluster.api_urls());
        let pulse = Heartbeat::begin(&world).await?;
        let mut desks = BTreeMap::new();
        for (number, part) in CAST.iter().enumerate() {
            let desk = ScriptedAgent::open(&world, &client_log, number, part.name, part.role, part.accepts);
            desks.insert(part.name, desk);
        }
        futures::future::try_join_all(desks.values().map(ScriptedAgent::sign_in)).await?;
        Ok(Self {
            world,
            client_log,
            rest,
            pulse,
            round: 1,
            desks,
        })
    }

    /// Returns the agent or supervisor called `name`. Panics if the tenant has no such agent.
    pub fn desk(&self, name: &str) -> &ScriptedAgent {
        &self.desks[name]
    }

    /// Starts conversations concurrently, each from a new customer. `many` is the number of conversations, and `kind`
    /// selects the routing rule.
    ///
    /// # Errors
    /// Returns an error if the cluster does not accept one of the conversations.
    pub async fn visitors(&self, kind: &'static str, many: usize) -> Result<Vec<Visitor>> {
        futures::future::try_join_all((0..many).map(|n| self.visitor(kind, n))).await
    }

    /// Starts conversations concurrently, each without a first message. `many` is the number of conversations, and
    /// `kind` selects the routing rule.
    ///
    /// # Errors
    /// Returns an error if the cluster does not accept one of the conversations.
    pub async fn silent_visitors(&self, kind: &'static str, many: usize) -> Result<Vec<Visitor>> {
        let visitor = |number| {
            let options = ArrivalOptions {
                kind,
                silent: true,
                ..ArrivalOptions::default()
            };
            self.visitor_who(format!("silent-{kind}-{}-{number}", self.round), options)
        };
        futures::future::try_join_all((0..many).map(visitor)).await
    }

    /// Starts one conversation from a new customer. `kind` selects the routing rule, and `number` makes the customer's
    /// name unique.
    ///
    /// # Errors
    /// Returns an error if the cluster does not accept the conversation.
    pub async fn visitor(&self, kind: &'static str, number: usize) -> Result<Visitor> {
        let options = ArrivalOptions {
            kind,
            ..ArrivalOptions::default()
        };
        self.visitor_who(format!("{kind}-{}-{number}", self.round), options)
            .await
    }

    /// Starts a conversation from the customer called `name`, with the given options.
    ///
    /// # Errors
    /// Returns an error if the cluster does not accept the conversation.
    pub async fn visitor_who(&self, name: String, options: ArrivalOptions) -> Result<Visitor> {
        Visitor::arrive(&self.world, &self.client_log, name, options).await
    }

    /// Fetches a conversation as JSON, with the supervisor's token.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn view(&self, of: ConversationId) -> Result<Value> {
        self.rest.get(&format!("/v1/conversations/{of}")).await
    }

    /// Polls a conversation until the predicate `is` accepts its JSON, and returns that JSON. `what` names the expected
    /// state for the error message, such as `closed`.
    ///
    /// # Errors
    /// Returns an error if a request fails, or if the condition is not met within [`WAIT_TIMEOUT`].
    pub async fn until_view(&self, of: ConversationId, what: &str, is: impl Fn(&Value) -> bool) -> Result<Value> {
        let until = std::time::Instant::now() + WAIT_TIMEOUT;
        loop {
            let view = self.view(of).await?;
            if is(&view) {
                return Ok(view);
            }
            ensure!(
                std::time::Instant::now() < until,
                "{of} was not {what} within {WAIT_TIMEOUT:?}: {view}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Fetches a conversation's full transcript with the supervisor's token.
    ///
    /// # Errors
    /// Returns an error if a request fails or a response is malformed.
    pub async fn transcript(&self, of: ConversationId) -> Result<Transcript> {
        oracle::transcript(&self.rest, of).await
    }

    /// Returns the timestamp and content of the conversation's only transcript entry of type `kind`.
    ///
    /// # Errors
    /// Returns an error if the transcript cannot be fetched, or if it does not have exactly one such entry.
    pub async fn once(&self, of: ConversationId, kind: &str) -> Result<(Millis, Value)> {
        let transcript = self.transcript(of).await?;
        let all: Vec<_> = transcript.iter().filter(|line| line.is(kind)).collect();
        let [one] = all[..] else {
            anyhow::bail!("{of}: expected exactly one `{kind}` entry: {transcript:?}");
        };
        Ok((one.at_ms, one.content.clone()))
    }

    /// Checks that a timed action, due at `due_ms`, happened on time at `at_ms`. If the cluster was down at `due_ms`,
    /// lateness is measured from when it next accepted a command. `what` names the action in error messages.
    ///
    /// # Errors
    /// Returns an error if the action was early or more than [`GRACE_MS`] late, or if the cluster does not accept a
    /// command within [`WAIT_TIMEOUT`].
    pub async fn in_time(&self, what: &str, due_ms: Millis, at_ms: Millis) -> Result<()> {
        ensure!(
            at_ms >= due_ms,
            "{what} was due at {due_ms}, but happened {} ms early",
            due_ms - at_ms
        );
        // The heartbeat may still be between two retries when the cluster recovers.
        let back_ms = until("the cluster accepts a heartbeat", || self.pulse.first_from(due_ms)).await?;
        ensure!(
            at_ms <= back_ms + GRACE_MS,
            "{what} was due at {due_ms}, but happened at {at_ms}, although the cluster was available from {back_ms}"
        );
        Ok(())
    }

    /// Fetches the server's explanation of how a conversation was routed. Tests use it to check that the explanation
    /// survives a failover.
    ///
    /// # Errors
    /// Returns an error if the request fails.
    pub async fn why(&self, of: ConversationId) -> Result<Value> {
        let why = self.rest.get(&format!("/v1/conversations/{of}/explanation")).await?;
        ensure!(
            why["summary"].as_str().is_some_and(|summary| !summary.is_empty()),
            "{of}: the routing explanation has no summary: {why}"
        );
        Ok(why)
    }

    /// Fetches each queue's report totals for the last 30 minutes.
    ///
    /// # Errors
    /// Returns an error if the request fails or the response is malformed.
    pub async fn queue_metrics(&self) -> Result<QueueMetrics> {
        let now_ms = now_ms();
        let path = format!(
            "/v1/reports?from_ms={}&until_ms={}&by=queue",
            now_ms - 1_800_000,
            now_ms + 60_000
        );
        let report = self.rest.get(&path).await?;
        let rows = report["rows"].as_array().context("the report has no `rows`")?;
        let named = rows.iter().filter_map(|row| Some((row["name"].as_str()?, row)));
        Ok(QueueMetrics(
            named.map(|(name, row)| (name.to_owned(), row.clone())).collect(),
        ))
    }

    /// Closes every conversation in the client log that is still open.
    ///
    /// # Errors
    /// Returns an error if a request fails for any reason other than the conversation being closed already.
    pub async fn close_all(&self) -> Result<()> {
        let conversations: Vec<_> = self.client_log.lock().await.conversations.keys().copied().collect();
        for chunk in conversations.chunks(16) {
            let close = chunk.iter().map(|id| async move {
                let path = format!("/v1/conversations/{id}/close");
                let (status, body) = self.rest.call(Method::POST, &path, Some(&json!({}))).await?;
                let over = body["code"] == "wrong_state";
                ensure!(status.is_success() || over, "{id} was not closed: {status}: {body}");
                anyhow::Ok(())
            });
            futures::future::try_join_all(close).await?;
        }
        Ok(())
    }
}

/// The totals from the reports API, by queue name.
pub struct QueueMetrics(BTreeMap<String, Value>);

impl QueueMetrics {
    /// Returns the value of the metric `metric` for `queue`, or 0 if the report does not include it.
    pub fn of(&self, queue: &str, metric: &str) -> u64 {
        self.0.get(queue).and_then(|row| row[metric].as_u64()).unwrap_or(0)
    }
}

/// Returns the current time in milliseconds since the Unix epoch.
pub fn now_ms() -> Millis {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as Millis)
}

/// A background client that sends messages continuously. The timestamps of their acknowledgments show when the cluster
/// was accepting commands.
pub struct Heartbeat {
    stamps: Arc<Mutex<Vec<Millis>>>,
    task: JoinHandle<()>,
}

impl Heartbeat {
    async fn begin(world: &World) -> Result<Self> {
        let rest = Rest::new(world, world.cluster.api_urls(), Role::Customer, "pulse");
        let started = rest.post("/v1/conversations", &json!({"channel": "web_chat"})).await?;
        let id = started["receipt"]["conversation"]
            .as_str()
            .context("the response has no conversation ID")?;
        let path = format!("/v1/conversations/{id}/messages");
        let stamps = Arc::new(Mutex::new(Vec::new()));
        let theirs = Arc::clone(&stamps);
        let task = tokio::spawn(async move {
            loop {
                if let Ok(receipt) = rest.post(&path, &json!({"body": {"text": "·"}})).await
                    && let Some(at_ms) = receipt["at_ms"].as_u64()
                {
                    theirs.lock().expect("the lock is poisoned").push(at_ms);
                }
                tokio::time::sleep(Duration::from_millis(25)).await;
            }
        });
        Ok(Self { stamps, task })
    }

    /// Stops sending heartbeat messages.
    pub fn stop(&self) {
        self.task.abort();
    }

    /// Returns the timestamp of the first heartbeat message that the cluster accepted at or after `from_ms`, or `None`
    /// if there is none yet.
    pub fn first_from(&self, from_ms: Millis) -> Option<Millis> {
        let stamps = self.stamps.lock().expect("the lock is poisoned");
        stamps.iter().copied().find(|at_ms| *at_ms >= from_ms)
    }

    /// Returns the longest interval between two accepted heartbeat messages.
    pub fn longest_pause(&self) -> Duration {
        let stamps = self.stamps.lock().expect("the lock is poisoned");
        let pauses = stamps.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
        Duration::from_millis(pauses.max().unwrap_or(0))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        self.task.abort();
    }
}
