//! Sends the requests to an identity provider through the egress client.

use std::pin::Pin;
use std::time::Duration;

use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_MAX_BYTES: usize = 256 << 10;

/// An HTTP client for one identity provider.
pub(super) struct HttpClient {
    egress: Egress,
    requires_https: bool,
}

impl HttpClient {
    pub(super) fn new(egress: &Egress, issuer: &str) -> Self {
        Self {
            egress: egress.clone(),
            requires_https: issuer.starts_with("https://"),
        }
    }

    /// Fetches a document. Redirects are not followed.
    pub(super) async fn get(&self, url: &str) -> Result<HttpResponse, EgressError> {
        let request = axum::http::Request::get(url).body(Vec::new());
        let request = request.map_err(|error| EgressError::Invalid(error.to_string()))?;
        self.send(request).await
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, EgressError> {
        let (parts, body) = request.into_parts();
        if self.requires_https && parts.uri.scheme_str() != Some("https") {
            let reason = "the provider's endpoints must use `https`";
            return Err(EgressError::Invalid(reason.to_owned()));
        }
        let request = self.egress.request(parts.method, &parts.uri.to_string())?;
        let received = request
            .headers(parts.headers)
            .body(body)
            .timeout(TIMEOUT)
            .send()
            .await?;
        let (status, headers) = (received.status(), received.headers().clone());
        let body = read_limited(received, RESPONSE_MAX_BYTES).await;
        let mut response = HttpResponse::new(body.map_err(EgressError::NoResponse)?);
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

impl<'c> AsyncHttpClient<'c> for HttpClient {
    type Error = EgressError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, EgressError>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(self.send(request))
    }
}
