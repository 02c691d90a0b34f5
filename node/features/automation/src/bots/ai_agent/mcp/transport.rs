//! The HTTP side of MCP's Streamable HTTP transport. rmcp's own client would bypass the checks of [`Egress`].

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue};
use reqwest::{Method, RequestBuilder, Response};
use rmcp::ErrorData;
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, ServerJsonRpcMessage};
use rmcp::transport::streamable_http_client::{
    SseError, StreamableHttpClient, StreamableHttpError, StreamableHttpPostResponse,
};
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use sse_stream::{Sse, SseStream};

const SESSION_HEADER: &str = "mcp-session-id";
const RESPONSE_MAX_BYTES: usize = 1 << 20;

type Error = StreamableHttpError<EgressError>;
type Headers = HashMap<HeaderName, HeaderValue>;
type Events = BoxStream<'static, Result<Sse, SseError>>;

#[derive(Clone)]
pub(super) struct GuardedClient(pub Egress);

impl GuardedClient {
    fn request(
        &self,
        method: Method,
        uri: &str,
        session: Option<&str>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<RequestBuilder, EgressError> {
        let mut request = self.0.request(method, uri)?.headers(headers.into_iter().collect());
        if let Some(session) = session {
            request = request.header(SESSION_HEADER, session);
        }
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        Ok(request.header(ACCEPT, "application/json, text/event-stream"))
    }
}

async fn send(request: Result<RequestBuilder, EgressError>) -> Result<Response, Error> {
    let response = request.map_err(Error::Client)?.send().await;
    response.map_err(|error| Error::Client(error.into()))
}

fn unexpected(detail: String) -> Error {
    Error::Client(EgressError::NoResponse(detail))
}

fn header(response: &Response, name: &str) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
}

fn events(response: Response) -> Events {
    let mut received = 0;
    let chunks = response.bytes_stream().map(move |chunk| {
        let chunk = chunk.map_err(|error| io::Error::other(EgressError::from(error)))?;
        received += chunk.len();
        match received > RESPONSE_MAX_BYTES {
            true => Err(io::Error::other("the response is larger than 1 MiB")),
            false => Ok(chunk),
        }
    });
    SseStream::from_bytes_stream(chunks).boxed()
}

impl StreamableHttpClient for GuardedClient {
    type Error = EgressError;

    async fn post_message(
        &self,
        uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<StreamableHttpPostResponse, Error> {
        let request = self.request(Method::POST, &uri, session.as_deref(), token, headers);
        let response = send(request.map(|request| request.json(&message))).await?;
        let (status, session) = (response.status(), header(&response, SESSION_HEADER));
        if !status.is_success() {
            return match message {
                // Servers that predate `server/discover` refuse it in HTTP. rmcp falls back only on a JSON-RPC error.
                ClientJsonRpcMessage::Request(sent)
                    if status.is_client_error() && matches!(sent.request, ClientRequest::DiscoverRequest(_)) =>
                {
                    let error = ErrorData::invalid_request(status.to_string(), None);
                    Ok(StreamableHttpPostResponse::Json(
                        ServerJsonRpcMessage::error(error, Some(sent.id)),
                        None,
                    ))
                }
                _ => Err(unexpected(format!("HTTP {status}"))),
            };
        }
        if !matches!(message, ClientJsonRpcMessage::Request(_)) {
            return Ok(StreamableHttpPostResponse::Accepted);
        }
        if header(&response, CONTENT_TYPE.as_str()).is_some_and(|media| media.starts_with("text/event-stream")) {
            return Ok(StreamableHttpPostResponse::Sse(events(response), session));
        }
        let body = read_limited(response, RESPONSE_MAX_BYTES).await.map_err(unexpected)?;
        let reply = serde_json::from_slice(&body).map_err(|_| unexpected("the response is not JSON-RPC".to_owned()))?;
        Ok(StreamableHttpPostResponse::Json(reply, session))
    }

    async fn delete_session(
        &self,
        uri: Arc<str>,
        session: Arc<str>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<(), Error> {
        send(self.request(Method::DELETE, &uri, Some(&*session), token, headers))
            .await
            .map(drop)
    }

    /// Resumes an interrupted response. A session lasts for one call, so it needs no stream of notifications.
    async fn get_stream(
        &self,
        uri: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<Events, Error> {
        let last_event = last_event.ok_or(Error::ServerDoesNotSupportSse)?;
        let request = self.request(Method::GET, &uri, session.as_deref(), token, headers);
        let response = send(request.map(|request| request.header("last-event-id", last_event))).await?;
        match response.status().is_success() {
            true => Ok(events(response)),
            false => Err(Error::ServerDoesNotSupportSse),
        }
    }
}
