//! Runs planning jobs on a cluster, through the public API.

use std::time::Duration;

use anyhow::anyhow;
use backon::{ConstantBuilder, Retryable};
use clap::Args;
use planning::LocalDate;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::files::invalid;
use super::progress::{POLL_INTERVAL, Progress};
use crate::cli::admin::{Admin, AdminArgs, KeyArg, read};
use crate::cli::{CliError, print_line};

/// Long enough for an election or the restart of a node.
const RETRIES: ConstantBuilder = ConstantBuilder::new()
    .with_delay(Duration::from_secs(1))
    .with_max_times(30);

// `--url` has no environment variable, so that a file is never uploaded by accident.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster options")]
pub(super) struct RemoteArgs {
    /// URL of a node's public API. The cluster then computes and stores the plan, using the tenant's settings
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Name of the environment variable that contains an API key or a staff token
    #[arg(long, value_name = "NAME", default_value = "KAIWA_TOKEN", requires = "url")]
    token_env: String,
    /// Name of the stored plan
    #[arg(long, value_name = "NAME", requires = "url")]
    name: Option<String>,
}

/// A client of `/v1/workforce`.
pub(super) struct Remote {
    api: Admin,
    plan_name: String,
}

/// The description of a stored plan.
#[derive(Deserialize)]
pub(super) struct StoredPlan {
    pub id: String,
    pub start: LocalDate,
    pub time_zone: String,
}

/// An error or a warning.
#[derive(Deserialize)]
pub(super) struct Explanation {
    pub detail: String,
}

#[derive(Deserialize)]
struct Job {
    summary: StoredPlan,
    status: String,
    percent: u8,
    error: Option<Explanation>,
}

impl RemoteArgs {
    /// Returns a client, or `None` if the command works on files.
    pub(super) fn client(&self) -> Result<Option<Remote>, CliError> {
        let Some(url) = &self.url else { return Ok(None) };
        let token = std::env::var(&self.token_env).ok().filter(|token| !token.is_empty());
        let token = token.ok_or_else(|| invalid(format!("set {} to an API key or a staff token", self.token_env)))?;
        Ok(Some(Remote {
            api: Admin::new(&AdminArgs {
                admin: url.clone(),
                key: KeyArg { key: Some(token) },
            })?,
            plan_name: self.name.clone().unwrap_or_default(),
        }))
    }
}

impl Remote {
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        self.call(Method::GET, path, None).await
    }

    pub(super) async fn post<T: DeserializeOwned>(&self, path: &str, body: &Value) -> Result<T, CliError> {
        self.call(Method::POST, path, Some(body)).await
    }

    async fn call<T: DeserializeOwned>(&self, method: Method, path: &str, body: Option<&Value>) -> Result<T, CliError> {
        let (path, key) = (format!("/v1/workforce/{path}"), format!("{}-1", rand::random::<u64>()));
        let attempt = || self.api.call_as(method.clone(), &path, body, Some(&key));
        let is_temporary = |error: &CliError| match error {
            CliError::Refused(refusal) => matches!(refusal.status, 429 | 502..=504),
            // Each command starts with a POST, so a wrong URL fails at once.
            CliError::Unreachable { .. } => method == Method::GET,
            _ => false,
        };
        read(attempt.retry(RETRIES).when(is_temporary).await?)
    }

    /// Creates a plan in `collection`, prints its ID, and waits for it. Ctrl-C cancels the job.
    pub(super) async fn create<T: DeserializeOwned>(
        &self,
        collection: &str,
        mut request: Value,
    ) -> Result<(StoredPlan, T), CliError> {
        request["name"] = json!(self.plan_name);
        let Job { summary, .. } = self.post(collection, &request).await?;
        let id = &summary.id;
        print_line(id);
        let plan = tokio::select! {
            plan = self.result(collection, id) => plan?,
            Ok(()) = tokio::signal::ctrl_c() => {
                let job: Job = self.post(&format!("jobs/{id}/cancel"), &json!({})).await?;
                return Err(anyhow!("interrupted; job {id} has the status `{}`", job.status).into());
            }
        };
        Ok((summary, plan))
    }

    async fn result<T: DeserializeOwned>(&self, collection: &str, id: &str) -> Result<T, CliError> {
        let mut progress = Progress::default();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let job: Job = self.get(&format!("jobs/{id}")).await?;
            match (job.status.as_str(), job.error) {
                ("queued" | "running", _) => progress.show(&job.status, job.percent),
                ("succeeded", _) => return self.get(&format!("{collection}/{id}")).await,
                (_, Some(error)) => return Err(anyhow!("job {id} failed: {}", error.detail).into()),
                (status, None) => return Err(anyhow!("job {id} was {status}").into()),
            }
        }
    }
}
