//! The node under test, its tenant, and the record of what has been loaded into it.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use local_cluster::{LocalCluster, LocalOptions};
use protocol::token::Role;
use routing::ids::{Millis, TenantId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::api::{Api, Refusal, Response};
use super::text::Transcript;
use crate::access::{self, RAISED_LIMITS};

/// The ID of the node that holds the history. There is only one, so all metrics are per replica.
pub(super) const NODE: u64 = 1;
pub(super) const TENANT: TenantId = TenantId(0x0193_0000_0000_7000_8000_0000_0000_00bf);
/// The number of conversations that an agent handles at once.
pub(super) const CHATS_PER_AGENT: u64 = 3;
/// A queue in which no agent is signed in, for conversations that are not part of the history.
pub(super) const PROBE_QUEUE: &str = "probe";
pub(super) const HOUR_MS: Millis = 3_600_000;
pub(super) const DAY_MS: Millis = 24 * HOUR_MS;

const QUEUES_MAX: u64 = 20;
const SUPERVISOR: &str = "supervisor";
const SECRET: &str = "a secret for measurements only, of more than 32 bytes";
const KID: &str = "bench-1";
const HISTORY_FILE: &str = "history.json";

/// The settings of a [`Site`].
pub(super) struct SiteOptions {
    pub binary: PathBuf,
    pub agents: u64,
    pub seed: u64,
    pub bucket: Option<String>,
}

/// The oldest conversation of a history.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Oldest {
    pub id: String,
    /// A word that occurs in no other conversation.
    pub word: String,
}

/// What a data directory holds. It is saved there, so that a later run can continue.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct History {
    pub agents: u64,
    pub bucket: Option<String>,
    pub conversations: u64,
    pub messages: u64,
    pub text_bytes: u64,
    /// The start of the period in which the conversations began.
    pub from_ms: Millis,
    /// The end of that period.
    pub until_ms: Millis,
    /// The time at which conversations were last added.
    pub filled_at_ms: Millis,
    pub oldest: Option<Oldest>,
}

impl History {
    /// Returns the number of queues. Agent `n` serves queue `n % queues`.
    pub(super) fn queues(&self) -> u64 {
        self.agents.min(QUEUES_MAX)
    }

    pub(super) fn oldest(&self) -> Result<&Oldest> {
        self.oldest.as_ref().context("the history is empty")
    }
}

/// A running node with one large tenant.
pub(super) struct Site {
    pub cluster: LocalCluster,
    pub dir: PathBuf,
    pub api: Api,
    pub admin: Api,
    pub history: History,
    pub seed: u64,
}

impl Site {
    /// Starts the node in `dir`, and creates the tenant unless an earlier run has.
    pub(super) async fn open(options: &SiteOptions, dir: &Path) -> Result<Self> {
        let saved: Option<History> = load(&dir.join(HISTORY_FILE))?;
        if let Some(saved) = &saved {
            ensure!(
                saved.agents == options.agents && saved.bucket == options.bucket,
                "{} was filled with other values of --agents or --bucket",
                dir.display()
            );
        }
        let archive = options.bucket.as_ref().map(|url| format!("[archive]\nurl = {url:?}\n"));
        let cluster = crate::access::start_unthrottled(LocalOptions {
            log: "warn".to_owned(),
            more: format!("{RAISED_LIMITS}{}", archive.unwrap_or_default()),
            ..LocalOptions::new(&options.binary, dir, 1)
        })
        .await?;
        let history = match saved {
            Some(history) => history,
            None => {
                // The margin lets imported conversations end in the past.
                let origin_ms = now_ms() - HOUR_MS;
                let history = History {
                    agents: options.agents,
                    bucket: options.bucket.clone(),
                    from_ms: origin_ms,
                    until_ms: origin_ms,
                    ..History::default()
                };
                let file = dir.join("tenant.toml");
                fs::write(&file, tenant_file(&history))?;
                cluster.load_tenant(&file, TENANT)?;
                save(&dir.join(HISTORY_FILE), &history)?;
                history
            }
        };
        Ok(Self {
            api: Api::new(cluster.api_url(NODE)?)?,
            admin: Api::new(cluster.admin_url(NODE)?)?,
            cluster,
            dir: dir.to_owned(),
            history,
            seed: options.seed,
        })
    }

    pub(super) async fn close(mut self) -> Result<()> {
        self.cluster.stop(NODE).await
    }

    pub(super) fn data_dir(&self, node: u64) -> PathBuf {
        self.dir.join(format!("node-{node}"))
    }

    /// Returns the text of conversation `number`.
    pub(super) fn transcript(&self, number: u64, messages: u64) -> Transcript {
        Transcript::generate(self.seed, number, messages)
    }

    /// Records that conversations have been added.
    pub(super) fn add(&mut self, conversations: u64, messages_each: u64, text_bytes: u64) -> Result<()> {
        self.history.conversations += conversations;
        self.history.messages += conversations * messages_each;
        self.history.text_bytes += text_bytes;
        self.history.filled_at_ms = now_ms();
        save(&self.dir.join(HISTORY_FILE), &self.history)
    }

    /// Sends a GET request to the public API as the supervisor.
    pub(super) async fn get(&self, path: &str) -> Result<Response> {
        self.api.get(path, &supervisor_token()?).await
    }

    /// Sends a GET request to the admin API.
    pub(super) async fn get_admin(&self, path: &str) -> Result<Response> {
        self.admin.get(path, self.cluster.admin_key()).await
    }

    /// Runs the `kaiwa` command against `node`.
    pub(super) async fn kaiwa(&self, node: u64, arguments: &[&str]) -> Result<()> {
        match self.cluster.kaiwa(node, arguments).await {
            Ok(_) => Ok(()),
            Err(error) => Err(Refusal(format!("{error:#}")).into()),
        }
    }
}

pub(super) fn now_ms() -> Millis {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.map_or(0, |time| time.as_millis() as u64)
}

pub(super) fn agent_name(number: u64) -> String {
    format!("agent-{number}")
}

pub(super) fn queue_name(number: u64) -> String {
    format!("queue-{number}")
}

/// Returns the ID of the customer of conversation `number`. Each conversation has a customer of its own.
pub(super) fn customer_id(number: u64) -> String {
    format!("customer-{number}")
}

pub(super) fn token(role: Role, subject: &str) -> Result<String> {
    access::token(TENANT, KID, SECRET, role, subject)
}

pub(super) fn supervisor_token() -> Result<String> {
    token(Role::Supervisor, SUPERVISOR)
}

fn tenant_file(history: &History) -> String {
    let mut file = format!(
        "[tenant]\nname = \"Large operator\"\n\n[[key]]\nkid = {KID:?}\nalgorithm = \"HS256\"\nsecret = {SECRET:?}\n"
    );
    for queue in (0..history.queues()).map(queue_name).chain([PROBE_QUEUE.to_owned()]) {
        let _ = write!(
            file,
            "\n[[queue]]\nname = {queue:?}\nauto_accept = true\n\n\
             [[rule]]\nname = {queue:?}\nwhen = \"attributes.topic == '{queue}'\"\nqueues = [{queue:?}]\n"
        );
    }
    let mut add_agent = |name: &str, role: &str, queue: &str| {
        let _ = write!(
            file,
            "\n[[agent]]\nname = {name:?}\nrole = {role:?}\nqueues = [{queue:?}]\n\
             channels = {{ web_chat = {{ concurrent_max = {CHATS_PER_AGENT} }} }}\n"
        );
    };
    for number in 0..history.agents {
        add_agent(&agent_name(number), "agent", &queue_name(number % history.queues()));
    }
    add_agent(SUPERVISOR, "supervisor", PROBE_QUEUE);
    file
}

/// Reads a JSON file, or returns `None` if it does not exist.
pub(super) fn load<T: DeserializeOwned>(file: &Path) -> Result<Option<T>> {
    let context = || format!("failed to read {}", file.display());
    match fs::read(file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).with_context(context),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(context),
    }
}

pub(super) fn save(file: &Path, value: &impl Serialize) -> Result<()> {
    fs::write(file, serde_json::to_vec_pretty(value)?).with_context(|| format!("failed to write {}", file.display()))
}

/// Removes a directory if it exists.
pub(super) fn remove_directory(dir: &Path) -> Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("failed to remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}
