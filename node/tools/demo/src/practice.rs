//! Practice mode, in which a new agent handles scripted customers in the real agent workspace. A session uses a
//! separate tenant, so it does not affect production reports.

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

/// The built-in practice customers. The file also serves as an example in the documentation.
const CUSTOMERS: &str = include_str!("../../../../ops/practice.toml");
/// The sample tenant file. Unless another file is given, practice sessions copy their canned responses, tags and
/// similar resources from it.
const SAMPLE: &str = include_str!("../../../../ops/sample-tenant.toml");
const KID: &str = "practice";
/// The name of the supervisor account that observes a practice session.
const COACH: &str = "the coach";
/// The kinds of resources that a practice session copies from an existing tenant file.
const KINDS: [&str; 4] = [CannedResponse::KIND, Disposition::KIND, Tag::KIND, CustomerField::KIND];

/// The script of a simulated customer. It defines their opening message, their answers to the agent's questions, and
/// which reply or transfer resolves their request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Customer {
    name: String,
    begins: String,
    #[serde(default)]
    tells: Vec<ScriptedAnswer>,
    #[serde(default)]
    wants: Vec<String>,
    belongs_to: Option<String>,
    #[serde(default = "a_minute", deserialize_with = "duration")]
    patience: Duration,
    thanks: String,
}

/// A scripted answer. The customer sends `says` when the agent's message contains one of the `asked` keywords.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptedAnswer {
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
    let ms = ms.ok_or_else(|| serde::de::Error::custom("expected a duration such as 30s, 5m or 1h30m"))?;
    Ok(Duration::from_millis(ms))
}

/// Parses practice customers from TOML text. `None` returns the built-in customers.
///
/// # Errors
///
/// Fails if the text is invalid, defines no customers, or defines a customer with neither `wants` nor `belongs_to`.
pub fn customers(text: Option<&str>) -> Result<Vec<Customer>> {
    let Customers { customer: all } = toml::from_str(text.unwrap_or(CUSTOMERS))?;
    anyhow::ensure!(
        !all.is_empty(),
        "the practice file must define at least one [[customer]]"
    );
    let lost = all.iter().find(|one| one.wants.is_empty() && one.belongs_to.is_none());
    if let Some(lost) = lost {
        anyhow::bail!(
            "practice customer {} has no goal: set `wants` or `belongs_to` in the practice file",
            lost.name
        );
    }
    Ok(all)
}

/// Options for a practice session, in which one agent handles scripted customers.
pub struct PracticeOptions {
    /// The name of the agent who is practicing.
    pub agent: String,
    /// The maximum number of concurrent customers.
    pub at_once: u16,
    /// The scripted customers, in order of arrival.
    pub customers: Vec<Customer>,
    /// The tenant file from which to copy queue names, canned responses, tags, dispositions and contact fields. `None`
    /// uses the demo's sample tenant.
    pub like: Option<TenantFile>,
}

/// A practice session whose tenant has been created. Customers arrive once [`Practice::run`] is called.
pub struct Practice {
    urls: Vec<String>,
    issuer: TokenIssuer,
    wanted: PracticeOptions,
}

/// Builds the tenant file for a practice session. Only the `practice` queue has an agent. The other queues exist so
/// that the trainee can transfer conversations to them.
fn file(options: &PracticeOptions, key: TenantKey) -> Result<TenantFile> {
    let like = match &options.like {
        Some(like) => like.clone(),
        None => TenantFile::parse("ops/sample-tenant.toml", SAMPLE, [])?,
    };
    let elsewhere: BTreeSet<&str> = options
        .customers
        .iter()
        .filter_map(|one| one.belongs_to.as_deref())
        .chain(like.queues.iter().map(|queue| queue.name.as_str()))
        .filter(|name| *name != "practice")
        .collect();
    let quoted = |text: &str| toml::Value::String(text.to_owned()).to_string();
    let mut text = format!(
        "[tenant]\nname = {}\n[[queue]]\nname = \"practice\"\noffer_timeout = \"30s\"\nwrap_up = {{ manual_longest = \"3m\" }}\n",
        quoted(&format!("Practice: {}", options.agent))
    );
    for name in elsewhere {
        text += &format!("[[queue]]\nname = {}\n", quoted(name));
    }
    let agent = |name: &str, more: &str| {
        format!(
            "[[agent]]\nname = {}\nchannels = {{ web_chat = {{ concurrent_max = {} }} }}\n{more}\n",
            quoted(name),
            options.at_once
        )
    };
    text += &agent(&options.agent, "queues = [\"practice\"]");
    text += &agent(COACH, "role = \"supervisor\"");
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
    /// Creates the tenant for a practice session. `admin` is the admin API's URL and key, and `urls` are the nodes'
    /// public API URLs.
    ///
    /// # Errors
    ///
    /// Fails if the options produce an invalid tenant file, or if `load_tenant` cannot apply it.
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
            .context("failed to create the practice tenant")?;
        let issuer = TokenIssuer {
            tenant,
            kid: KID.to_owned(),
            key: SigningKey::Hs256(material),
        };
        Ok(Self { urls, issuer, wanted })
    }

    /// Returns a link that opens the agent workspace with the practicing agent's token.
    ///
    /// # Errors
    ///
    /// Fails if the session has no node URL, or if the token cannot be signed.
    pub fn desk(&self) -> Result<String> {
        let url = self
            .urls
            .first()
            .context("no API URL was given for the practice session")?;
        let token = self.issuer.token(Role::Agent, &self.wanted.agent)?;
        Ok(format!("{}/inbox#token={token}", url.trim_end_matches('/')))
    }

    /// Waits until the agent is available, then runs all scripted customers and returns their outcomes. `report` is
    /// called with each outcome as it occurs.
    ///
    /// # Errors
    ///
    /// Fails if a token cannot be signed or a customer's task panics.
    pub async fn run(self, report: impl Fn(&Outcome)) -> Result<Vec<Outcome>> {
        let coach = self.issuer.token(Role::Supervisor, COACH)?;
        let coach = Arc::new(Coach::new(self.urls.clone(), coach));
        coach.until_somebody_is_there().await;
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
                let coach = Arc::clone(&coach);
                // The first customer arrives almost immediately.
                let pause = Duration::from_secs(if there.is_empty() && all.is_empty() {
                    1
                } else {
                    rand::rng().random_range(5..15)
                });
                there.spawn(async move {
                    sleep(pause).await;
                    customer::simulate(customer, client, events, &coach).await
                });
            }
            let Some(outcome) = there.join_next().await else {
                return Ok(all);
            };
            if let Some(outcome) = outcome? {
                report(&outcome);
                all.push(outcome);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn practice_options(customers: Vec<Customer>) -> PracticeOptions {
        PracticeOptions {
            agent: "Mia \"the quick\"".to_owned(),
            at_once: 2,
            customers,
            like: None,
        }
    }

    #[test]
    fn practice_tenant_copies_resources_and_staffs_one_queue() {
        let key = TenantKey {
            kid: KID.to_owned(),
            algorithm: KeyAlgorithm::Hs256,
            material: random_secret(),
        };
        let file = file(&practice_options(customers(None).unwrap()), key).unwrap();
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
    fn customer_without_a_resolution_is_rejected() {
        let one = "[[customer]]\nname = \"Ann\"\nbegins = \"Hm.\"\nthanks = \"?\"\n";
        assert!(
            customers(Some(one))
                .unwrap_err()
                .to_string()
                .contains("Ann has no goal")
        );
        let one = customers(Some(&format!("{one}wants = [\"yes\"]\npatience = \"5s\""))).unwrap();
        assert_eq!(one[0].patience, Duration::from_secs(5));
    }
}
