//! A REST client that acts as one user and fails over between nodes.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use protocol::token::Role;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use crate::world::{SUPERVISOR, World};

/// Sends a read request, and retries for up to 20 seconds while the node responds with 503. Retries are needed even
/// without faults, because a busy machine can trigger a leader election.
///
/// # Errors
/// Returns an error if the node cannot be reached.
pub(crate) async fn read(request: reqwest::RequestBuilder) -> Result<reqwest::Response> {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let response = request
            .try_clone()
            .context("cannot retry a request with a streaming body")?
            .send()
            .await?;
        if response.status() != StatusCode::SERVICE_UNAVAILABLE || Instant::now() > deadline {
            return Ok(response);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// A REST client that is authenticated as one user and fails over between nodes.
#[derive(Clone)]
pub struct Rest {
    http: reqwest::Client,
    urls: Vec<String>,
    token: String,
}

impl Rest {
    /// Creates a client that authenticates as `subject` with `role`, and tries the nodes at `urls` in order.
    pub fn new(world: &World, urls: Vec<String>, role: Role, subject: &str) -> Self {
        let http = reqwest::Client::builder().timeout(Duration::from_secs(15));
        Self {
            http: http.build().expect("failed to build the HTTP client"),
            urls,
            token: world.token(role, subject),
        }
    }

    /// Creates a client that authenticates as the test tenant's supervisor.
    pub fn supervisor(world: &World, urls: Vec<String>) -> Self {
        Self::new(world, urls, Role::Supervisor, SUPERVISOR)
    }

    /// Sends a request and returns the response's status and body. Network errors and 503 responses are retried on the
    /// next node. A body that is not JSON is returned as a JSON string.
    ///
    /// # Errors
    /// Returns an error if no node is available within 20 seconds, or if the response body cannot be read.
    pub async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<(StatusCode, Value)> {
        let until = Instant::now() + Duration::from_secs(20);
        for url in self.urls.iter().cycle() {
            let mut request = self
                .http
                .request(method.clone(), format!("{url}{path}"))
                .bearer_auth(&self.token);
            if let Some(body) = body {
                request = request.json(body);
            }
            match request.send().await {
                Ok(response) if response.status() != StatusCode::SERVICE_UNAVAILABLE => {
                    let (status, text) = (response.status(), response.text().await?);
                    let body = serde_json::from_str(&text).unwrap_or(Value::String(text));
                    return Ok((status, body));
                }
                _ if Instant::now() < until => tokio::time::sleep(Duration::from_millis(20)).await,
                Ok(response) => anyhow::bail!("{method} {path}: {}", response.text().await?),
                Err(error) => return Err(error).with_context(|| format!("{method} {path}")),
            }
        }
        anyhow::bail!("the REST client has no node URLs")
    }

    /// Sends a GET request and returns the response body.
    ///
    /// # Errors
    /// Returns an error if no node is available or the response status is not 2xx.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let (status, body) = self.call(Method::GET, path, None).await?;
        ensure!(status.is_success(), "GET {path}: {status}: {body}");
        Ok(body)
    }

    /// Sends a POST request with a JSON body and returns the response body.
    ///
    /// # Errors
    /// Returns an error if no node is available or the response status is not 2xx.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let (status, answer) = self.call(Method::POST, path, Some(body)).await?;
        ensure!(status.is_success(), "POST {path}: {status}: {answer}");
        Ok(answer)
    }
}
