//! Reads mbox files (RFC 4155), including those of Google Takeout.
//!
//! The first pass reads the headers and groups emails into threads. The second reads one thread at a time.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io::{BufRead as _, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::sync::LazyLock;

use anyhow::{Context as _, Result, anyhow, ensure};
use mail::automatic::{self, Automatic};
use mail::{Mailbox, requester};
use protocol::import::EARLIEST_MS;
use regex::Regex;
use routing::ids::Millis;
use sha2::{Digest as _, Sha256};

use super::files::Input;
use super::markup;
use super::output::{Output, Skip, Warnings, omission};
use super::staff::Staff;
use crate::record::{Agent, Attachment, Author, Contact, Content, Conversation, Item, Kind, Message, Record, Status};

/// The line before each email. Requiring its date keeps an unescaped "From " in a body from splitting the email.
static SEPARATOR: LazyLock<Regex> = LazyLock::new(|| {
    markup::pattern(
        r"^From (?:.*\s)?[A-Z][a-z]{2} +(?<month>[A-Z][a-z]{2}) +(?<day>\d\d?) +(?<time>\d\d?:\d\d(?::\d\d)?) +(?:(?<zone>\S+) +)?(?<year>\d{4})(?: \S+)?\s*$",
    )
});
const OMITTED_LABELS: [&str; 6] = ["Spam", "Trash", "Bin", "Draft", "Drafts", "Chat"];
const SYSTEM_LABELS: [&str; 7] = ["Inbox", "Sent", "Archived", "Opened", "Unread", "Important", "Starred"];

/// The position of an email in a file.
struct Position<'a> {
    file: &'a Input,
    line: u64,
    bytes: Range<u64>,
}

impl Position<'_> {
    fn location(&self) -> String {
        format!("{}:{}", self.file.name, self.line)
    }

    /// Returns the email with one `>` removed from each escaped `From ` line (mboxrd).
    fn read(&self) -> Result<Vec<u8>> {
        let mut reader = self.file.open()?;
        reader.seek(SeekFrom::Start(self.bytes.start))?;
        let mut stored = Vec::new();
        reader
            .take(self.bytes.end - self.bytes.start)
            .read_to_end(&mut stored)?;
        let mut raw = Vec::with_capacity(stored.len());
        for line in stored.split_inclusive(|byte| *byte == b'\n') {
            let quotes = line.iter().take_while(|byte| **byte == b'>').count();
            let is_escaped = quotes > 0 && line[quotes..].starts_with(b"From ");
            raw.extend_from_slice(&line[usize::from(is_escaped)..]);
        }
        Ok(raw)
    }
}

struct Email<'a> {
    position: Position<'a>,
    /// A digest that is the same for each copy of the email.
    id: String,
    at_ms: Millis,
    node: usize,
}

/// A disjoint-set forest of message IDs. IDs of emails that the files lack also connect their replies.
#[derive(Default)]
struct Threads {
    nodes: HashMap<String, usize>,
    parents: Vec<usize>,
}

impl Threads {
    /// Adds a node and joins it with each of `ids`.
    fn add<'a>(&mut self, ids: impl Iterator<Item = &'a String>) -> usize {
        let node = self.parents.len();
        self.parents.push(node);
        for id in ids {
            let other = *self.nodes.entry(id.clone()).or_insert(node);
            let root = self.root(other);
            self.parents[root] = node;
        }
        node
    }

    fn root(&mut self, mut node: usize) -> usize {
        while self.parents[node] != node {
            self.parents[node] = self.parents[self.parents[node]];
            node = self.parents[node];
        }
        node
    }
}

#[derive(Default)]
struct Index<'a> {
    emails: Vec<Email<'a>>,
    ids: HashSet<String>,
    threads: Threads,
    /// The senders and recipients of all emails.
    addresses: HashSet<String>,
}

impl<'a> Index<'a> {
    fn add(&mut self, position: Position<'a>, raw: &[u8], delivered_ms: Option<Millis>) -> Result<()> {
        const DAY_MS: Millis = 86_400_000;
        let headers = mail::parse_headers(raw);
        let is_omitted = labels(&headers)
            .iter()
            .any(|label| OMITTED_LABELS.contains(&label.as_str()));
        ensure!(
            !is_omitted,
            Skip("the email is labeled as spam, trash, a draft or a chat")
        );
        let from = headers
            .from
            .as_ref()
            .context("the email has no sender address in `From`")?;
        // A date before 1990 or after the delivery comes from a wrong clock.
        let sent_ms = headers
            .date_ms
            .filter(|sent| *sent >= EARLIEST_MS && delivered_ms.is_none_or(|delivered| *sent < delivered + DAY_MS));
        let at_ms = sent_ms.or(delivered_ms).context("the email has no valid date")?;
        // Some senders reuse a message ID, so the ID alone does not identify an email.
        let digest = match (&headers.message_id, headers.date_ms) {
            (Some(id), Some(date_ms)) => Sha256::digest(format!("{id} {} {date_ms}", from.address)),
            _ => Sha256::digest(raw.trim_ascii()),
        };
        let id = hex::encode(&digest[..16]);
        ensure!(
            self.ids.insert(id.clone()),
            Skip("the email is a copy of an earlier one")
        );
        let node = self.threads.add(
            headers
                .message_id
                .iter()
                .chain(&headers.in_reply_to)
                .chain(&headers.references),
        );
        self.addresses.extend(
            recipients(&headers)
                .chain([from])
                .map(|mailbox| mailbox.address.clone()),
        );
        self.emails.push(Email {
            position,
            id,
            at_ms,
            node,
        });
        Ok(())
    }

    fn scan(&mut self, file: &'a Input, output: &Output) -> Result<()> {
        let mut reader = file.open()?;
        let mut offset = reader.stream_position()?;
        let (mut raw, mut line, mut current) = (Vec::new(), Vec::new(), None);
        for number in 1.. {
            line.clear();
            let length = reader.read_until(b'\n', &mut line)? as u64;
            if length > 0 && !is_separator(&line) {
                if current.is_none() && !line.trim_ascii().is_empty() {
                    let error = anyhow!("not an mbox file, which starts with a `From ` line; unpack an archive first");
                    return output.omit(Kind::Other, file.name.clone(), error);
                }
                raw.extend_from_slice(&line);
            } else {
                if let Some((line, start, delivered_ms)) =
                    current.replace((number, offset + length, delivery_time(&line)))
                {
                    let position = Position {
                        file,
                        line,
                        bytes: start..offset,
                    };
                    let location = position.location();
                    self.add(position, &raw, delivered_ms)
                        .or_else(|error| output.omit(Kind::Other, location, error))?;
                }
                raw.clear();
            }
            if length == 0 {
                break;
            }
            offset += length;
        }
        Ok(())
    }

    /// Returns the threads and their emails, both oldest first.
    fn into_threads(mut self) -> Vec<Vec<Email<'a>>> {
        self.emails.sort_by_key(|email| email.at_ms);
        let mut threads: BTreeMap<usize, Vec<Email<'a>>> = BTreeMap::new();
        for email in self.emails {
            threads.entry(self.threads.root(email.node)).or_default().push(email);
        }
        let mut threads: Vec<_> = threads.into_values().collect();
        threads.sort_by_key(|thread| thread[0].at_ms);
        threads
    }
}

fn is_separator(line: &[u8]) -> bool {
    // Thunderbird can write a separator without a sender and a date.
    line.strip_prefix(b"From ").is_some_and(|rest| {
        matches!(rest.trim_ascii(), b"" | b"-") || SEPARATOR.is_match(&String::from_utf8_lossy(line))
    })
}

fn delivery_time(separator: &[u8]) -> Option<Millis> {
    /// Programs that do not know the time write a constant date in 2001 or earlier.
    const YEAR_2002_MS: Millis = 1_009_843_200_000;
    let separator = String::from_utf8_lossy(separator);
    let date = SEPARATOR.captures(&separator)?;
    let zone = date.name("zone").map_or("+0000", |zone| zone.as_str());
    let date = format!(
        "{} {} {} {} {zone}",
        &date["day"], &date["month"], &date["year"], &date["time"]
    );
    let ms = jiff::fmt::rfc2822::parse(&date).ok()?.timestamp().as_millisecond();
    ms.try_into().ok().filter(|ms| *ms >= YEAR_2002_MS)
}

/// Returns Gmail's labels. A label that contains a comma is quoted.
fn labels(email: &mail::Message) -> Vec<String> {
    let mut is_quoted = false;
    let labels = email.header("x-gmail-labels").unwrap_or_default().split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    labels
        .map(|label| label.trim_matches([' ', '"']).to_owned())
        .filter(|label| !label.is_empty())
        .collect()
}

pub(super) fn read(files: &[Input], staff: &Staff, output: &mut Output) -> Result<()> {
    let mut index = Index::default();
    for file in files {
        index.scan(file, output)?;
    }
    // An import cannot be undone, and this one would turn every agent into a customer.
    ensure!(
        index.emails.is_empty() || index.addresses.iter().any(|address| staff.contains(address)),
        "--staff matches no sender or recipient; give the address or domain of the mailbox"
    );
    for thread in index
        .into_threads()
        .iter()
        .filter(|thread| !output.is_done(&thread[0].id))
    {
        let (mut emails, mut warnings) = (Vec::new(), Vec::new());
        for Email { position, at_ms, .. } in thread {
            let raw = position.read()?;
            let email = mail::parse(&raw).unwrap_or_else(|error| {
                warnings.push(format!("{}: {error}, so it is attached as a file", position.location()));
                as_attachment(raw)
            });
            if email.date_ms != Some(*at_ms) {
                warnings.push(format!(
                    "{}: the date is missing or wrong, so the delivery time is used",
                    position.location()
                ));
            }
            emails.push((*at_ms, email));
        }
        check_reply_to(&mut emails, staff, &mut warnings);
        let Email { id, position, .. } = &thread[0];
        let record =
            conversation(id, emails, staff).or_else(|error| omission(Kind::Conversation, Some(id.clone()), error))?;
        output.send(Item {
            location: position.location(),
            record,
            warnings,
        })?;
    }
    Ok(())
}

fn as_attachment(raw: Vec<u8>) -> mail::Message {
    let mut email = mail::parse_headers(&raw);
    email.attachments.push(mail::Attachment {
        name: "message.eml".to_owned(),
        media_type: "message/rfc822".to_owned(),
        content: raw,
        ..mail::Attachment::default()
    });
    email
}

/// Checks the outside senders who name someone else in `Reply-To`.
///
/// A sender whom staff answered is the author. Any other is taken for a hosted contact form, which is reported.
fn check_reply_to(emails: &mut [(Millis, mail::Message)], staff: &Staff, warnings: &mut Warnings) {
    let answered: HashSet<_> = emails
        .iter()
        .filter(|(_, email)| staff.contains(&sender(email, staff).address))
        .flat_map(|(_, email)| recipients(email).map(|mailbox| mailbox.address.clone()))
        .collect();
    for (_, email) in emails {
        let from = email.from.clone().unwrap_or_default().address;
        let author = sender(email, staff).address;
        if author == from || staff.contains(&from) || email.header("list-id").is_some() {
            continue;
        }
        if answered.contains(&from) && !answered.contains(&author) {
            email.reply_to.clear();
        } else {
            warnings.push(format!(
                "an email from {from} is attributed to {author}, whom it names for replies"
            ));
        }
    }
}

/// Returns the person who wrote an email, even if a group or a contact form relayed it.
fn sender(email: &mail::Message, staff: &Staff) -> Mailbox {
    let from = email.from.clone().unwrap_or_default();
    if staff.contains(&from.address)
        && recipients(email).any(|mailbox| !staff.contains(&mailbox.address))
        && email.header("list-id").is_none()
    {
        return from;
    }
    let context = requester::Context {
        is_own: &|address| staff.contains(address),
        is_from_staff: false,
    };
    requester::find(email, &context).map_or(from, |requester| requester.mailbox)
}

fn recipients(email: &mail::Message) -> impl Iterator<Item = &Mailbox> {
    email.to.iter().chain(&email.cc).chain(&email.bcc)
}

fn conversation(id: &str, emails: Vec<(Millis, mail::Message)>, staff: &Staff) -> Result<Record> {
    let customer = emails
        .iter()
        .flat_map(|(_, email)| [sender(email, staff)].into_iter().chain(recipients(email).cloned()))
        .find(|mailbox| !staff.contains(&mailbox.address))
        .ok_or(Skip("only staff took part in the thread"))?;
    let mut labels: BTreeSet<_> = emails.iter().flat_map(|(_, email)| labels(email)).collect();
    let is_unread = labels.contains("Inbox") && labels.contains("Unread");
    labels.retain(|label| {
        !SYSTEM_LABELS.contains(&label.as_str()) && !label.starts_with("Category ") && !label.starts_with("IMAP_")
    });
    let (started_at_ms, first) = &emails[0];
    Ok(Record::Conversation(Box::new(Conversation {
        id: id.to_owned(),
        channel: "email".to_owned(),
        subject: Some(mail::subject::strip_prefixes(&first.subject).to_owned()).filter(|subject| !subject.is_empty()),
        status: if is_unread { Status::Open } else { Status::Closed },
        started_at_ms: *started_at_ms,
        tags: labels.into_iter().collect(),
        messages: emails
            .into_iter()
            .map(|(at_ms, email)| message(email, at_ms, &customer, staff))
            .collect(),
        contact: Contact {
            id: customer.address.clone(),
            name: customer.name,
            email: Some(customer.address),
            ..Contact::default()
        },
        ..Conversation::default()
    })))
}

fn message(email: mail::Message, at_ms: Millis, customer: &Mailbox, staff: &Staff) -> Message {
    let Mailbox { name, address } = sender(&email, staff);
    let author = if address == customer.address {
        Author::Customer
    } else if !staff.contains(&address) {
        Author::ThirdParty(address)
    } else if matches!(
        automatic::detect(&email, None),
        Some(Automatic::Reply | Automatic::Generated)
    ) {
        Author::System
    } else {
        Author::Agent(Agent {
            name: name.unwrap_or_else(|| address.clone()),
            email: Some(address),
        })
    };
    let note = author != Author::Customer && recipients(&email).all(|mailbox| mailbox.address != customer.address);
    Message {
        author,
        note,
        at_ms,
        ..content(email)
    }
}

/// Returns a message with the text, files and ID of an email.
pub(super) fn content(email: mail::Message) -> Message {
    let attachments = email.attachments.into_iter().map(|file| Attachment {
        name: file.name,
        media_type: Some(file.media_type),
        content: Content::Bytes(file.content),
    });
    Message {
        text: match email.text.trim_end() {
            "" if attachments.len() == 0 => email.subject,
            text => text.to_owned(),
        },
        email_message_id: email.message_id.as_deref().map(markup::bare_message_id),
        attachments: attachments.collect(),
        ..Message::default()
    }
}
