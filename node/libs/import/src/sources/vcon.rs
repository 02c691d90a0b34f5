//! Reads [vCon](https://datatracker.ietf.org/doc/draft-ietf-vcon-vcon-core/) 0.4.0, and the field names of earlier drafts.

use std::io::{BufReader, Read as _};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value;

use super::files::Input;
use super::json::{self, Id, Time};
use super::output::{Output, Skip, Warnings, convert};
use super::staff::Staff;
use super::{markup, mbox};
use crate::record::{self, Agent, Author, Contact, Content, Conversation, Kind, Message, Record};

/// The limit on a compressed payload after decompression.
const PAYLOAD_MAX_BYTES: u64 = 256 << 20;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Vcon {
    uuid: Option<String>,
    created_at: Option<Time>,
    subject: Option<String>,
    critical: Vec<String>,
    parties: Vec<Party>,
    dialog: Vec<Dialog>,
    attachments: Vec<Attachment>,
    analysis: Vec<Analysis>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Party {
    uuid: Option<String>,
    name: Option<String>,
    mailto: Option<String>,
    tel: Option<String>,
    r#type: String,
    /// From the contact center extension (draft-ietf-vcon-cc-extension).
    role: Option<String>,
    meta: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Dialog {
    r#type: String,
    start: Option<Time>,
    /// In seconds.
    duration: f64,
    /// An index, or a list of indexes, lists and nulls.
    parties: Value,
    originator: Option<usize>,
    disposition: String,
    application: Option<String>,
    message_id: Option<String>,
    #[serde(flatten)]
    body: Body,
}

#[derive(Deserialize)]
struct Attachment {
    purpose: Option<String>,
    r#type: Option<String>,
    start: Option<Time>,
    party: Option<usize>,
    dialog: Option<usize>,
    #[serde(flatten)]
    body: Body,
}

#[derive(Deserialize)]
struct Analysis {
    r#type: String,
    #[serde(flatten)]
    body: Body,
}

#[derive(Deserialize)]
struct Rating {
    rating: u8,
    comment: Option<String>,
}

/// Inline or external content.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Body {
    mediatype: Option<String>,
    mimetype: Option<String>,
    filename: Option<String>,
    body: Value,
    encoding: String,
    url: Option<String>,
}

pub(super) fn read(files: &[Input], staff: &Staff, output: &mut Output) -> Result<()> {
    let send = |location: String, object: Result<Value>| match object.and_then(unsigned) {
        Ok(object) if Id::of(&object).is_some_and(|id| output.is_done(&id.0)) => Ok(()),
        Ok(object) => output.send(convert(Kind::Conversation, location, object, |vcon, warnings| {
            conversation(vcon, staff, warnings)
        })?),
        Err(error) => output.omit(Kind::Conversation, location, error),
    };
    for file in files {
        match file.name.rsplit('.').next() {
            Some("jsonl" | "ndjson") => file
                .json_lines()?
                .try_for_each(|line| line.and_then(|(location, object)| send(location, object)))?,
            extension if matches!(extension, Some("vcon" | "json")) || files.len() == 1 => {
                match serde_json::from_reader(file.open()?).context("the file is not valid JSON") {
                    Ok(Value::Array(objects)) => {
                        for (index, object) in objects.into_iter().enumerate() {
                            send(format!("{}[{index}]", file.name), Ok(object))?;
                        }
                    }
                    object => send(file.name.clone(), object)?,
                }
            }
            _ => output.omit(
                Kind::Other,
                file.name.clone(),
                Skip("the name does not end in .vcon, .json, .jsonl or .ndjson"),
            )?,
        }
    }
    Ok(())
}

/// Returns the unsigned form of a vCon. A signature is not verified.
fn unsigned(object: Value) -> Result<Value> {
    ensure!(
        object.get("ciphertext").is_none(),
        "the vCon is encrypted; decrypt it first"
    );
    let Some(payload) = object["payload"].as_str() else {
        return Ok(object);
    };
    let unsigned = match decode_base64(payload)?.as_slice() {
        gzip @ [0x1f, 0x8b, ..] => {
            serde_json::from_reader(BufReader::new(GzDecoder::new(gzip).take(PAYLOAD_MAX_BYTES)))
        }
        plain => serde_json::from_slice(plain),
    };
    unsigned.context("the signed payload is not JSON of at most 256 MiB")
}

/// Decodes either alphabet, with or without padding.
fn decode_base64(text: &str) -> Result<Vec<u8>> {
    let text = text.replace(['=', '\r', '\n'], "").replace('+', "-").replace('/', "_");
    BASE64_URL_SAFE_NO_PAD
        .decode(text)
        .context("the content is not valid base64url")
}

impl Body {
    fn content_type(&self) -> Option<&str> {
        self.mediatype.as_deref().or(self.mimetype.as_deref())
    }

    /// Returns the media type in lowercase, without parameters.
    fn media_type(&self) -> Option<String> {
        Some(self.content_type()?.split(';').next()?.trim().to_lowercase())
    }

    fn bytes(&self) -> Result<Vec<u8>> {
        Ok(match &self.body {
            Value::Null => Vec::new(),
            Value::String(text) if self.encoding.starts_with("base64") => decode_base64(text)?,
            Value::String(text) => text.clone().into_bytes(),
            other => other.to_string().into_bytes(),
        })
    }

    fn text(&self) -> Result<String> {
        String::from_utf8(self.bytes()?).context("the text is not UTF-8")
    }

    fn json<T: serde::de::DeserializeOwned>(&self) -> Option<T> {
        json::parse(serde_json::from_slice(&self.bytes().ok()?).ok()?).ok()
    }

    /// Returns a message with the content as a file, or an empty message if a redaction has removed the content.
    fn to_file(&self, default_name: &str, warnings: &mut Warnings) -> Result<Message> {
        let is_json = self.encoding == "json" || self.body.is_object() || self.body.is_array();
        let name = self
            .filename
            .clone()
            .unwrap_or_else(|| format!("{default_name}{}", if is_json { ".json" } else { "" }));
        let content = match (&self.body, &self.url) {
            (Value::Null, Some(url)) => Content::Url(url.clone()),
            (Value::Null, None) => {
                warnings.push(format!("{name} has no content"));
                return Ok(Message::default());
            }
            _ => Content::Bytes(self.bytes()?),
        };
        let media_type = self.media_type().or(is_json.then(|| "application/json".to_owned()));
        Ok(Message {
            attachments: vec![record::Attachment {
                name,
                media_type,
                content,
            }],
            ..Message::default()
        })
    }

    fn to_message(&self, warnings: &mut Warnings) -> Result<Message> {
        Ok(match self.media_type().as_deref().unwrap_or("text/plain") {
            _ if self.body.is_null() && self.url.is_some() => self.to_file("message", warnings)?,
            kind @ ("text/plain" | "text/markdown") => Message {
                text: self.text()?,
                markdown: kind == "text/markdown",
                ..Message::default()
            },
            "text/html" => markup::message(&self.text()?),
            "message/rfc822" => mbox::content(mail::parse(&self.bytes()?)?),
            kind if kind.starts_with("multipart/") => {
                let content_type = self.content_type().unwrap_or_default().replace(['\r', '\n'], " ");
                let header = format!("Content-Type: {content_type}\r\n\r\n");
                mbox::content(mail::parse(&[header.into_bytes(), self.bytes()?].concat())?)
            }
            _ => self.to_file("message", warnings)?,
        })
    }
}

impl Party {
    fn email(&self) -> Option<String> {
        Some(self.mailto.as_deref()?.trim_start_matches("mailto:").to_lowercase())
    }

    /// Returns the phone number. A withheld number is a word such as `anonymous`.
    fn phone(&self) -> Option<String> {
        let number = self.tel.as_deref()?.trim_start_matches("tel:");
        number.contains(|c: char| c.is_ascii_digit()).then(|| number.to_owned())
    }

    /// Returns what identifies the party across conversations. A name alone does not, and people share phones.
    fn id(&self) -> Option<String> {
        let by_phone = self.phone().map(|phone| match &self.name {
            Some(name) => format!("{phone} {name}"),
            None => phone,
        });
        self.uuid.clone().or(self.email()).or(by_phone)
    }

    fn role(&self) -> String {
        self.role
            .as_deref()
            .or(self.meta["role"].as_str())
            .unwrap_or_default()
            .to_lowercase()
    }

    /// Returns the author that the party is, unless it is the customer.
    fn author(&self, index: usize, staff: &Staff) -> Author {
        let name = self
            .name
            .clone()
            .or(self.email())
            .or(self.phone())
            .unwrap_or_else(|| format!("Party {index}"));
        let is_listed = self
            .email()
            .into_iter()
            .chain(self.phone())
            .any(|address| staff.contains(&address));
        if self.r#type == "bot" {
            Author::System
        } else if is_listed || matches!(self.role().as_str(), "agent" | "supervisor" | "sme") {
            Author::Agent(Agent {
                name,
                email: self.email(),
            })
        } else {
            Author::third_party(Agent {
                name,
                email: self.email(),
            })
        }
    }
}

fn indexes(parties: &Value) -> Vec<usize> {
    match parties {
        Value::Array(elements) => elements.iter().flat_map(indexes).collect(),
        other => Vec::from_iter(usize::deserialize(other).ok()),
    }
}

/// The roles of a vCon's parties.
struct Roles {
    authors: Vec<Author>,
    customer: usize,
    /// Whether dialogs list their recipients. Some programs list only the sender.
    has_recipients: bool,
}

impl Roles {
    fn new(vcon: &Vcon, staff: &Staff, warnings: &mut Warnings) -> Result<Self> {
        ensure!(!vcon.parties.is_empty(), "the vCon has no parties");
        let mut authors: Vec<_> = vcon
            .parties
            .iter()
            .enumerate()
            .map(|(index, party)| party.author(index, staff))
            .collect();
        let declared = vcon.parties.iter().position(|party| party.role() == "customer");
        let is_outsider = |author: &Author| matches!(author, Author::ThirdParty(_));
        if declared.is_none() && authors.len() > 1 && authors.iter().all(is_outsider) {
            warnings.push("no party is known to be staff, so the first is the customer; see --staff".to_owned());
        }
        let customer = declared
            .or(authors.iter().position(is_outsider))
            .ok_or(Skip("only staff took part in the conversation"))?;
        authors[customer] = Author::Customer;
        let has_recipients = vcon.dialog.iter().any(|dialog| {
            indexes(&dialog.parties).len() > 1 || (dialog.originator.is_some() && dialog.parties.is_array())
        });
        Ok(Self {
            authors,
            customer,
            has_recipients,
        })
    }

    fn author(&self, party: Option<usize>) -> Result<Author> {
        party.map_or(Ok(Author::System), |index| {
            self.authors
                .get(index)
                .cloned()
                .ok_or_else(|| anyhow!("party {index} does not exist"))
        })
    }

    fn message(&self, dialog: &Dialog, warnings: &mut Warnings) -> Result<Message> {
        let content = match dialog.r#type.as_str() {
            "text" => dialog.body.to_message(warnings)?,
            "recording" | "audio" | "video" => dialog.body.to_file("recording", warnings)?,
            "incomplete" => Message {
                text: format!("The call was not completed ({}).", dialog.disposition),
                ..Message::default()
            },
            "" => bail!("missing field `type`"),
            other => {
                warnings.push(format!("a dialog of type `{other}` was left out"));
                return Ok(Message::default());
            }
        };
        let parties = indexes(&dialog.parties);
        let author = self.author(
            dialog
                .originator
                .or(parties.first().copied())
                .filter(|_| dialog.r#type != "incomplete"),
        )?;
        let message_id = dialog.message_id.as_deref().filter(|id| id.contains('@'));
        Ok(Message {
            note: author != Author::Customer && self.has_recipients && !parties.contains(&self.customer),
            author,
            at_ms: dialog.start.context("missing field `start`")?.0,
            email_message_id: message_id.map(markup::bare_message_id).or(content.email_message_id),
            ..content
        })
    }
}

fn conversation(vcon: Vcon, staff: &Staff, warnings: &mut Warnings) -> Result<Record> {
    let id = vcon.uuid.clone().context("missing field `uuid`")?;
    if let Some(extension) = vcon.critical.iter().find(|extension| *extension != "CC") {
        bail!("the vCon requires the unsupported extension `{extension}`");
    }
    let roles = Roles::new(&vcon, staff, warnings)?;
    let customer = &vcon.parties[roles.customer];
    // `created_at` is when the file was made, which can be long after the conversation.
    let starts = vcon
        .dialog
        .iter()
        .filter_map(|dialog| dialog.start)
        .chain(vcon.created_at);
    let started_at_ms = starts.map(|time| time.0).min().context("missing field `created_at`")?;
    let ends = vcon
        .dialog
        .iter()
        .filter_map(|dialog| dialog.start?.0.checked_add((dialog.duration * 1e3) as u64));
    let ended_at_ms = ends.max().unwrap_or(started_at_ms);
    let mut conversation = Conversation {
        contact: Contact {
            id: customer.id().unwrap_or_else(|| id.clone()),
            name: customer.name.clone(),
            email: customer.email(),
            phone: customer.phone(),
            ..Contact::default()
        },
        id,
        channel: channel(&vcon.dialog).to_owned(),
        subject: vcon.subject,
        started_at_ms,
        closed_at_ms: Some(ended_at_ms),
        ..Conversation::default()
    };
    for (index, dialog) in vcon.dialog.iter().enumerate() {
        conversation.messages.push(
            roles
                .message(dialog, warnings)
                .with_context(|| format!("dialog[{index}]"))?,
        );
    }
    // A recorded call was answered, although it has no message from the agent.
    if let Some(call) = vcon.dialog.iter().find(|dialog| dialog.r#type == "recording") {
        conversation.assignee = indexes(&call.parties)
            .into_iter()
            .find_map(|party| match roles.authors.get(party) {
                Some(Author::Agent(agent)) => Some(agent.clone()),
                _ => None,
            });
        conversation.assigned_at_ms = call
            .start
            .map(|time| time.0)
            .filter(|_| conversation.assignee.is_some());
    }
    for (index, attachment) in vcon.attachments.iter().enumerate() {
        attach(&mut conversation, attachment, &roles, warnings).with_context(|| format!("attachments[{index}]"))?;
    }
    for Analysis { r#type: kind, body } in &vcon.analysis {
        let content = match body
            .body
            .as_str()
            .filter(|_| matches!(body.encoding.as_str(), "" | "none"))
        {
            Some(text) => Message {
                text: format!("{kind}: {text}"),
                ..Message::default()
            },
            None => body.to_file(kind, warnings)?,
        };
        conversation.messages.push(Message {
            author: Author::System,
            note: true,
            at_ms: ended_at_ms,
            ..content
        });
    }
    conversation.messages.retain(markup::has_content);
    Ok(Record::Conversation(Box::new(conversation)))
}

fn channel(dialogs: &[Dialog]) -> &str {
    const CHANNELS: [&str; 12] = [
        "web_chat",
        "email",
        "voice",
        "sms",
        "whatsapp",
        "messenger",
        "instagram",
        "telegram",
        "line",
        "wechat",
        "slack",
        "x",
    ];
    let Some(first) = dialogs.first() else {
        return "web_chat";
    };
    let is_email = first.message_id.as_ref().is_some_and(|id| id.contains('@'))
        || first
            .body
            .media_type()
            .is_some_and(|kind| kind == "message/rfc822" || kind.starts_with("multipart/"));
    match first.application.as_deref() {
        Some(application) if CHANNELS.contains(&application) => application,
        _ if first.r#type != "text" => "voice",
        _ if is_email => "email",
        _ => "web_chat",
    }
}

/// Adds an attachment to a conversation whose messages still have the indexes of their dialogs.
fn attach(
    conversation: &mut Conversation,
    attachment: &Attachment,
    roles: &Roles,
    warnings: &mut Warnings,
) -> Result<()> {
    let purpose = attachment
        .purpose
        .as_deref()
        .or(attachment.r#type.as_deref())
        .unwrap_or("attachment");
    let body = &attachment.body;
    let message = attachment.dialog.and_then(|index| conversation.messages.get_mut(index));
    if purpose == "tags"
        && let Some(tags) = body.json::<Vec<String>>()
    {
        conversation.tags.extend(tags);
    } else if purpose == "rating"
        && let Some(Rating {
            rating: rating @ 1..=5,
            comment,
        }) = body.json()
    {
        (conversation.rating, conversation.rating_comment) = (Some(rating), comment);
    } else {
        let author = roles.author(attachment.party)?;
        match message.filter(|message| message.at_ms > 0) {
            Some(message) if purpose == "original" && body.media_type().as_deref() == Some("text/markdown") => {
                (message.text, message.markdown) = (body.text()?, true);
            }
            Some(message) if body.filename.is_some() && message.author == author => {
                message.attachments.extend(body.to_file(purpose, warnings)?.attachments);
            }
            // Anything else may be data about the conversation, which the customer never saw.
            _ => conversation.messages.push(Message {
                author: Author::System,
                note: true,
                at_ms: attachment
                    .start
                    .map_or(conversation.started_at_ms, |time| time.0)
                    .min(conversation.closed_at_ms.unwrap_or_default()),
                ..body.to_file(purpose, warnings)?
            }),
        }
    }
    Ok(())
}
