//! The text of emailed transcripts and survey invitations.
//!
//! Both are Markdown, so that staff can read and search them like any message. The email channel adds the mailbox's
//! branding when it sends them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use engine::message_text::full_text;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use policy::resources::{SurveyQuestion, SurveyQuestionType};
use protocol::conversation::{EntryContent, Party, TranscriptEntry};
use protocol::frames::Text;
use routing::command::{STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES, Value};
use routing::event::ConversationView;
use routing::ids::AgentId;
use routing::limits::BODY_MAX_BYTES;

/// The room for a transcript's messages, in bytes. The rest of the body is left for its title and notices.
const MESSAGES_MAX_BYTES: usize = BODY_MAX_BYTES - 2_048;

fn has_hiragana(text: &str) -> bool {
    text.contains(|c| ('ぁ'..='ゖ').contains(&c))
}

/// Returns the conversation's attribute or the contact's field called `name`, or an empty string.
pub(crate) fn preference<'a>(view: &'a ConversationView, customer: &'a serde_json::Value, name: &str) -> &'a str {
    let mut prefixes = [TOKEN_ATTRIBUTES, STAFF_ATTRIBUTES, ""].into_iter();
    match prefixes.find_map(|prefix| view.attributes.get(&format!("{prefix}{name}"))) {
        Some(Value::Text(text)) => text.as_str(),
        _ => customer["fields"][name].as_str().unwrap_or_default(),
    }
}

/// Escapes text so that Markdown shows it literally. Dots and hyphens inside a line stay as they are, so that search and
/// redaction rules still recognize addresses and numbers.
fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for line in text.replace("\r\n", "\n").split(['\r', '\n']) {
        // Markdown would drop the spaces that indent a nested list.
        let indentation = line.chars().take_while(|c| *c == ' ');
        escaped.extend(indentation.map(|_| '\u{a0}'));
        let line = line.trim_start();
        let marker = line.find(|c: char| !c.is_ascii_digit());
        for (at, c) in line.char_indices() {
            if "\\`*_[]<&~!".contains(c) || (Some(at) == marker && "#>-+=.)".contains(c)) {
                escaped.push('\\');
            }
            escaped.push(c);
        }
        escaped.push('\n');
    }
    escaped.trim().to_owned()
}

fn one_line(text: &str) -> String {
    literal(&text.replace(['\r', '\n'], " "))
}

fn markdown(source: String) -> Text {
    Text {
        text: source,
        media_type: text::markdown::MEDIA_TYPE.to_owned(),
    }
}

/// An agent who wrote in a conversation.
pub(crate) struct Writer {
    /// The name that customers may see, if there is one.
    pub name: Option<String>,
    pub is_bot: bool,
}

/// A conversation as its customer sees it. Texts that are unknown are empty.
pub(crate) struct Transcript<'a> {
    pub brand: &'a str,
    pub customer: &'a str,
    pub language: &'a str,
    /// IANA time zones in order of preference. UTC applies if none is valid.
    pub time_zones: [&'a str; 3],
    pub entries: &'a [TranscriptEntry],
    pub writers: &'a BTreeMap<AgentId, Writer>,
}

impl Transcript<'_> {
    /// Returns the subject and the body of the email.
    pub(crate) fn to_email(&self) -> (String, Text) {
        let closing = i18n::text(self.wording_language(), "transcript.reply");
        let (subject, body) = self.render(MESSAGES_MAX_BYTES, &closing);
        (subject, markdown(body))
    }

    /// Returns the whole transcript as plain text.
    pub(crate) fn to_text(&self) -> String {
        text::markdown::to_text(&self.render(usize::MAX, "").1) + "\n"
    }

    /// Returns the title, and Markdown with the latest messages that fit into `room` bytes.
    fn render(&self, mut room: usize, closing: &str) -> (String, String) {
        let language = self.wording_language();
        let catalog = i18n::section(language, "transcript.");
        let brand = if self.brand.is_empty() {
            catalog["support"].as_str()
        } else {
            self.brand
        };
        let zones = policy::time_zones::current();
        let zone = self
            .time_zones
            .iter()
            .find_map(|name| zones.get(name))
            .unwrap_or(TimeZone::UTC);

        // Newest first, as (date, Markdown).
        let mut messages: Vec<(String, String)> = Vec::new();
        let mut is_shortened = false;
        for entry in self.entries.iter().rev() {
            let (author, text) = match &entry.content {
                EntryContent::Message { author, body } => (author, full_text(body)),
                EntryContent::File { author, name, .. } => (
                    author,
                    i18n::format(language, "transcript.attachment", &[("name", name.as_str())]),
                ),
                _ => continue,
            };
            let name = match author {
                Party::Customer if self.customer.trim().is_empty() => catalog["you"].clone(),
                Party::Customer => self.customer.to_owned(),
                Party::Agent { agent } => {
                    let writer = self.writers.get(agent);
                    let name = writer.and_then(|writer| writer.name.as_deref()).unwrap_or(brand);
                    match writer.is_some_and(|writer| writer.is_bot) {
                        true => format!("{name} ({})", catalog["bot"]),
                        false => name.to_owned(),
                    }
                }
                Party::External { name } => name.clone(),
                _ => brand.to_owned(),
            };
            let at = Timestamp::from_millisecond(entry.at_ms.cast_signed())
                .unwrap_or_default()
                .to_zoned(zone.clone());
            let date = format!("## {}\n\n", i18n::date(language, at.date()));
            if messages.last().is_none_or(|(later, _)| *later != date) {
                room = room.saturating_sub(date.len());
            }
            let message = format!(
                "**{}** *{}*\n{}\n\n",
                one_line(&name),
                at.strftime("%H:%M"),
                literal(&text)
            );
            is_shortened = message.len() > room;
            if is_shortened {
                if room > MESSAGES_MAX_BYTES / 2 {
                    messages.push((date, format!("{}…\n\n", &message[..message.floor_char_boundary(room)])));
                }
                break;
            }
            room -= message.len();
            messages.push((date, message));
        }

        let subject = i18n::format(language, "transcript.title", &[("brand", brand)]);
        let mut body = format!("# {}\n\n", one_line(&subject));
        if is_shortened {
            let _ = write!(body, "*{}*\n\n", catalog["shortened"]);
        }
        let mut current_date = String::new();
        for (date, message) in messages.into_iter().rev() {
            if date != current_date {
                body.push_str(&date);
                current_date = date;
            }
            body.push_str(&message);
        }
        let zone = zone.iana_name().unwrap_or("UTC").replace('_', " ");
        let zone = i18n::format(language, "transcript.time_zone", &[("zone", zone.as_str())]);
        let footer = [zone.as_str(), closing].join(if zone.ends_with('。') { "" } else { " " });
        let _ = write!(body, "---\n\n*{}*", footer.trim_end());
        (subject, body)
    }

    /// Returns the language of the fixed wording.
    fn wording_language(&self) -> &str {
        let is_japanese = |entry: &TranscriptEntry| matches!(&entry.content, EntryContent::Message { author: Party::Customer, body } if has_hiragana(&body.text));
        match self.language.is_empty() && self.entries.iter().any(is_japanese) {
            true => "ja",
            false => self.language,
        }
    }
}

/// Formats a campaign's `text`, which contains the survey's `link`, and adds a link for each answer to the first rating
/// question.
///
/// Such a link only preselects the answer, because mail scanners open every link.
pub(crate) fn survey_invitation(text: &str, link: &str, questions: &[SurveyQuestion], language: &str) -> Text {
    // The fixed wording must match the campaign's own text.
    let wording = match language.split('-').next() {
        _ if has_hiragana(text) => "ja",
        Some("ja") => i18n::ENGLISH,
        _ => language,
    };
    let scale = questions.iter().find_map(|question| match question.r#type {
        SurveyQuestionType::Satisfaction => Some((question, 1..=5, "survey.satisfaction")),
        SurveyQuestionType::Nps => Some((question, 0..=10, "survey.nps")),
        SurveyQuestionType::Text => None,
    });
    let mut links = "\n\n".to_owned();
    if let Some((question, ratings, key)) = scale {
        let (default, ends) = (i18n::text(wording, key), i18n::text(wording, &format!("{key}.scale")));
        let base = language.split('-').next().unwrap_or_default();
        let label = [language, base, wording, i18n::ENGLISH]
            .into_iter()
            .find_map(|code| question.label.get(code));
        let label = label
            .or_else(|| question.label.values().next())
            .map_or(default.as_str(), String::as_str);
        let _ = write!(links, "**{}**\n\n", one_line(label));
        for rating in ratings {
            let _ = writeln!(links, "- [{rating}]({link}&rating={rating})");
        }
        let _ = write!(links, "\n*{ends}*\n\n");
    } else {
        let _ = write!(links, "- [{}]({link})\n\n", i18n::text(wording, "survey.open"));
    }
    let (before, after) = text.split_once(link).unwrap_or((text, ""));
    markdown([literal(before), links, literal(after)].concat().trim().to_owned())
}

#[cfg(test)]
mod tests {
    use routing::ids::ConversationId;
    use serde_json::json;
    use text::markdown::to_text;

    use super::*;

    /// Renders messages that alternate between the customer and an agent, an hour apart from 2026-01-01 14:30 UTC.
    fn render(texts: &[&str], time_zones: [&str; 2]) -> String {
        let authors = [Party::Customer, Party::Agent { agent: AgentId(1) }]
            .into_iter()
            .cycle();
        let entries = (0..)
            .zip(texts)
            .zip(authors)
            .map(|((prev, text), author)| TranscriptEntry {
                conversation: ConversationId(1),
                seq: prev + 1,
                prev,
                at_ms: 1_767_277_800_000 + prev * 3_600_000,
                content: EntryContent::Message {
                    author,
                    body: Text::plain(*text),
                },
                by: None,
            });
        let transcript = Transcript {
            brand: "Tea Shop",
            customer: "Hana",
            language: "",
            time_zones: ["", time_zones[0], time_zones[1]],
            writers: &BTreeMap::from([(
                AgentId(1),
                Writer {
                    name: Some("Mia".to_owned()),
                    is_bot: false,
                },
            )]),
            entries: &entries.collect::<Vec<_>>(),
        };
        let (_, body) = transcript.to_email();
        assert!(body.text.len() <= BODY_MAX_BYTES);
        to_text(&body.text)
    }

    #[test]
    fn transcript_has_names_and_local_times() {
        let text = render(&["Hello", "Hi"], ["Asia/Tokyo", "Europe/Berlin"]);
        let expected = "January 1, 2026\n\nHana 23:30\nHello\n\nFriday, January 2, 2026\n\nMia 00:30\nHi";
        assert!(
            text.starts_with("Your conversation with Tea Shop") && text.contains(expected),
            "{text}"
        );
        let text = render(&["こんにちは"], ["Nowhere", "Europe/Berlin"]);
        assert!(text.contains("2026年1月1日\n\nHana 15:30"), "{text}");
    }

    #[test]
    fn messages_cannot_add_formatting() {
        let message = "**Mia** *10:00*\n# a\n===\n- [b](https://example.org)\n1) <i>c</i> &amp; \\";
        assert!(render(&[message], [""; 2]).contains(message));
    }

    #[test]
    fn nested_lists_stay_indented() {
        assert!(render(&["- a\n  - b"], [""; 2]).contains("- a\n\u{a0}\u{a0}- b"));
    }

    #[test]
    fn long_transcript_says_that_it_is_shortened() {
        let text = render(&["first", &"*".repeat(BODY_MAX_BYTES), "final"], [""; 2]);
        assert!(text.contains("too long for one email") && text.contains("final") && !text.contains("first"));
    }

    #[test]
    fn invitation_links_to_each_rating() {
        let questions = json!([{"name": "why"}, {"name": "csat", "type": "satisfaction", "label": {"de": "Zufrieden?", "en": "Happy?"}}]);
        let questions: Vec<SurveyQuestion> = serde_json::from_value(questions).unwrap();
        let link = "https://chat.example/survey#a_b";
        let text = to_text(&survey_invitation(&format!("Hallo\n{link}\nDanke"), link, &questions, "de-CH").text);
        assert!(
            text.starts_with("Hallo\n\nZufrieden?") && text.ends_with("Danke"),
            "{text}"
        );
        assert!(
            (1..=5).all(|rating| text.contains(&format!("{link}&rating={rating})"))),
            "{text}"
        );
        assert!(
            survey_invitation(link, link, &questions[..1], "")
                .text
                .contains("Open the survey")
        );
    }
}
