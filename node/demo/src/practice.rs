//! A new agent practises: at the real desk, with simulated customers, on a tenant of their own. Nothing of it is in anybody's figures.

mod customer;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use client::Client;
use policy::resources::{CannedResponse, CustomerField, Disposition, Resource, Tag};
use policy::tenant_file::TenantFile;
use protocol::token::{KeyAlgorithm, Role, SigningKey, TenantKey};
use rand::Rng;
use runtime::secrets::random_secret;
use serde::Deserialize;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::customer::Coach;
pub use self::customer::Outcome;
use crate::TenantLoader;
use crate::token_issuer::TokenIssuer;

/// Customers to practise with; the file is an example for people, too.
const CUSTOMERS: &str = include_str!("../../../ops/practice.toml");
/// A tenant whose canned answers, tags and so on there are, unless another is named.
const SAMPLE: &str = include_str!("../../../ops/demo-tenant.toml");
const KID: &str = "practice";
/// Sees what becomes of the customers.
const COACH: &str = "the coach";
/// What of another tenant is there, too.
const KINDS: [&str; 4] = [CannedResponse::KIND, Disposition::KIND, Tag::KIND, CustomerField::KIND];

/// What somebody comes with.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Customer {
    name: String,
    begins: String,
    #[serde(default)]
    tells: Vec<Tells>,
    #[serde(default)]
    wants: Vec<String>,
    belongs_to: Option<String>,
    #[serde(default = "a_minute", deserialize_with = "duration")]
    patience: Duration,
    thanks: String,
}

/// What somebody says when they are asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tells {
    asked: Vec<String>,
    says: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Customers {
    customer: Vec<Customer>,
}

fn a_minute() -> Duration {
    Duration::from_secs(60)
}

fn duration<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(from)?;
    let ms = policy::toml_input::duration_ms(&text);
    let ms = ms.ok_or_else(|| serde::de::Error::custom("a duration is written like 30s, 5m or 1h30m"))?;
    Ok(Duration::from_millis(ms))
}

/// Customers of a file; without one those that come with the program.
pub fn customers(text: Option<&str>) -> Result<Vec<Customer>> {
    let Customers { customer: all } = toml::from_str(text.unwrap_or(CUSTOMERS))?;
    anyhow::ensure!(!all.is_empty(), "there is no [[customer]]");
    let lost = all.iter().find(|one| one.wants.is_empty() && one.belongs_to.is_none());
    if let Some(lost) = lost {
        anyhow::bail!("nothing helps {}: they need `wants` or `belongs_to`", lost.name);
    }
    Ok(all)
}

/// Who practises, and with whom.
pub struct PracticeOptions {
    /// The agent's name.
    pub agent: String,
    /// Customers at the same time.
    pub at_once: u16,
    /// Who comes, in this order.
    pub customers: Vec<Customer>,
    /// The tenant whose canned answers, tags, ways to end and fields of customers there are.
    pub like: Option<TenantFile>,
}

/// Everything is there, and nobody has come yet.
pub struct Practice {
    urls: Vec<String>,
    issuer: TokenIssuer,
    wanted: PracticeOptions,
}

/// The tenant of a practice. Only the agent's own queue is served: whom they move is gone.
fn file(wanted: &PracticeOptions, key: TenantKey) -> Result<TenantFile> {
    let like = match &wanted.like {
        Some(like) => like.clone(),
        None => TenantFile::parse("ops/demo-tenant.toml", SAMPLE, [])?,
    };
    let elsewhere: BTreeSet<&str> = wanted
        .customers
        .iter()
        .filter_map(|one| one.belongs_to.as_deref())
        .chain(like.queues.iter().map(|queue| queue.name.as_str()))
        .filter(|name| *name != "practice")
        .collect();
    let quoted = |text: &str| toml::Value::String(text.to_owned()).to_string();
    let mut text = format!(
        "[tenant]\nname = {}\n[[queue]]\nname = \"practice\"\noffer_timeout = \"30s\"\nwrap_up = {{ manual_longest = \"3m\" }}\n",
        quoted(&format!("Practice: {}", wanted.agent))
    );
    for name in elsewhere {
        text += &format!("[[queue]]\nname = {}\n", quoted(name));
    }
    let agent = |name: &str, more: &str| {
        format!(
            "[[agent]]\nname = {}\nchannels = {{ web_chat = {{ concurrent_max = {} }} }}\n{more}\n",
            quoted(name),
            wanted.at_once
        )
    };
    text += &agent(&wanted.agent, "queues = [\"practice\"]");
    text += &agent(COACH, "supervisor = true");
    text += "[fallback]\nqueues = [\"practice\"]\n";
    let mut file = TenantFile::parse("practice", &text, [])?;
    let resources = like.resources.into_iter();
    file.resources = resources
        .filter(|written| KINDS.contains(&written.resource.kind.as_str()))
        .collect();
    file.keys = vec![key];
    Ok(file)
}

impl Practice {
    /// Makes the tenant. `urls`: where the nodes' API is reached.
    pub async fn prepare(
        load_tenant: TenantLoader,
        admin: (&str, &str),
        urls: Vec<String>,
        wanted: PracticeOptions,
    ) -> Result<Self> {
        let material = random_secret();
        let key = TenantKey {
            kid: KID.to_owned(),
            algorithm: KeyAlgorithm::Hs256,
            material: material.clone(),
        };
        let file = file(&wanted, key)?;
        let tenant = load_tenant(admin.0.to_owned(), admin.1.to_owned(), file)
            .await
            .context("the tenant for the practice was not made")?;
        let issuer = TokenIssuer {
            tenant,
            kid: KID.to_owned(),
            key: SigningKey::Hs256(material),
        };
        Ok(Self { urls, issuer, wanted })
    }

    /// The agent's desk, signed in.
    pub fn desk(&self) -> Result<String> {
        let url = self.urls.first().context("no node is known")?;
        let token = self.issuer.token(Role::Agent, &self.wanted.agent)?;
        Ok(format!("{}/workspace#token={token}", url.trim_end_matches('/')))
    }

    /// Lets customers come as soon as the agent is available, until all have gone. `tell` hears how it went for each.
    pub async fn run(self, tell: impl Fn(&Outcome)) -> Result<Vec<Outcome>> {
        let coach = self.issuer.token(Role::Supervisor, COACH)?;
        let told = Arc::new(Coach::new(self.urls.clone(), coach));
        told.until_somebody_is_there().await;
        let (mut waiting, mut there, mut all) = (VecDeque::from(self.wanted.customers), JoinSet::new(), Vec::new());
        loop {
            while there.len() < usize::from(self.wanted.at_once)
                && let Some(customer) = waiting.pop_front()
            {
                let number = rand::rng().random_range(100..1_000);
                let token = self
                    .issuer
                    .token(Role::Customer, &format!("{} {number}", customer.name))?;
                let (client, events) = Client::connect(self.urls.clone(), token, rand::rng().random_range(1..1 << 53));
                let told = Arc::clone(&told);
                // The first comes at once.
                let pause = Duration::from_secs(if there.is_empty() && all.is_empty() {
                    1
                } else {
                    rand::rng().random_range(5..15)
                });
                there.spawn(async move {
                    sleep(pause).await;
                    customer::come(customer, client, events, &told).await
                });
            }
            let Some(outcome) = there.join_next().await else {
                return Ok(all);
            };
            if let Some(outcome) = outcome? {
                tell(&outcome);
                all.push(outcome);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(customers: Vec<Customer>) -> PracticeOptions {
        PracticeOptions {
            agent: "Mia \"the quick\"".to_owned(),
            at_once: 2,
            customers,
            like: None,
        }
    }

    #[test]
    fn the_practice_has_what_the_shop_has_and_one_queue_that_is_served() {
        let key = TenantKey {
            kid: KID.to_owned(),
            algorithm: KeyAlgorithm::Hs256,
            material: random_secret(),
        };
        let file = file(&wanted(customers(None).unwrap()), key).unwrap();
        let served = |name: &str| {
            let place = file.queues.iter().position(|queue| queue.name == name).unwrap() as u128 + 1;
            file.agents
                .iter()
                .any(|agent| agent.queues.keys().any(|queue| queue.0 == place))
        };
        assert!(served("practice") && !served("billing"));
        let kinds: BTreeSet<&str> = file.resources.iter().map(|one| one.resource.kind.as_str()).collect();
        assert!(
            kinds.contains("canned_response") && !kinds.contains("widget"),
            "{kinds:?}"
        );
    }

    #[test]
    fn whom_nothing_helps_is_a_mistake() {
        let one = "[[customer]]\nname = \"Ann\"\nbegins = \"Hm.\"\nthanks = \"?\"\n";
        assert!(
            customers(Some(one))
                .unwrap_err()
                .to_string()
                .contains("nothing helps Ann")
        );
        let one = customers(Some(&format!("{one}wants = [\"yes\"]\npatience = \"5s\""))).unwrap();
        assert_eq!(one[0].patience, Duration::from_secs(5));
    }
}
