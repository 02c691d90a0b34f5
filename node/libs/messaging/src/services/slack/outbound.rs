//! Sending to Slack.

use serde_json::{Value, json};

use super::{SERVICE, Slack, is_user};
use crate::Failure;
use crate::json::Lenient;
use crate::outbound::{Outbound, OutboundFile, PartContent};
use crate::transport::{Request, is_service_url};

pub(super) async fn send(slack: &Slack, message: &Outbound) -> Result<Option<String>, Failure> {
    let context = message
        .last_inbound
        .as_ref()
        .and_then(|last| last.reply_context.as_deref());
    let target = context.unwrap_or(&message.to);
    let (channel, thread) = target
        .split_once(':')
        .map_or((target, None), |(channel, ts)| (channel, Some(ts)));
    match &message.part.content {
        PartContent::Text { text, choices } => {
            let mut body = json!({ "channel": channel, "text": text });
            if let Some(thread) = thread {
                body["thread_ts"] = json!(thread);
            }
            if !choices.is_empty() {
                body["blocks"] = blocks(text, choices);
            }
            let sent = slack.call(slack.post("chat.postMessage").json(&body)).await?;
            let channel = sent["channel"].as_str().unwrap_or(channel);
            Ok(sent["ts"].text().map(|ts| format!("{channel}:{ts}")))
        }
        // Slack shares the file asynchronously, so the message has no timestamp yet.
        PartContent::File(file) => share(slack, file, channel, thread).await.map(|()| None),
        _ => Err(Failure::permanent("Slack cannot send this kind of content")),
    }
}

fn blocks(text: &str, choices: &[String]) -> Value {
    let button = |label| json!({ "type": "button", "text": { "type": "plain_text", "text": label }, "value": label });
    json!([
        // Without `verbatim`, Slack turns `@channel` in the text into a notification for everyone.
        { "type": "section", "text": { "type": "mrkdwn", "text": text, "verbatim": true } },
        { "type": "actions", "elements": choices.iter().map(button).collect::<Vec<_>>() },
    ])
}

/// Uploads a file and shares it. The recipient sees nothing before the last request, so the others can be repeated.
async fn share(slack: &Slack, file: &OutboundFile, channel: &str, thread: Option<&str>) -> Result<(), Failure> {
    let incomplete = || Failure::retry("Slack's response to an upload was incomplete");
    let channel = match is_user(channel) {
        // Unlike a message, a file cannot be addressed to a user.
        true => {
            let opened = slack
                .look_up(slack.post("conversations.open").form(&[("users", channel)]))
                .await?;
            opened["channel"]["id"].text().ok_or_else(incomplete)?
        }
        false => channel.to_owned(),
    };
    let length = file.content.len().to_string();
    let request = slack
        .post("files.getUploadURLExternal")
        .form(&[("filename", &file.name), ("length", &length)]);
    let upload = slack.look_up(request).await?;
    let (url, id) = upload["upload_url"]
        .text()
        .zip(upload["file_id"].text())
        .ok_or_else(incomplete)?;
    if !is_service_url(&url, &slack.api_url, &[".slack.com"]) {
        return Err(Failure::permanent("Slack named an upload URL outside Slack"));
    }
    let request = Request::post(url).upload("application/octet-stream", file.content.clone());
    let response = slack.transport.send(request).await.map_err(Failure::repeatable)?;
    if !response.is_success() {
        return Err(response.failure(SERVICE.title, None).repeatable());
    }
    let files = json!([{ "id": id, "title": file.name }]).to_string();
    let mut fields = vec![("files", files.as_str()), ("channel_id", &channel)];
    fields.extend(thread.map(|thread| ("thread_ts", thread)));
    slack
        .call(slack.post("files.completeUploadExternal").form(&fields))
        .await
        .map(drop)
}
