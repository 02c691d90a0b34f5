//! Extractors for request bodies, path parameters and query parameters. Invalid input is reported with an error code
//! and its location.

use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use policy::schema_reader::{self, NoNames, json_tree};
use policy::toml_input::Item;
use protocol::limits::JSON_WHOLE_MAX;
use runtime::limits::{BODY_DEADLINE, REQUEST_MAX_BYTES};
use runtime::problem::Problem;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer};
use tokio::time::timeout;
use utoipa::ToSchema;

/// An extractor for a JSON body of at most `MOST` bytes. An empty body is read as `{}`, except in a PUT request, where
/// it is rejected so that it cannot clear a resource by accident.
pub struct JsonBody<T, const MOST: usize = REQUEST_MAX_BYTES>(pub T);

/// Deserializes a query parameter that holds a timestamp in Unix milliseconds.
///
/// # Errors
/// Returns an error if the value is not an unsigned integer or exceeds [`JSON_WHOLE_MAX`].
pub fn moment<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    let ms = u64::deserialize(from)?;
    if ms > JSON_WHOLE_MAX {
        let why = format!("{ms} is not a valid timestamp: expected Unix milliseconds, at most {JSON_WHOLE_MAX}");
        return Err(de::Error::custom(why));
    }
    Ok(ms)
}

/// Deserializes an optional integer query parameter and enforces the range that the OpenAPI document declares for
/// integers.
///
/// # Errors
/// Returns an error if the value is not an unsigned integer or exceeds [`JSON_WHOLE_MAX`].
pub fn optional_integer<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    match u64::deserialize(from)? {
        number @ ..=JSON_WHOLE_MAX => Ok(Some(number)),
        number => Err(de::Error::custom(format!(
            "{number} exceeds the maximum of {JSON_WHOLE_MAX}"
        ))),
    }
}

/// An extractor for an untyped JSON body, for handlers that determine the schema at run time.
pub struct RawJsonBody(pub Item);

/// Returns the version number in the `If-Match` header, or `None` if the header is absent.
///
/// # Errors
/// Returns `bad_if_match` (400) if the header is not a version number.
pub fn if_match(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    let Some(given) = headers.get(header::IF_MATCH) else {
        return Ok(None);
    };
    let text = given.to_str().unwrap_or_default().trim().trim_matches('"');
    let version = text.parse();
    version
        .map(Some)
        .map_err(|_| Problem::bad_request("bad_if_match", "`If-Match` must be a version number, such as \"3\""))
}

/// An extractor for path parameters that rejects invalid values with `bad_id` (400).
pub struct PathParams<T>(pub T);

/// An extractor for query parameters that rejects invalid input with `unknown_parameter`, `bad_id` or `bad_parameter`
/// (400).
pub struct QueryParams<T>(pub T);

impl<S: Send + Sync, T: ToSchema + DeserializeOwned + 'static, const MOST: usize> FromRequest<S> for JsonBody<T, MOST> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        parse(&read_json(request, MOST).await?).map(Self)
    }
}

impl<S: Send + Sync> FromRequest<S> for RawJsonBody {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        parse_tree(&read_json(request, REQUEST_MAX_BYTES).await?).map(Self)
    }
}

/// Reads a request body of at most `most` bytes and checks that its content type is JSON.
async fn read_json(request: Request, most: usize) -> Result<Bytes, Problem> {
    let declared = request
        .headers()
        .get(header::CONTENT_LENGTH)
        .and_then(|v| v.to_str().ok()?.parse::<u64>().ok());
    if declared.is_some_and(|bytes| bytes > most as u64) {
        return Err(too_large(most));
    }
    let (typed, replaces) = (is_json(request.headers()), request.method() == Method::PUT);
    let expected = declared.map_or(most, |bytes| bytes as usize);
    let bytes = whole(request.into_body(), most, deadline(expected)).await?;
    match (bytes.is_empty(), replaces, typed) {
        (true, true, _) => Err(Problem::bad_request(
            "missing_body",
            "a request body is required; send `{}` for an empty object",
        )),
        (true, false, _) => Ok(Bytes::from_static(b"{}")),
        (false, _, false) => Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported_media_type",
            "unsupported content type; send JSON with `Content-Type: application/json`",
        )),
        (false, _, true) => Ok(bytes),
    }
}

/// Returns the timeout for receiving a request body of `bytes` bytes. It allows one [`BODY_DEADLINE`] per
/// [`REQUEST_MAX_BYTES`] of data, rounded up.
pub fn deadline(bytes: usize) -> Duration {
    BODY_DEADLINE * u32::try_from(bytes.div_ceil(REQUEST_MAX_BYTES).max(1)).unwrap_or(u32::MAX)
}

/// Reads a complete request body of at most `most` bytes within the given time.
///
/// # Errors
/// Returns `body_too_slow` (408), `body_too_large` (413), or `body_unreadable` (400) if the body ends early.
pub async fn whole(body: Body, most: usize, within: Duration) -> Result<Bytes, Problem> {
    let read = timeout(within, to_bytes(body, most)).await;
    let read = read.map_err(|_| {
        let detail = format!("the request body was not received within {} s", within.as_secs());
        Problem::new(StatusCode::REQUEST_TIMEOUT, "body_too_slow", detail)
    })?;
    read.map_err(|error| {
        let source = std::error::Error::source(&error);
        if source.is_some_and(|source| source.to_string().contains("length limit")) {
            too_large(most)
        } else {
            Problem::bad_request("body_unreadable", "the request body ended unexpectedly")
        }
    })
}

fn too_large(most: usize) -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "body_too_large",
        format!("the request body exceeds the limit of {most} bytes"),
    )
}

fn is_json(headers: &HeaderMap) -> bool {
    let Some(value) = headers.get(header::CONTENT_TYPE).and_then(|v| v.to_str().ok()) else {
        return false;
    };
    let essence = value.split(';').next().unwrap_or("").trim().to_ascii_lowercase();
    essence == "application/json" || (essence.starts_with("application/") && essence.ends_with("+json"))
}

/// Parses JSON and validates it against the OpenAPI schema of `T`.
///
/// # Errors
/// Returns `malformed_json` (400) for a syntax error. Otherwise returns a problem that lists each schema violation with
/// its location.
pub fn parse<T: ToSchema + DeserializeOwned + 'static>(bytes: &[u8]) -> Result<T, Problem> {
    let mut faults = Vec::new();
    let read = schema_reader::read(&parse_tree(bytes)?, &NoNames, &mut faults);
    read.ok_or_else(|| faults.into_iter().collect())
}

fn parse_tree(bytes: &[u8]) -> Result<Item, Problem> {
    json_tree(bytes).map_err(|error| {
        let text = error.to_string();
        let text: String = text
            .rsplit_once(" at line ")
            .map_or(text.as_str(), |(text, _)| text)
            .chars()
            .take(300)
            .collect();
        let place = format!("{text}, at line {}, column {}", error.line(), error.column());
        Problem::bad_request("malformed_json", format!("the request body is not valid JSON: {place}"))
    })
}

/// Returns the API error code for a serde error message. It matches the standard message prefixes of
/// `serde::de::Error`.
fn error_code(text: &str) -> &'static str {
    const SERDE_ERROR_PREFIXES: [(&str, &str); 7] = [
        ("unknown field", "unknown_field"),
        ("missing field", "missing_field"),
        ("duplicate field", "duplicate_field"),
        ("invalid type", "wrong_type"),
        ("invalid length", "wrong_type"),
        ("unknown variant", "unknown_value"),
        ("invalid value", "invalid_value"),
    ];
    for (beginning, code) in SERDE_ERROR_PREFIXES {
        if text.starts_with(beginning) {
            return code;
        }
    }
    if text.contains(" ID: expected `") {
        "bad_id"
    } else {
        "invalid_value"
    }
}

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for PathParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        match Path::<T>::from_request_parts(parts, state).await {
            Ok(Path(value)) => Ok(Self(value)),
            Err(PathRejection::FailedToDeserializePathParams(error)) => {
                let text = error.body_text();
                let text = text.strip_prefix("Invalid URL: ").unwrap_or(&text);
                Err(Problem::bad_request(
                    "bad_id",
                    text.chars().take(300).collect::<String>(),
                ))
            }
            Err(_) => Err(Problem::internal()),
        }
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        match axum::extract::Query::try_from_uri(&parts.uri) {
            Ok(axum::extract::Query(value)) => Ok(Self(value)),
            Err(error) => {
                let text = error.body_text();
                let text = text
                    .strip_prefix("Failed to deserialize query string: ")
                    .unwrap_or(&text);
                let fault = text
                    .rsplit(": ")
                    .find(|part| error_code(part) != "invalid_value")
                    .unwrap_or(text);
                let code = match error_code(if error_code(text) == "invalid_value" {
                    fault
                } else {
                    text
                }) {
                    "unknown_field" => "unknown_parameter",
                    "bad_id" => "bad_id",
                    _ if text.contains(" ID: expected `") => "bad_id",
                    _ => "bad_parameter",
                };
                Err(Problem::bad_request(code, text.chars().take(300).collect::<String>()))
            }
        }
    }
}

/// Returns the page size for a `limit` query parameter. The default is 100, or `max` if that is smaller.
///
/// # Errors
/// Returns `bad_parameter` (400) if the limit is not between 1 and `max`.
pub fn page_limit(wanted: Option<usize>, max: usize) -> Result<usize, Problem> {
    match wanted.unwrap_or(100.min(max)) {
        limit if (1..=max).contains(&limit) => Ok(limit),
        _ => Err(Problem::bad_request(
            "bad_parameter",
            format!("limit: must be between 1 and {max}"),
        )),
    }
}

/// Returns the `unknown_tenant` (404) error response.
pub fn unknown_tenant() -> Problem {
    Problem::not_found("unknown_tenant", "the tenant was not found")
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;
    use runtime::limits::TENANT_MAX_BYTES;

    #[test]
    fn body_deadline_scales_with_size() {
        assert_eq!(deadline(0), BODY_DEADLINE);
        assert_eq!(deadline(REQUEST_MAX_BYTES), BODY_DEADLINE);
        let bits_per_s = 8 * TENANT_MAX_BYTES as u64 / deadline(TENANT_MAX_BYTES).as_secs();
        assert!(bits_per_s < 300_000, "{bits_per_s}");
    }

    #[tokio::test]
    async fn stalled_body_times_out() {
        let body = Body::from_stream(stream::pending::<std::io::Result<Bytes>>());
        let problem = whole(body, 10, Duration::from_millis(20)).await.unwrap_err();
        assert_eq!((problem.status, problem.code), (408, "body_too_slow"));
        assert_eq!(whole(Body::from("{}"), 10, BODY_DEADLINE).await.unwrap(), "{}");
    }
}
