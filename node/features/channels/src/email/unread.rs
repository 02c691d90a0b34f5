//! The unread replies of a live chat, which leave together as one email.
//!
//! The email belongs to the latest reply. It never has the customer's own text, because an anonymous visitor chooses
//! the address.

use engine::{AppState, query};
use policy::language::language_of;
use policy::resources::Widget;
use protocol::attribute::reserved::CHAT_WIDGET;
use reqwest::Url;
use routing::command::{Author, TOKEN_ATTRIBUTES, Value};
use routing::conversation::email::Attachment;
use routing::conversation::outbound_email::ATTACHMENTS_MAX;
use routing::event::{Entry, EntryKind};
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::problem::Problem;

use super::history::{History, agent, attachment, author};
use super::render::Rendered;

/// The unread replies that precede the one to which the email belongs, oldest first.
pub(super) struct EarlierReplies<'a>(Vec<&'a Entry>);

/// Returns whether the customer needs no email for what precedes `entry`: they have answered it, or have been emailed.
pub(super) fn settles_earlier(history: &History, entry: &Entry) -> bool {
    let is_emailed = || {
        history
            .email(entry.seq)
            .is_some_and(|past| past.email.composition.is_some())
    };
    let is_reply = author(entry).is_some() && entry.kind.for_customer();
    author(entry) == Some(&Author::Customer) || (is_reply && is_emailed())
}

/// Returns a link that opens a signed-in customer's chat on the page where it began, on any device. Otherwise it is empty.
///
/// The link has no credential, because the address may be another person's. It would therefore not work for a visitor.
pub(super) async fn chat_link(state: &AppState, tenant: TenantId, chat: ConversationId) -> Result<Rendered, Problem> {
    let view = state.query(tenant, query::Conversation(chat)).await?;
    let Some(view) = view.filter(|view| !view.customer.is_visitor()) else {
        return Ok(Rendered::default());
    };
    let attribute = |name: &str| match view.attributes.get(name) {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    };
    let widget = attribute(&format!("{TOKEN_ATTRIBUTES}{CHAT_WIDGET}")).or_else(|| attribute(CHAT_WIDGET));
    let page = attribute("page").and_then(|page| Url::parse(&page).ok());
    let (Some(widget), Some(page)) = (widget, page) else {
        return Ok(Rendered::default());
    };
    // The customer's browser reports the page, so it must be on a site that the workspace has named.
    let origin = page.origin().ascii_serialization();
    let widget: Option<Widget> = state.resource(tenant, &widget).await?;
    let is_named = widget.is_some_and(|widget| widget.origins.iter().any(|known| known.eq_ignore_ascii_case(&origin)));
    if !is_named || !matches!(page.scheme(), "http" | "https") {
        return Ok(Rendered::default());
    }
    let label = i18n::text(language_of(&view.attributes).unwrap_or("en"), "transcript.open_chat");
    let link = format!("[{label}](<{origin}{}#kaiwa={chat}>)", page.path());
    Ok(Rendered::markdown(&link, &[]))
}

impl<'a> EarlierReplies<'a> {
    /// Finds what people wrote to the customer between the entries `read_until` and `seq`.
    pub(super) fn find(history: &'a History, read_until: Seq, seq: Seq, bots: &[AgentId]) -> Self {
        let is_by_person = |entry: &&Entry| {
            author(entry).is_some_and(|author| *author != Author::System)
                && agent(entry).is_none_or(|agent| !bots.contains(&agent))
        };
        let earlier = history.0.iter().rev().skip_while(|entry| entry.seq >= seq);
        let unread = earlier.take_while(|entry| entry.seq > read_until && !settles_earlier(history, entry));
        let mut replies: Vec<_> = (unread
            .filter(|entry| entry.kind.for_customer() && !entry.kind.is_deleted())
            .filter(is_by_person))
        .collect();
        replies.reverse();
        Self(replies)
    }

    /// Returns the `seq` of the oldest.
    pub(super) fn first(&self) -> Option<Seq> {
        self.0.first().map(|entry| entry.seq)
    }

    /// Returns the file of `latest`, after as many of the earlier files as fit into `max_bytes`.
    pub(super) fn attachments(&self, latest: &Entry, max_bytes: u64) -> Vec<Attachment> {
        let own = attachment(latest);
        let mut bytes = own.as_ref().map_or(0, |file| file.bytes);
        let mut files = Vec::new();
        for file in self.0.iter().filter_map(|entry| attachment(entry)) {
            if bytes + file.bytes <= max_bytes && files.len() + 1 < ATTACHMENTS_MAX {
                bytes += file.bytes;
                files.push(file);
            }
        }
        files.extend(own);
        files
    }

    /// Returns the names of the files that are not among the `attached` ones.
    pub(super) fn omitted_files(&self, attached: &[Attachment]) -> Vec<String> {
        let files = self.0.iter().filter_map(|entry| attachment(entry));
        let omitted = files.filter(|file| attached.iter().all(|other| other.file != file.file));
        omitted.map(|file| file.name).collect()
    }

    /// Renders the messages.
    pub(super) fn render(&self) -> Rendered {
        let mut all = Rendered::default();
        for entry in &self.0 {
            let EntryKind::Message { author, .. } = &entry.kind else {
                continue;
            };
            // What a third party wrote must not appear to come from the business.
            if let Author::External { name } = author {
                all.push(&Rendered::plain(&format!("{name}:")));
            }
            all.push(&Rendered::entry(entry, &[]));
        }
        all
    }
}
