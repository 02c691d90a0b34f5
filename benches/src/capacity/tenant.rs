//! Creates and deletes the tenant that receives all of the load.

use std::fmt::Write;

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::json;

use super::Workload;
use super::mix::Operation;
use super::requests::{SUPERVISORS, retry, send, send_json};
use crate::run::fixture::{RunFixture, Tenant};

pub(super) const CHATS_PER_AGENT: usize = 4;

/// Checks the URLs and the key before anything is created.
pub(super) async fn check_access(cluster: &RunFixture) -> Result<()> {
    for url in &cluster.urls {
        let port = url.strip_prefix("http://").and_then(|rest| rest.rsplit_once(':'));
        ensure!(
            port.is_some_and(|(_, port)| port.parse::<u16>().is_ok()),
            "--target {url} must have the form http://HOST:PORT (TLS is not supported)"
        );
        let connected = tokio::net::TcpStream::connect(url.trim_start_matches("http://")).await;
        connected.with_context(|| format!("cannot connect to --target {url}"))?;
    }
    for (node, url) in cluster.admins.iter().enumerate() {
        let listed = send(cluster.admin(node, Method::GET, "/v1/admin/tenants")).await;
        listed.with_context(|| format!("--admin {url} must be a node's admin API, and --key an operator's key"))?;
    }
    Ok(())
}

/// The identity of the test tenant. It is chosen in advance, so that an interrupted creation can be cleaned up.
pub(super) struct TestTenant {
    id: TenantId,
    pub name: String,
}

impl TestTenant {
    pub(super) fn new(prefix: &str) -> Self {
        Self {
            id: TenantId(uuid::Uuid::now_v7().as_u128()),
            name: format!("{prefix}-{:08x}-capacity", rand::random::<u32>()),
        }
    }

    /// Returns the tenant's email address. Its reserved domain (RFC 2606) cannot capture another tenant's email.
    pub(super) fn mailbox(&self) -> String {
        format!("support@t{:x}.invalid", { self.id.0 })
    }

    fn path(&self) -> String {
        format!("/v1/admin/tenants/{}", self.id)
    }

    /// Creates the tenant, and returns it with the ID of its shard.
    pub(super) async fn create(&self, cluster: &RunFixture, workload: &Workload) -> Result<(Tenant, u64)> {
        let file = |secret: &str| self.file(workload.chats, secret);
        let tenant = cluster.create_tenant(0, self.id, &self.name, file, false).await?;
        let path = self.path();
        if workload.mix.share(Operation::Email) > 0.0 {
            let email = json!({ "address": self.mailbox(), "smtp": "smtp://mail.invalid:25" });
            let account = json!({ "channel": "email", "email": email });
            cluster
                .put(0, &format!("{path}/resources/channel/mail"), &account)
                .await?;
        }
        let record = send_json(cluster.admin(0, Method::GET, &path)).await?;
        let shard = record["shard"].as_u64().context("the response has no shard")?;
        Ok((tenant, shard))
    }

    /// Returns the tenant file. Only chats reach agents, so that staffing never limits the load.
    pub(super) fn file(&self, chats: usize, secret: &str) -> String {
        let name = &self.name;
        let mut file = format!(
            r#"
[tenant]
name = {name:?}

[[key]]
kid = {name:?}
algorithm = "HS256"
secret = {secret:?}

[[queue]]
name = "chat"
auto_accept = true
reopen_window = "0s"

[[queue]]
name = "backlog"

[[rule]]
name = "chat"
when = "customer.startsWith('chat-')"
queues = ["chat"]

[fallback]
queues = ["backlog"]
"#
        );
        for (role, count) in [("agent", chats.div_ceil(CHATS_PER_AGENT)), ("supervisor", SUPERVISORS)] {
            for number in 0..count {
                let _ = write!(
                    file,
                    "\n[[agent]]\nname = \"{role}-{number}\"\nrole = \"{role}\"\nqueues = [\"chat\"]\n\
                     channels = {{ web_chat = {{ concurrent_max = {CHATS_PER_AGENT} }} }}\n"
                );
            }
        }
        file
    }

    /// Deletes the tenant if it exists. Each attempt goes to the next node, in case the load has taken one down.
    pub(super) async fn delete(&self, cluster: &RunFixture) -> Result<()> {
        let deleted = retry(|attempt| {
            let request = cluster.admin(attempt % cluster.admins.len(), Method::DELETE, &self.path());
            send(request.query(&[("confirm", self.name.as_str())]))
        })
        .await;
        match deleted {
            Err(failure) if failure.code != "unknown_tenant" => Err(failure.into()),
            _ => Ok(()),
        }
    }
}
