//! Registration of the webhook, and of the account's subscriptions.

use http::Method;
use serde_json::{Value, json};

use super::api::Api;
use crate::Failure;
use crate::json::Lenient;
use crate::transport::{Request, segment};

const EVENT_TYPES: [&str; 4] = ["dm.received", "dm.sent", "dm.read", "chat.received"];

/// Returns the ID and profile of the access token's user.
pub(super) async fn account(api: &Api) -> Result<(String, Value), Failure> {
    let user = api
        .call(Request::get(api.url("users/me")))
        .await
        .map_err(Failure::repeatable)?;
    let id = user["id"]
        .text()
        .ok_or_else(|| Failure::retry("X did not return the account's ID"))?;
    Ok((id, user))
}

/// Creates the webhook and the subscriptions that do not exist yet.
pub(super) async fn register(api: &Api, url: &str) -> Result<(), Failure> {
    let (user_id, _) = account(api).await?;
    let webhook_id = webhook(api, url).await?;
    match subscribe(api, &user_id, &webhook_id).await {
        // An app that may not use the X Activity API may still have the Account Activity API, which it replaces.
        Err(refusal @ (Failure::Permanent(_) | Failure::Account(_))) => subscribe_to_account_activity(api, &webhook_id)
            .await
            .map_err(|_| refusal),
        result => result,
    }
}

/// Returns the ID of a valid webhook for `url`.
async fn webhook(api: &Api, url: &str) -> Result<String, Failure> {
    let token = api.app_token().await?;
    let webhooks = api.send(Request::get(api.url("webhooks")).bearer(&token)).await?;
    let webhook = match webhooks["data"].list().iter().find(|webhook| webhook["url"] == url) {
        Some(webhook) => webhook.clone(),
        None => {
            let request = Request::post(api.url("webhooks")).json(&json!({ "url": url }));
            api.send(request.bearer(&token)).await?["data"].take()
        }
    };
    let id = webhook["id"]
        .text()
        .ok_or_else(|| Failure::retry("X did not return the webhook's ID"))?;
    if webhook["valid"] == false {
        // X disables a webhook that fails a challenge. This request makes it send another.
        let request = Request::new(Method::PUT, api.url(&format!("webhooks/{}", segment(&id))));
        if api.send(request.bearer(&token)).await?["data"]["valid"] == false {
            return Err(Failure::permanent("the webhook URL did not pass X's challenge"));
        }
    }
    Ok(id)
}

async fn subscribe(api: &Api, user_id: &str, webhook_id: &str) -> Result<(), Failure> {
    let url = api.url("activity/subscriptions");
    let existing = api.call(Request::get(&url)).await?;
    for event_type in EVENT_TYPES {
        let is_same = |other: &Value| {
            other["event_type"] == event_type
                && other["filter"]["user_id"] == user_id
                && other["webhook_id"] == webhook_id
        };
        if !existing.list().iter().any(is_same) {
            let body = json!({ "event_type": event_type, "filter": { "user_id": user_id }, "webhook_id": webhook_id });
            api.call(Request::post(&url).json(&body)).await?;
        }
    }
    Ok(())
}

async fn subscribe_to_account_activity(api: &Api, webhook_id: &str) -> Result<(), Failure> {
    let url = api.url(&format!(
        "account_activity/webhooks/{}/subscriptions/all",
        segment(webhook_id)
    ));
    if !api
        .call(Request::get(&url))
        .await
        .is_ok_and(|data| data["subscribed"] == true)
    {
        api.call(Request::post(url).json(&json!({}))).await?;
    }
    Ok(())
}
