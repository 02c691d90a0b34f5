//! Decodes the three content modes of the CloudEvents HTTP protocol binding (version 1.0.2, section 3).

use axum::http::{HeaderMap, StatusCode, header};
use base64::prelude::{BASE64_STANDARD, Engine};
use cloudevents::Event;
use percent_encoding::percent_decode_str;
use protocol::json_pointer;
use runtime::problem::Problem;
use serde_json::{Value, json};

const BATCH_MAX: usize = 100;

/// Returns the request's events in the JSON format, each with its JSON pointer in the request.
pub(super) fn decode(headers: &HeaderMap, body: &[u8]) -> Result<Vec<(String, Value)>, Problem> {
    let content_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let media_type = content_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();
    let is_binary = headers.contains_key("ce-specversion") && !media_type.starts_with("application/cloudevents");
    let events = match media_type.as_str() {
        _ if is_binary => vec![(String::new(), binary(headers, &media_type, body)?)],
        "application/cloudevents+json" | "application/json" => vec![(String::new(), parse(body)?)],
        "application/cloudevents-batch+json" => match parse(body)? {
            Value::Array(events) if events.len() <= BATCH_MAX => {
                (0..).map(|index| format!("/{index}")).zip(events).collect()
            }
            Value::Array(_) => {
                return Err(Problem::invalid(
                    "too_large",
                    "",
                    format!("a batch can have at most {BATCH_MAX} events"),
                ));
            }
            _ => return Err(Problem::invalid("wrong_type", "", "a batch must be a JSON array")),
        },
        _ => {
            let detail =
                "send `application/cloudevents+json`, `application/cloudevents-batch+json`, or the `ce-` headers";
            return Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "unsupported_media_type",
                detail,
            ));
        }
    };
    events
        .into_iter()
        .map(|(pointer, event)| validate(&pointer, event).map(|event| (pointer, event)))
        .collect()
}

fn parse(body: &[u8]) -> Result<Value, Problem> {
    serde_json::from_slice(body)
        .map_err(|error| Problem::bad_request("malformed_json", format!("the body is not JSON: {error}")))
}

fn binary(headers: &HeaderMap, media_type: &str, body: &[u8]) -> Result<Value, Problem> {
    let mut event = json!({});
    for (name, value) in headers {
        if let Some(attribute) = name.as_str().strip_prefix("ce-") {
            let invalid = || {
                Problem::invalid(
                    "invalid_value",
                    format!("/{attribute:.64}"),
                    "a `ce-` header must be percent-encoded UTF-8",
                )
            };
            event[attribute] = header_text(value.as_bytes()).ok_or_else(invalid)?.into();
        }
    }
    if !media_type.is_empty() {
        event["datacontenttype"] = media_type.into();
    }
    match str::from_utf8(body) {
        Ok("") => {}
        _ if media_type.ends_with("/json") || media_type.ends_with("+json") => event["data"] = parse(body)?,
        // Some SDKs send JSON without a content type.
        Ok(text) if media_type.is_empty() => event["data"] = parse(body).unwrap_or_else(|_| text.into()),
        Ok(text) => event["data"] = text.into(),
        Err(_) => event["data_base64"] = BASE64_STANDARD.encode(body).into(),
    }
    Ok(event)
}

/// Removes the quoting of RFC 7230, section 3.2.6, and then one round of percent-encoding.
fn header_text(value: &[u8]) -> Option<String> {
    let text = str::from_utf8(value).ok()?;
    let unquoted: String = match text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .map(str::chars)
    {
        Some(mut letters) => std::iter::from_fn(|| match letters.next()? {
            '\\' => letters.next(),
            letter => Some(letter),
        })
        .collect(),
        None => text.to_owned(),
    };
    Some(percent_decode_str(&unquoted).decode_utf8().ok()?.into_owned())
}

fn validate(pointer: &str, event: Value) -> Result<Value, Problem> {
    // The SDK accepts empty strings, and all events with an empty ID would be duplicates of the first.
    for name in ["specversion", "id", "source", "type"] {
        if event[name].as_str().is_none_or(str::is_empty) {
            return Err(Problem::invalid(
                "missing_field",
                format!("{pointer}/{name}"),
                format!("a CloudEvent needs a non-empty string as its `{name}`"),
            ));
        }
    }
    // The SDK's error for such a value does not name the attribute.
    let is_attribute = |value: &Value| value.is_null() || value.is_string() || value.is_boolean() || value.is_i64();
    let mut members = event.as_object().into_iter().flatten();
    if let Some((name, _)) = members.find(|(name, value)| *name != "data" && !is_attribute(value)) {
        let token = json_pointer::escape(&format!("{name:.64}"));
        return Err(Problem::invalid(
            "wrong_type",
            format!("{pointer}/{token}"),
            "a CloudEvent attribute must be a string, a boolean or an integer; put other values in `data`",
        ));
    }
    match serde_json::from_value::<Event>(event) {
        Ok(event) => Ok(json!(event)),
        Err(error) => {
            let reason = error.to_string();
            Err(Problem::invalid(
                "invalid_value",
                pointer,
                format!("invalid CloudEvent: {reason:.200}"),
            ))
        }
    }
}
