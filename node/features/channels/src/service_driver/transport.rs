//! The network access of adapters, under the node's egress policy and the `hosts` of the account's secrets.

use async_trait::async_trait;
use bytes::Bytes;
use messaging::Failure;
use messaging::transport::{Body, FormField, Request, Response, Transport};
use percent_encoding::percent_decode_str;
use policy::resources::Secret;
use reqwest::multipart::{Form, Part};
use reqwest::{Method, Url};
use runtime::egress::{Egress, EgressError};
use tokio::net::TcpStream;

/// Shorter secrets are not removed from responses, because they would match ordinary text.
const REDACTED_MIN_BYTES: usize = 8;
/// The rest of a longer error response is not read.
const ERROR_BODY_MAX_BYTES: usize = 64 << 10;

pub(super) struct EgressTransport {
    pub egress: Egress,
    /// The hosts of the account's own API, as opposed to those in URLs from customers.
    pub api_hosts: Vec<String>,
    /// The account's secrets, by field key.
    pub secrets: Vec<(&'static str, Secret)>,
}

impl EgressTransport {
    /// Refuses `host` if it is outside the `hosts` of a secret for which `may_contain` holds.
    fn check_host(&self, host: &str, may_contain: impl Fn(&str) -> bool) -> Result<(), Failure> {
        let mut secrets = self.secrets.iter();
        match secrets.find(|(_, secret)| !secret.permits(host) && may_contain(secret.value.trim())) {
            Some((key, _)) => Err(Failure::Account(format!(
                "`{host}` is not in the `hosts` of the secret `{key}`; enter the secret again, or correct the address"
            ))),
            None => Ok(()),
        }
    }

    /// An adapter can encode a secret in many ways, so only a bare `GET`, such as a download from a CDN, is inspected.
    /// Any other request counts as containing every secret.
    fn check_request(&self, request: &Request) -> Result<(), Failure> {
        let url = Url::parse(&request.url).map_err(|_| Failure::Permanent("the URL is invalid".to_owned()))?;
        let is_bare = request.method == Method::GET
            && request.headers.is_empty()
            && matches!(&request.body, Body::Bytes(body) if body.is_empty());
        self.check_host(url.host_str().unwrap_or_default(), |secret| {
            !is_bare
                || request.url.contains(secret)
                || percent_decode_str(&request.url).decode_utf8_lossy().contains(secret)
                || url.query_pairs().any(|(_, value)| value.contains(secret))
        })
    }

    /// Removes the secrets from an error response, whose text may be shown to agents.
    fn scrub(&self, body: &[u8]) -> Bytes {
        let secrets = self.secrets.iter().map(|(_, secret)| secret.value.trim());
        let text = secrets
            .filter(|secret| secret.len() >= REDACTED_MIN_BYTES)
            .fold(String::from_utf8_lossy(body).into_owned(), |text, secret| {
                text.replace(secret, "[redacted]")
            });
        text.into()
    }
}

#[async_trait]
impl Transport for EgressTransport {
    async fn send(&self, request: Request) -> Result<Response, Failure> {
        self.check_request(&request)?;
        let is_api = Url::parse(&request.url)
            .is_ok_and(|url| self.api_hosts.iter().any(|host| url.host_str() == Some(host.as_str())));
        // A refusal of the API's host stops every reply, so the account must show it.
        let send_failure = move |error: EgressError| match error {
            EgressError::Refused(_) if is_api => Failure::Account(error.to_string()),
            _ => failure(error),
        };
        let builder = self
            .egress
            .request(request.method, &request.url)
            .map_err(send_failure)?;
        let mut builder = builder.timeout(request.timeout);
        for (name, value) in request.headers {
            builder = builder.header(name, value.into_bytes());
        }
        builder = match request.body {
            Body::Bytes(body) => builder.body(body),
            Body::Multipart(fields) => builder.multipart(form(fields)),
        };
        let sent = builder.send().await;
        let mut response = sent.map_err(|error| send_failure(error.without_url().into()))?;
        let (status, headers) = (response.status().as_u16(), std::mem::take(response.headers_mut()));
        let max_bytes = request.response_max_bytes;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(http_failure)? {
            if status >= 400 && body.len() + chunk.len() > ERROR_BODY_MAX_BYTES {
                body.extend_from_slice(&chunk[..ERROR_BODY_MAX_BYTES - body.len()]);
                break;
            }
            if status < 400 && (body.len() + chunk.len()) as u64 > max_bytes {
                return Err(Failure::Permanent(format!(
                    "the response is larger than {max_bytes} bytes"
                )));
            }
            body.extend_from_slice(&chunk);
        }
        let body = if status >= 400 { self.scrub(&body) } else { body.into() };
        Ok(Response { status, headers, body })
    }

    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Failure> {
        self.check_host(host, |_| true)?;
        self.egress.connect(host, port).await.map_err(failure)
    }
}

fn form(fields: Vec<FormField>) -> Form {
    fields
        .into_iter()
        .fold(Form::new().percent_encode_noop(), |form, field| {
            let part = || Part::stream_with_length(field.content.clone(), field.content.len() as u64);
            let part = match field.file {
                Some((name, media_type)) => part().mime_str(&media_type).unwrap_or_else(|_| part()).file_name(name),
                None => part(),
            };
            form.part(field.name, part)
        })
}

fn http_failure(error: reqwest::Error) -> Failure {
    // A URL may contain a token.
    failure(error.without_url().into())
}

fn failure(error: EgressError) -> Failure {
    match error {
        EgressError::Refused(_) | EgressError::Invalid(_) => Failure::Permanent(error.to_string()),
        EgressError::Unreachable(reason) => Failure::retry(reason),
        EgressError::NoResponse(reason) => Failure::Unknown(reason),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_long_error_response_is_truncated() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = Request {
            method: Method::GET,
            url: format!("http://{}/file", listener.local_addr().unwrap()),
            headers: Vec::new(),
            body: Body::Bytes(Bytes::new()),
            timeout: Duration::from_secs(60),
            response_max_bytes: 128 << 20,
        };
        let refuse = || async { (axum::http::StatusCode::BAD_GATEWAY, "x".repeat(1 << 20)) };
        let router = axum::Router::new().fallback(refuse);
        let server = runtime::task::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let transport = EgressTransport {
            egress: Egress::allowing_loopback(),
            api_hosts: Vec::new(),
            secrets: Vec::new(),
        };
        let response = transport.send(request).await.unwrap();
        server.abort();
        assert_eq!((response.status, response.body.len()), (502, ERROR_BODY_MAX_BYTES));
    }

    #[tokio::test]
    async fn only_a_refusal_of_the_api_is_a_problem_of_the_account() {
        let transport = EgressTransport {
            egress: Egress::default(),
            api_hosts: vec!["10.0.0.1".to_owned()],
            secrets: Vec::new(),
        };
        let request = |url: &str| Request {
            method: Method::GET,
            url: url.to_owned(),
            headers: Vec::new(),
            body: Body::Bytes(Bytes::new()),
            timeout: Duration::from_secs(60),
            response_max_bytes: 0,
        };
        let api = transport.send(request("http://10.0.0.1/send")).await;
        assert!(matches!(api, Err(Failure::Account(_))));
        let media = transport.send(request("http://10.0.0.2/photo")).await;
        assert!(matches!(media, Err(Failure::Permanent(_))));
    }

    #[test]
    fn a_restricted_secret_reaches_only_its_hosts() {
        let secret = Secret {
            value: "a secret/1".to_owned(),
            hosts: vec!["api.example".to_owned()],
        };
        let transport = EgressTransport {
            egress: Egress::default(),
            api_hosts: Vec::new(),
            secrets: vec![("token", secret)],
        };
        let permits = |method, url: &str, headers: &[(&'static str, String)]| {
            let request = Request {
                method,
                url: url.to_owned(),
                headers: headers.to_vec(),
                body: Body::Bytes(Bytes::new()),
                timeout: Duration::ZERO,
                response_max_bytes: 0,
            };
            transport.check_request(&request).is_ok()
        };
        let encoded = [("authorization", "Basic dTpw".to_owned())];
        assert!(permits(Method::POST, "https://api.example/send", &encoded));
        assert!(permits(Method::GET, "https://cdn.example/photo", &[]));
        assert!(!permits(Method::GET, "https://cdn.example/photo", &encoded));
        assert!(!permits(Method::POST, "https://other.example/send", &[]));
        assert!(!permits(Method::GET, "https://other.example/bota%20secret%2F1/me", &[]));
        assert!(!permits(
            Method::GET,
            "https://other.example/?password=a+secret%2F1",
            &[]
        ));
        assert_eq!(transport.scrub(b"bad token a secret/1"), "bad token [redacted]");
    }
}
