//! A messaging service as such services are: it tells of messages twice, is slow or away for a while, and says now and then that it has failed when it has
//! taken something. One account of it knows a repeat, the other does not. Its customers have a tenant of their own, whose supervisor answers them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use parking_lot::Mutex;
use reqwest::Method;
use routing::ids::{Seq, TenantId};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::lab::net::Host;
use crate::platform::Found;
use crate::world::{SUPERVISOR, World, token_of};

const TENANT: TenantId = TenantId(0xca11);
const KID: &str = "pigeons";
/// By name; the second does not know a repeat.
const ACCOUNTS: [&str; 2] = ["knows", "forgets"];
const CUSTOMERS: usize = 6;
const PAUSE: Duration = Duration::from_millis(400);
/// All answers must have come, or be told not to have, within this after people fell silent.
const ALL_WITHIN: Duration = Duration::from_secs(60);
/// How it begins when an agent is told that nobody knows whether an answer has left.
const IN_DOUBT: &str = "it may have been sent";

fn document(address: &str) -> String {
    let account = |name: &str| {
        format!(
            r#"
[[channel]]
name = "{name}"
channel = "pigeon"
[channel.http]
secrets = {{ key = "pigeons" }}
signature = {{ header = "x-key", by = "secret", secret = "key" }}
receive = {{ id = "event.id", from = "event.from", text = "event.text" }}
[channel.http.send]
url = "'{address}/{name}'"
headers = {{ x-repeat = "key" }}
body = "{{'to': to, 'text': text}}"
repeats = {}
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
[[queue]]
name = "pigeons"
[fallback]
queues = ["pigeons"]
[[agent]]
name = "{SUPERVISOR}"
queues = []
supervisor = true
channels = {{ pigeon = {{ concurrent_max = 1 }} }}
[[secret]]
name = "pigeons"
value = "ours"
"#,
        crate::world::SECRET
    );
    tenant + &ACCOUNTS.map(account).concat()
}

/// In each of these rounds the service is away for the first seconds.
const ROUND: Duration = Duration::from_secs(12);
const AWAY: Duration = Duration::from_secs(2);

/// What customers were told, as the service has it.
#[derive(Default)]
struct Taken {
    calls: u64,
    /// In the end it is well.
    is_well: bool,
    /// By account and customer, with the key of each.
    texts: BTreeMap<(String, String), Vec<(String, String)>>,
}

async fn take(
    State((taken, began)): State<(Arc<Mutex<Taken>>, Instant)>,
    Path(account): Path<String>,
    headers: HeaderMap,
    Json(said): Json<Value>,
) -> StatusCode {
    let text = |name: &str| said[name].as_str().unwrap_or_default().to_owned();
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
        theirs.push((key.to_owned(), text("text")));
        call
    };
    match call {
        12 | 13 => tokio::time::sleep(Duration::from_secs(1)).await,
        // It has it, and says that it has not.
        21 | 30 => return StatusCode::INTERNAL_SERVER_ERROR,
        _ => {}
    }
    StatusCode::OK
}

/// What one customer and the supervisor have said to each other, as far as both were told that it was taken.
#[derive(Clone, Debug, Default)]
struct Talk {
    conversation: String,
    said: usize,
    /// With their places.
    answers: Vec<(Seq, String)>,
}

/// The service and its customers, until this is dropped.
pub struct Provider {
    taken: Arc<Mutex<Taken>>,
    talks: Arc<Vec<Mutex<Talk>>>,
    tasks: Vec<JoinHandle<()>>,
    http: reqwest::Client,
}

impl Provider {
    /// Inside a lab only. `None`: the cluster runs an older build, which knows of no channels.
    pub async fn start(world: &World) -> Result<Option<Self>> {
        let taken = Arc::new(Mutex::new(Taken::default()));
        let listener = TcpListener::bind((Host::Clients.address(), 0)).await?;
        let file = world.cluster.config_file(1).with_file_name("pigeons.toml");
        std::fs::write(&file, document(&format!("http://{}", listener.local_addr()?)))?;
        if let Err(error) = world.cluster.load_tenant(&file, TENANT) {
            let text = format!("{error:#}");
            ensure!(
                text.contains("unknown_kind") || text.contains("version_not_on"),
                "{text}"
            );
            return Ok(None);
        }
        let router = axum::Router::new()
            .route("/{account}", post(take))
            .with_state((taken.clone(), Instant::now()));
        let serving = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::error!(%error, "the messaging service has ended");
            }
        });
        let http = reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?;
        let talks: Arc<Vec<Mutex<Talk>>> = Arc::new((0..CUSTOMERS).map(|_| Mutex::default()).collect());
        let mut tasks = vec![serving];
        for customer in 0..CUSTOMERS {
            let line = Line {
                http: http.clone(),
                urls: world.urls.clone(),
                customer,
            };
            tasks.push(tokio::spawn(line.talk(Arc::clone(&talks))));
        }
        Ok(Some(Self {
            taken,
            talks,
            tasks,
            http,
        }))
    }

    /// Nobody says anything more.
    pub fn fall_silent(&self) {
        self.tasks.iter().skip(1).for_each(JoinHandle::abort);
        self.taken.lock().is_well = true;
    }

    /// Once each answer has come or is told not to have, or after a while: what is not as it was said (invariant O).
    pub async fn found(&self, world: &mut World) -> Result<Found> {
        let until = Instant::now() + ALL_WITHIN;
        loop {
            let mut found = Found::default();
            for (customer, talk) in self.talks.iter().enumerate() {
                let talk = talk.lock().clone();
                if !talk.conversation.is_empty() {
                    found.read += (talk.said + talk.answers.len()) as u64;
                    let node = *world.cluster.running().first().context("a node runs")?;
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
            let answer = self
                .http
                .get(format!("{path}&after={from}"))
                .bearer_auth(token())
                .send()
                .await?;
            let page: Value = answer.error_for_status()?.json().await?;
            all.extend(
                page["entries"]
                    .as_array()
                    .context("a page has entries")?
                    .iter()
                    .cloned(),
            );
            after = page["next_after"].as_u64();
        }
        Ok(all)
    }

    fn wrong(&self, customer: usize, talk: &Talk, entries: &[Value]) -> Option<String> {
        let contents = entries.iter().map(|entry| &entry["content"]);
        let theirs = contents
            .clone()
            .filter(|content| content["author"]["role"] == "customer");
        let heard: Vec<_> = theirs.filter_map(|content| content["body"]["text"].as_str()).collect();
        // What was on its way when they fell silent may be there, too.
        let right: Vec<_> = (0..heard.len()).map(|number| number.to_string()).collect();
        if heard.len() < talk.said || heard != right {
            return Some(format!(
                "customer {customer} said 0 to {}, and {heard:?} is there",
                talk.said
            ));
        }
        let told: BTreeMap<Seq, &str> = contents
            .filter_map(|content| Some((content["of"].as_u64()?, content["why"].as_str()?)))
            .collect();
        let account = ACCOUNTS[customer % 2];
        let taken = self.taken.lock();
        let had = taken.texts.get(&(account.to_owned(), format!("P{customer}")));
        let had: Vec<&String> = had.into_iter().flatten().map(|(_, text)| text).collect();
        let lost = talk
            .answers
            .iter()
            .find(|(seq, text)| !had.contains(&text) && !told.contains_key(seq));
        if let Some((seq, text)) = lost {
            return Some(format!(
                "{account}: answer {text} ({seq}) has not come, and nobody was told"
            ));
        }
        let numbers: Vec<usize> = had.iter().filter_map(|text| text.parse().ok()).collect();
        let in_doubt: Vec<usize> = (talk.answers.iter())
            .filter(|(seq, _)| told.get(seq).is_some_and(|why| why.starts_with(IN_DOUBT)))
            .filter_map(|(_, text)| text.parse().ok())
            .collect();
        (!is_once_and_in_order(&numbers, &in_doubt))
            .then(|| format!("{account}: customer {customer} has had {numbers:?}, with {in_doubt:?} in doubt"))
    }
}

/// An answer that the agent was told to be in doubt may come late: the kernel of a node that was cut off still has it, and sends it when the line is
/// back, whoever leads by then. It may not come early, or twice.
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

fn token() -> String {
    token_of(TENANT, KID, protocol::token::Role::Supervisor, SUPERVISOR)
}

/// A customer and who answers them.
struct Line {
    http: reqwest::Client,
    urls: Vec<String>,
    customer: usize,
}

impl Line {
    async fn talk(self, talks: Arc<Vec<Mutex<Talk>>>) {
        let talk = &talks[self.customer];
        for number in 0.. {
            self.tell(number).await;
            if number % 3 == 0 {
                self.tell(number).await;
            }
            talk.lock().said = number + 1;
            if number == 0 {
                talk.lock().conversation = self.conversation().await;
            }
            let conversation = talk.lock().conversation.clone();
            let path = format!("/v1/conversations/{conversation}/messages");
            let body = json!({ "body": { "text": number.to_string() } });
            let key = format!("{}-{}", self.customer + 1, number + 1);
            let sent = self.ask(Method::POST, &path, Some(&body), &key).await;
            if let Some(seq) = sent["seq"].as_u64() {
                talk.lock().answers.push((seq, number.to_string()));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// As services do: until somebody has taken it.
    async fn tell(&self, number: usize) {
        let said = json!({ "id": number, "from": format!("P{}", self.customer), "text": number.to_string() });
        let account = ACCOUNTS[self.customer % 2];
        for url in self.urls.iter().cycle().skip(number % self.urls.len()) {
            let hook = format!("{url}/v1/channels/{TENANT}/{account}");
            let told = self.http.post(hook).header("x-key", "ours").json(&said).send().await;
            if told.is_ok_and(|answer| answer.status().is_success()) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn conversation(&self) -> String {
        let path = format!("/v1/conversations?customer=pigeon:P{}", self.customer);
        loop {
            let found = self.ask(Method::GET, &path, None, "1-1").await;
            if let Some(id) = found["conversations"][0]["conversation"].as_str() {
                return id.to_owned();
            }
        }
    }

    /// The first answer of a node that says that it is done.
    async fn ask(&self, method: Method, path: &str, body: Option<&Value>, key: &str) -> Value {
        for url in self.urls.iter().cycle() {
            let mut request = self.http.request(method.clone(), format!("{url}{path}"));
            request = request.bearer_auth(token()).header("idempotency-key", key);
            if let Some(body) = body {
                request = request.json(body);
            }
            let answer = request.send().await;
            if let Ok(answer) = answer
                && answer.status().is_success()
                && let Ok(said) = answer.json().await
            {
                return said;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Value::Null
    }
}

#[cfg(test)]
mod tests {
    use super::is_once_and_in_order;

    #[test]
    fn only_an_answer_in_doubt_may_be_late_and_none_comes_twice() {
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
