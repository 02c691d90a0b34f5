//! The `email` driver: parses inbound email, and sends replies by SMTP.

pub mod imap;
pub mod inbound;
pub mod lmtp;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use encoding_rs::{Encoding, ISO_2022_JP, SHIFT_JIS};
use engine::service::message_text::ORIGINAL_EMAIL;
use lettre::address::Envelope;
use lettre::message::dkim::{
    DkimCanonicalization, DkimCanonicalizationType, DkimConfig, DkimSigningAlgorithm, DkimSigningKey,
};
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Attachment, Mailbox, MultiPart, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use mail_parser::{Addr, MessageParser, MimeHeaders};
use policy::resources::EmailService;
use protocol::attribute::{Attribute, Attributes};
use routing::channels::{AUTOMATIC, SUBJECT};
use routing::ids::{ConversationId, Seq};

use crate::Account;
use crate::channel::{AddressKind, Capabilities, Channel, ChannelConfig, SendResult};
use crate::message::{ContentSupport, FileDelivery, InboundMessage, OutboundMessage};

/// Attribute with what the last mail calls itself.
const MAIL_ID: &str = "mail_id";
/// What stands before the subject of an answer, or of a mail passed on, by the language of the program.
const REPLY_PREFIXES: [&str; 14] = [
    "re", "fw", "fwd", "aw", "wg", "sv", "vs", "antw", "tr", "rv", "res", "enc", "返信", "転送",
];
/// Parts of a mail that become files.
const FILES_MAX: usize = 20;
/// Of an address, in bytes (RFC 5321, 4.5.3.1.1).
const LOCAL_PART_MAX: usize = 64;

/// The meaning of an inbound email.
#[derive(Clone, Debug)]
pub enum ParsedEmail {
    /// A message from a person, or from a program if its attribute `automatic` is set.
    Message(Box<InboundMessage>),
    /// A bounce of an outbound email, with that email's entry and the reason.
    Bounce(ConversationId, Seq, String),
    /// An email from the mailbox itself, a delay notification or a read receipt.
    Ignored,
}

/// The id of a mail of ours, from which its answers are known.
pub fn message_id(conversation: ConversationId, seq: Seq, host: &str) -> String {
    format!("<{seq}.{:032x}@{host}>", { conversation.0 })
}

/// The entry that an id of ours is about.
fn parse_message_id(text: &str, host: &str) -> Option<(ConversationId, Seq)> {
    let end = format!("@{host}");
    text.match_indices(&end).find_map(|(at, _)| {
        let before = &text[..at];
        let id = before.rsplit(|c: char| !c.is_ascii_hexdigit() && c != '.').next()?;
        let (seq, id) = id.split_once('.')?;
        let id = (id.len() == 32).then(|| u128::from_str_radix(id, 16).ok()).flatten()?;
        Some((ConversationId(id), seq.parse().ok()?))
    })
}

/// The mailbox and the conversation of an address that somebody answers: `support+<conversation>@shop.example`.
pub fn split_plus_address(address: &str) -> (String, Option<ConversationId>) {
    let address = address.trim().to_lowercase();
    let Some((name, host)) = address.split_once('@') else {
        return (address, None);
    };
    match name.split_once('+') {
        Some((name, tag)) => {
            let thread = (tag.len() == 32).then(|| u128::from_str_radix(tag, 16).ok()).flatten();
            (format!("{name}@{host}"), thread.map(ConversationId))
        }
        None => (address, None),
    }
}

/// Reads a mail that came to `address` from `sender` (the envelope's: empty for what no program may answer).
pub fn read(raw: &[u8], sender: &str, (address, thread): (&str, Option<ConversationId>)) -> Option<ParsedEmail> {
    let host = address.split_once('@').map_or(address, |(_, host)| host);
    let mail = MessageParser::default().parse(raw)?;
    let header = |name: &str| header_of(raw, name).unwrap_or_default();
    // Where a picture stands in the text, some programs begin another part after it.
    let texts = (0..mail.text_body_count()).filter_map(|part| mail.body_text(part));
    let text = texts.collect::<Vec<_>>().join("\n").replace("\r\n", "\n");
    let refers = [header("in-reply-to"), header("references")].join(" ");
    let is_report = header("content-type").to_lowercase().contains("report");
    if sender.is_empty() && is_report {
        // The mail that did not arrive comes with it, in whole or by its head.
        let whole = String::from_utf8_lossy(raw);
        let has_failed = whole
            .lines()
            .any(|line| line.to_lowercase().replace(' ', "") == "action:failed");
        if !has_failed {
            return Some(ParsedEmail::Ignored);
        }
        let (conversation, seq) = parse_message_id(&whole, host)?;
        let why = whole.lines().find_map(|line| line.strip_prefix("Diagnostic-Code:"));
        let why = why
            .map_or("the mail came back", |why| why.rsplit(';').next().unwrap_or(why))
            .trim();
        return Some(ParsedEmail::Bounce(conversation, seq, why.to_owned()));
    }
    // Forms on pages write in their own name, and name the customer for the answer.
    let answer_to = ["reply-to", "from"].into_iter().map(header).find(|to| to.contains('@'));
    let of = |address: Option<&Addr<'_>>| address.and_then(Addr::address).map(str::to_lowercase);
    let first = |to: Option<&mail_parser::Address<'_>>| of(to.and_then(|to| to.first()));
    let from_address = first(mail.reply_to()).or_else(|| first(mail.from()));
    let from_address = from_address.unwrap_or_else(|| sender.to_lowercase());
    if split_plus_address(&from_address).0 == address {
        return Some(ParsedEmail::Ignored);
    }
    let subject = header("subject");
    let subject = strip_reply_prefixes(&subject);
    let id = header("message-id");
    let mut attributes = Attributes::new();
    let mut set = |name: &str, value: &str| {
        let value = crate::truncate(value, routing::limits::ATTRIBUTE_VALUE_MAX_BYTES);
        attributes.insert(name.to_owned(), Attribute::Text(value.to_owned()));
    };
    set(SUBJECT, subject);
    if !id.is_empty() {
        set(MAIL_ID, &id);
    }
    // Said of each, since it counts for the conversation until the next.
    let automatic =
        auto_reply_reason(sender, &header).map_or(Attribute::Bool(false), |why| Attribute::Text(why.to_owned()));
    attributes.insert(AUTOMATIC.to_owned(), automatic);
    let name = answer_to.and_then(|from| display_name(&from));
    let files = mail.attachments().take(FILES_MAX).map(|part| {
        let name = part.attachment_name().unwrap_or("file").to_owned();
        (name, Bytes::copy_from_slice(part.contents()))
    });
    let original = (ORIGINAL_EMAIL.to_owned(), Bytes::copy_from_slice(raw));
    Some(ParsedEmail::Message(Box::new(InboundMessage {
        id: if id.is_empty() {
            crc32fast::hash(raw).to_string()
        } else {
            id
        },
        from: from_address,
        text,
        name,
        thread: thread.or_else(|| parse_message_id(&refers, host).map(|(conversation, _)| conversation)),
        continues_latest: false,
        attributes,
        files: files.chain([original]).collect(),
    })))
}

/// A subject without what programs put before it in answers.
fn strip_reply_prefixes(subject: &str) -> &str {
    let mut rest = subject.trim();
    while let Some((before, after)) = rest.split_once([':', '：']) {
        if !REPLY_PREFIXES.contains(&before.trim().to_lowercase().as_str()) {
            break;
        }
        rest = after.trim_start();
    }
    rest
}

/// Whether a program wrote it (RFC 3834, and what is used beside it): why.
fn auto_reply_reason(sender: &str, header: &impl Fn(&str) -> String) -> Option<&'static str> {
    let is = |name: &str, words: &[&str]| {
        let value = header(name).to_lowercase();
        words.iter().any(|word| value.contains(word))
    };
    let submitted = header("auto-submitted").to_lowercase();
    match () {
        () if !submitted.is_empty() && !submitted.starts_with("no") => Some("auto-reply"),
        () if !header("x-autoreply").is_empty() || !header("x-autorespond").is_empty() => Some("auto-reply"),
        () if !header("list-id").is_empty() || is("precedence", &["list"]) => Some("list"),
        () if is("precedence", &["bulk", "junk", "auto_reply"]) => Some("bulk"),
        () if sender.is_empty() => Some("bounce"),
        () => None,
    }
}

/// A header as people read it: folded lines are one, words in other alphabets are decoded, also those that were cut inside a character, and raw ones.
pub fn header_of(raw: &[u8], name: &str) -> Option<String> {
    let mut lines = raw
        .split(|byte| *byte == b'\n')
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let mut value: Option<Vec<u8>> = None;
    for line in lines.by_ref().take_while(|line| !line.is_empty()) {
        match (&mut value, line.first()) {
            (Some(value), Some(b' ' | b'\t')) => value.extend_from_slice(line),
            (Some(_), _) => break,
            (None, _) => {
                let colon = line.iter().position(|byte| *byte == b':');
                let is_it = colon.is_some_and(|at| line[..at].eq_ignore_ascii_case(name.as_bytes()));
                value = colon.filter(|_| is_it).map(|at| line[at + 1..].to_vec());
            }
        }
    }
    Some(decode_encoded_words(&value?).trim().to_owned())
}

/// Encoded words (RFC 2047). Neighbours of one alphabet are put together before they are decoded.
fn decode_encoded_words(value: &[u8]) -> String {
    // Japanese programs of long ago write it as it is.
    let text = match std::str::from_utf8(value) {
        Ok(text) if text.contains("\x1b$") => ISO_2022_JP.decode(value).0.into_owned(),
        Ok(text) => text.to_owned(),
        Err(_) => SHIFT_JIS.decode(value).0.into_owned(),
    };
    let (mut out, mut rest) = (String::new(), text.as_str());
    let mut last: Option<(&'static Encoding, Vec<u8>)> = None;
    while let Some(begin) = rest.find("=?") {
        let between = &rest[..begin];
        let mut parts = rest[begin + 2..].splitn(4, '?');
        let (charset, how, word, after) = (parts.next(), parts.next(), parts.next(), parts.next());
        let found = charset
            .zip(how)
            .zip(word)
            .zip(after)
            .and_then(|(((charset, how), word), after)| {
                let charset = charset.split('*').next().unwrap_or(charset);
                let encoding = Encoding::for_label(charset.as_bytes())?;
                let bytes = match how {
                    "B" | "b" => STANDARD
                        .decode(
                            word.trim_end_matches('=').to_owned()
                                + &"=".repeat((4 - word.trim_end_matches('=').len() % 4) % 4),
                        )
                        .ok()?,
                    "Q" | "q" => strip_quotes(word),
                    _ => return None,
                };
                Some((encoding, bytes, after.strip_prefix('=')?))
            });
        let Some((encoding, bytes, after)) = found else {
            flush(&mut last, &mut out);
            out.push_str(&rest[..begin + 2]);
            rest = &rest[begin + 2..];
            continue;
        };
        match &mut last {
            // White space between two words is none (6.2).
            Some((known, all)) if *known == encoding && between.trim().is_empty() => {
                // Each word goes back to ASCII at its end, and a decoder takes two switches in a row for a fault.
                if encoding == ISO_2022_JP
                    && bytes.starts_with(b"\x1b")
                    && [b"\x1b(B", b"\x1b(J"].iter().any(|back| all.ends_with(*back))
                {
                    all.truncate(all.len() - 3);
                }
                all.extend(bytes);
            }
            _ => {
                let is_neighbour = last.is_some() && between.trim().is_empty();
                flush(&mut last, &mut out);
                out.push_str(if is_neighbour { "" } else { between });
                last = Some((encoding, bytes));
            }
        }
        rest = after;
    }
    flush(&mut last, &mut out);
    out.push_str(rest);
    out
}

fn flush(last: &mut Option<(&'static Encoding, Vec<u8>)>, out: &mut String) {
    if let Some((encoding, bytes)) = last.take() {
        out.push_str(&encoding.decode(&bytes).0);
    }
}

fn strip_quotes(word: &str) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), word.as_bytes());
    while let Some((first, after)) = rest.split_first() {
        let code = after
            .get(..2)
            .and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        match (first, code) {
            (b'=', Some(byte)) => {
                bytes.push(byte);
                rest = &after[2..];
                continue;
            }
            (b'_', _) => bytes.push(b' '),
            (other, _) => bytes.push(*other),
        }
        rest = after;
    }
    bytes
}

/// The name before an address.
fn display_name(from: &str) -> Option<String> {
    let (name, _) = from.rsplit_once('<')?;
    let name = name.trim().trim_matches('"').trim();
    (!name.is_empty()).then(|| name.to_owned())
}

impl ChannelConfig for EmailService {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        let channel = EmailChannel::new(self, account).map_err(|error| error.to_string())?;
        Ok(Box::new(channel))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            address_kind: AddressKind::Email,
            threaded: true,
            email_continuity: self.email_continuity,
            ..Capabilities::default()
        }
    }

    fn is_valid_address(&self, address: &str) -> bool {
        // `reachable` would quote a list of addresses, or a display name, into one local part.
        let is_single = address.matches('@').count() == 1 && !address.contains([' ', ',', ';', '<']);
        is_single && smtp_address(address).is_some()
    }
}

/// The SMTP client of one mailbox.
struct EmailChannel {
    smtp: AsyncSmtpTransport<Tokio1Executor>,
    address: String,
    name: String,
    dkim: Option<DkimConfig>,
}

impl EmailChannel {
    /// Fails if the SMTP URL or the DKIM key is malformed.
    fn new(config: &EmailService, account: &Account) -> anyhow::Result<Self> {
        let secret = |name: &String| account.secrets.get(name).cloned().unwrap_or_default();
        // STARTTLS where the server has it, unless it is on this machine.
        let is_near = ["//127.", "//localhost", "//[::1]"]
            .iter()
            .any(|near| config.smtp.contains(near));
        let url = match config.smtp.starts_with("smtp://") && !is_near && !config.smtp.contains('?') {
            // Whoever is in between could say that there is no TLS, and read the password.
            true if config.user.is_some() && config.password.is_some() => format!("{}?tls=required", config.smtp),
            true => format!("{}?tls=opportunistic", config.smtp),
            false => config.smtp.clone(),
        };
        let mut smtp = AsyncSmtpTransport::<Tokio1Executor>::from_url(&url)?;
        if let (Some(user), Some(password)) = (&config.user, &config.password) {
            smtp = smtp.credentials(Credentials::new(user.clone(), secret(password)));
        }
        let dkim = config.dkim.as_ref().map(|dkim| {
            let key = secret(&dkim.secret);
            let how = match key.contains("RSA PRIVATE KEY") {
                true => DkimSigningAlgorithm::Rsa,
                false => DkimSigningAlgorithm::Ed25519,
            };
            let key = DkimSigningKey::new(key.trim(), how)?;
            // Not lettre's default: it folds the signature's own header anew after it has signed it, which only this form forgives.
            let relaxed = DkimCanonicalization {
                header: DkimCanonicalizationType::Relaxed,
                body: DkimCanonicalizationType::Relaxed,
            };
            let signed = ["From", "Reply-To", "To", "Subject", "Date"].map(HeaderName::new_from_ascii_str);
            Ok::<_, anyhow::Error>(DkimConfig::new(
                dkim.selector.clone(),
                dkim.domain.clone(),
                key,
                signed.into(),
                relaxed,
            ))
        });
        Ok(Self {
            smtp: smtp.build(),
            address: config.address.to_lowercase(),
            name: config.name.clone(),
            dkim: dkim.transpose()?,
        })
    }

    fn write(
        &self,
        message: &OutboundMessage,
        (subject, answers): (Option<String>, Option<String>),
    ) -> Result<Message, String> {
        let (local, host) = self.address.split_once('@').ok_or("the mailbox has no address")?;
        let named = |address: &str, name: &str| -> Result<Mailbox, String> {
            let address = smtp_address(address).ok_or_else(|| format!("`{address}` cannot be reached by mail"))?;
            Ok(Mailbox::new((!name.is_empty()).then(|| name.to_owned()), address))
        };
        let tagged = format!("{local}+{:032x}@{host}", { message.conversation.0 });
        let subject = subject
            .filter(|subject| !subject.is_empty())
            .unwrap_or_else(|| self.name.clone());
        let has_room = tagged.find('@').is_some_and(|at| at <= LOCAL_PART_MAX);
        let to = named(&message.to.address, "")?;
        // Said here and not left to be read out of the headers: an address in quotation marks would be lost there. What does not arrive comes back with the
        // conversation's tag.
        let back = if has_room { &tagged } else { &self.address };
        let envelope = Envelope::new(Some(named(back, "")?.email), vec![to.email.clone()]);
        let mut mail = Message::builder()
            .envelope(envelope.map_err(|error| error.to_string())?)
            .from(named(&self.address, &self.name)?)
            .to(to)
            .subject(if message.is_unsolicited {
                subject
            } else {
                format!("Re: {subject}")
            })
            .message_id(Some(message_id(message.conversation, message.seq, host)));
        let headers = [
            // RFC 3834: no program answers it.
            (message.is_automatic, "Auto-Submitted", "auto-replied".to_owned()),
            // RFC 2369: mail programs have a button for it.
            (
                message.is_unsolicited,
                "List-Unsubscribe",
                format!("<mailto:{back}?subject=STOP>"),
            ),
            // As a list's: who is away does not tell all the others.
            (message.external.is_some(), "Precedence", "list".to_owned()),
        ];
        for (_, name, value) in headers.into_iter().filter(|(is_so, ..)| *is_so) {
            let name = HeaderName::new_from_ascii_str(name);
            mail = mail.raw_header(HeaderValue::new(name, value));
        }
        if has_room {
            mail = mail.reply_to(named(&tagged, &self.name)?);
        }
        if let Some(answers) = answers {
            mail = mail.in_reply_to(answers.clone()).references(answers);
        }
        let mut mail = match &message.file {
            None => mail.singlepart(SinglePart::plain(format!("{}\n", message.text))),
            Some(file) => {
                let (name, content) = (&file.name, file.content.to_vec());
                let kind = infer::get(&content).map_or("application/octet-stream", |kind| kind.mime_type());
                let kind = ContentType::parse(kind).map_err(|error| error.to_string())?;
                let file = Attachment::new(name.clone()).body(content, kind);
                mail.multipart(
                    MultiPart::mixed()
                        .singlepart(SinglePart::plain(format!("{name}\n")))
                        .singlepart(file),
                )
            }
        }
        .map_err(|error| error.to_string())?;
        if let Some(dkim) = &self.dkim {
            mail.sign(dkim);
        }
        Ok(mail)
    }
}

#[async_trait]
impl Channel for EmailChannel {
    fn content(&self) -> ContentSupport {
        ContentSupport {
            files: FileDelivery::Content,
            ..ContentSupport::default()
        }
    }

    async fn send(&self, message: &OutboundMessage) -> SendResult {
        let subject = message.attributes.get(SUBJECT).cloned();
        // An external participant has never seen the customer's email.
        let in_reply_to = message.attributes.get(MAIL_ID).filter(|_| message.external.is_none());
        let mail = match self.write(message, (subject, in_reply_to.cloned())) {
            Ok(mail) => mail,
            Err(why) => return SendResult::Rejected(why),
        };
        // Whether the server is there is asked first: what goes wrong after that may have left.
        match self.smtp.test_connection().await {
            Ok(true) => {}
            Ok(false) => return SendResult::Retry("the mail server does not answer".to_owned(), 0),
            Err(error) => return SendResult::Retry(error.to_string(), 0),
        }
        match self.smtp.send(mail).await {
            Ok(_) => SendResult::Accepted(None),
            Err(error) if error.is_permanent() => SendResult::Rejected(error.to_string()),
            Err(error) if error.is_transient() => SendResult::Retry(error.to_string(), 0),
            Err(error) => SendResult::Unknown(error.to_string()),
        }
    }
}

/// An address as mail servers take it. Some of those that Japanese telephone companies gave away have dots where none may stand: in quotation marks they may.
fn smtp_address(address: &str) -> Option<Address> {
    let plain = address.parse::<Address>().ok();
    plain.or_else(|| {
        let (local, host) = address.rsplit_once('@')?;
        let quoted = format!("\"{}\"", local.trim_matches('"').replace(['"', '\\'], ""));
        Address::new(quoted, host).ok()
    })
}
