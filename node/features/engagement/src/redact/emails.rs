//! Removes redacted content from the headers, bodies and originals of a conversation's emails.

use std::collections::BTreeMap;

use engine::AppState;
use engine::message_text::full_text;
use engine::query::{self, is_full};
use engine::service::request_key::RequestKey;
use files::email::{EmailFile, EmailFileKind};
use protocol::access::Identity;
use protocol::email::EmailContent;
use protocol::frames::Text;
use routing::command::{Author, Command, RedactedKind, Redaction};
use routing::conversation::email::Email;
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::event::{Entry, EntryKind};
use routing::ids::{ConversationId, FileId, Seq};
use routing::limits::BODY_MAX_BYTES;
use runtime::clock;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;

use super::quotes::remove_quotes;
use super::subject::Subject;
use super::{COPY_MIN_BYTES, PLACEHOLDER, delete_file, remove};

/// The effects that redacting one entry has on emails.
pub(super) struct EmailRedaction<'a> {
    pub state: &'a AppState,
    pub identity: &'a Identity,
    /// The entry that is being redacted. The caller replaces it.
    pub target: &'a Entry,
    /// The texts to remove from the target, or `None` for all of it.
    pub substrings: Option<&'a [String]>,
    /// The texts to remove from later emails.
    pub removed: &'a [String],
    /// The subject to remove from later emails.
    pub subject: Option<&'a Subject>,
    /// The attributes that change together with the target's own email.
    pub attributes: &'a BTreeMap<String, String>,
}

impl EmailRedaction<'_> {
    /// Cleans the emails of the target's conversation, or of an emailed copy of its transcript.
    pub(super) async fn apply(&self, conversation: ConversationId) -> Result<(), Problem> {
        let target = if conversation == self.target.conversation {
            self.target.seq
        } else {
            0
        };
        // A note leaves the workspace only as an email of a side conversation.
        let mut may_be_quoted = !matches!(
            self.target.kind,
            EntryKind::Note { .. } | EntryKind::Whisper { .. } | EntryKind::File { private: true, .. }
        );
        let (mut after, limit) = (0, ENTRIES_PAGE_MAX);
        let mut own = Vec::new();
        loop {
            let page = self
                .state
                .query(
                    self.identity.tenant,
                    query::Entries {
                        conversation,
                        after,
                        limit,
                    },
                )
                .await?;
            for entry in &page {
                let is_affected = may_be_quoted && entry.seq > target;
                match &entry.kind {
                    // Its encodings make it unreliable to remove only the text.
                    EntryKind::File { file, name, .. } if is_affected && name == ORIGINAL_EMAIL => {
                        delete_file(self.state, self.identity, *file).await?;
                    }
                    EntryKind::Email { of, email } if is_affected || *of == target || self.is_attached_to(email) => {
                        may_be_quoted = true;
                        if *of > target {
                            self.clean_text(conversation, *of).await?;
                        }
                        match *of == target {
                            true => own.push(entry.seq),
                            false => self.clean(conversation, entry.seq, false).await?,
                        }
                    }
                    _ => {}
                }
            }
            match page.last().filter(|_| is_full(&page, limit)) {
                Some(last) => after = last.seq,
                None => break,
            }
        }
        // The target's own email comes last, because a retry needs its subject.
        for seq in own {
            self.clean(conversation, seq, true).await?;
        }
        Ok(())
    }

    /// Replaces the entry `seq`, which holds the text of a later email, if it quotes redacted text.
    async fn clean_text(&self, conversation: ConversationId, seq: Seq) -> Result<(), Problem> {
        // Mentioning a file name or the words of a subject is not quoting.
        if matches!(self.target.kind, EntryKind::File { .. } | EntryKind::Email { .. }) {
            return Ok(());
        }
        let (state, identity) = (self.state, self.identity);
        let version = query::EntryVersion { conversation, seq };
        let Some((entry, expected)) = state.query(identity.tenant, version).await? else {
            return Ok(());
        };
        let (kind, body) = match &entry.kind {
            EntryKind::Message { author, body } => (RedactedKind::Message(author.clone()), Text::from(body)),
            EntryKind::Note { by, body } => (RedactedKind::Note(by.clone()), Text::from(body)),
            _ => return Ok(()),
        };
        let before = full_text(&body);
        let text = remove_quotes(&before, self.removed, BODY_MAX_BYTES);
        if text == before {
            return Ok(());
        }
        let body = Text::plain(text.as_str()).into();
        let redaction = Redaction::new(&entry, expected, kind, body, identity.principal());
        let command = Command::Redact(Box::new(redaction));
        state.submit(identity, RequestKey::own(), command).await.map(drop)
    }

    fn target_file(&self) -> Option<FileId> {
        match self.target.kind {
            EntryKind::File { file, .. } => Some(file),
            _ => None,
        }
    }

    fn is_attached_to(&self, email: &Email) -> bool {
        email
            .attachments
            .iter()
            .any(|attachment| Some(attachment.file) == self.target_file())
    }

    /// Replaces the email entry `seq` if it repeats redacted content. `is_own` tells whether the target is its text.
    async fn clean(&self, conversation: ConversationId, seq: Seq, is_own: bool) -> Result<(), Problem> {
        let (state, identity) = (self.state, self.identity);
        let Some((entry, expected)) = state
            .query(identity.tenant, query::EntryVersion { conversation, seq })
            .await?
        else {
            return Ok(());
        };
        let EntryKind::Email { of, email: before } = entry.kind.clone() else {
            return Ok(());
        };
        let mut email = before.clone();
        if is_own || self.is_attached_to(&email) {
            email.original = None;
            email
                .attachments
                .retain(|attachment| Some(attachment.file) != self.target_file());
        }
        if let Some(subject) = self.subject {
            email.subject = subject.remove_from(&email.subject, usize::MAX);
        }
        let parts = self.substrings.filter(|_| is_own).unwrap_or(self.removed);
        email.edit_text(|text| *text = remove(text, parts, usize::MAX));
        if is_own && self.substrings.is_none() {
            (email.subject, email.content, email.truncated) = (PLACEHOLDER.to_owned(), None, false);
        } else if let Some(body) = self.body(&email).await?
            && (is_own || quotes(&body, parts))
        {
            // Markup can split the text anywhere, so only plain text is kept.
            let text = remove_quotes(&body.text, parts, usize::MAX);
            email.content = match email.truncated {
                true => Some(self.store_text(conversation, text).await?),
                false => None,
            };
        }
        if email == before {
            return Ok(());
        }
        // The files go first, because a retry finds them only through the old entry.
        for (old, new) in [(before.content, email.content), (before.original, email.original)] {
            if let Some(file) = old.filter(|_| old != new) {
                delete_file(state, identity, file).await?;
            }
        }
        let (kind, body) = (RedactedKind::Email { of, email }, Text::plain(PLACEHOLDER).into());
        let mut redaction = Redaction::new(&entry, expected, kind, body, identity.principal());
        if is_own {
            redaction.attributes.clone_from(self.attributes);
        }
        let command = Command::Redact(Box::new(redaction));
        state.submit(identity, RequestKey::own(), command).await.map(drop)
    }

    async fn body(&self, email: &Email) -> Result<Option<EmailContent>, Problem> {
        // A body may mention the name of a redacted file, but does not contain the file.
        let Some(file) = email.content.filter(|_| self.target_file().is_none()) else {
            return Ok(None);
        };
        match files::email::read_body(self.state, self.identity.tenant, file).await {
            Err(problem) if problem.code == "unknown_file" => Ok(None),
            result => result.map(Some),
        }
    }

    async fn store_text(&self, conversation: ConversationId, text: String) -> Result<FileId, Problem> {
        let content = serde_json::to_vec(&EmailContent { text, html: None }).map_err(|_| Problem::internal())?;
        let file = FileId(clock::new_id());
        let replacement = EmailFile {
            conversation,
            file,
            author: Author::System,
            kind: EmailFileKind::Content,
            content: content.into(),
        };
        files::email::store(self.state, self.identity, replacement).await?;
        Ok(file)
    }
}

/// Returns whether a body contains a line of `parts`. Only letters and digits count, because quoting rewraps the text.
fn quotes(body: &EmailContent, parts: &[String]) -> bool {
    let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
    let forms = [letters(&body.text), letters(body.html.as_deref().unwrap_or_default())];
    let lines = parts.iter().flat_map(|part| part.lines());
    let mut lines = lines.filter(|line| line.len() >= COPY_MIN_BYTES).map(letters);
    lines.any(|line| !line.is_empty() && forms.iter().any(|form| form.contains(&line)))
}
