//! Unpacks Outlook's `winmail.dat` (Transport Neutral Encapsulation Format, MS-OXTNEF).

mod properties;
mod rtf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use self::properties::{self as id, Properties, Reader};
use crate::header::single_line;
use crate::message::Attachment;
use crate::mime::PARTS_MAX;

const SIGNATURE: u32 = 0x223e_9f78;
/// The maximum nesting of embedded messages.
const DEPTH_MAX: usize = 3;
/// The maximum total size of the compressed RTF in one email. It can expand eightfold.
const RTF_MAX_BYTES: usize = 4 << 20;
/// The number of seconds from 1601, where Windows starts counting, to 1970.
const WINDOWS_EPOCH_OFFSET: i64 = 11_644_473_600;

// Attribute IDs, from section 2.1.3.2.
const ATT_SUBJECT: u16 = 0x8004;
const ATT_MESSAGE_CLASS: u16 = 0x8008;
const ATT_BODY: u16 = 0x800c;
const ATT_ATTACH_DATA: u16 = 0x800f;
const ATT_ATTACH_TITLE: u16 = 0x8010;
const ATT_ATTACH_REND_DATA: u16 = 0x9002;
const ATT_MSG_PROPS: u16 = 0x9003;
const ATT_ATTACHMENT: u16 = 0x9005;
const ATT_OEM_CODE_PAGE: u16 = 0x9007;

/// The contents of a TNEF stream.
#[derive(Default)]
pub(crate) struct Unpacked {
    pub(crate) text: String,
    /// The unsanitized HTML body.
    pub(crate) html: Option<String>,
    pub(crate) attachments: Vec<Attachment>,
    /// Whether the stream is damaged or holds more, such as a meeting request or an OLE object.
    pub(crate) is_partial: bool,
}

/// Decodes the TNEF streams of one email, which share its limits.
#[derive(Default)]
pub(crate) struct Decoder {
    rtf_bytes: usize,
}

impl Decoder {
    /// Unpacks `bytes`, or returns `None` if they are not TNEF.
    pub(crate) fn decode(&mut self, bytes: &[u8]) -> Option<Unpacked> {
        Some(self.unpack(&Stream::parse(bytes)?, 0))
    }

    fn unpack(&mut self, stream: &Stream<'_>, depth: usize) -> Unpacked {
        let class = stream.text(id::MESSAGE_CLASS).map(|class| class.to_ascii_lowercase());
        let html_code_page = stream
            .message
            .get(id::INTERNET_CODE_PAGE)
            .and_then(|value| Reader(value.bytes).u32());
        let mut unpacked = Unpacked {
            text: stream.text(id::BODY).unwrap_or_default(),
            html: stream
                .message
                .text(id::HTML, html_code_page.unwrap_or(stream.code_page)),
            attachments: Vec::new(),
            is_partial: stream.is_damaged || class.is_some_and(|class| !class.ends_with(".note")),
        };
        if let Some(compressed) = stream
            .message
            .get(id::RTF_COMPRESSED)
            .filter(|_| unpacked.html.is_none())
        {
            self.rtf_bytes += compressed.bytes.len();
            let body = Some(compressed.bytes)
                .filter(|_| self.rtf_bytes <= RTF_MAX_BYTES)
                .and_then(rtf::decode);
            unpacked.is_partial |= body.as_ref().is_none_or(|body| body.has_objects);
            match body {
                Some(body) if body.is_html => unpacked.html = Some(body.content),
                Some(body) if body.content.trim().len() > unpacked.text.len() => unpacked.text = body.content,
                _ => {}
            }
        }
        for file in &stream.files {
            let text = |id| file.text(id, stream.code_page).map(|text| single_line(&text));
            let name = [id::ATTACH_LONG_FILENAME, id::ATTACH_FILENAME, id::DISPLAY_NAME]
                .into_iter()
                .find_map(text);
            let Some(data) = file.get(id::ATTACH_DATA) else {
                unpacked.is_partial = true;
                continue;
            };
            if data.kind != id::TYPE_OBJECT {
                let media_type = text(id::ATTACH_MIME_TAG).unwrap_or_default().to_ascii_lowercase();
                unpacked.attachments.push(Attachment {
                    content_id: text(id::ATTACH_CONTENT_ID),
                    ..Attachment::new(name.as_deref(), &media_type, data.bytes.to_vec())
                });
            } else if depth < DEPTH_MAX
                && let Some(embedded) = data.bytes.get(id::GUID_BYTES..).and_then(Stream::parse)
            {
                let contents = self.unpack(&embedded, depth + 1);
                unpacked.is_partial |= contents.is_partial;
                let email = to_email(&embedded, &contents, depth).into_bytes();
                unpacked
                    .attachments
                    .push(Attachment::new(None, "message/rfc822", email));
            } else {
                unpacked.is_partial = true;
            }
        }
        unpacked
    }
}

#[derive(Default)]
struct Stream<'a> {
    code_page: u32,
    message: Properties<'a>,
    files: Vec<Properties<'a>>,
    is_damaged: bool,
}

impl<'a> Stream<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        reader.u32().filter(|signature| *signature == SIGNATURE)?;
        let _legacy_key = reader.u16()?;
        let mut stream = Self::default();
        while !reader.0.trim_ascii_start().is_empty() {
            if stream.read_attribute(&mut reader).is_none() || stream.files.len() > PARTS_MAX / 2 {
                stream.is_damaged = true;
                break;
            }
        }
        Some(stream)
    }

    fn read_attribute(&mut self, reader: &mut Reader<'a>) -> Option<()> {
        let _level = reader.take(1).filter(|level| matches!(level, [1 | 2]))?;
        let (attribute, _kind, data, checksum) = (reader.u16()?, reader.u16()?, reader.sized()?, reader.u16()?);
        self.is_damaged |= data.iter().fold(0_u16, |sum, byte| sum.wrapping_add(u16::from(*byte))) != checksum;
        match attribute {
            ATT_OEM_CODE_PAGE => self.code_page = Reader(data).u32()?,
            ATT_SUBJECT => self.message.set_default(id::SUBJECT, data),
            ATT_MESSAGE_CLASS => self.message.set_default(id::MESSAGE_CLASS, data),
            ATT_BODY => self.message.set_default(id::BODY, data),
            ATT_MSG_PROPS => self.is_damaged |= self.message.read(data).is_none(),
            ATT_ATTACH_REND_DATA => self.files.push(Properties::default()),
            ATT_ATTACH_TITLE => self.files.last_mut()?.set_default(id::ATTACH_FILENAME, data),
            ATT_ATTACH_DATA => {
                let file = self.files.last_mut()?;
                self.is_damaged |= file.get(id::ATTACH_DATA).is_some();
                file.set_default(id::ATTACH_DATA, data);
            }
            ATT_ATTACHMENT => self.is_damaged |= self.files.last_mut()?.read(data).is_none(),
            _ => {}
        }
        Some(())
    }

    fn text(&self, id: u16) -> Option<String> {
        self.message.text(id, self.code_page)
    }
}

/// Converts an embedded message to an email with UTF-8 headers (RFC 6532), which any mail client can open.
fn to_email(stream: &Stream<'_>, contents: &Unpacked, depth: usize) -> String {
    let text = |id| single_line(&stream.text(id).unwrap_or_default());
    let mut email = format!("Subject: {}\r\n", text(id::SUBJECT));
    // Within Exchange, a sender may have only a directory name.
    let address = [id::SENDER_SMTP_ADDRESS, id::SENDER_ADDRESS]
        .map(text)
        .into_iter()
        .find(|text| text.contains('@'));
    let name = text(id::SENDER_NAME).replace(['"', '\\'], "");
    email += &format!(
        "From: \"{name}\" <{}>\r\n",
        address.as_deref().unwrap_or("unknown@sender.invalid")
    );
    if let Some(ticks) = stream
        .message
        .get(id::SUBMIT_TIME)
        .and_then(|value| value.bytes.try_into().ok())
    {
        let seconds = (i64::from_le_bytes(ticks) / 10_000_000 - WINDOWS_EPOCH_OFFSET).max(0);
        email += &format!(
            "Date: {}\r\n",
            mail_parser::DateTime::from_timestamp(seconds).to_rfc822()
        );
    }
    email += &format!("MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=tnef-{depth}\r\n\r\n");
    let mut add_part = |headers: &str, content: &[u8]| {
        email += &format!("--tnef-{depth}\r\nContent-Type: {headers}\r\nContent-Transfer-Encoding: base64\r\n\r\n");
        email.extend(content.chunks(57).map(|line| STANDARD.encode(line) + "\r\n"));
    };
    match &contents.html {
        Some(html) => add_part("text/html; charset=utf-8", html.as_bytes()),
        None => add_part("text/plain; charset=utf-8", contents.text.as_bytes()),
    }
    for file in &contents.attachments {
        let name = utf8_percent_encode(&file.name, NON_ALPHANUMERIC);
        let mut headers = format!(
            "{}\r\nContent-Disposition: attachment; filename*=utf-8''{name}",
            file.media_type
        );
        headers.extend(file.content_id.iter().map(|id| format!("\r\nContent-ID: <{id}>")));
        add_part(&headers, &file.content);
    }
    email + &format!("--tnef-{depth}--\r\n")
}
