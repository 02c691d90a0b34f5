//! The webhook endpoint that messaging providers call to deliver inbound messages and delivery receipts.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use encoding_rs::{Encoding, UTF_8};
use engine::http::input::PathParams;
use engine::service::addresses::generated_customer_id;
use engine::{AppState, query};
use percent_encoding::percent_decode_str;
use policy::resources::ChannelAccount;
use protocol::attribute::Attribute;
use routing::channels::{DeliveryStatus, SentMessage, provider_id};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::channel::{DeliveryReceipt, DeliveryStatus as ReceiptStatus, RemoteFile, WebhookError, WebhookRequest};
use crate::http_provider::FILES_MAX;
use crate::registry::ActiveChannel;
use crate::{Account, ChannelCache, is_permanent_error, receive, record_delivery_status};

/// The conversation attribute that holds the provider's deadline for replying to the customer, in Unix milliseconds.
/// The agent workspace displays it.
pub(crate) const REPLY_DEADLINE: &str = "answer_until_ms";

/// Returns the routes for webhooks from messaging providers.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(call)).routes(routes!(test_channel))
}

/// Receives a webhook from a messaging provider.
///
/// The request contains inbound messages or delivery receipts, and is authenticated by the provider's signature. A 200
/// response is sent only after they are committed. After a temporary failure, the provider should redeliver the
/// webhook.
///
/// # Errors
/// Returns 404 `unknown_channel` if the account does not exist, is misconfigured or does not accept webhooks, 401
/// `bad_signature` if the signature is invalid, and 400 `invalid_webhook` if the payload cannot be parsed.
#[utoipa::path(
    post, path = "/v1/channels/{tenant}/{channel}", tag = "channels", security(()),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), ("channel" = String, Path, description = "The name of the channel account")),
    request_body(content = Vec<u8>, content_type = "application/json"),
    responses((status = 200, description = "The webhook was processed", body = String)),
    extensions(("x-permission" = json!("public")))
)]
pub async fn call(
    State(state): State<AppState>,
    at: PathParams<(TenantId, String)>,
    query: RawQuery,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    process_payload(&state, at, query, &headers, &body).await
}

/// Receives a provider's `GET` webhook or URL verification request.
///
/// Use this for providers, such as SMS gateways, that send messages and delivery receipts as query parameters. A
/// verification request is answered with its challenge as plain text.
///
/// # Errors
/// Returns 404 `unknown_channel` if the account does not exist, is misconfigured or does not accept webhooks, 401
/// `bad_signature` if the signature is invalid, and 400 `invalid_webhook` if the parameters cannot be parsed.
#[utoipa::path(
    get, path = "/v1/channels/{tenant}/{channel}", tag = "channels", security(()),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), ("channel" = String, Path, description = "The name of the channel account")),
    responses((status = 200, description = "The webhook was processed", body = String)),
    extensions(("x-permission" = json!("public")))
)]
pub async fn test_channel(
    State(state): State<AppState>,
    at: PathParams<(TenantId, String)>,
    query: RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    process_payload(&state, at, query, &headers, &[]).await
}

fn unknown_channel(name: &str) -> Problem {
    let detail = format!("channel account `{name}` was not found or does not receive webhooks");
    Problem::not_found("unknown_channel", detail)
}

async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Arc<ActiveChannel>, Problem> {
    if !state.backend.metadata().tenants.contains_key(&tenant) {
        return Err(unknown_channel(name));
    }
    let settings: Option<ChannelAccount> = state.resource(tenant, name).await?;
    let settings = settings.ok_or_else(|| unknown_channel(name))?;
    let account = Account::load(state, tenant, name, settings).await?;
    // The caller is not authenticated yet, so the reason is only logged.
    ActiveChannel::build(&account).map(Arc::new).map_err(|why| {
        tracing::warn!(%tenant, channel = name, why, "the channel account is misconfigured, so its webhooks are rejected");
        unknown_channel(name)
    })
}

async fn process_payload(
    state: &AppState,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    RawQuery(query): RawQuery,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Response, Problem> {
    let key = (tenant, name.clone());
    let active = state
        .extension::<ChannelCache>()
        .get_or_load(key, load(state, tenant, &name))
        .await?;
    let query = parameters(&query.unwrap_or_default());
    let request = WebhookRequest {
        query: &query,
        headers,
        body,
    };
    let payload = match active.channel.parse_webhook(&request) {
        Ok(payload) => payload,
        Err(WebhookError::Unsupported) => return Err(unknown_channel(&name)),
        Err(WebhookError::BadSignature) => {
            metrics::auth_failure("channel");
            let detail = "the webhook request does not have a valid, recent signature from the channel's provider";
            tracing::info!(%tenant, channel = name, detail, "rejected a provider's webhook request");
            return Err(Problem::new(StatusCode::UNAUTHORIZED, "bad_signature", detail));
        }
        Err(WebhookError::Malformed(why)) => {
            tracing::warn!(%tenant, channel = name, why, "failed to parse a provider's webhook request");
            metrics::channel_received(false);
            return Err(Problem::bad_request("invalid_webhook", why));
        }
    };
    if let Some(challenge) = payload.challenge {
        return Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], challenge).into_response());
    }
    let window_hours = active.config.capabilities().reply_window_hours;
    let window_ms = window_hours.map(|hours| i64::from(hours) * 3_600_000);
    for (mut message, files) in payload.messages {
        message.from = active.config.normalize_address(message.from);
        if let Some(window_ms) = window_ms {
            let until_ms = i64::try_from(now_ms()).unwrap_or_default() + window_ms;
            message
                .attributes
                .insert(REPLY_DEADLINE.to_owned(), Attribute::Number(until_ms));
        }
        if files.len() > FILES_MAX {
            message.text += &format!("\n(only the first {FILES_MAX} attachments were accepted)");
        }
        for RemoteFile { url, name: given } in files.into_iter().take(FILES_MAX) {
            match active.channel.download(&url).await {
                Ok(content) => {
                    let given = given.unwrap_or_else(|| called(&url, &message.id, &content));
                    message.files.push((given, content));
                }
                Err(why) => {
                    tracing::warn!(%tenant, channel = name, why, "failed to download an attachment of an inbound message");
                    // Add a note, so that the agent can ask the customer to resend the file.
                    message.text += &format!("\n(an attachment could not be downloaded: {why})");
                }
            }
        }
        let taken = receive(state, tenant, (&name, &active.channel_name), message).await;
        metrics::channel_received(taken.is_ok());
        match taken {
            // Drop the message. Redelivery would always fail and would block the other messages in the request.
            Err(problem) if is_permanent_error(&problem) => {
                tracing::warn!(%tenant, channel = name, why = problem.detail, "dropped an invalid inbound message");
            }
            Err(problem) => {
                tracing::warn!(%tenant, channel = name, why = problem.detail, "failed to store an inbound message; the provider must redeliver it");
                return Err(problem);
            }
            Ok(_) => {}
        }
    }
    if payload.without_sender > 0 {
        let count = payload.without_sender;
        tracing::warn!(%tenant, channel = name, count, "dropped inbound messages that have no sender in the webhook request");
        (0..count).for_each(|_| metrics::channel_received(false));
    }
    for receipt in payload.receipts {
        record_receipt(state, tenant, (&name, &active), receipt).await?;
    }
    // The body must be empty, because an SMS gateway would send it to the customer as a reply.
    Ok(StatusCode::OK.into_response())
}

/// Decodes a query string into name-value pairs. The `text` parameter is decoded with the character set given in
/// `charset`, as SMS gateways require.
fn parameters(query: &str) -> Vec<(String, String)> {
    let parts = query.split('&').filter(|part| !part.is_empty());
    let parts = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    let bytes = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
    let all: Vec<_> = parts.map(|(name, value)| (bytes(name), bytes(value))).collect();
    let charset = all.iter().find(|(name, _)| name == b"charset");
    let encoding = charset
        .and_then(|(_, label)| Encoding::for_label(label))
        .unwrap_or(UTF_8);
    // The other parameters are numbers and keys, which `charset` does not apply to.
    let decoded = |(name, value): (Vec<u8>, Vec<u8>)| {
        let encoding = if name == b"text" { encoding } else { UTF_8 };
        let value = encoding.decode_without_bom_handling(&value).0.into_owned();
        (String::from_utf8_lossy(&name).into_owned(), value)
    };
    all.into_iter().map(decoded).collect()
}

fn called(url: &str, id: &str, content: &[u8]) -> String {
    let last = url.split(['?', '#']).next().and_then(|path| path.rsplit('/').next());
    match (last.filter(|last| last.contains('.')), infer::get(content)) {
        (Some(last), _) => last.to_owned(),
        (None, Some(kind)) => format!("{id}.{}", kind.extension()),
        (None, None) => id.to_owned(),
    }
}

async fn record_receipt(
    state: &AppState,
    tenant: TenantId,
    (name, active): (&str, &ActiveChannel),
    receipt: DeliveryReceipt,
) -> Result<(), Problem> {
    let status = match receipt.status {
        ReceiptStatus::Delivered => DeliveryStatus::Delivered,
        ReceiptStatus::Read => DeliveryStatus::Read,
        ReceiptStatus::Failed(why) => DeliveryStatus::Failed(why),
    };
    let address = active.config.normalize_address(receipt.to);
    let question = query::ContactsByAddress {
        channel: routing::ids::Channel(active.channel_name.clone()),
        address: address.clone(),
    };
    let owners = state.query(tenant, question).await?;
    // Conversations with the address of a visitor's contact use the generated ID.
    let uses_generated = owners.iter().all(|owner| owner.customer.is_visitor());
    // A conversation keeps the customer ID that it started with, also after a merge.
    let mut customers: Vec<_> = (owners.into_iter())
        .flat_map(|owner| [vec![owner.customer], owner.others].concat())
        .collect();
    // A campaign may have used this ID before the address was added to a profile.
    let generated = generated_customer_id(&active.channel_name, &address);
    if !customers.contains(&generated) && (uses_generated || matches!(status, DeliveryStatus::Failed(_))) {
        customers.push(generated);
    }
    let id = provider_id(name, &receipt.id);
    for customer in customers {
        record_delivery_status(
            state,
            (tenant, name),
            SentMessage::ByProviderId { customer, id },
            status.clone(),
        )
        .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_parameter_is_decoded_with_its_charset() {
        let text = |query: &str| parameters(query).remove(0).1;
        assert_eq!(
            text("text=%7D%0D%67%1F%30%6F%FF%1F&charset=UTF-16BE&from=%2B81"),
            "納期は？"
        );
        assert_eq!(text("text=Gr%FC%DFe+aus&charset=windows-1252"), "Grüße aus");
        assert_eq!(text("text=%E7%B4%8D&charset=UTF-8"), "納");
        assert_eq!(
            parameters("a=%2B81&&b"),
            [("a".to_owned(), "+81".to_owned()), ("b".to_owned(), String::new())]
        );
    }
}
