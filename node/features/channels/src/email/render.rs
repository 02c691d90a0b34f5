//! The text and HTML of an outbound email: its message, signature and quoted history.

use engine::message_text::full_text;
use engine::{AppState, query};
use jiff::tz::TimeZone;
use protocol::email::EmailContent;
use protocol::frames::Text;
use routing::conversation::email::{Attachment, Email, Mailbox};
use routing::conversation::outbound_email::Composition;
use routing::event::Entry;
use routing::ids::TenantId;
use runtime::problem::Problem;
use text::markdown;

use super::history::{History, body};

const BODY_STYLE: &str = "font-family:system-ui,Arial,sans-serif;font-size:14px;line-height:1.5";
const QUOTE_STYLE: &str = "margin:0 0 12px 4px;border-left:2px solid #ccc;padding-left:12px";

/// The same content as plain text and as HTML.
#[derive(Default)]
pub(super) struct Rendered {
    pub text: String,
    pub html: String,
}

impl Rendered {
    pub(super) fn plain(text: &str) -> Self {
        let escaped = text
            .trim_end()
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        let lines: Vec<_> = escaped.lines().map(|line| line.replace("  ", " &nbsp;")).collect();
        Self {
            text: text.trim_end().to_owned(),
            html: format!("<p>{}</p>\n", lines.join("<br>\n")),
        }
    }

    /// Renders Markdown. Only images that are among the `attachments` are shown.
    pub(super) fn markdown(source: &str, attachments: &[Attachment]) -> Self {
        let is_attached = |id: &str| attachments.iter().any(|file| file.content_id.as_deref() == Some(id));
        let html = markdown::to_html_with_images(source, |url| url.strip_prefix("cid:").is_some_and(is_attached));
        Self {
            text: plain_text(source),
            html: html.replace("<img ", "<img style=\"max-width:100%\" "),
        }
    }

    pub(super) fn content(content: EmailContent) -> Self {
        match content.html {
            Some(html) => Self {
                text: content.text,
                html,
            },
            None => Self::plain(&content.text),
        }
    }

    pub(super) fn entry(entry: &Entry, attachments: &[Attachment]) -> Self {
        match body(entry) {
            Some(body) if body.media_type == markdown::MEDIA_TYPE => Self::markdown(&body.text, attachments),
            Some(body) => Self::plain(&full_text(&Text::from(body))),
            None => Self::default(),
        }
    }

    pub(super) fn push(&mut self, next: &Self) {
        if !self.text.is_empty() && !next.text.is_empty() {
            self.text.push_str("\n\n");
        }
        self.text.push_str(&next.text);
        self.html.push_str(&next.html);
    }

    /// Appends the signature and the quotes, and wraps the HTML in a document.
    pub(super) fn finish(mut self, signature: &str, quotes: &Self) -> Self {
        if !signature.is_empty() {
            let html = markdown::to_html_with_images(signature, |url| url.starts_with("https://"));
            self.push(&Self {
                // The separator of RFC 3676, section 4.3.
                text: format!("-- \n{}", plain_text(signature)),
                html: format!("<div class=\"gmail_signature\">\n{html}</div>\n"),
            });
        }
        self.push(quotes);
        let head = "<!DOCTYPE html>\n<html><head><meta charset=\"utf-8\"></head><body>";
        Self {
            text: self.text + "\n",
            html: format!(
                "{head}\n<div dir=\"auto\" style=\"{BODY_STYLE}\">\n{}</div></body></html>\n",
                self.html
            ),
        }
    }
}

/// Renders Markdown as plain text, with each image as a separate `[description]`.
fn plain_text(source: &str) -> String {
    if markdown::image_urls(source).is_empty() {
        return markdown::to_text(source);
    }
    mail::html::to_text(&markdown::to_html_with_images(source, |_| true))
}

/// Returns the workspace's time zone, in which quotes are dated.
pub(super) async fn time_zone(state: &AppState, tenant: TenantId) -> Result<TimeZone, Problem> {
    let name = state.query(tenant, query::TimeZone).await?;
    let zone = policy::time_zones::current().get(&name);
    Ok(zone.unwrap_or(TimeZone::UTC))
}

/// Renders the quoted or forwarded messages. `original` is the complete content of a forwarded email, if it has any.
pub(super) fn quotes(
    history: &History,
    composition: &Composition,
    attachments: &[Attachment],
    mut original: Option<EmailContent>,
    zone: &TimeZone,
) -> Rendered {
    let mut all = Rendered::default();
    for entry in composition.quoted.iter().filter_map(|seq| history.entry(*seq)) {
        let email = history.email(entry.seq).map(|past| past.email);
        let content = original
            .take()
            .map_or_else(|| Rendered::entry(entry, attachments), Rendered::content);
        let time = jiff::Timestamp::from_millisecond(entry.at_ms as i64).unwrap_or_default();
        let time = time
            .to_zoned(zone.clone())
            .strftime("%a, %-d %b %Y at %H:%M %Z")
            .to_string();
        if composition.is_forward {
            all.push(&Rendered::plain(&forward_header(email, &time)));
            all.push(&content);
            continue;
        }
        let sender = email.map(|email| {
            email
                .on_behalf_of
                .as_ref()
                .map_or(&email.from, |other| &other.requester)
        });
        let attribution = Rendered::plain(&format!(
            "On {time}, {} wrote:",
            sender.map(display).unwrap_or_default()
        ));
        let lines: Vec<_> = content.text.lines().map(|line| format!("> {line}")).collect();
        all.push(&Rendered {
            text: format!("{}\n{}", attribution.text, lines.join("\n")),
            // Email clients fold quotes by this class and by `type="cite"`.
            html: format!(
                "<div class=\"gmail_quote\">\n{}<blockquote type=\"cite\" style=\"{QUOTE_STYLE}\">\n{}</blockquote></div>\n",
                attribution.html, content.html
            ),
        });
    }
    all
}

fn forward_header(email: Option<&Email>, time: &str) -> String {
    let list = |mailboxes: &[Mailbox]| mailboxes.iter().map(display).collect::<Vec<_>>().join(", ");
    let fields = [
        ("From", email.map(|email| display(&email.from))),
        ("Date", Some(time.to_owned())),
        ("Subject", email.map(|email| email.subject.clone())),
        ("To", email.map(|email| list(&email.to))),
        ("Cc", email.map(|email| list(&email.cc))),
    ];
    let mut header = "---------- Forwarded message ----------".to_owned();
    for (name, value) in fields {
        header.extend(
            value
                .filter(|value| !value.is_empty())
                .map(|value| format!("\n{name}: {value}")),
        );
    }
    header
}

fn display(mailbox: &Mailbox) -> String {
    match &mailbox.name {
        Some(name) => format!("{name} <{}>", mailbox.address),
        None => mailbox.address.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::Rendered;

    #[test]
    fn an_image_is_set_apart_from_the_words_around_it() {
        let rendered = Rendered::markdown("See![lid.png](cid:a)here", &[]);
        assert_eq!(rendered.text, "See [lid.png] here");
    }
}
