//! The handling of credentials and requests that FCM and APNs share.

use reqwest::RequestBuilder;
use runtime::egress::EgressError;
use runtime::http_client::HttpResponse;
use serde_json::Value;

use crate::Account;
use crate::channel::SendResult;

/// Returns the value of the secret `name`.
pub(super) fn secret<'a>(account: &'a Account, name: &str) -> Result<&'a str, String> {
    let value = account.secrets.get(name).map(String::as_str);
    value.ok_or_else(|| format!("the secret `{name}` was not found"))
}

/// Checks that tokens made from the secret `name` may be sent to `url`.
pub(super) fn check_destination(account: &Account, name: &str, url: &str) -> Result<(), String> {
    let Some(secret) = account.secret_resource(name) else {
        return Ok(());
    };
    runtime::template_secrets::check_destination(&secret, url)
        .map_err(|_| format!("the `hosts` of the secret `{name}` do not include a server that needs it"))
}

/// Returns the configured or the default address of an API, without a trailing slash.
pub(super) fn base_url(configured: Option<&str>, default: &str) -> String {
    configured.unwrap_or(default).trim_end_matches('/').to_owned()
}

/// Sends a request to `service`, which is named in errors. Any HTTP status counts as a response.
pub(super) async fn send(
    service: &str,
    request: Result<RequestBuilder, EgressError>,
) -> Result<HttpResponse, SendResult> {
    let failure = |error: EgressError| {
        let reason = format!("{service} cannot be reached: {error}");
        match error.is_permanent() {
            true => SendResult::AccountError(reason),
            false => SendResult::Retry(reason, 0),
        }
    };
    let response = request.map_err(failure)?.send().await;
    let response = response.map_err(|error| failure(error.into()))?;
    Ok(HttpResponse::read(response).await)
}

/// Returns `value` if it looks like an error code. Any other text might quote a device token or a message.
pub(super) fn error_code(value: &Value) -> Option<&str> {
    let is_code = |text: &&str| text.len() <= 40 && text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
    value.as_str().filter(is_code)
}

/// Describes a response for people, such as `HTTP 410 Unregistered`.
pub(super) fn describe(status: u16, code: &str) -> String {
    format!("HTTP {status} {code}").trim_end().to_owned()
}
