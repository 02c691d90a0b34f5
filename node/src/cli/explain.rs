//! `kaiwa explain`: prints why a conversation was routed to an agent, or why it is still waiting.

use clap::Args;
use reqwest::Method;
use routing::ids::{AgentId, ConversationId, TenantId};
use serde::Deserialize;

use super::admin::{Admin, AdminArgs, read};
use super::{CliError, print_json, print_line, tenant};

#[derive(Debug, Args)]
pub(super) struct ExplainArgs {
    /// Conversation ID (`conv_…`)
    #[arg(value_name = "CONVERSATION")]
    conversation: ConversationId,
    /// Explain why this agent did not get the conversation. Takes an agent name or ID (`agt_…`)
    #[arg(long, value_name = "AGENT")]
    agent: Option<String>,
    /// Name or ID (`ten_…`) of the conversation's tenant. By default, all tenants are searched
    #[arg(long, value_name = "TENANT")]
    tenant: Option<String>,
    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The fields of a routing explanation that the command prints.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ExplainResponse {
    summary: String,
    sentences: Vec<String>,
    position: Option<u64>,
    removed: Vec<Removed>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Removed {
    predicate: String,
    agents: u32,
}

pub(super) async fn run(args: &ExplainArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let tenant = find(&admin, args).await?;
    let mut path = format!(
        "/v1/admin/tenants/{tenant}/conversations/{}/explanation",
        args.conversation
    );
    if let Some(agent) = &args.agent {
        let agent = agent_named(&admin, tenant, agent).await?;
        path.push_str(&format!("?agent={agent}"));
    }
    let answer = admin.call_until_done(Method::GET, &path, None).await?;
    if args.json {
        return print_json(&answer);
    }
    print_line(&render(&read(answer)?, args.agent.is_some()));
    Ok(())
}

/// Returns the tenant given by `--tenant`, or else searches all tenants for the conversation.
async fn find(admin: &Admin, args: &ExplainArgs) -> Result<TenantId, CliError> {
    if let Some(wanted) = &args.tenant {
        return Ok(tenant::named(admin, wanted).await?.id);
    }
    for row in tenant::tenants(admin).await? {
        let path = format!("/v1/admin/tenants/{}/conversations/{}", row.id, args.conversation);
        match admin.call_until_done(Method::GET, &path, None).await {
            Ok(_) => return Ok(row.id),
            Err(CliError::Refused(refusal)) if refusal.code() == "unknown_conversation" => {}
            Err(error) => return Err(error),
        }
    }
    Err(CliError::Usage(format!(
        "conversation {} was not found in any tenant",
        args.conversation
    )))
}

async fn agent_named(admin: &Admin, tenant: TenantId, wanted: &str) -> Result<AgentId, CliError> {
    if let Ok(id) = wanted.parse() {
        return Ok(id);
    }
    let agents = tenant::existing(admin, tenant).await?.agents;
    agents
        .get(wanted)
        .copied()
        .ok_or_else(|| CliError::Usage(format!("agent {wanted:?} was not found in the tenant")))
}

/// Formats a routing explanation as text, using the server's `sentences` if there are any. Otherwise, it lists the
/// summary, the queue position and the filters that excluded agents.
///
/// Set `about_one` if the explanation concerns a single agent. The number of agents that each filter excluded is then
/// omitted.
pub(super) fn render(answer: &ExplainResponse, about_one: bool) -> String {
    let mut lines = if answer.sentences.is_empty() {
        vec![answer.summary.clone()]
    } else {
        answer.sentences.clone()
    };
    if answer.sentences.is_empty() {
        if let Some(position) = answer.position {
            lines.push(format!("queue position: {position}"));
        }
        for Removed { predicate, agents } in &answer.removed {
            lines.push(match about_one {
                true => format!("  {predicate}"),
                false => format!("  {predicate}: excludes {agents} agent(s)"),
            });
        }
    }
    lines.join("\n")
}
