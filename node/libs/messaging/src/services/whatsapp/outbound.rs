//! Sending WhatsApp messages.

use serde_json::{Value, json};

use super::address::{self, Kind};
use super::{REPLY_WINDOW_HOURS, WhatsApp, templates};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, Markup, Outbound, OutboundFile, PartContent};
use crate::services::meta::{HOUR_MS, OUTSIDE_WHATSAPP_WINDOW, is_digits, since_last_inbound_ms};
use crate::transport::{FormField, Request};
use crate::{Failure, Settings, SettingsError};

const BUTTONS_MAX: usize = 3;
/// The maximum length of a button's label, in characters. The rows of a list can be longer.
const BUTTON_MAX: usize = 20;
/// The error code for a recipient who is not on a test number's list.
const NOT_ON_TEST_LIST: u64 = 131_030;

pub(super) const SUPPORT: ContentSupport = ContentSupport {
    text_max: Some(4_096),
    text_with_choices_max: Some(1_024),
    markup: Markup::Styling,
    choices_max: 10,
    choice_max: 24,
    files: FileDelivery::Content,
    file_rules: &[
        FileRule::megabytes("image/jpeg", 5),
        FileRule::megabytes("image/png", 5),
        FileRule::megabytes("video/mp4", 16),
        FileRule::megabytes("video/3gpp", 16),
        FileRule::megabytes("audio/aac", 16),
        FileRule::megabytes("audio/amr", 16),
        FileRule::megabytes("audio/mp4", 16),
        FileRule::megabytes("audio/mpeg", 16),
        FileRule::megabytes("audio/ogg", 16),
        FileRule::megabytes("text/plain", 100),
        FileRule::megabytes("application/pdf", 100),
        FileRule::megabytes("application/msword", 100),
        FileRule::megabytes("application/vnd.ms-excel", 100),
        FileRule::megabytes("application/vnd.ms-powerpoint", 100),
        FileRule::megabytes("application/vnd.openxmlformats-officedocument.", 100),
    ],
    locations: true,
    stickers: true,
    ..ContentSupport::TEXT
};

pub(super) fn list_button(settings: &Settings) -> Result<String, SettingsError> {
    let label = settings.required("list_button")?;
    match label.chars().count() <= BUTTON_MAX {
        true => Ok(label),
        false => Err(SettingsError::new("list_button", "it must have at most 20 characters")),
    }
}

impl WhatsApp {
    pub(super) async fn send_part(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let (recipient_type, key) = match address::kind(&message.to) {
            Kind::Phone => ("individual", "to"),
            Kind::UserId => ("individual", "recipient"),
            Kind::Group => ("group", "to"),
            Kind::NationalNumber => return Err(Failure::permanent("the phone number needs a country code")),
        };
        // WhatsApp would accept the request, and report the failure only later.
        let is_in_window =
            since_last_inbound_ms(message).is_some_and(|ms| ms < u64::from(REPLY_WINDOW_HOURS) * HOUR_MS);
        if !is_in_window && !matches!(message.part.content, PartContent::Template(_)) {
            return Err(Failure::permanent(OUTSIDE_WHATSAPP_WINDOW));
        }
        let (kind, content) = self.content(&message.part.content, recipient_type == "group").await?;
        let send = |to: &str| {
            let body = json!({
                "messaging_product": "whatsapp", "recipient_type": recipient_type, key: to, "type": kind, kind: content,
            });
            self.graph
                .send(Request::post(self.graph.url(&[&self.phone_number_id, "messages"])).json(&body))
        };
        // The form from which the customer wrote is known to work.
        let forms = address::forms(&message.to);
        let wa_id = message
            .last_inbound
            .as_ref()
            .and_then(|last| last.reply_context.as_ref());
        let to = wa_id
            .filter(|id| forms.contains(&address::normalize(id)))
            .unwrap_or(&message.to);
        let mut response = send(to).await?;
        // A test number compares its list literally, and the list may have the other form.
        if response.json()["error"]["code"] == NOT_ON_TEST_LIST
            && let Some(other) = forms.iter().find(|form| **form != address::normalize(to))
        {
            response = send(other).await?;
        }
        Ok(self.graph.result(&response)?["messages"][0]["id"].text())
    }

    /// Returns the message's type, and the object that goes under that key.
    async fn content(&self, content: &PartContent, is_group: bool) -> Result<(&'static str, Value), Failure> {
        Ok(match content {
            PartContent::Text { text, choices } if choices.is_empty() => ("text", json!({ "body": text })),
            // Groups do not support interactive messages.
            PartContent::Text { text, choices } if is_group => (
                "text",
                json!({ "body": format!("{text}\n\n- {}", choices.join("\n- ")) }),
            ),
            PartContent::Text { text, choices } => ("interactive", self.interactive(text, choices)),
            PartContent::File(file) => {
                let id = self.upload(file).await?;
                match file.media_type.split('/').next() {
                    Some("image") => ("image", json!({ "id": id })),
                    Some("video") => ("video", json!({ "id": id })),
                    Some("audio") => ("audio", json!({ "id": id })),
                    _ => ("document", json!({ "id": id, "filename": file.name })),
                }
            }
            PartContent::Location {
                latitude,
                longitude,
                title,
            } => {
                let mut location = json!({ "latitude": latitude, "longitude": longitude });
                if !title.is_empty() {
                    location["name"] = title.as_str().into();
                }
                ("location", location)
            }
            PartContent::Sticker(id) if is_digits(id) => ("sticker", json!({ "id": id })),
            PartContent::Sticker(url) if url.starts_with("https://") => ("sticker", json!({ "link": url })),
            PartContent::Sticker(_) => {
                return Err(Failure::permanent(
                    "a WhatsApp sticker must be a media ID or an HTTPS URL",
                ));
            }
            PartContent::Template(template) => ("template", templates::fill(template)?),
            PartContent::SmsSegment(_) => return Err(Failure::permanent("WhatsApp cannot send SMS")),
        })
    }

    fn interactive(&self, text: &str, choices: &[String]) -> Value {
        // WhatsApp rejects duplicate IDs and labels.
        let unique = choices
            .iter()
            .enumerate()
            .filter(|(index, label)| !choices[..*index].contains(label));
        let rows: Vec<_> = unique
            .map(|(_, label)| json!({ "id": label, "title": label }))
            .collect();
        if rows.len() <= BUTTONS_MAX && choices.iter().all(|label| label.chars().count() <= BUTTON_MAX) {
            let buttons: Value = rows
                .iter()
                .map(|row| json!({ "type": "reply", "reply": row }))
                .collect();
            return json!({ "type": "button", "body": { "text": text }, "action": { "buttons": buttons } });
        }
        let action = json!({ "button": self.list_button, "sections": [{ "rows": rows }] });
        json!({ "type": "list", "body": { "text": text }, "action": action })
    }

    /// Uploads a file and returns its media ID.
    async fn upload(&self, file: &OutboundFile) -> Result<String, Failure> {
        let request = Request::post(self.graph.url(&[&self.phone_number_id, "media"])).multipart(vec![
            FormField::text("messaging_product", "whatsapp"),
            FormField::text("type", &file.media_type),
            FormField::file("file", file),
        ]);
        let id = self.graph.call(request).await.map_err(Failure::repeatable)?["id"].text();
        id.ok_or_else(|| Failure::retry("WhatsApp returned no ID for the uploaded file"))
    }
}
