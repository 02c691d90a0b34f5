//! The accounts of the person who runs the demo, one for each role that they can try.

use anyhow::{Context, Result};
use axum::http::{HeaderValue, header};
use local_cluster::LocalCluster;
use reqwest::Method;
use routing::settings::roles::{OWNER, SHARED_INBOX_AGENT, SUPERVISOR};
use serde_json::json;

use crate::fixture::Fixture;

/// The address of the owner's account, in which the demo opens.
pub(super) const EMAIL: &str = "alex@hanas-tea.example";

/// The role and email address of each account.
const ACCOUNTS: [(&str, &str); 3] = [
    (OWNER, EMAIL),
    (SUPERVISOR, "sam@hanas-tea.example"),
    (SHARED_INBOX_AGENT, "jo@hanas-tea.example"),
];

/// Creates the accounts that do not exist. Returns whether the owner's was created, which happens in the demo's first
/// run.
pub(super) async fn ensure(fixture: &Fixture, cluster: &LocalCluster) -> Result<bool> {
    let mut is_first_run = false;
    for (role, email) in ACCOUNTS {
        is_first_run |= create(fixture, cluster, role, email).await? && role == OWNER;
    }
    Ok(is_first_run)
}

async fn create(fixture: &Fixture, cluster: &LocalCluster, role: &str, email: &str) -> Result<bool> {
    let path = format!("/v1/admin/tenants/{}/invitations", fixture.issuer.tenant);
    let person = json!({"agent": fixture.personas.accounts.get(role), "email": email});
    let invitation = match cluster.admin(1, Method::POST, &path, Some(&person)).await {
        Err(error) if error.to_string().contains("already_exists") => return Ok(false),
        result => result?,
    };
    let link = invitation["url"]
        .as_str()
        .and_then(|url| url.split_once("#invitation="));
    let acceptance = json!({"token": link.context("the invitation has no link")?.1, "password": fixture.password});
    let request = fixture.http.post(format!("{}/v1/invitations/accept", fixture.url));
    request.json(&acceptance).send().await?.error_for_status()?;
    Ok(true)
}

/// Starts a session of the account that has `role`, and returns its `Set-Cookie` header. Returns `None` if that fails,
/// for example because the user has changed the password.
pub(super) async fn sign_in(fixture: &Fixture, role: &str) -> Option<HeaderValue> {
    let (_, email) = ACCOUNTS.into_iter().find(|(own, _)| *own == role)?;
    let credentials = json!({"workspace": fixture.issuer.tenant, "email": email, "password": fixture.password});
    let request = fixture.http.post(format!("{}/v1/login/password", fixture.url));
    let response = request.json(&credentials).send().await.ok()?;
    response.headers().get(header::SET_COOKIE).cloned()
}
