//! A simulated, unreliable external messaging provider. It tests that customers' messages and the replies to them
//! arrive once and in order (invariant O).
//!
//! The provider delivers some messages twice and is sometimes slow or unavailable. It may also return an error for a
//! request that it has processed. One of its accounts deduplicates requests by idempotency key and another does not.
//! Its customers write to a separate tenant, whose supervisor replies. The [`crate::backlog`] workload also runs in
//! that tenant.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use parking_lot::Mutex;
use protocol::token::Role;
use reqwest::Method;
use routing::ids::{Seq, TenantId};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::backlog::{self, Backlog};
use crate::deliveries::SharedDeliveries;
use crate::lab::net::Host;
use crate::platform::Found;
use crate::rest;
use crate::world::{QUICK_EVICTION, SUPERVISOR, World, token_of};

pub(crate) const TENANT: TenantId = TenantId(0xca11);
const KID: &str = "pigeons";
/// The names of the provider's two main accounts. Only the first deduplicates requests by idempotency key.
pub(crate) const ACCOUNTS: [&str; 2] = ["knows", "forgets"];
/// The name of the simulated provider account and channel that test messages sent outside business hours. The channel's
/// queue stays closed until the end of the run.
pub(crate) const AFTER_HOURS: &str = "owl";
/// The name of the simulated provider account that tests undeliverable replies. Its channel is deleted at the end of
/// the run, after which replies to its customers fail.
pub(crate) const RETIRED: &str = "retired";
/// The address prefix that marks a blocked recipient. The simulated provider rejects every reply to such an address.
pub(crate) const BLOCKED: &str = "blocked-";
const CUSTOMERS: usize = 6;
const PAUSE: Duration = Duration::from_millis(400);
/// How long to wait for every reply to be delivered or marked as failed after the clients stop sending.
const ALL_WITHIN: Duration = Duration::from_secs(60);

fn resource(address: &str, staffed: bool) -> String {
    let account = |name: &str, channel: &str| {
        format!(
            r#"
[[channel]]
name = "{name}"
channel = "{channel}"
[channel.http]
secrets = {{ key = "pigeons" }}
signature = {{ header = "x-key", algorithm = "secret", secret = "key" }}
receive = {{ id = "event.id", from = "event.from", text = "event.text" }}
[channel.http.send]
url = "'{address}/{name}'"
headers = {{ x-repeat = "key" }}
body = "{{'to': to, 'text': text}}"
idempotent = {}
"#,
            name == ACCOUNTS[0]
        )
    };
    let tenant = format!(
        r#"
[tenant]
name = "pigeons"
[[key]]
kid = "{KID}"
algorithm = "HS256"
secret = "{}"
[[agent]]
name = "{SUPERVISOR}"
queues = []
role = "supervisor"
channels = {{ pigeon = {{ concurrent_max = 1 }}, web_chat = {{ concurrent_max = 1 }} }}
[[secret]]
name = "pigeons"
value = "the-gateway-secret"
"#,
        crate::world::SECRET
    );
    let accounts = ACCOUNTS.map(|name| account(name, "pigeon")).concat() + &account(AFTER_HOURS, AFTER_HOURS);
    let retired = if staffed {
        String::new()
    } else {
        account(RETIRED, "pigeon")
    };
    tenant + QUICK_EVICTION + &backlog::settings(staffed) + &accounts + &retired
}

/// The interval between the starts of the simulated provider's outages. Each outage lasts [`AWAY`].
const ROUND: Duration = Duration::from_secs(12);
const AWAY: Duration = Duration::from_secs(2);

/// The provider's state, including the replies that it has accepted.
#[derive(Default)]
struct AcceptedReplies {
    calls: u64,
    /// Whether the provider has stopped injecting failures, as it does at the end of the run.
    is_well: bool,
    /// The replies that the provider accepted, keyed by account and customer. Each reply is a pair of idempotency key
    /// and text.
    texts: BTreeMap<(String, String), Vec<(String, String)>>,
    deliveries: SharedDeliveries,
}

async fn take(
    State((taken, began)): State<(Arc<Mutex<AcceptedReplies>>, Instant)>,
    Path(account): Path<String>,
    headers: HeaderMap,
    Json(message): Json<Value>,
) -> StatusCode {
    let text = |name: &str| message[name].as_str().unwrap_or_default().to_owned();
    let key = headers
        .get("x-repeat")
        .and_then(|key| key.to_str().ok())
        .unwrap_or_default();
    let call = {
        let mut taken = taken.lock();
        taken.calls += 1;
        let round = began.elapsed().as_millis() % ROUND.as_millis();
        if !taken.is_well && round < AWAY.as_millis() {
            return StatusCode::SERVICE_UNAVAILABLE;
        }
        let call = if taken.is_well { 0 } else { taken.calls % 40 };
        let theirs = taken.texts.entry((account.clone(), text("to"))).or_default();
        if account == ACCOUNTS[0] && theirs.iter().any(|(known, _)| known == key) {
            return StatusCode::CONFLICT;
        }
        if call == 35 || text("to").starts_with(BLOCKED) {
            return StatusCode::BAD_REQUEST;
        }
        theirs.push((key.to_owned(), text("text")));
        taken.deliveries.lock().delivered.insert(text("text"));
        call
    };
    match call {
        12 | 13 => tokio::time::sleep(Duration::from_secs(1)).await,
        // Return an error although the reply was accepted.
        21 | 30 => return StatusCode::INTERNAL_SERVER_ERROR,
        _ => {}
    }
    StatusCode::OK
}

/// The acknowledged messages between one customer and the supervisor.
#[derive(Clone, Debug, Default)]
struct MessageLog {
    conversation: String,
    sent: usize,
    /// The supervisor's replies, as (sequence number, text).
    answers: Vec<(Seq, String)>,
}

/// A running simulated messaging provider and its customers. Dropping this value stops them.
pub struct Provider {
    taken: Arc<Mutex<AcceptedReplies>>,
    talks: Arc<Vec<Mutex<MessageLog>>>,
    tasks: Vec<JoinHandle<()>>,
    api: Api,
    backlog: Backlog,
    /// The path of a tenant configuration file that adds an agent and opens every queue. It is loaded at the end of the
    /// run to drain the queues.
    staffed: PathBuf,
}

impl Provider {
    /// Starts the simulated messaging provider, its customers and a workload that keeps conversations waiting in
    /// queues. Also loads the tenant that they use. Must be called inside the namespaces that [`crate::lab::enter`]
    /// creates.
    ///
    /// # Errors
    /// Returns an error if the provider cannot listen, the tenant cannot be loaded, or the cluster does not accept the
    /// first waiting conversations.
    pub async fn start(world: &World, deliveries: SharedDeliveries) -> Result<Self> {
        let taken = Arc::new(Mutex::new(AcceptedReplies {
            deliveries: deliveries.clone(),
            ..AcceptedReplies::default()
        }));
        let listener = TcpListener::bind((Host::Clients.address(), 0)).await?;
        let file = world.cluster.config_file(1).with_file_name("pigeons.toml");
        let staffed = file.with_file_name("pigeons-staffed.toml");
        let address = format!("http://{}", listener.local_addr()?);
        std::fs::write(&file, resource(&address, false))?;
        std::fs::write(&staffed, resource(&address, true))?;
        world.cluster.load_tenant(&file, TENANT)?;
        let router = axum::Router::new()
            .route("/{account}", post(take))
            .with_state((taken.clone(), Instant::now()));
        let serving = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::error!(%error, "the simulated messaging provider failed");
            }
        });
        let api = Api {
            http: reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?,
            urls: world.urls.clone(),
        };
        let backlog = Backlog::start(api.clone(), deliveries.clone()).await?;
        let talks: Arc<Vec<Mutex<MessageLog>>> = Arc::new((0..CUSTOMERS).map(|_| Mutex::default()).collect());
        let mut tasks = vec![serving];
        for customer in 0..CUSTOMERS {
            let line = CustomerSession {
                api: api.clone(),
                deliveries: deliveries.clone(),
                customer,
            };
            tasks.push(tokio::spawn(line.talk(Arc::clone(&talks))));
        }
        Ok(Self {
            taken,
            talks,
            tasks,
            api,
            backlog,
            staffed,
        })
    }

    /// Stops the simulated conversations and stops injecting failures into the messaging provider. The provider keeps
    /// accepting replies.
    pub fn fall_silent(&self) {
        self.tasks.iter().skip(1).for_each(JoinHandle::abort);
        self.taken.lock().is_well = true;
    }

    /// Adds an agent to the provider's tenant, opens its queues, and waits until the agent has received all waiting
    /// conversations. One channel is deleted first, to test undeliverable replies.
    ///
    /// # Errors
    /// Returns an error if the tenant's configuration cannot be changed, or if the agent cannot sign in.
    pub async fn serve_backlog(&mut self, world: &mut World) -> Result<()> {
        let node = *world.cluster.running().first().context("no node is running")?;
        let (file, tenant) = (self.staffed.display().to_string(), TENANT.to_string());
        let staff = async {
            let retired = format!("/v1/admin/tenants/{TENANT}/resources/channel/{RETIRED}");
            world.cluster.admin(node, Method::DELETE, &retired, None).await?;
            let load = ["tenant", "load", &file, "--tenant", &tenant];
            world.cluster.kaiwa(node, &load).await.map(drop)
        };
        self.backlog.serve(staff).await
    }

    /// Verifies that each customer's messages and replies arrived once and in order (invariant O). Waits up to 60
    /// seconds for pending replies to be delivered or marked as failed.
    ///
    /// # Errors
    /// Returns an error if no node is running or a transcript cannot be fetched.
    pub async fn verify(&self, world: &mut World) -> Result<Found> {
        let until = Instant::now() + ALL_WITHIN;
        loop {
            let mut found = Found::default();
            for (customer, talk) in self.talks.iter().enumerate() {
                let talk = talk.lock().clone();
                if !talk.conversation.is_empty() {
                    found.read += (talk.sent + talk.answers.len()) as u64;
                    let node = *world.cluster.running().first().context("no node is running")?;
                    let url = world.cluster.api_url(node)?;
                    let path = format!("{url}/v1/conversations/{}/entries?limit=500", talk.conversation);
                    let entries = self.entries(&path).await?;
                    found.wrong.extend(self.wrong(customer, &talk, &entries));
                }
            }
            if found.wrong.is_empty() || Instant::now() > until {
                return Ok(found);
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }

    async fn entries(&self, path: &str) -> Result<Vec<Value>> {
        let (mut all, mut after) = (Vec::new(), Some(0));
        while let Some(from) = after {
            let request = self.api.http.get(format!("{path}&after={from}"));
            let answer = rest::read(request.bearer_auth(token(Role::Supervisor, SUPERVISOR))).await?;
            let page: Value = answer.error_for_status()?.json().await?;
            all.extend(
                page["entries"]
                    .as_array()
                    .context("the transcript page has no `entries`")?
                    .iter()
                    .cloned(),
            );
            after = page["next_after"].as_u64();
        }
        Ok(all)
    }

    fn wrong(&self, customer: usize, talk: &MessageLog, entries: &[Value]) -> Option<String> {
        let contents = entries.iter().map(|entry| &entry["content"]);
        let theirs = contents
            .clone()
            .filter(|content| content["author"]["role"] == "customer");
        let heard: Vec<_> = theirs.filter_map(|content| content["body"]["text"].as_str()).collect();
        // A message that was in flight when the clients stopped may also be stored.
        let right: Vec<_> = (0..heard.len()).map(|number| message(customer, number)).collect();
        if heard.len() < talk.sent || heard != right {
            return Some(format!(
                "customer {customer} had {} messages acknowledged, but the transcript has {heard:?}",
                talk.sent
            ));
        }
        let failures: BTreeMap<Seq, &Value> = contents
            .filter(|content| content["kind"] == "undelivered")
            .filter_map(|content| Some((content["of"].as_u64()?, content)))
            .collect();
        let account = ACCOUNTS[customer % 2];
        let taken = self.taken.lock();
        let had = taken.texts.get(&(account.to_owned(), format!("P{customer}")));
        let had: Vec<&String> = had.into_iter().flatten().map(|(_, text)| text).collect();
        let lost = talk
            .answers
            .iter()
            .find(|(seq, text)| !had.contains(&text) && !failures.contains_key(seq));
        if let Some((seq, text)) = lost {
            return Some(format!(
                "{account}: reply {text} (entry {seq}) was neither delivered nor marked as failed"
            ));
        }
        let numbers: Vec<usize> = had.iter().filter_map(|text| number_of_reply(text)).collect();
        let in_doubt: Vec<usize> = (talk.answers.iter())
            .filter(|(seq, _)| failures.get(seq).is_some_and(|failure| failure["unconfirmed"] == true))
            .filter_map(|(_, text)| number_of_reply(text))
            .collect();
        (!is_once_and_in_order(&numbers, &in_doubt)).then(|| {
            format!(
                "{account}: customer {customer} got repeated or reordered replies {numbers:?} (in doubt: {in_doubt:?})"
            )
        })
    }
}

/// Returns whether the provider received each reply once and in order. `had` lists the reply numbers in arrival order.
///
/// `in_doubt` lists the replies whose outcome was reported as unknown. These may arrive late, because the kernel of a
/// partitioned node can hold a request and send it when the partition heals, even after a failover.
fn is_once_and_in_order(had: &[usize], in_doubt: &[usize]) -> bool {
    had.iter().enumerate().all(|(place, number)| {
        let before = &had[..place];
        let is_late = before.iter().any(|other| other > number);
        !before.contains(number) && (!is_late || in_doubt.contains(number))
    })
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// Returns an access token for `subject` in the separate tenant that the simulated messaging provider uses.
pub(crate) fn token(role: Role, subject: &str) -> String {
    token_of(TENANT, KID, role, subject)
}

fn message(customer: usize, number: usize) -> String {
    format!("P{customer} says {number}")
}

fn reply(customer: usize, number: usize) -> String {
    format!("P{customer} is told {number}")
}

/// Parses the reply number from a message text generated by [`reply`]. Returns `None` for any other text.
fn number_of_reply(text: &str) -> Option<usize> {
    text.split_once(" is told ")?.1.parse().ok()
}

/// A client for the cluster's public API that retries on each node in turn.
#[derive(Clone)]
pub(crate) struct Api {
    http: reqwest::Client,
    pub(crate) urls: Vec<String>,
}

impl Api {
    /// Forwards a customer's message to the cluster, and retries until a node accepts it, as real providers do.
    pub(crate) async fn pass_on(&self, account: &str, from: &str, number: usize, text: &str) {
        let message = json!({ "id": format!("{from}-{number}"), "from": from, "text": text });
        for url in self.urls.iter().cycle().skip(number % self.urls.len()) {
            let hook = format!("{url}/v1/channels/{TENANT}/{account}");
            let response = self
                .http
                .post(hook)
                .header("x-key", "the-gateway-secret")
                .json(&message)
                .send()
                .await;
            if response.is_ok_and(|answer| answer.status().is_success()) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sends a request to each node in turn until one responds without a server error, and returns that status and
    /// body. `command` is an optional JSON body and its idempotency key.
    pub(crate) async fn call(
        &self,
        token: &str,
        method: Method,
        path: &str,
        command: Option<(&Value, &str)>,
    ) -> (StatusCode, Value) {
        loop {
            for url in &self.urls {
                let mut request = self.http.request(method.clone(), format!("{url}{path}"));
                if let Some((body, key)) = command {
                    request = request.json(body).header("idempotency-key", key);
                }
                if let Ok(answer) = request.bearer_auth(token).send().await
                    && let status = answer.status()
                    && !status.is_server_error()
                    && let Ok(body) = answer.json().await
                {
                    return (status, body);
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// One simulated conversation between a provider's customer and the supervisor.
struct CustomerSession {
    api: Api,
    deliveries: SharedDeliveries,
    customer: usize,
}

impl CustomerSession {
    async fn talk(self, talks: Arc<Vec<Mutex<MessageLog>>>) {
        let talk = &talks[self.customer];
        let (account, from) = (ACCOUNTS[self.customer % 2], format!("P{}", self.customer));
        for number in 0.. {
            let text = message(self.customer, number);
            self.api.pass_on(account, &from, number, &text).await;
            self.deliveries.lock().messages.insert(text.clone(), None);
            if number % 3 == 0 {
                self.api.pass_on(account, &from, number, &text).await;
            }
            talk.lock().sent = number + 1;
            if number == 0 {
                talk.lock().conversation = self.conversation().await;
            }
            let conversation = talk.lock().conversation.clone();
            let path = format!("/v1/conversations/{conversation}/messages");
            let text = reply(self.customer, number);
            let body = json!({ "body": { "text": text } });
            let key = format!("{}-{}", self.customer + 1, number + 1);
            let sent = self.ask(Method::POST, &path, Some((&body, &key))).await;
            if let Some(seq) = sent["seq"].as_u64() {
                let id = conversation.parse().expect("invalid conversation ID from the API");
                self.deliveries.lock().replies.insert(text.clone(), (id, seq));
                talk.lock().answers.push((seq, text));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn conversation(&self) -> String {
        let path = format!("/v1/conversations?order=asc&customer=channel:pigeon:P{}", self.customer);
        loop {
            let found = self.ask(Method::GET, &path, None).await;
            if let Some(id) = found["conversations"][0]["conversation"].as_str() {
                return id.to_owned();
            }
        }
    }

    /// Sends a request as the supervisor until it succeeds, and returns the response body.
    async fn ask(&self, method: Method, path: &str, command: Option<(&Value, &str)>) -> Value {
        loop {
            let token = token(Role::Supervisor, SUPERVISOR);
            let (status, body) = self.api.call(&token, method.clone(), path, command).await;
            if status.is_success() {
                return body;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::is_once_and_in_order;

    #[test]
    fn only_replies_with_unknown_outcome_may_be_late_and_none_may_repeat() {
        for (had, in_doubt, is_right) in [
            (&[7, 8, 10][..], &[][..], true),
            (&[7, 9, 10, 8, 11], &[8], true),
            (&[7, 9, 10, 8, 11], &[], false),
            (&[7, 9, 8], &[9], false),
            (&[7, 8, 9, 8], &[8], false),
            (&[7, 8, 8], &[8], false),
        ] {
            assert_eq!(is_once_and_in_order(had, in_doubt), is_right, "{had:?} {in_doubt:?}");
        }
    }
}
