//! The HTTP client for OpenSearch's REST API.

use std::error::Error;
use std::time::Duration;

use reqwest::{Certificate, Method, RequestBuilder, StatusCode, redirect};
use runtime::config::Secret;
use runtime::config::search::SearchSettings;
use serde_json::Value;

use crate::error::SearchError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout of requests whose duration grows with the index.
pub(super) const MAINTENANCE_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) struct Client {
    http: reqwest::Client,
    url: String,
    credentials: Option<(String, Secret)>,
}

impl Client {
    pub(super) fn new(settings: &SearchSettings) -> Result<Self, SearchError> {
        let url = settings.opensearch_url.as_deref();
        let url = url.ok_or_else(|| SearchError::unavailable("`search.opensearch_url` is not set"))?;
        let mut builder = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(Duration::from_millis(settings.timeout_ms))
            .redirect(redirect::Policy::none())
            .no_proxy();
        if let Some(path) = &settings.ca_file {
            let invalid = |cause: &str| SearchError::Unavailable(format!("failed to read {}: {cause}", path.display()));
            let pem = std::fs::read(path).map_err(|error| invalid(&error.to_string()))?;
            let certificates = Certificate::from_pem_bundle(&pem).map_err(|error| invalid(&error.to_string()))?;
            if certificates.is_empty() {
                return Err(invalid("it contains no certificate"));
            }
            builder = builder.tls_built_in_root_certs(false);
            for certificate in certificates {
                builder = builder.add_root_certificate(certificate);
            }
        }
        Ok(Self {
            http: builder.build().map_err(transport_error)?,
            url: url.trim_end_matches('/').to_owned(),
            credentials: settings.username.clone().zip(settings.password.clone()),
        })
    }

    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}/{path}", self.url));
        match &self.credentials {
            Some((username, password)) => request.basic_auth(username, Some(&password.0)),
            None => request,
        }
    }

    /// Sends a request without a body.
    pub(super) async fn call(&self, method: Method, path: &str) -> Result<Value, SearchError> {
        send(self.request(method, path)).await
    }
}

/// Sends a request and returns the body of a successful response.
pub(super) async fn send(request: RequestBuilder) -> Result<Value, SearchError> {
    receive(request).await?.parse()
}

/// Sends a request and returns its response, whatever the status.
pub(super) async fn receive(request: RequestBuilder) -> Result<RawResponse, SearchError> {
    let response = request.send().await.map_err(transport_error)?;
    let status = response.status();
    let body = response.bytes().await.map_err(transport_error)?.into();
    Ok(RawResponse { status, body })
}

pub(super) struct RawResponse {
    status: StatusCode,
    body: Vec<u8>,
}

impl RawResponse {
    /// Returns the body of a successful response.
    pub(super) fn parse(self) -> Result<Value, SearchError> {
        let Self { status, body } = self;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        if body["error"].is_object() {
            return Err(classify(&body["error"]));
        }
        // A missing document has the status 404. Any other 404 may come from a proxy, and must not cause a rebuild.
        if !status.is_success() && body["found"] != false {
            return Err(SearchError::Unavailable(format!("OpenSearch responded with {status}")));
        }
        if body["timed_out"] == true {
            return Err(SearchError::unavailable("OpenSearch timed out"));
        }
        if !body.is_object() {
            return Err(malformed());
        }
        Ok(body)
    }
}

/// Converts an error object. Only its type is kept, because its reason can quote customers' text.
pub(super) fn classify(error: &Value) -> SearchError {
    let kind = error["type"].as_str().unwrap_or("an unknown error");
    let details = error.to_string();
    if kind == "index_not_found_exception" {
        SearchError::Missing
    } else if kind == "search_phase_execution_exception" && details.contains("maxClauseCount") {
        SearchError::TooBroad
    } else {
        let cause = error["root_cause"][0]["type"].as_str().unwrap_or(kind);
        SearchError::Unavailable(format!("OpenSearch reported {cause}"))
    }
}

pub(super) fn malformed() -> SearchError {
    SearchError::unavailable("OpenSearch sent an unexpected response")
}

fn transport_error(error: reqwest::Error) -> SearchError {
    let error = error.without_url();
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    SearchError::Unavailable(format!("the request to OpenSearch failed: {cause}"))
}
