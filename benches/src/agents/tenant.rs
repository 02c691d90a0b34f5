//! The tenant's settings and history.

use std::fmt::Write;
use std::net::SocketAddr;
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::attribute::Attribute;
use protocol::import::{
    self, ImportAuthor, ImportContact, ImportConversation, ImportMessage, ImportReport, ImportStatus,
};
use protocol::token::unix_now_s;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use routing::ids::{Millis, TenantId};

use super::chat::MESSAGES;
use super::plan::{CHATS_PER_AGENT, TeamPlan};
use crate::capacity::requests::{retry, send};
use crate::modes::history::text::{Transcript, is_customer_turn};
use crate::run::fixture::RunFixture;

pub(super) const NAME: &str = "agents";
const SETTINGS: &str = include_str!("tenant.toml");
const LINES_PER_REQUEST: u64 = 200;
const IMPORTS_AT_ONCE: usize = 3;
/// The imported conversations start within a day that ended an hour ago.
const HISTORY_SPAN_MS: Millis = 24 * 3_600_000;
const HISTORY_AGE_MS: Millis = 25 * 3_600_000;
const HISTORY_GAP_MS: Millis = 36_000;

/// Returns the tenant file. `secret` signs its tokens, and `webhook` receives its events.
pub(super) fn file(teams: &[TeamPlan], secret: &str, webhook: SocketAddr) -> String {
    let mut file = SETTINGS
        .replace("{secret}", secret)
        .replace("{webhook}", &webhook.to_string());
    for team in teams {
        let name = team.name();
        let _ = write!(
            file,
            r#"
[[queue]]
name = "{name}"

[[team]]
name = "{name}"
queues = ["{name}"]

[[rule]]
name = "{name}"
conditions.all = [{{ field = "attribute.topic", operator = "is", values = ["{name}"] }}]
queues = ["{name}"]
"#
        );
        for agent in &team.agents {
            let _ = write!(
                file,
                "\n[[agent]]\nname = \"{agent}\"\nteams = [\"{name}\"]\nqueues = [\"{name}\"]\n\
                 channels = {{ web_chat = {{ concurrent_max = {CHATS_PER_AGENT} }} }}\n"
            );
        }
        for supervisor in &team.supervisors {
            let teams = Vec::from_iter(supervisor.is_limited.then_some(&name));
            let _ = write!(
                file,
                "\n[[agent]]\nname = \"{}\"\nrole = \"supervisor\"\nteams = {teams:?}\nqueues = []\n",
                supervisor.name
            );
        }
    }
    file
}

/// The closed conversations that a tenant has before the run.
pub(super) struct History<'a> {
    pub teams: &'a [TeamPlan],
    pub conversations: u64,
    pub seed: u64,
}

impl History<'_> {
    /// Imports the conversations.
    ///
    /// # Errors
    ///
    /// Fails if a node refuses one.
    pub(super) async fn import(&self, cluster: &RunFixture, tenant: TenantId) -> Result<()> {
        let firsts = stream::iter((0..self.conversations).step_by(LINES_PER_REQUEST as usize));
        firsts
            .map(|first| {
                self.send(
                    cluster,
                    tenant,
                    first..self.conversations.min(first + LINES_PER_REQUEST),
                )
            })
            .buffer_unordered(IMPORTS_AT_ONCE)
            .try_collect()
            .await
            .context("failed to import the history")
    }

    async fn send(&self, cluster: &RunFixture, tenant: TenantId, numbers: Range<u64>) -> Result<()> {
        let lines: Vec<ImportConversation> = numbers.map(|number| self.conversation(number)).collect();
        let body = import::to_ndjson(&lines);
        let response = retry(|_| {
            let request = cluster.admin(0, Method::POST, &import::path(tenant));
            send(request.header(CONTENT_TYPE, import::MEDIA_TYPE).body(body.clone()))
        });
        let report: ImportReport = serde_json::from_slice(&response.await?)?;
        for result in report.results {
            ensure!(
                matches!(result.status, ImportStatus::Imported | ImportStatus::Exists),
                "{result:?}"
            );
        }
        Ok(())
    }

    fn conversation(&self, number: u64) -> ImportConversation {
        let transcript = Transcript::generate(self.seed, number, MESSAGES as u64);
        let team = &self.teams[number as usize % self.teams.len()];
        let agent = &team.agents[number as usize / self.teams.len() % team.agents.len()];
        let started_at_ms = unix_now_s() * 1_000 - HISTORY_AGE_MS + HISTORY_SPAN_MS * number / self.conversations;
        let message = |(turn, text): (u64, String)| ImportMessage {
            author: if is_customer_turn(turn) {
                ImportAuthor::Customer
            } else {
                ImportAuthor::Agent
            },
            at_ms: started_at_ms + turn * HISTORY_GAP_MS,
            text,
            ..ImportMessage::default()
        };
        ImportConversation {
            external_id: format!("history-{number}"),
            contact: ImportContact {
                id: format!("customer-{number}"),
                fields: [("name".to_owned(), Attribute::Text(transcript.name))].into(),
            },
            queue: Some(team.name()),
            agent: Some(agent.clone()),
            started_at_ms,
            closed_at_ms: Some(started_at_ms + MESSAGES as u64 * HISTORY_GAP_MS),
            resolved: Some(true),
            messages: (0..).zip(transcript.messages).map(message).collect(),
            ..ImportConversation::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use policy::tenant_file::{Existing, TenantFile};

    use super::*;
    use crate::agents::plan::teams;

    #[test]
    fn the_tenant_file_is_valid() {
        let secret = "3f9c1d7e5a2b8c4f6e0d9a7b5c3e1f8a2d4c6b0e";
        let text = file(&teams(200, 0), secret, ([127, 0, 0, 1], 9).into());
        let file = TenantFile::parse(NAME, &text, []).unwrap();
        let plan = file.plan(&Existing::default()).unwrap();
        let count = |kind: &str| plan.resources.iter().filter(|(id, _)| id.kind == kind).count();
        assert_eq!((plan.policy.queues.len(), plan.agents.len()), (2, 210));
        assert_eq!((count("team"), count("automation_rule"), count("webhook")), (2, 10, 1));
    }
}
