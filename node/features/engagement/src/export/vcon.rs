//! Renders a conversation as a [vCon](https://datatracker.ietf.org/doc/draft-ietf-vcon-vcon-core/).
//!
//! The customer is party 0, and is not among the parties of an internal dialog. Every dialog is `text/plain`, because the
//! Python library `vcon` rejects other text types. The formatted original is an attachment.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use engine::AppState;
use engine::message_text::full_text;
use files::routes::{read_content, visible_file};
use protocol::access::{Identity, Permission};
use protocol::conversation::{EntryContent, Party, TranscriptEntry};
use protocol::email::EmailEntry;
use protocol::frames::Text;
use routing::conversation::files::FileHead;
use routing::event::ConversationView;
use routing::ids::{FileId, Millis};
use runtime::clock::written;
use runtime::problem::Problem;
use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{ConversationExport, author_and_text};
use crate::integrations;

/// The total size of the files that a vCon contains. It refers to further files by URL.
const INLINE_MAX_BYTES: u64 = 32 << 20;
const PLAIN_TEXT: &str = "text/plain";
const CUSTOMER: usize = 0;

#[derive(Serialize)]
pub(super) struct Vcon {
    vcon: &'static str,
    uuid: Uuid,
    /// `CC` is draft-ietf-vcon-cc-extension, which defines a party's `role`.
    extensions: [&'static str; 1],
    created_at: String,
    updated_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    parties: Vec<Value>,
    dialog: Vec<Dialog>,
    attachments: Vec<Attachment>,
}

#[derive(Serialize)]
struct Dialog {
    r#type: &'static str,
    start: String,
    /// The originator, followed by the recipients.
    parties: Vec<usize>,
    originator: usize,
    mediatype: &'static str,
    encoding: &'static str,
    body: String,
    application: String,
    message_id: String,
}

#[derive(Serialize)]
struct Attachment {
    purpose: &'static str,
    start: String,
    party: usize,
    dialog: usize,
    mediatype: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    filename: Option<String>,
    #[serde(flatten)]
    content: Content,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Content {
    Inline { encoding: &'static str, body: Value },
    External { url: String, content_hash: String },
}

impl Attachment {
    /// Returns data about the whole conversation. The schema requires a party and a dialog, so both are 0.
    fn metadata(purpose: &'static str, at_ms: Millis, body: Value) -> Self {
        Self {
            purpose,
            start: written(at_ms),
            party: CUSTOMER,
            dialog: 0,
            mediatype: "application/json".to_owned(),
            filename: None,
            content: Content::Inline { encoding: "json", body },
        }
    }
}

pub(super) async fn render(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    export: &ConversationExport,
) -> Result<Vcon, Problem> {
    let ConversationExport { conversation, entries } = export;
    let mut builder = Builder {
        state,
        identity,
        export,
        parties: vec![Party::Customer],
        present: Vec::new(),
        dialog: Vec::new(),
        attachments: Vec::new(),
        files: BTreeSet::new(),
        inline_bytes: 0,
    };
    let emails: BTreeMap<_, &EmailEntry> = entries
        .iter()
        .filter_map(|entry| match &entry.content {
            EntryContent::Email(email) => Some((email.of, &**email)),
            _ => None,
        })
        .collect();
    for entry in entries {
        builder.add_entry(entry, emails.get(&entry.seq).copied()).await?;
    }
    let updated_at_ms = entries.last().map_or(conversation.started_at_ms, |entry| entry.at_ms);
    if !conversation.tags.is_empty() {
        builder
            .attachments
            .push(Attachment::metadata("tags", updated_at_ms, json!(conversation.tags)));
    }
    let mut parties: Vec<_> = builder.parties.iter().map(|party| builder.describe(party)).collect();
    if identity.has(Permission::ContactsRead) {
        let (contact, _) = integrations::customer(state, identity.tenant, view).await?;
        for (parameter, field) in [("name", "name"), ("mailto", "email"), ("tel", "phone")] {
            if let Some(value) = contact[field].as_str().filter(|value| !value.is_empty()) {
                parties[CUSTOMER][parameter] = json!(value);
            }
        }
    }
    Ok(Vcon {
        vcon: "0.4.0",
        uuid: Uuid::from_u128(conversation.conversation.0),
        extensions: ["CC"],
        created_at: written(conversation.started_at_ms),
        updated_at: written(updated_at_ms),
        subject: conversation.subject.clone(),
        parties,
        dialog: builder.dialog,
        attachments: builder.attachments,
    })
}

struct Builder<'a> {
    state: &'a AppState,
    identity: &'a Identity,
    export: &'a ConversationExport,
    parties: Vec<Party>,
    /// The agents who are in the conversation, as indexes of `parties`.
    present: Vec<usize>,
    dialog: Vec<Dialog>,
    attachments: Vec<Attachment>,
    files: BTreeSet<FileId>,
    inline_bytes: u64,
}

impl Builder<'_> {
    fn index(&mut self, party: Party) -> usize {
        self.parties
            .iter()
            .position(|known| *known == party)
            .unwrap_or_else(|| {
                self.parties.push(party);
                self.parties.len() - 1
            })
    }

    fn describe(&self, party: &Party) -> Value {
        let name = self
            .export
            .name(party, |agent| self.state.agent_name_for(self.identity, agent));
        match party {
            Party::Customer => json!({"name": name, "role": "customer", "uuid": self.export.conversation.customer}),
            Party::Agent { agent } => json!({"name": name, "role": "agent", "uuid": Uuid::from_u128(agent.0)}),
            Party::Supervisor { agent: Some(agent), .. } => {
                json!({"name": name, "role": "supervisor", "uuid": Uuid::from_u128(agent.0)})
            }
            Party::Supervisor { .. } => json!({"name": name, "role": "supervisor"}),
            Party::ThirdParty { address } if address.contains('@') => {
                json!({"name": name, "role": "thirdparty", "mailto": address})
            }
            Party::ThirdParty { .. } | Party::External { .. } => json!({"name": name, "role": "thirdparty"}),
            Party::System | Party::Provider | Party::Device => json!({"name": name, "type": "bot"}),
        }
    }

    async fn add_entry(&mut self, entry: &TranscriptEntry, email: Option<&EmailEntry>) -> Result<(), Problem> {
        if let Some((author, body)) = author_and_text(entry) {
            return self.add_message(entry, author, body, email).await;
        }
        match &entry.content {
            EntryContent::Joined { agent, .. } | EntryContent::ParticipantJoined { agent, .. } => {
                let agent = self.index(Party::Agent { agent: *agent });
                self.present.push(agent);
            }
            EntryContent::Left { agent, .. } | EntryContent::ParticipantLeft { agent, .. } => {
                let agent = self.index(Party::Agent { agent: *agent });
                self.present.retain(|present| *present != agent);
            }
            EntryContent::File {
                author, file, private, ..
            } => {
                let Some(head) = self.new_file(*file).await? else {
                    return Ok(());
                };
                // An attachment belongs to a dialog, which also says who could see it.
                let is_internal = *private || matches!(author, Party::ThirdParty { .. });
                let dialog = self.new_dialog(entry, author.clone(), is_internal, None);
                if !self
                    .dialog
                    .last()
                    .is_some_and(|last| last.start == dialog.start && last.parties == dialog.parties)
                {
                    self.dialog.push(dialog);
                }
                self.attach_file(head).await?;
            }
            EntryContent::Rated { rating, comment } => {
                let body = json!({"rating": rating, "comment": comment});
                self.attachments.retain(|attachment| attachment.purpose != "rating");
                self.attachments.push(Attachment::metadata("rating", entry.at_ms, body));
            }
            _ => {}
        }
        Ok(())
    }

    async fn add_message(
        &mut self,
        entry: &TranscriptEntry,
        author: Party,
        body: &Text,
        email: Option<&EmailEntry>,
    ) -> Result<(), Problem> {
        let is_internal =
            !matches!(entry.content, EntryContent::Message { .. }) || matches!(author, Party::ThirdParty { .. });
        let mut dialog = self.new_dialog(entry, author, is_internal, email);
        dialog.body = full_text(body);
        if let Some(file) = email.filter(|email| email.truncated).and_then(|email| email.content)
            && let Some(head) = self.new_file(file).await?
            && self.reserve(head.bytes)
        {
            dialog.body = files::email::read_body(self.state, self.identity.tenant, file)
                .await?
                .text;
        }
        self.dialog.push(dialog);
        if !body.media_type.starts_with(PLAIN_TEXT) {
            let content = Content::Inline {
                encoding: "none",
                body: json!(body.text),
            };
            self.attach("original", body.media_type.clone(), None, content);
        }
        for attachment in email.map_or(&[][..], |email| &email.attachments) {
            if let Some(head) = self.new_file(attachment.file).await? {
                self.attach_file(head).await?;
            }
        }
        Ok(())
    }

    /// Returns a dialog without text.
    fn new_dialog(
        &mut self,
        entry: &TranscriptEntry,
        author: Party,
        is_internal: bool,
        email: Option<&EmailEntry>,
    ) -> Dialog {
        let originator = self.index(author);
        let mut parties = vec![originator];
        parties.extend((!is_internal).then_some(CUSTOMER));
        parties.extend(&self.present);
        if let Some(email) = email {
            // Outside side conversations, `To` is the customer or the mailbox.
            let to = email.to.iter().filter(|_| email.side.is_some());
            for mailbox in to.chain(&email.cc).chain(&email.bcc) {
                parties.push(self.index(Party::ThirdParty {
                    address: mailbox.address.clone(),
                }));
            }
        }
        let mut listed = BTreeSet::new();
        parties.retain(|party| listed.insert(*party));
        let message_id = email.and_then(|email| email.message_id.clone());
        let message_id = message_id.unwrap_or_else(|| match self.state.backend.entry_salt(entry.at_ms) {
            0 => format!("{}/{}", entry.conversation, entry.seq),
            salt => format!("{}/{}-{salt}", entry.conversation, entry.seq),
        });
        Dialog {
            r#type: "text",
            start: written(entry.at_ms),
            parties,
            originator,
            mediatype: PLAIN_TEXT,
            encoding: "none",
            body: String::new(),
            application: self.export.conversation.channel.0.to_string(),
            message_id,
        }
    }

    /// Counts `bytes` toward [`INLINE_MAX_BYTES`], or returns `false` if they do not fit.
    fn reserve(&mut self, bytes: u64) -> bool {
        let fits = self.inline_bytes + bytes <= INLINE_MAX_BYTES;
        if fits {
            self.inline_bytes += bytes;
        }
        fits
    }

    /// Returns a file's metadata, unless the file was already exported, was deleted or is hidden from the caller.
    async fn new_file(&mut self, file: FileId) -> Result<Option<FileHead>, Problem> {
        if !self.files.insert(file) {
            return Ok(None);
        }
        match visible_file(self.state, self.identity, file).await {
            Err(problem) if problem.status == 404 => Ok(None),
            result => result.map(Some),
        }
    }

    async fn attach_file(&mut self, head: FileHead) -> Result<(), Problem> {
        let file = head.file;
        let content = if self.reserve(head.bytes) {
            let bytes = read_content(self.state, self.identity.tenant, file).await?;
            Content::Inline {
                encoding: "base64url",
                body: BASE64_URL_SAFE_NO_PAD.encode(bytes).into(),
            }
        } else {
            Content::External {
                url: format!("{}/v1/files/{file}", self.state.public_url),
                content_hash: format!("sha256-{}", BASE64_URL_SAFE_NO_PAD.encode(head.sha256)),
            }
        };
        self.attach("file", head.media_type, Some(head.name), content);
        Ok(())
    }

    /// Adds an attachment to the last dialog.
    fn attach(&mut self, purpose: &'static str, mediatype: String, filename: Option<String>, content: Content) {
        let dialog = self.dialog.len() - 1;
        self.attachments.push(Attachment {
            purpose,
            start: self.dialog[dialog].start.clone(),
            party: self.dialog[dialog].originator,
            dialog,
            mediatype,
            filename,
            content,
        });
    }
}
