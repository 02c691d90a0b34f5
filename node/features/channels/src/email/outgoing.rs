//! Turns a transcript entry that is due for delivery into a complete email.
//!
//! An email is rendered from its `Email` entry. An ordinary message has none at first, so its recipients and files are
//! chosen and recorded before the first attempt.

use std::time::{Duration, Instant};

use engine::service::display_names;
use engine::service::grants::{self, Expiries};
use engine::{AppState, query};
use messaging::outbound::{ContentSupport, Part, PartContent};
use policy::language::language_of;
use policy::resources::render_signature;
use routing::command::{Author, Command, RecordEmail};
use routing::conversation::channels::SUBJECT;
use routing::conversation::email::{Attachment, Email, Mailbox};
use routing::conversation::outbound_email::{ATTACHMENTS_MAX, message_id};
use routing::event::{Entry, EntryKind};
use routing::ids::{Seq, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use text::markdown;

use super::addresses::{AddressSet, SendingAccount, SendingAccounts, agent_name};
use super::brand;
use super::draft::Drafter;
use super::history::{History, agent, attachment, author, body};
use super::render::{self, Rendered};
use super::signatures;
use super::unread::{EarlierReplies, chat_link, settles_earlier};
use crate::channel::SendResult;
use crate::message::{OutboundEmail, OutboundMessage};

/// How long a file waits for further files or a message by the same author, in milliseconds.
const FILE_HOLD_MS: u64 = 3_000;
/// The longest wait for a series of files.
const FILE_HOLD_MAX: Duration = Duration::from_secs(30);
const FILE_POLL_INTERVAL: Duration = Duration::from_millis(100);
const REVOKED: &str = "the recipient's access was revoked before the email was sent";

/// Returns the email for `message`, or `None` if another email takes it to the recipient.
///
/// # Errors
/// Returns the result to report for this attempt. Nothing has been sent.
pub(crate) async fn prepare(
    state: &AppState,
    tenant: TenantId,
    message: &OutboundMessage,
) -> Result<Option<OutboundEmail>, SendResult> {
    let prepared = async {
        let accounts = SendingAccounts::load(state, tenant).await?;
        let outgoing = Outgoing {
            state,
            tenant,
            message,
            accounts: &accounts,
            account: accounts
                .named(&message.to.account)
                .ok_or_else(|| unsendable("the mailbox no longer exists"))?,
        };
        outgoing.prepare().await
    };
    Box::pin(prepared).await.map_err(|problem: Problem| {
        match problem.status >= 500 || problem.retry_after_ms.is_some() {
            true => SendResult::Retry(format!("the email could not be prepared ({})", problem.code), 0),
            false => SendResult::Rejected(problem.detail),
        }
    })
}

fn unsendable(reason: impl Into<String>) -> Problem {
    Problem::unprocessable("invalid_value", reason.into())
}

/// The name and the personal signature of an entry's author.
struct Signer {
    name: Option<String>,
    signature: String,
}

/// Consecutive entries by one author that leave as one email.
#[derive(Default)]
struct Bundle {
    /// The entries in order. The email belongs to the last.
    entries: Vec<Seq>,
    attachments: Vec<Attachment>,
    /// The time until which more may follow, in Unix milliseconds.
    open_until_ms: u64,
    /// The oldest of the unread chat replies whose text comes before that of the email's own entry.
    first_unread: Option<Seq>,
}

impl Bundle {
    fn starting_at(first: &Entry, history: &History, max_bytes: u64) -> Self {
        let (mut bundle, mut bytes) = (Self::default(), 0);
        for entry in history.0.iter().filter(|entry| entry.seq >= first.seq) {
            let is_end = matches!(entry.kind, EntryKind::Closed { .. } | EntryKind::ChannelChanged { .. });
            if !is_end && (author(entry).is_none() || !entry.kind.for_customer()) {
                continue;
            }
            let file = attachment(entry);
            bytes += file.as_ref().map_or(0, |file| file.bytes);
            let fits = bytes <= max_bytes && (file.is_none() || bundle.attachments.len() < ATTACHMENTS_MAX);
            let belongs = fits && author(entry) == author(first) && history.email(entry.seq).is_none();
            bundle.open_until_ms = 0;
            if entry.seq != first.seq && !belongs {
                break;
            }
            bundle.entries.push(entry.seq);
            let Some(file) = file else { break };
            bundle.attachments.push(file);
            bundle.open_until_ms = entry.at_ms + FILE_HOLD_MS;
        }
        bundle
    }
}

struct Outgoing<'a> {
    state: &'a AppState,
    tenant: TenantId,
    message: &'a OutboundMessage,
    accounts: &'a SendingAccounts,
    account: &'a SendingAccount,
}

impl Outgoing<'_> {
    async fn prepare(&self) -> Result<Option<OutboundEmail>, Problem> {
        let (message, started) = (self.message, Instant::now());
        loop {
            let history = History::load(self.state, self.tenant, message.conversation, message.seq).await?;
            let entry = history
                .entry(message.seq)
                .ok_or_else(|| unsendable("the message no longer exists"))?;
            if let Some(read_until) = message.read_until {
                return self.follow_up(&history, entry, read_until).await;
            }
            let email = if let Some(name) = &message.external {
                let signer = self.signer(entry).await?;
                self.participant_copy(&history, entry, name, &signer)
            } else if let Some(past) = history.email(message.seq) {
                Some(past.email.clone())
            } else if is_attached(&history, entry, false) {
                None
            } else {
                let bundle = Bundle::starting_at(entry, &history, self.account.attachments_max_bytes());
                let last = history.0.last().map_or(entry.seq, |last| last.seq);
                if self.wait_for_entry(last, bundle.open_until_ms, started).await? {
                    continue;
                }
                self.record(&history, entry, bundle).await?
            };
            let Some(mut email) = email else { return Ok(None) };
            let withheld = self.take_revoked(&history, &mut email).await?;
            let withheld = withheld.iter().map(|mailbox| format!("{}: {REVOKED}", mailbox.address));
            let (earlier, withheld) = (Rendered::default(), withheld.collect());
            return self.render(&history, entry, email, earlier, withheld).await.map(Some);
        }
    }

    /// Returns the email for the unread chat reply `entry` and those before it, unless the customer no longer needs it.
    async fn follow_up(
        &self,
        history: &History,
        entry: &Entry,
        read_until: Seq,
    ) -> Result<Option<OutboundEmail>, Problem> {
        let recorded = history.email(entry.seq).map(|past| past.email);
        // A mailbox that was paused reads the replies that another one has sent meanwhile.
        let is_taken = recorded.is_some_and(|email| email.account != self.account.name);
        let mut later = history.0.iter().filter(|later| later.seq > entry.seq);
        let is_obsolete = entry.seq <= read_until || entry.kind.is_deleted();
        if is_taken || is_obsolete || later.any(|later| settles_earlier(history, later)) {
            return Ok(None);
        }
        let bots = self.state.query(self.tenant, query::Rules).await?.bots;
        let bots: Vec<_> = bots.iter().map(|(bot, _)| *bot).collect();
        let earlier = EarlierReplies::find(history, read_until, entry.seq, &bots);
        let email = match recorded {
            Some(email) => Some(email.clone()),
            None => {
                let bundle = Bundle {
                    attachments: earlier.attachments(entry, self.account.attachments_max_bytes()),
                    first_unread: earlier.first(),
                    ..Bundle::default()
                };
                self.record(history, entry, bundle).await?
            }
        };
        let Some(mut email) = email else { return Ok(None) };
        // The earlier replies are a part of the text.
        if let Some(composition) = &mut email.composition {
            composition.quoted.clear();
        }
        let omitted = earlier.omitted_files(&email.attachments).into_iter();
        let omitted: Vec<_> = omitted
            .map(|name| format!("{name}: the file did not fit into the email"))
            .collect();
        self.render(history, entry, email, earlier.render(), omitted)
            .await
            .map(Some)
    }

    /// Returns whether an entry follows `after` before the file hold that began at `started` ends.
    async fn wait_for_entry(&self, after: Seq, until_ms: u64, started: Instant) -> Result<bool, Problem> {
        while now_ms() < until_ms && started.elapsed() < FILE_HOLD_MAX {
            tokio::time::sleep(FILE_POLL_INTERVAL).await;
            let next = query::Entries {
                conversation: self.message.conversation,
                after,
                limit: 1,
            };
            if !self.state.query(self.tenant, next).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn drafter<'a>(&'a self, history: &'a History, expiries: Option<&'a Expiries>) -> Drafter<'a> {
        Drafter {
            history,
            accounts: self.accounts,
            account: self.account,
            topic: self.message.attributes.get(SUBJECT).map(String::as_str),
            expiries,
        }
    }

    /// Removes and returns the recipients whose grant staff have revoked since the message was posted. Retries can last
    /// for days. Fails if no recipient is left.
    async fn take_revoked(&self, history: &History, email: &mut Email) -> Result<Vec<Mailbox>, Problem> {
        let message = self.message;
        let has_copies = (email.to.iter().chain(&email.cc)).any(|mailbox| mailbox.address != *message.to.address);
        if email.side.is_some() || !has_copies {
            return Ok(Vec::new());
        }
        let expiries = grants::expiries(&*self.state.backend, self.tenant, message.conversation).await?;
        // A later email can have begun the grant again, and staff can revoke only the latest.
        let draft = self
            .drafter(history, expiries.as_ref())
            .reply(&message.to.address, history.thread_end(message.seq));
        let is_revoked = |mailbox: &mut Mailbox| draft.revoked.contains(&mailbox.address);
        let mut revoked: Vec<_> = email.to.extract_if(.., is_revoked).collect();
        revoked.extend(email.cc.extract_if(.., is_revoked));
        if email.to.is_empty() {
            email.to = std::mem::take(&mut email.cc);
        }
        match email.to.is_empty() && email.bcc.is_empty() {
            true => Err(unsendable(REVOKED)),
            false => Ok(revoked),
        }
    }

    /// Returns how the entry's author signs.
    async fn signer(&self, entry: &Entry) -> Result<Signer, Problem> {
        let bot_name = match agent(entry) {
            Some(writer) => display_names::of_bot(self.state, self.tenant, writer).await?,
            None => None,
        };
        Ok(Signer {
            name: bot_name.or_else(|| agent_name(self.state, self.tenant, agent(entry))),
            signature: signatures::personal(self.state, self.tenant, agent(entry)).await?,
        })
    }

    /// Returns the email for an ordinary message. Only staff reply to all, quote and sign.
    fn derive(&self, history: &History, entry: &Entry, expiries: Option<&Expiries>, signer: &Signer) -> Email {
        let (message, drafter) = (self.message, self.drafter(history, expiries));
        let mut draft = match message.external {
            Some(_) => drafter.side(entry.seq - 1),
            None => drafter.reply(&message.to.address, entry.seq - 1),
        };
        let is_staff =
            !message.is_automatic && !matches!(author(entry), Some(Author::Customer | Author::External { .. }));
        let name = signer.name.as_deref().filter(|_| is_staff);
        match is_staff {
            true => draft.composition.signature = self.account.signature(name, &signer.signature),
            false => draft.composition.quoted.clear(),
        }
        // An earlier email of a chat may have gone to another address, and a quote would have only its last reply.
        if message.read_until.is_some() {
            draft.composition.quoted.clear();
        }
        if !is_staff || draft.to.is_empty() {
            (draft.to, draft.cc) = (vec![self.recipient()], Vec::new());
        }
        let reason = if message.is_unsolicited {
            "auto-generated"
        } else {
            "auto-reply"
        };
        Email {
            automatic: message.is_automatic.then(|| reason.to_owned()),
            ..draft.into_email(self.account, name)
        }
    }

    fn recipient(&self) -> Mailbox {
        Mailbox {
            name: None,
            address: self.message.to.address.to_string(),
        }
    }

    /// Returns the signature of `entry`'s author in the conversation's language, if that is known.
    async fn translated_signature(&self, entry: &Entry) -> Result<Option<String>, Problem> {
        let view = self
            .state
            .query(self.tenant, query::Conversation(entry.conversation))
            .await?;
        let Some(language) = view.as_ref().and_then(|view| language_of(&view.attributes)) else {
            return Ok(None);
        };
        let (settings, translations) = (&self.account.settings, self.state.translations(self.tenant).await?);
        let source = translations.translate(&settings.signature, language);
        let name = agent_name(self.state, self.tenant, agent(entry)).unwrap_or_default();
        Ok(render_signature(&source, &name, &settings.name).ok())
    }

    /// Records the email of a bundle. Returns it unless it belongs to a later entry, which is then sent in its turn.
    async fn record(&self, history: &History, entry: &Entry, mut bundle: Bundle) -> Result<Option<Email>, Problem> {
        let of = bundle.entries.pop().unwrap_or(entry.seq);
        let expiries = grants::expiries(&*self.state.backend, self.tenant, entry.conversation).await?;
        let signer = self.signer(entry).await?;
        let mut email = Email {
            attachments: bundle.attachments,
            ..self.derive(history, entry, expiries.as_ref(), &signer)
        };
        if let Some(composition) = email.composition.as_mut()
            && self.message.read_until.is_some()
            && !composition.signature.is_empty()
            && let Some(signature) = self.translated_signature(entry).await?
        {
            composition.signature = signatures::combine(&signer.signature, &signature);
        }
        if let Some(composition) = &mut email.composition {
            composition.quoted.extend(bundle.first_unread);
        }
        let email = email.fit();
        let request = RecordEmail {
            conversation: entry.conversation,
            of,
            email,
            includes: bundle.entries,
        };
        let command = Command::RecordEmail(Box::new(request));
        let receipt = self.state.backend.command(self.tenant, None, command).await?;
        if of != entry.seq {
            return Ok(None);
        }
        // The state machine has chosen the `Message-ID`.
        let recorded = query::Entries {
            conversation: entry.conversation,
            after: receipt.seq.ok_or_else(Problem::internal)? - 1,
            limit: 1,
        };
        match self
            .state
            .query(self.tenant, recorded)
            .await?
            .pop()
            .map(|entry| entry.kind)
        {
            Some(EntryKind::Email { email, .. }) => Ok(Some(*email)),
            _ => Err(Problem::internal()),
        }
    }

    /// Returns the separate copy for an external participant. It belongs to a side conversation that began when they
    /// were added, so that their answer stays with staff.
    fn participant_copy(&self, history: &History, entry: &Entry, participant: &str, signer: &Signer) -> Option<Email> {
        let original = history.email(entry.seq);
        let is_listed = |email: &Email| {
            AddressSet::of(email.to.iter().chain(&email.cc).chain(&email.bcc)).contains(&self.message.to.address)
        };
        if original.is_some_and(|past| is_listed(past.email)) || is_attached(history, entry, true) {
            return None;
        }
        let added = history.0.iter().rfind(
            |entry| matches!(&entry.kind, EntryKind::ExternalParticipant { name, joined: true } if name == participant),
        );
        let side = added.map_or(entry.seq, |added| added.seq);
        let mut email = self.derive(history, entry, None, signer);
        email.side = Some(side);
        email.references = vec![message_id(entry.conversation, side, email.side, 0, &email.from.address)];
        email.attachments.extend(attachment(entry));
        if let Some(past) = original.filter(|past| past.is_composed()) {
            email.attachments.clone_from(&past.email.attachments);
            email.composition.clone_from(&past.email.composition);
        }
        Some(email)
    }

    async fn render(
        &self,
        history: &History,
        entry: &Entry,
        mut email: Email,
        mut earlier: Rendered,
        withheld: Vec<String>,
    ) -> Result<OutboundEmail, Problem> {
        if email.to.iter().any(|mailbox| self.accounts.is_own(&mailbox.address)) {
            return Err(unsendable(
                "the recipient is one of your own mailboxes; reply to the customer's address instead",
            ));
        }
        let max_bytes = self.account.attachments_max_bytes();
        if email.attachments.iter().map(|file| file.bytes).sum::<u64>() > max_bytes {
            return Err(unsendable(format!(
                "the files exceed the mailbox's limit of {} MiB",
                max_bytes >> 20
            )));
        }
        if email.from.address.is_empty() {
            email.from = self.account.sender(None);
        }
        if email.subject.is_empty() {
            email.subject.clone_from(&self.account.settings.name);
        }
        let composition = email.composition.clone().unwrap_or_default();
        let forwarded = composition.quoted.first().filter(|_| composition.is_forward);
        if forwarded.is_some_and(|seq| history.entry(*seq).is_none()) {
            return Err(unsendable("the forwarded message is too far back in the conversation"));
        }
        let original = match forwarded.and_then(|seq| history.email(*seq)?.email.content) {
            Some(file) => match files::email::read_body(self.state, self.tenant, file).await {
                // A redaction deletes the content and leaves the text.
                Err(problem) if problem.status == 404 => None,
                content => Some(content?),
            },
            None => None,
        };
        let zone = render::time_zone(self.state, self.tenant).await?;
        let quotes = render::quotes(history, &composition, &email.attachments, original, &zone);
        let Rendered { text, html } = match body(entry) {
            // Transcripts and surveys have their own layout.
            Some(body) if body.media_type == markdown::MEDIA_TYPE && author(entry) == Some(&Author::System) => {
                Rendered {
                    text: markdown::to_text(&body.text),
                    html: brand::render(&self.account.settings, &body.text),
                }
            }
            _ => {
                earlier.push(&self.own_text(entry, &email)?);
                if self.message.read_until.is_some() {
                    earlier.push(&Box::pin(chat_link(self.state, self.tenant, entry.conversation)).await?);
                }
                earlier.finish(&composition.signature, &quotes)
            }
        };
        let mut contents = Vec::new();
        for file in &email.attachments {
            contents.push(
                match files::routes::read_content(self.state, self.tenant, file.file).await {
                    Err(problem) if problem.status == 404 => return Err(unsendable("an attachment was deleted")),
                    content => content?,
                },
            );
        }
        Ok(OutboundEmail {
            headers: email,
            text,
            html,
            contents,
            withheld,
        })
    }

    /// Renders what the author wrote.
    fn own_text(&self, entry: &Entry, email: &Email) -> Result<Rendered, Problem> {
        let message = &self.message.content;
        let Some(body) = body(entry) else {
            let names: Vec<_> = email.attachments.iter().map(|file| file.name.as_str()).collect();
            return Ok(Rendered::plain(&format!("{}{}", message.text, names.join("\n"))));
        };
        if message.is_markdown {
            return Ok(Rendered::markdown(&body.text, &email.attachments));
        }
        let is_forward = email
            .composition
            .as_ref()
            .is_some_and(|composition| composition.is_forward);
        match message.parts(&ContentSupport::TEXT, 0).as_deref() {
            Ok(
                [
                    Part {
                        content: PartContent::Text { text, .. },
                        ..
                    },
                ],
            ) => Ok(Rendered::plain(text)),
            Err(error) if email.attachments.is_empty() && !is_forward => Err(unsendable(error.to_string())),
            _ => Ok(Rendered::plain(&message.text)),
        }
    }
}

/// Returns whether a file entry is an attachment of an outbound email in the customer's thread. `is_composed` selects
/// the emails that staff composed, or else those of ordinary messages.
fn is_attached(history: &History, entry: &Entry, is_composed: bool) -> bool {
    let Some(file) = attachment(entry) else { return false };
    history.emails().any(|past| {
        past.email.side.is_none()
            && past.email.composition.is_some()
            && past.is_composed() == is_composed
            && past.email.attachments.iter().any(|other| other.file == file.file)
    })
}
