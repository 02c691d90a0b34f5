//! The HTTP client of `object_store`. Its built-in client would add a second version of `reqwest` to the binary.

use async_trait::async_trait;
use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use reqwest::{Body, Client, Method};

use super::{Timeouts, transfer_time};

#[derive(Clone, Debug)]
pub(super) struct Connector {
    client: Client,
    /// A client without a read timeout, which in `reqwest` also runs while the request's body is being sent.
    upload_client: Client,
    timeouts: Timeouts,
}

impl Connector {
    pub(super) fn new(timeouts: Timeouts) -> reqwest::Result<Self> {
        let builder = || Client::builder().http1_only().connect_timeout(timeouts.connect);
        Ok(Self {
            client: builder().read_timeout(timeouts.read).build()?,
            upload_client: builder().build()?,
            timeouts,
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (parts, body) = request.into_parts();
        let url = parts.uri.to_string();
        let request = if parts.method == Method::PUT {
            let timeout = self.timeouts.read + transfer_time(body.content_length() as u64);
            self.upload_client.put(url).timeout(timeout)
        } else {
            self.client.request(parts.method, url)
        };
        let body = match body.as_bytes().cloned() {
            Some(bytes) => Body::from(bytes),
            None => Body::wrap(body),
        };
        let response = request.headers(parts.headers).body(body).send().await;
        let response = axum::http::Response::<Body>::from(response.map_err(http_error)?);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(http_error))))
    }
}

/// Classifies an error, which decides whether `object_store` retries the request.
fn http_error(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() {
        HttpErrorKind::Connect
    } else if error.is_timeout() {
        HttpErrorKind::Timeout
    } else if error.is_request() {
        // Typically a pooled connection that the server has closed.
        HttpErrorKind::Request
    } else if error.is_builder() || error.is_redirect() {
        HttpErrorKind::Unknown
    } else {
        HttpErrorKind::Interrupted
    };
    // `reqwest` keeps the cause, such as "connection refused", out of its own message.
    let message = format!("{:#}", anyhow::Error::from(error.without_url()));
    HttpError::new_boxed(kind, message.into())
}
