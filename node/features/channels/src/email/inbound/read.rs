//! Turns a raw email into the message to commit: its requester, thread, attributes and files. This is CPU-bound.

use std::panic::catch_unwind;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use engine::AppState;
use mail::automatic::{self, Automatic};
use mail::report::{self, Report, ReportKind};
use mail::requester::{self, Requester, Source};
use mail::{Message, ParseError};
use policy::resources::Redactor;
use protocol::attribute::reserved::{ADDRESSEE, CC, MAILBOX, SPAM};
use protocol::attribute::{Attribute, Attributes};
use routing::conversation::channels::{AUTOMATIC, SUBJECT};
use routing::conversation::email::{Authentication, Email, Mailbox, OnBehalfOf, RequesterReason, SenderClaim};
use routing::conversation::quarantine::QuarantineReason;
use routing::conversation::verification::VerificationSource;
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES};
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

use super::storage::{self, PendingFile};
use crate::email::ids::{MAILBOX_HEADER, Tag, parse_message_id, split_plus_address};
use crate::email::mailboxes::TenantMailbox;
use crate::email::redaction;
use crate::message::InboundMessage;
use crate::truncate;

/// An email that is ready to be committed.
pub(super) struct Incoming {
    pub message: InboundMessage,
    pub files: Vec<PendingFile>,
    /// The outbound email or the thread that it refers to.
    pub tag: Option<Tag>,
    /// The report that it contains. If the report is applied, the message is not committed.
    pub report: Option<Report>,
}

/// The mailbox and the envelope with which an email arrived. All addresses are lowercase.
pub(super) struct Delivery {
    pub state: AppState,
    pub mailbox: TenantMailbox,
    /// The addresses of all of the tenant's mailboxes.
    pub own_addresses: Vec<String>,
    pub recipient: String,
    /// Empty for the null sender, and `None` if it is unknown.
    pub sender: Option<String>,
}

impl Delivery {
    /// Returns a delivery whose envelope is unknown.
    pub(super) async fn new(state: &AppState, mailbox: &TenantMailbox) -> Result<Self, Problem> {
        let all = TenantMailbox::list(state, mailbox.tenant).await?;
        Ok(Self {
            state: state.clone(),
            mailbox: mailbox.clone(),
            own_addresses: all.iter().map(|one| one.settings.address.to_lowercase()).collect(),
            recipient: mailbox.settings.address.to_lowercase(),
            sender: None,
        })
    }

    /// Parses, classifies and redacts an email. The engine redacts its headers when it is committed.
    pub(super) fn read(&self, raw: &Bytes, rules: &Redactor) -> Result<Incoming, ParseError> {
        let mut message = mail::parse(raw)?;
        let id = fingerprint(&message, &[]);
        let addressed = split_plus_address(&self.recipient).1;
        let envelope = report::Envelope {
            sender: self.sender.as_deref(),
            to_bounce_address: addressed.is_some_and(|tag| tag.seq.is_some()),
        };
        let report = report::detect(&message, envelope);
        let tag = match &report {
            Some(_) if envelope.to_bounce_address => addressed,
            Some(report) => report
                .original_message_id
                .as_deref()
                .and_then(parse_message_id)
                .or(addressed),
            None => self.thread(&message, addressed),
        };

        let mut email = self.headers(&message);
        self.authenticate(&mut email, raw);
        let requester = self.requester(&message, &email, tag.is_some());
        let kind = automatic::detect(&message, envelope.sender);
        let kind = kind.filter(|kind| !(*kind == Automatic::List && requester.via_own_list));
        email.automatic = kind.map(|kind| kind.as_str().to_owned());
        email.on_behalf_of = on_behalf_of(&requester);
        email.side = tag.and_then(|tag| tag.side);

        let is_spam = mail::spam::verdict(&message).is_some_and(|verdict| verdict.is_spam);
        let address = &requester.mailbox.address;
        let is_impersonal = !address.contains('@') || self.is_own(address) || automatic::is_no_reply(address);
        // The quarantine keeps spam from being answered. After a release, it is ordinary email.
        let is_answerable =
            !is_impersonal && (is_spam || automatic::may_acknowledge(&message, envelope.sender, &requester));
        let automatic = kind.map(Automatic::as_str).or((!is_answerable).then_some("no-reply"));
        let attributes = self.attributes(&message, automatic, is_spam);
        let quarantine = match &report {
            _ if self.is_own_email(&message) => Some(QuarantineReason::Loop),
            Some(report) if report.kind == ReportKind::Complaint => Some(QuarantineReason::Complaint),
            Some(_) => Some(QuarantineReason::UnmatchedReport),
            None if is_spam => Some(QuarantineReason::Spam),
            None => (kind == Some(Automatic::Reply)).then_some(QuarantineReason::AutoReply),
        };
        let is_internal = requester::is_same_organization(address, &self.mailbox.settings.address);
        let claim = SenderClaim {
            email,
            owner: None,
            is_shared: is_impersonal || is_internal || kind == Some(Automatic::Generated),
            quarantine,
        };

        let original = redaction::apply(rules, raw, &mut message)?.map_or_else(|| raw.clone(), Bytes::from);
        let mut incoming = assemble(id, claim, attributes, message, original);
        incoming.message.name = requester.mailbox.name;
        incoming.message.thread = tag.map(|tag| tag.conversation);
        Ok(Incoming {
            tag,
            report,
            ..incoming
        })
    }

    /// Reads as little as the quarantine needs, so that it works for an email on which [`Self::read`] fails.
    pub(super) fn read_headers(&self, raw: &Bytes, rules: &Redactor, reason: QuarantineReason) -> Incoming {
        let bytes: &[u8] = raw;
        let mut message = catch_unwind(|| mail::parse_headers(bytes)).unwrap_or_default();
        let body = bytes.windows(4).position(|window| window == b"\r\n\r\n");
        let id = fingerprint(&message, &bytes[body.unwrap_or(0)..]);
        "This email cannot be displayed. Download the original to read it.".clone_into(&mut message.text);
        let claim = SenderClaim {
            email: self.headers(&message),
            quarantine: Some(reason),
            ..SenderClaim::default()
        };
        let original = match rules.is_empty() {
            true => raw.clone(),
            false => redaction::withhold_body(rules, &message).into(),
        };
        let attributes = self.attributes(&message, None, false);
        assemble(id, claim, attributes, message, original)
    }

    fn is_own(&self, address: &str) -> bool {
        self.own_addresses.contains(&split_plus_address(address).0)
    }

    fn is_mailbox(&self, address: &str) -> bool {
        split_plus_address(address)
            .0
            .eq_ignore_ascii_case(&self.mailbox.settings.address)
    }

    /// Returns whether this mailbox sent the email. `From` alone does not tell, because forms and groups use it too.
    fn is_own_email(&self, message: &Message) -> bool {
        let has_own_id = message.message_id.as_deref().and_then(parse_message_id).is_some();
        message.headers(MAILBOX_HEADER).any(|address| self.is_mailbox(address))
            || (has_own_id && message.from.as_ref().is_some_and(|from| self.is_mailbox(&from.address)))
    }

    /// Returns the thread that a plus address names, or else the nearest of our own `Message-ID`s.
    fn thread(&self, message: &Message, addressed: Option<Tag>) -> Option<Tag> {
        // Forwarding replaces the envelope's recipient, but keeps the headers.
        let mut listed = message
            .to
            .iter()
            .chain(&message.cc)
            .filter(|to| self.is_own(&to.address));
        let addressed = addressed.or_else(|| listed.find_map(|to| split_plus_address(&to.address).1));
        let mut ids = message.in_reply_to.iter().chain(message.references.iter().rev());
        match (addressed, ids.find_map(|id| parse_message_id(id))) {
            // If either names a side conversation, the customer must not see the email.
            (Some(tag), Some(quoted)) if tag.conversation == quoted.conversation => Some(Tag {
                side: tag.side.or(quoted.side),
                ..tag
            }),
            (addressed, quoted) => addressed.or(quoted),
        }
    }

    fn headers(&self, message: &Message) -> Email {
        let list = |mailboxes: &[mail::Mailbox]| -> Vec<Mailbox> { mailboxes.iter().map(convert).collect() };
        let from = message.from.as_ref().or(message.sender.as_ref()).map(convert);
        let mut references = message.references.clone();
        references.extend(
            message
                .in_reply_to
                .first()
                .filter(|id| !message.references.contains(id))
                .cloned(),
        );
        Email {
            account: self.mailbox.account.clone(),
            from: from.unwrap_or_else(|| Mailbox {
                name: None,
                address: self.sender.clone().unwrap_or_default(),
            }),
            reply_to: list(&message.reply_to),
            to: list(&message.to),
            cc: list(&message.cc),
            bcc: list(&message.bcc),
            subject: message.subject.clone(),
            message_id: message.message_id.clone(),
            references,
            date_ms: message.date_ms,
            source: VerificationSource::FromHeader,
            ..Email::default()
        }
    }

    fn authenticate(&self, email: &mut Email, raw: &[u8]) {
        let results =
            mail::authentication::check(raw, self.mailbox.settings.authserv_id.as_deref(), &email.from.address);
        if results.is_verified {
            email.source = VerificationSource::EmailAuthentication;
        }
        email.authentication = Authentication {
            spf: results.spf,
            dkim: results.dkim,
            dmarc: results.dmarc,
        };
    }

    /// Returns who needs the answer. Staff need no authentication to name someone, because `Reply-To` lets anyone do so.
    fn requester(&self, message: &Message, email: &Email, is_reply: bool) -> Requester {
        let (from, metadata) = (&email.from.address, self.state.backend.metadata());
        let is_staff = self
            .own_addresses
            .iter()
            .any(|own| requester::is_same_organization(from, own))
            || metadata.accounts.by_email(self.mailbox.tenant, from).is_some();
        let context = requester::Context {
            is_own: &|address| self.is_own(address),
            is_from_staff: is_staff && !is_reply,
        };
        requester::find(message, &context).unwrap_or_else(|| Requester {
            mailbox: mail::Mailbox {
                name: None,
                address: from.clone(),
            },
            source: Source::From,
            via_own_list: false,
        })
    }

    /// Returns the attributes for routing rules. All are always set, so that they replace those of the previous email.
    fn attributes(&self, message: &Message, automatic: Option<&str>, is_spam: bool) -> Attributes {
        let text = |value: &str| Attribute::Text(truncate(value, ATTRIBUTE_VALUE_MAX_BYTES).to_owned());
        let cc: Vec<&str> = message.cc.iter().map(|mailbox| mailbox.address.as_str()).collect();
        let attributes = [
            (SUBJECT, text(mail::subject::strip_prefixes(&message.subject))),
            (AUTOMATIC, automatic.map_or(Attribute::Bool(false), text)),
            (MAILBOX, text(&self.mailbox.account)),
            (ADDRESSEE, text(&self.addressee(message))),
            (CC, text(&cc.join(", "))),
            (SPAM, Attribute::Bool(is_spam)),
        ];
        attributes
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }

    /// Returns the address that the sender wrote to, which may be an alias or have a tag of the tenant's own.
    fn addressee(&self, message: &Message) -> String {
        let original = message.mailboxes("x-original-to");
        let listed = || message.to.iter().chain(&message.cc).map(|to| &to.address);
        let address = (self.recipient.contains('+').then_some(&self.recipient))
            .or_else(|| listed().find(|to| self.is_mailbox(to)))
            .or_else(|| original.iter().map(|to| &to.address).find(|to| !self.is_mailbox(to)))
            .or_else(|| listed().find(|to| requester::is_same_organization(to, &self.recipient)))
            .or_else(|| listed().next())
            .unwrap_or(&self.recipient);
        match split_plus_address(address) {
            (mailbox, Some(_)) => mailbox,
            (_, None) => address.clone(),
        }
    }
}

fn assemble(id: String, mut claim: SenderClaim, attributes: Attributes, message: Message, original: Bytes) -> Incoming {
    let text = truncate(message.text.trim(), BODY_MAX_BYTES).to_owned();
    let files = storage::plan(&mut claim.email, message, original);
    claim.email = claim.email.fit();
    let message = InboundMessage {
        id,
        from: claim.email.from.address.clone(),
        name: claim.email.from.name.clone(),
        text,
        attributes,
        claim: Some(Box::new(claim)),
        ..InboundMessage::default()
    };
    Incoming {
        message,
        files,
        tag: None,
        report: None,
    }
}

fn convert(mailbox: &mail::Mailbox) -> Mailbox {
    Mailbox {
        name: mailbox.name.clone(),
        address: mailbox.address.clone(),
    }
}

fn on_behalf_of(requester: &Requester) -> Option<OnBehalfOf> {
    let reason = match requester.source {
        Source::From => return None,
        Source::ReplyTo => RequesterReason::ReplyTo,
        Source::List => RequesterReason::List,
        Source::Forward => RequesterReason::Forward,
    };
    Some(OnBehalfOf {
        requester: convert(&requester.mailbox),
        reason,
    })
}

/// Hashes what the author wrote, and nothing that servers add on the way. The `Message-ID` alone does not identify an
/// email, because scanners and scripts reuse or omit it.
fn fingerprint(message: &Message, unparsed_body: &[u8]) -> String {
    let names = [
        "message-id",
        "date",
        "from",
        "reply-to",
        "to",
        "cc",
        "subject",
        "in-reply-to",
    ];
    let headers = names.map(|name| message.header(name).unwrap_or_default());
    let texts = headers
        .into_iter()
        .chain([message.text.trim(), message.html.as_deref().unwrap_or_default().trim()]);
    let files = message
        .attachments
        .iter()
        .flat_map(|file| [file.name.as_bytes(), file.content.as_slice()]);
    let mut hash = Sha256::new();
    for part in texts.map(str::as_bytes).chain(files).chain([unparsed_body]) {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    STANDARD.encode(hash.finalize())
}
