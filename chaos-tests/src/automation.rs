//! The workload of invariant S.
//!
//! In a tenant of its own, customers start conversations that no agent answers, write twice, and have an external event
//! posted twice. Every request is repeated until it is acknowledged, so the expected alerts and runs are known exactly.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use protocol::token::Role;
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::world::{SECRET, SUPERVISOR, World, token_of};

pub(crate) const TENANT: TenantId = TenantId(0xa070);
const KID: &str = "automation";
/// The number of customers at a time. With several, a kill is likely to meet a run in flight.
const CLIENTS: usize = 6;
const START_INTERVAL: Duration = Duration::from_millis(400);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a request may be retried, and how long the last alerts and runs may take.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The name and trigger of each rule. Each one adds a note with its name, which must not trigger `loop`.
const RULES: [(&str, &str); 7] = [
    ("created", r#"type = "conversation_created""#),
    ("message", r#"type = "message_received""#),
    ("event", r#"type = "event", event_type = "order""#),
    ("elapsed", r#"type = "elapsed", since = "created", after = "5s""#),
    ("warning", r#"type = "sla_warning""#),
    ("breach", r#"type = "sla_breached""#),
    ("loop", r#"type = "note_added""#),
];

/// How often a transcript has each `run RULE`, `note RULE`, `warning METRIC` and `breach METRIC`.
pub type EntryCounts = BTreeMap<String, usize>;

/// Returns the counts that a transcript must have, given the optional alerts in `found`.
pub(crate) fn expected(found: &EntryCounts) -> EntryCounts {
    // An outage that lasts past a deadline replaces its warning with the breach, and only a long run breaches `resolution`.
    let [early_warning, late_breach] =
        ["warning first_response", "breach resolution"].map(|alert| usize::from(found.contains_key(alert)));
    let alerts = [
        ("warning first_response", early_warning),
        ("breach first_response", 1),
        ("warning resolution", 1),
        ("breach resolution", late_breach),
    ];
    let runs = [
        ("created", 1),
        ("message", 2),
        ("event", 1),
        ("elapsed", 1),
        ("warning", 1 + early_warning),
        ("breach", 1 + late_breach),
    ];
    let runs = runs
        .into_iter()
        .flat_map(|(rule, count)| ["run", "note"].map(|kind| (format!("{kind} {rule}"), count)));
    runs.chain(alerts.map(|(alert, count)| (alert.to_owned(), count)))
        .filter(|(_, count)| *count > 0)
        .collect()
}

fn tenant_file() -> String {
    let rules = RULES.map(|(name, trigger)| {
        format!(
            r#"
[[automation_rule]]
name = "{name}"
title = "{name}"
trigger = {{ {trigger} }}
actions = [{{ type = "add_note", text = "{name}" }}]
"#
        )
    });
    format!(
        r#"
[tenant]
name = "automation"
[[key]]
kid = "{KID}"
algorithm = "HS256"
secret = "{SECRET}"
[[queue]]
name = "general"
[fallback]
queues = ["general"]
[[sla]]
name = "all"
first_response = "2s"
resolution = "15m"
warning_percent = 1
[[agent]]
name = "{SUPERVISOR}"
queues = []
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
"#
    ) + &rules.concat()
}

#[derive(Clone)]
struct Client {
    http: reqwest::Client,
    urls: Vec<String>,
}

impl Client {
    /// Sends a request to each node in turn until one accepts it. `post` is its idempotency key, if any, and body.
    async fn call(&self, token: &str, path: &str, post: Option<(Option<&str>, &Value)>) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        for url in self.urls.iter().cycle() {
            let url = format!("{url}/v1/{path}");
            let request = match post {
                Some((Some(key), body)) => self.http.post(url).header("idempotency-key", key).json(body),
                Some((None, body)) => self.http.post(url).json(body),
                None => self.http.get(url),
            };
            let attempt = async {
                request
                    .bearer_auth(token)
                    .send()
                    .await?
                    .error_for_status()?
                    .json::<Value>()
                    .await
            };
            match attempt.await {
                Ok(body) => return Ok(body),
                Err(error) => ensure!(Instant::now() < deadline, "{error}"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        anyhow::bail!("the cluster has no nodes")
    }

    async fn converse(&self, number: usize) -> Result<String> {
        let customer = token_of(TENANT, KID, Role::Customer, &format!("customer-{number}"));
        let (start, message) = (
            json!({"message": {"text": "hello"}}),
            json!({"body": {"text": "anyone?"}}),
        );
        let started = self
            .call(&customer, "conversations", Some((Some("start"), &start)))
            .await?;
        let id = started["receipt"]["conversation"]
            .as_str()
            .context("the response has no conversation ID")?;
        self.call(
            &customer,
            &format!("conversations/{id}/messages"),
            Some((Some("message"), &message)),
        )
        .await?;
        let event = json!({"specversion": "1.0", "id": id, "source": "/shop", "type": "order", "subject": id});
        // Without an idempotency key, the duplicate must be recognized by its source and ID.
        for _ in 0..2 {
            self.call(&supervisor(), "events", Some((None, &event))).await?;
        }
        Ok(id.to_owned())
    }

    async fn count_entries(&self, id: &str) -> Result<EntryCounts> {
        let page = self
            .call(&supervisor(), &format!("conversations/{id}/entries?limit=200"), None)
            .await?;
        let mut counts = EntryCounts::new();
        for entry in page["entries"].as_array().context("the response has no entries")? {
            let text = |pointer: &str| {
                entry["content"]
                    .pointer(pointer)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
            };
            let label = match text("/kind") {
                "automation" => ["run", text("/name")],
                "note" => ["note", text("/body/text")],
                "sla" => [text("/alert"), text("/metric")],
                _ => continue,
            };
            *counts.entry(label.join(" ")).or_default() += 1;
        }
        Ok(counts)
    }
}

fn supervisor() -> String {
    token_of(TENANT, KID, Role::Supervisor, SUPERVISOR)
}

/// The running workload. Dropping this value stops it.
pub struct AutomationWorkload {
    /// The shard of the workload's tenant.
    pub shard: u64,
    client: Client,
    is_stopped: Arc<AtomicBool>,
    tasks: JoinSet<Result<Vec<String>>>,
    conversations: Vec<String>,
}

impl AutomationWorkload {
    /// Creates the tenant and starts the customers.
    ///
    /// # Errors
    /// Returns an error if the tenant cannot be created.
    pub async fn start(world: &World) -> Result<Self> {
        let file = world.cluster.config_file(1).with_file_name("automation.toml");
        std::fs::write(&file, tenant_file())?;
        world.cluster.load_tenant(&file, TENANT)?;
        let list = world.cluster.admin(1, Method::GET, "/v1/admin/tenants", None).await?;
        let tenant = list["tenants"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|tenant| tenant["id"] == json!(TENANT));
        let mut workload = Self {
            shard: tenant
                .and_then(|tenant| tenant["shard"].as_u64())
                .context("the tenant has no shard")?,
            client: Client {
                http: reqwest::Client::builder().timeout(Duration::from_secs(15)).build()?,
                urls: world.cluster.api_urls(),
            },
            is_stopped: Arc::default(),
            tasks: JoinSet::new(),
            conversations: Vec::new(),
        };
        for first in 0..CLIENTS {
            let (client, is_stopped) = (workload.client.clone(), workload.is_stopped.clone());
            workload.tasks.spawn(async move {
                let mut conversations = Vec::new();
                while !is_stopped.load(Ordering::Relaxed) {
                    conversations.push(client.converse(first + CLIENTS * conversations.len()).await?);
                    tokio::time::sleep(START_INTERVAL).await;
                }
                Ok(conversations)
            });
        }
        Ok(workload)
    }

    /// Stops the customers, and returns the counts of each conversation once they are as expected or the time is up.
    ///
    /// # Errors
    /// Returns an error if the cluster did not accept a request in time.
    pub async fn settle(&mut self) -> Result<BTreeMap<String, EntryCounts>> {
        self.is_stopped.store(true, Ordering::Relaxed);
        while let Some(finished) = self.tasks.join_next().await {
            self.conversations.extend(finished??);
        }
        let (deadline, mut all) = (Instant::now() + TIMEOUT, BTreeMap::new());
        for id in &self.conversations {
            let mut counts = self.client.count_entries(id).await?;
            while counts != expected(&counts) && Instant::now() < deadline {
                tokio::time::sleep(RETRY_DELAY).await;
                counts = self.client.count_entries(id).await?;
            }
            all.insert(id.clone(), counts);
        }
        Ok(all)
    }
}
