//! The requests of an import. All are idempotent, and are retried while the cluster is unavailable.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::import::{ImportReport, MEDIA_TYPE};
use reqwest::Method;
use routing::ids::TenantId;
use serde::Deserialize;
use serde_json::Value;

use crate::cli::CliError;
use crate::cli::admin::{Admin, AdminArgs, read};
use crate::cli::tenant::named;

const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The names of queues or agents, by ID.
pub(super) type Names = BTreeMap<String, String>;

#[derive(Deserialize)]
pub(super) struct Account {
    pub agent: String,
    pub email: Option<String>,
}

/// A client for one tenant. Paths are relative to the tenant's.
pub(super) struct Client {
    admin: Admin,
    pub tenant: TenantId,
    pub dry_run: bool,
}

impl Client {
    pub(super) async fn connect(args: &AdminArgs, tenant: &str, dry_run: bool) -> Result<Self, CliError> {
        let admin = Admin::new(args)?;
        let tenant = named(&admin, tenant).await?.id;
        Ok(Self { admin, tenant, dry_run })
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, CliError> {
        let path = format!("/v1/admin/tenants/{}/{path}", self.tenant);
        retry(|| self.admin.call(Method::GET, &path, None)).await
    }

    pub(super) async fn post(&self, path: &str, media_type: &str, body: &[u8]) -> Result<Value, CliError> {
        let path = format!("/v1/admin/tenants/{}/{path}", self.tenant);
        retry(|| self.admin.post(&path, media_type, body.to_vec())).await
    }

    /// Sends lines to the route for `companies`, `contacts` or `conversations`.
    pub(super) async fn import(&self, route: &str, body: &[u8], dry_run: bool) -> Result<ImportReport, CliError> {
        if body.is_empty() {
            return Ok(ImportReport::default());
        }
        read(
            self.post(&format!("import/{route}?dry_run={dry_run}"), MEDIA_TYPE, body)
                .await?,
        )
    }

    /// Lists the `queues` or the `agents`.
    pub(super) async fn names(&self, list: &str) -> Result<Names, CliError> {
        let (mut names, mut path) = (Names::new(), list.to_owned());
        loop {
            let mut page = self.get(&path).await?;
            for mut row in read::<Vec<Value>>(page[list].take())? {
                names.insert(read(row["id"].take())?, read(row["settings"]["name"].take())?);
            }
            match page["next_cursor"].as_str() {
                Some(cursor) => path = format!("{list}?cursor={cursor}"),
                None => return Ok(names),
            }
        }
    }

    /// Returns a name for the tenant's history, which changes when a restore or a promotion loses writes. Returns `None`
    /// if the key may not read the event feed.
    pub(super) async fn timeline(&self) -> Result<Option<String>, CliError> {
        let cursor: String = match self.get("feed?after=latest&limit=1").await {
            Err(CliError::Refused(refusal)) if refusal.status == 403 => return Ok(None),
            page => read(page?["next"].take())?,
        };
        Ok(cursor.split_once('-').map(|(timeline, _)| timeline.to_owned()))
    }

    pub(super) async fn accounts(&self) -> Result<Vec<Account>, CliError> {
        read(self.get("accounts").await?["accounts"].take())
    }
}

async fn retry<F: Future<Output = Result<Value, CliError>>>(send: impl Fn() -> F) -> Result<Value, CliError> {
    let started = Instant::now();
    loop {
        let result = send().await;
        let is_temporary = match &result {
            Err(CliError::Refused(refusal)) => matches!(refusal.status, 429 | 502..=504),
            other => matches!(other, Err(CliError::Unreachable { .. })),
        };
        if !is_temporary || started.elapsed() > RETRY_TIMEOUT {
            return result;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
