//! The account of the person who runs the demo.

use anyhow::{Context, Result};
use axum::http::{HeaderValue, header};
use local_cluster::LocalCluster;
use reqwest::Method;
use serde_json::json;

use crate::fixture::Fixture;

pub(super) const EMAIL: &str = "alex@hanas-tea.example";

/// Creates the account unless it exists. Returns whether it was created, which happens in the demo's first run.
pub(super) async fn ensure(fixture: &Fixture, cluster: &LocalCluster) -> Result<bool> {
    let path = format!("/v1/admin/tenants/{}/invitations", fixture.issuer.tenant);
    let person = json!({"agent": fixture.personas.agents.get(&fixture.personas.yours), "email": EMAIL});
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

/// Starts a session and returns its `Set-Cookie` header. Returns `None` if that fails, for example because the user has
/// changed the password.
pub(super) async fn sign_in(fixture: &Fixture) -> Option<HeaderValue> {
    let credentials = json!({"workspace": fixture.issuer.tenant, "email": EMAIL, "password": fixture.password});
    let request = fixture.http.post(format!("{}/v1/login/password", fixture.url));
    let response = request.json(&credentials).send().await.ok()?;
    response.headers().get(header::SET_COOKIE).cloned()
}
