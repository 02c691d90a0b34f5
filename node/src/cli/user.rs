//! `kaiwa user`: invites people and recovers their accounts, as the cluster's operator.

use clap::{Args, Subcommand};
use reqwest::Method;
use routing::ids::{AgentId, TenantId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, read};
use super::tenant::{existing, named};
use super::{CliError, block_on, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum UserCommand {
    /// Invite a person to a tenant, and print a link that works once within 7 days
    Invite {
        #[command(flatten)]
        user: UserArgs,
        /// Email address with which the person will sign in
        #[arg(long, value_name = "ADDRESS")]
        email: String,
        /// Role to give the person. A new agent gets the workspace's default role, and an existing agent keeps their role
        #[arg(long)]
        role: Option<String>,
    },
    /// Print a password reset link that works once within 1 hour
    ResetPassword {
        #[command(flatten)]
        user: UserArgs,
        /// Also remove the person's authenticator app, recovery codes and passkeys, and end their sessions
        #[arg(long)]
        second_factors: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct UserArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(value_name = "TENANT")]
    tenant: String,
    /// Agent name or ID (`agt_…`)
    #[arg(value_name = "AGENT")]
    agent: String,
    /// Also send the link by email, through the node's mail server
    #[arg(long)]
    send_email: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Deserialize)]
struct Link {
    url: String,
    email_error: Option<String>,
}

pub(super) fn run(command: UserCommand) -> Result<(), CliError> {
    let answer = match command {
        UserCommand::Invite { user, email, role } => block_on(invite(&user, &email, role))??,
        UserCommand::ResetPassword { user, second_factors } => block_on(reset_password(&user, second_factors))??,
    };
    let link: Link = read(answer)?;
    print_line(&link.url);
    match link.email_error {
        Some(why) => Err(anyhow::anyhow!("the link is valid, but it was not emailed: {why}").into()),
        None => Ok(()),
    }
}

/// Returns the tenant that the arguments name, and the agent if it exists.
async fn find(admin: &Admin, user: &UserArgs) -> Result<(TenantId, Option<AgentId>), CliError> {
    let tenant = named(admin, &user.tenant).await?.id;
    let agents = existing(admin, tenant).await?.agents;
    let agent = user
        .agent
        .parse::<AgentId>()
        .ok()
        .or_else(|| agents.get(&user.agent).copied());
    Ok((tenant, agent))
}

async fn invite(user: &UserArgs, email: &str, role: Option<String>) -> Result<Value, CliError> {
    let admin = Admin::new(&user.admin)?;
    let (tenant, agent) = find(&admin, user).await?;
    let mut body = json!({"email": email, "role": role, "send_email": user.send_email});
    match agent {
        Some(agent) => body["agent"] = json!(agent),
        None => body["name"] = json!(user.agent),
    }
    admin
        .call(
            Method::POST,
            &format!("/v1/admin/tenants/{tenant}/invitations"),
            Some(&body),
        )
        .await
}

async fn reset_password(user: &UserArgs, second_factors: bool) -> Result<Value, CliError> {
    let admin = Admin::new(&user.admin)?;
    let (tenant, agent) = find(&admin, user).await?;
    let agent = agent.ok_or_else(|| CliError::Usage(format!("agent `{}` was not found", user.agent)))?;
    let path = format!("/v1/admin/tenants/{tenant}/agents/{agent}");
    if second_factors {
        admin
            .call(Method::DELETE, &format!("{path}/second-factors"), None)
            .await?;
    }
    let body = json!({"send_email": user.send_email});
    admin
        .call(Method::POST, &format!("{path}/password-reset"), Some(&body))
        .await
}
