//! Reading requests: bodies, path and query parameters, each mistake with a code and a place.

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

/// The JSON body of a request, of at most `MOST` bytes. An empty one is read as `{}`, but for PUT: nothing is replaced by nothing by mistake.
pub struct JsonBody<T, const MOST: usize = REQUEST_MAX_BYTES>(pub T);

/// Reads a moment in the query, Unix milliseconds.
///
/// # Errors
/// No number, or more than [`JSON_WHOLE_MAX`].
pub fn moment<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    let ms = u64::deserialize(from)?;
    if ms > JSON_WHOLE_MAX {
        let why = format!("{ms} is no moment: Unix milliseconds are wanted, at most {JSON_WHOLE_MAX}");
        return Err(de::Error::custom(why));
    }
    Ok(ms)
}

/// Deserializes an optional integer query parameter within the range that the OpenAPI description declares.
///
/// # Errors
/// The value is not an integer, or exceeds [`JSON_WHOLE_MAX`].
pub fn optional_integer<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    match u64::deserialize(from)? {
        number @ ..=JSON_WHOLE_MAX => Ok(Some(number)),
        number => Err(de::Error::custom(format!(
            "{number} exceeds the maximum of {JSON_WHOLE_MAX}"
        ))),
    }
}

/// The JSON body of a request as it is, for a type that is known only when it is looked at.
pub struct RawJsonBody(pub Item);

/// The version that `If-Match` names.
///
/// # Errors
/// It names none.
pub fn if_match(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    let Some(given) = headers.get(header::IF_MATCH) else {
        return Ok(None);
    };
    let text = given.to_str().unwrap_or_default().trim().trim_matches('"');
    let version = text.parse();
    version
        .map(Some)
        .map_err(|_| Problem::bad_request("bad_if_match", "`If-Match` is a version, like \"3\""))
}

/// The parameters in the path.
pub struct PathParams<T>(pub T);

/// The parameters in the query.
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

/// The body of a request, of at most `most` bytes, that says that it is JSON.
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
            "a body is needed; `{}` is the empty one",
        )),
        (true, false, _) => Ok(Bytes::from_static(b"{}")),
        (false, _, false) => Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported_media_type",
            "send JSON, with `Content-Type: application/json`",
        )),
        (false, _, true) => Ok(bytes),
    }
}

/// Until a body of so many bytes is here: the same speed is asked of all that are large.
pub fn deadline(bytes: usize) -> Duration {
    BODY_DEADLINE * u32::try_from(bytes.div_ceil(REQUEST_MAX_BYTES).max(1)).unwrap_or(u32::MAX)
}

/// A body of at most `most` bytes, if it is here in time.
pub async fn whole(body: Body, most: usize, within: Duration) -> Result<Bytes, Problem> {
    let read = timeout(within, to_bytes(body, most)).await;
    let read = read.map_err(|_| {
        let detail = format!("a request's body must be here within {} s", within.as_secs());
        Problem::new(StatusCode::REQUEST_TIMEOUT, "body_too_slow", detail)
    })?;
    read.map_err(|error| {
        let source = std::error::Error::source(&error);
        if source.is_some_and(|source| source.to_string().contains("length limit")) {
            too_large(most)
        } else {
            Problem::bad_request("body_unreadable", "the body ended early")
        }
    })
}

fn too_large(most: usize) -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "body_too_large",
        format!("a request's body is at most {most} bytes"),
    )
}

fn is_json(headers: &HeaderMap) -> bool {
    let Some(value) = headers.get(header::CONTENT_TYPE).and_then(|v| v.to_str().ok()) else {
        return false;
    };
    let essence = value.split(';').next().unwrap_or("").trim().to_ascii_lowercase();
    essence == "application/json" || (essence.starts_with("application/") && essence.ends_with("+json"))
}

/// Reads JSON by the schema of its type, which is what the API's description says; everything that is wrong is told, with its place.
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
        Problem::bad_request("malformed_json", format!("this is not JSON: {place}"))
    })
}

/// serde's errors are texts; their beginnings are fixed by `serde::de::Error`. A test holds each of them.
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

/// The number of rows of a page.
pub fn page_limit(wanted: Option<usize>, max: usize) -> Result<usize, Problem> {
    match wanted.unwrap_or(100.min(max)) {
        limit if (1..=max).contains(&limit) => Ok(limit),
        _ => Err(Problem::bad_request("bad_parameter", format!("limit: 1 to {max}"))),
    }
}

/// The answer for a tenant that the directory does not have.
pub fn unknown_tenant() -> Problem {
    Problem::not_found("unknown_tenant", "there is no such tenant")
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;
    use runtime::limits::TENANT_MAX_BYTES;

    #[test]
    fn a_large_body_has_the_time_that_it_takes() {
        assert_eq!(deadline(0), BODY_DEADLINE);
        assert_eq!(deadline(REQUEST_MAX_BYTES), BODY_DEADLINE);
        let bits_per_s = 8 * TENANT_MAX_BYTES as u64 / deadline(TENANT_MAX_BYTES).as_secs();
        assert!(bits_per_s < 300_000, "{bits_per_s}");
    }

    #[tokio::test]
    async fn a_body_that_never_ends_is_not_waited_for() {
        let body = Body::from_stream(stream::pending::<std::io::Result<Bytes>>());
        let problem = whole(body, 10, Duration::from_millis(20)).await.unwrap_err();
        assert_eq!((problem.status, problem.code), (408, "body_too_slow"));
        assert_eq!(whole(Body::from("{}"), 10, BODY_DEADLINE).await.unwrap(), "{}");
    }
}
