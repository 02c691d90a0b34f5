//! Converts a message into the parts that a service accepts.

use protocol::messaging::FilledTemplate;
use text::{markdown, sms};
use unicode_segmentation::UnicodeSegmentation;

use super::markup::Document;
use super::{ContentSupport, FileDelivery, OutboundFile, Part, PartContent};

/// The maximum length of a location's caption, in characters.
const CAPTION_MAX_CHARS: usize = 100;

/// A message as its author wrote it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The text. It may be empty if there is other content.
    pub text: String,
    /// Whether `text` is Markdown.
    pub is_markdown: bool,
    /// The labels of the quick replies.
    pub choices: Vec<String>,
    /// A location, as `latitude,longitude` in degrees.
    pub place: Option<String>,
    /// The service's IDs of a sticker, separated by spaces.
    pub sticker: Option<String>,
    /// A file.
    pub file: Option<OutboundFile>,
    /// A message template, which is sent instead of all other content.
    pub template: Option<FilledTemplate>,
}

/// Why a message cannot be sent on a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    /// Nothing is left to send, for example because the message is a sticker of another service.
    #[error("the message has no content that this channel supports")]
    NoContent,
    /// The text needs this many SMS segments, which is more than a phone can join.
    #[error("the message is too long: it needs {0} SMS segments")]
    TooManySegments(usize),
    /// The channel's length limit is lower than the length of one character.
    #[error("the channel's length limit is too low for this message")]
    LimitTooLow,
}

impl Message {
    /// Returns the parts to send, in order. Content that `support` lacks becomes text, except a sticker, which is left
    /// out. Quick replies are on the last part.
    ///
    /// `sms_reference` links the segments of an SMS, and should differ between consecutive messages.
    ///
    /// # Errors
    /// Fails if the channel cannot carry the message.
    pub fn parts(&self, support: &ContentSupport, sms_reference: u8) -> Result<Vec<Part>, SplitError> {
        let contents = match &self.template {
            Some(template) => vec![PartContent::Template(template.clone())],
            None => self.contents(support, sms_reference)?,
        };
        let count = contents.len();
        if count == 0 {
            return Err(SplitError::NoContent);
        }
        let parts = (1..).zip(contents);
        Ok(parts.map(|(number, content)| Part { number, count, content }).collect())
    }

    fn contents(&self, support: &ContentSupport, sms_reference: u8) -> Result<Vec<PartContent>, SplitError> {
        let has_buttons = self.has_buttons(support);
        let (mut attached, mut lines, mut is_caption) = (Vec::new(), Vec::new(), false);
        match self
            .place
            .as_deref()
            .and_then(coordinates)
            .filter(|_| support.locations)
        {
            Some((latitude, longitude)) => {
                let text = self.plain_text();
                is_caption =
                    support.location_titles && self.choices.is_empty() && text.chars().count() <= CAPTION_MAX_CHARS;
                attached.push(PartContent::Location {
                    latitude,
                    longitude,
                    title: if is_caption { text } else { String::new() },
                });
            }
            None => lines.extend(self.place.clone()),
        }
        attached.extend(
            self.sticker
                .clone()
                .filter(|_| support.stickers)
                .map(PartContent::Sticker),
        );
        match &self.file {
            Some(file) if support.file_delivery(file) == FileDelivery::LinkInText => {
                lines.extend([file.name.clone(), file.url.clone()]);
            }
            file => attached.extend(file.clone().map(PartContent::File)),
        }
        // Quick replies need a text to carry them.
        if !has_buttons || self.plain_text().trim().is_empty() {
            lines.extend(self.choices.iter().map(|choice| format!("– {choice}")));
        }
        let body = if is_caption { &Self::default() } else { self };
        let texts = body.texts(&lines, has_buttons, support, sms_reference)?;
        // Services hide quick replies when another message follows.
        Ok(if has_buttons {
            [attached, texts]
        } else {
            [texts, attached]
        }
        .concat())
    }

    fn has_buttons(&self, support: &ContentSupport) -> bool {
        let fits =
            |choice: &String| !choice.trim().is_empty() && support.length_unit.measure(choice) <= support.choice_max;
        !support.sms_segments
            && (1..=support.choices_max).contains(&self.choices.len())
            && self.choices.iter().all(fits)
    }

    /// Returns the text without its formatting.
    pub fn plain_text(&self) -> String {
        match self.is_markdown {
            true => markdown::to_text(&self.text),
            false => self.text.clone(),
        }
    }

    /// Returns the parts for the text, followed by `lines`.
    fn texts(
        &self,
        lines: &[String],
        has_buttons: bool,
        support: &ContentSupport,
        sms_reference: u8,
    ) -> Result<Vec<PartContent>, SplitError> {
        let with_lines = |mut document: Document| {
            for line in lines {
                document.text.extend((!document.text.is_empty()).then_some('\n'));
                document.text += line;
            }
            document
        };
        let plain = with_lines(Document::plain(self.plain_text(), support.markup));
        if support.sms_segments {
            return segments(plain.text.trim(), sms_reference);
        }
        let max = support.text_max.unwrap_or(usize::MAX);
        let last_max = support.text_with_choices_max.filter(|_| has_buttons);
        let split = |document: &Document| split(document, support, max, last_max.unwrap_or(max).min(max));
        let formatted = (self.is_markdown).then(|| with_lines(Document::from_markdown(&self.text, support.markup)));
        // A link's markup can be longer than a part, whereas a URL in plain text can be cut.
        let texts = formatted
            .and_then(|document| split(&document))
            .or_else(|| split(&plain));
        let texts = texts.ok_or(SplitError::LimitTooLow)?;
        let count = texts.len();
        let contents = (1..).zip(texts).map(|(number, text)| PartContent::Text {
            text,
            choices: match has_buttons && number == count {
                true => self.choices.clone(),
                false => Vec::new(),
            },
        });
        Ok(contents.collect())
    }
}

fn coordinates(place: &str) -> Option<(f64, f64)> {
    let (latitude, longitude) = place.split_once(',')?;
    let degrees = |text: &str, max: f64| text.trim().parse::<f64>().ok().filter(|value| value.abs() <= max);
    Some((degrees(latitude, 90.0)?, degrees(longitude, 180.0)?))
}

fn segments(text: &str, reference: u8) -> Result<Vec<PartContent>, SplitError> {
    let mut segments = sms::parts(text, reference);
    segments.retain(|segment| !segment.text.is_empty());
    match segments.len() {
        count if count > sms::PARTS_MAX => Err(SplitError::TooManySegments(count)),
        _ => Ok(segments.into_iter().map(PartContent::SmsSegment).collect()),
    }
}

/// Renders a document in pieces of at most `max` units, of which the last has at most `last_max`. Returns `None` if one
/// character and its markup do not fit.
fn split(document: &Document, support: &ContentSupport, max: usize, last_max: usize) -> Option<Vec<String>> {
    let text = document.text.trim_end();
    let (mut pieces, mut start) = (Vec::new(), 0);
    while start < text.len() {
        // Skip blank space, but keep the indentation of a new line.
        let space = &text[start..text.len() - text[start..].trim_start().len()];
        start += space.rfind('\n').map_or(space.len(), |newline| newline + 1);
        let rest = &text[start..];
        let length = |bytes: usize| support.length_unit.measure(&document.render(start..start + bytes));
        let bytes = if rest.chars().nth(last_max).is_none() && length(rest.len()) <= last_max {
            rest.len()
        } else {
            // Each candidate leaves at least one character for the last piece.
            let ends: Vec<usize> = rest.char_indices().skip(1).take(max).map(|(at, _)| at).collect();
            let fitting = ends.partition_point(|end| length(*end) <= max);
            best_break(rest, *ends[..fitting].last()?)
        };
        if !rest[..bytes].trim().is_empty() {
            pieces.push(document.render(start..start + bytes));
        }
        start += bytes;
    }
    Some(pieces)
}

/// Returns the best offset in `1..=limit` at which to cut `text`: the end of a paragraph, line, sentence or word, or else
/// the start of a URL or of a grapheme.
fn best_break(text: &str, limit: usize) -> usize {
    let boundaries = text.grapheme_indices(true).map(|(at, _)| at).skip(1);
    let boundaries: Vec<usize> = boundaries.take_while(|at| *at <= limit).collect();
    let preferences: [fn(&str, &str) -> bool; 4] = [
        |_, after| after.starts_with("\n\n"),
        |_, after| after.starts_with(['\n', '\r']),
        |before, after| {
            before.ends_with(['。', '！', '？']) || (before.ends_with(['.', '!', '?']) && after.starts_with(' '))
        },
        |_, after| after.starts_with([' ', '\t', '\u{3000}']),
    ];
    let second_half = || boundaries.iter().rev().take_while(|at| **at > limit / 2);
    let natural = preferences
        .iter()
        .find_map(|is_break| second_half().find(|at| is_break(&text[..**at], &text[**at..])));
    let word = text[..limit]
        .trim_end_matches(|character: char| character.is_ascii_graphic())
        .len();
    let mut urls = text[word..limit].match_indices('h').map(|(at, _)| word + at);
    let url = urls.find(|at| text[*at..].starts_with("https://") || text[*at..].starts_with("http://"));
    let cut = natural.copied().or(url.filter(|at| *at > 0));
    cut.or(boundaries.last().copied()).unwrap_or(limit)
}

#[cfg(test)]
mod tests;
