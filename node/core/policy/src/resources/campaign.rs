use std::collections::BTreeMap;

use protocol::messaging::FilledTemplate;
use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use text::template::{self, Template, TemplateError};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};
use crate::time_zones::wait_for_window_ms;

/// An outbound campaign, such as reminders, offers or follow-up questions. Recipients are submitted separately, with
/// `POST …/campaigns/NAME/messages` or `kaiwa campaign`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Campaign {
    /// The name of the `channel` resource that sends the messages.
    #[schema(min_length = 1, max_length = 64, example = "sms")]
    pub account: String,
    /// The message template. A placeholder such as `{{ name }}` is replaced with the recipient's value of that name.
    /// Required unless `template` is set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(
        min_length = 1,
        max_length = 4096,
        example = "Good day, {{ name }}. Your parcel comes {{ when }}."
    )]
    pub text: String,
    /// The messaging service's own template, which WhatsApp requires instead of `text`. Its values can have the same
    /// placeholders as `text`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<FilledTemplate>,
    /// The template of the email subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 200)]
    pub subject: Option<String>,
    /// The name of a boolean customer field that records consent. Only customers with `true` receive messages, and
    /// replying STOP sets it to `false`. Omit this only for messages that customers have requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64, example = "wants_offers")]
    pub consent_field: Option<String>,
    /// The earliest time of day to send messages, as `HH:MM` in the customer's time zone.
    #[serde(default = "nine")]
    #[schema(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$", example = "09:00")]
    pub start_time: String,
    /// The time of day to stop sending messages, as `HH:MM` in the customer's time zone.
    #[serde(default = "eight_in_the_evening")]
    #[schema(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$", example = "20:00")]
    pub end_time: String,
    /// The IANA time zone to use for customers whose own time zone is unknown.
    #[schema(min_length = 1, max_length = 64, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The queue that receives replies. Sending pauses while this queue is closed or has waiting customers.
    pub queue: QueueId,
    /// The percentage of recipients expected to reply. Sending is paced so that the queue's available agents can handle
    /// the replies.
    #[serde(default = "ten")]
    #[schema(minimum = 1, maximum = 100)]
    pub expected_reply_percent: u8,
    /// The maximum number of messages sent per minute.
    #[serde(default = "sixty")]
    #[schema(minimum = 1, maximum = 60000)]
    pub per_minute_max: u32,
    /// How long a customer has to reply to a campaign message, in hours. A reply within this window continues the
    /// campaign's conversation in `queue`. A later reply starts a new conversation, which follows the routing rules.
    #[serde(default = "day")]
    #[schema(minimum = 1, maximum = 168)]
    pub reply_window_hours: u16,
}

fn nine() -> String {
    "09:00".to_owned()
}
fn eight_in_the_evening() -> String {
    "20:00".to_owned()
}
fn ten() -> u8 {
    10
}
fn sixty() -> u32 {
    60
}
fn day() -> u16 {
    24
}

impl Resource for Campaign {
    const KIND: &'static str = "campaign";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.text.is_empty() == self.template.is_none() {
            return Some(("text", "set either `text` or `template`".to_owned()));
        }
        for (field, source) in self.sources() {
            if let Err(error) = Template::parse(source) {
                return Some((field, error.to_string()));
            }
        }
        if let Err(wrong) = self.waits_ms(&self.time_zone, 0) {
            return Some(("time_zone", wrong));
        }
        let is_over = self.start_time >= self.end_time;
        is_over.then(|| {
            (
                "end_time",
                "`end_time` must be after `start_time` and no later than 23:59".to_owned(),
            )
        })
    }
}

/// A campaign's message for one recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CampaignMessage {
    /// The body, as plain text. It is empty if there is a `template`.
    pub text: String,
    /// The messaging service's template, with the recipient's values.
    pub template: Option<FilledTemplate>,
    /// The email subject, on one line.
    pub subject: Option<String>,
}

/// Renders the placeholders in each value of a messaging service's template.
///
/// # Errors
/// Returns an error if a value needs a missing variable, or if its result is blank or too large.
pub fn fill_template(source: &FilledTemplate, variables: &serde_json::Value) -> Result<FilledTemplate, TemplateError> {
    let mut filled = source.clone();
    for value in filled.values.values_mut() {
        *value = template::render(value, variables)?;
    }
    Ok(filled)
}

impl Campaign {
    /// Returns the texts that can have placeholders, each with the name of its field.
    pub fn sources(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let values = self.template.iter().flat_map(|template| template.values.values());
        let text = [("text", self.text.as_str())].into_iter();
        text.chain(self.subject.as_deref().map(|subject| ("subject", subject)))
            .chain(values.map(|value| ("template", value.as_str())))
    }

    /// Renders the message and the subject with a recipient's values.
    ///
    /// # Errors
    /// Returns an error if a template needs a missing value, or if its result is blank or too large.
    pub fn render(&self, values: &BTreeMap<String, String>) -> Result<CampaignMessage, TemplateError> {
        let values = serde_json::json!(values);
        let subject = self.subject.as_deref().filter(|subject| !subject.is_empty());
        let subject = subject.map(|subject| template::render(subject, &values)).transpose()?;
        let (text, template) = match &self.template {
            Some(source) => (String::new(), Some(fill_template(source, &values)?)),
            None => (template::render(&self.text, &values)?, None),
        };
        Ok(CampaignMessage {
            text,
            template,
            subject: subject.map(|subject| subject.replace(char::is_control, " ")),
        })
    }

    /// Returns the number of milliseconds until the campaign's sending hours begin in the time zone `zone`, or 0 if
    /// `now_ms` is within them.
    ///
    /// # Errors
    /// Returns a message if the time zone is unknown, the sending hours are malformed, or `now_ms` is out of range.
    pub fn waits_ms(&self, zone: &str, now_ms: u64) -> Result<u64, String> {
        wait_for_window_ms(&self.start_time, &self.end_time, &[], zone, now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn campaign(text: &str, subject: &str) -> Campaign {
        let settings = serde_json::json!({
            "account": "mail", "text": text, "subject": subject, "time_zone": "UTC", "queue": QueueId(1),
        });
        serde_json::from_value(settings).unwrap()
    }

    #[test]
    fn the_text_and_the_subject_are_templates() {
        let values = BTreeMap::from([("name".to_owned(), "{Hana}\nBcc: x".to_owned())]);
        let message = campaign("Hello, {{ name }}", "For {{ name }}").render(&values).unwrap();
        assert_eq!(message.text, "Hello, {Hana}\nBcc: x");
        assert_eq!(message.subject.as_deref(), Some("For {Hana} Bcc: x"));
        let missing = TemplateError::MissingValue(vec!["when".to_owned()]);
        assert_eq!(campaign("Hello", "{{ when }}").render(&values), Err(missing));
    }

    #[test]
    fn a_service_template_replaces_the_text() {
        let mut campaign = campaign("Hello", "");
        let source = serde_json::json!({"name": "ready", "language": "en", "values": {"body.1": "{{ name }}"}});
        campaign.template = serde_json::from_value(source).unwrap();
        assert_eq!(campaign.validation_error().unwrap().0, "text");
        campaign.text.clear();
        assert_eq!(campaign.validation_error(), None);
        let message = campaign.render(&BTreeMap::from([("name".to_owned(), "Hana".to_owned())]));
        assert_eq!(message.unwrap().template.unwrap().values["body.1"], "Hana");
    }

    #[test]
    fn single_braces_are_rejected_on_save() {
        for (field, campaign) in [("text", campaign("{name}", "x")), ("subject", campaign("x", "{name}"))] {
            let (at, error) = campaign.validation_error().unwrap();
            assert!(at == field && error.contains("`{{ name }}`"), "{at}: {error}");
        }
    }

    #[test]
    fn messages_wait_for_local_sending_hours() {
        let body = serde_json::json!({
            "account": "sms", "text": "x", "time_zone": "Asia/Tokyo", "queue": "que_00000000000000000000000000000001",
        });
        let campaign: Campaign = serde_json::from_value(body).unwrap();
        // 2026-12-24T11:30Z.
        let now_ms = 1_798_111_800_000;
        assert_eq!(campaign.waits_ms("Europe/Berlin", now_ms), Ok(0), "12:30");
        assert_eq!(
            campaign.waits_ms("Asia/Tokyo", now_ms),
            Ok(12 * 3_600_000 + 1_800_000),
            "20:30, until 9:00"
        );
        assert_eq!(
            campaign.waits_ms("America/New_York", now_ms),
            Ok(2 * 3_600_000 + 1_800_000),
            "6:30"
        );
        assert!(campaign.waits_ms("Asia/Atlantis", now_ms).is_err());
    }
}
