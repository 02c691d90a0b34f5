//! An LMTP server (RFC 2033) that receives email from the operator's mail server.
//!
//! A 250 reply means that a quorum has committed the email. After a 451 reply, the mail server retries.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use protocol::mailbox::MailboxErrorCode;
use runtime::limits::{MAIL_CONNECTIONS_MAX, MAIL_MAX_BYTES, MAIL_RECIPIENTS_MAX};
use runtime::metrics;
use text::email::with_ascii_domain;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::health::{self, Direction, Observation};
use super::ids::split_plus_address;
use super::inbound::{IngestResult, ingest};
use super::mailboxes::{MailboxCache, TenantMailbox};
use super::state::MailboxStore;

/// The time to wait for more input from the client (RFC 5321, section 4.5.3.2).
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum lifetime of a connection. The client redelivers any email that was not acknowledged by then.
const SESSION_TIMEOUT: Duration = Duration::from_secs(1_800);
/// The maximum length of a command. Lines of an email can be longer.
const LINE_MAX: u64 = 4_096;
const BLOCK_BYTES: usize = 64 << 10;
/// The memory for the raw emails of all connections: 256 MiB in blocks.
static MEMORY: Semaphore = Semaphore::const_new((256 << 20) / BLOCK_BYTES);

const TOO_LARGE: &str = "552 5.3.4 the message exceeds the size limit";
const BUSY: &str = "452 4.3.1 too much email is being received; try again later";

/// Accepts LMTP connections on `listener` and commits the email that they deliver. Runs until the process exits.
pub async fn serve(listener: Arc<TcpListener>, state: AppState, boxes: Arc<MailboxCache>) {
    let places = Arc::new(Semaphore::new(MAIL_CONNECTIONS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((socket, from)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        // Replies to pipelined commands would otherwise wait for a delayed ACK.
        let _ = socket.set_nodelay(true);
        let session = LmtpSession {
            state: state.clone(),
            boxes: Arc::clone(&boxes),
            sender: None,
            to: Vec::new(),
        };
        runtime::task::spawn(async move {
            let (from_server, to_server) = socket.into_split();
            let ended = timeout(SESSION_TIMEOUT, session.run(BufReader::new(from_server), to_server)).await;
            if let Err(error) = ended.unwrap_or_else(|late| Err(late.into())) {
                tracing::debug!(%from, %error, "an LMTP connection failed or timed out");
            }
            drop(place);
        });
    }
}

struct LmtpSession {
    state: AppState,
    boxes: Arc<MailboxCache>,
    sender: Option<String>,
    /// The recipients accepted so far. Each entry holds the matching mailbox and the address given in `RCPT TO`.
    to: Vec<(TenantMailbox, String)>,
}

/// Makes `text` fit in one ASCII reply line.
fn reply_text(text: &str) -> String {
    let printable = text.chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' });
    printable.take(400).collect()
}

/// Returns the address between `<` and `>` in a `MAIL` or `RCPT` command, and the parameters after it.
fn path(command: &str) -> Option<(&str, &str)> {
    command.split_once('<')?.1.split_once('>')
}

/// Replaces `line` with the next line, or with the next [`LINE_MAX`] bytes of a longer one.
async fn read_line(reader: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> io::Result<()> {
    line.clear();
    let mut limited = reader.take(LINE_MAX);
    match timeout(COMMAND_TIMEOUT, limited.read_until(b'\n', line)).await?? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

impl LmtpSession {
    async fn run(
        mut self,
        mut reader: impl AsyncBufRead + Unpin,
        mut writer: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        writer.write_all(b"220 kaiwa LMTP\r\n").await?;
        let mut line = Vec::new();
        loop {
            read_line(&mut reader, &mut line).await?;
            if !line.ends_with(b"\n") {
                return writer.write_all(b"500 5.5.2 the command is too long\r\n").await;
            }
            let command = String::from_utf8_lossy(line.trim_ascii());
            let verb = command.split([' ', ':']).next().unwrap_or_default().to_uppercase();
            if matches!(verb.as_str(), "LHLO" | "MAIL" | "RSET") {
                (self.sender, self.to) = (None, Vec::new());
            }
            let reply = match verb.as_str() {
                "LHLO" => format!(
                    "250-kaiwa\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n250-ENHANCEDSTATUSCODES\r\n250 SIZE {MAIL_MAX_BYTES}"
                ),
                "MAIL" => self.begin(&command).to_owned(),
                "RCPT" => self.add_recipient(&command).await.to_owned(),
                "DATA" if self.to.is_empty() => "503 5.5.1 no valid recipients".to_owned(),
                "DATA" => {
                    writer.write_all(b"354 end data with <CRLF>.<CRLF>\r\n").await?;
                    let content = read_content(&mut reader, &MEMORY, MAIL_MAX_BYTES).await?;
                    // LMTP requires one reply per recipient, in order.
                    let mut replies = Vec::new();
                    for (mailbox, address) in std::mem::take(&mut self.to) {
                        replies.push(match &content {
                            Ok(content) => self.deliver(&content.bytes, &mailbox, &address).await,
                            Err(refusal) => {
                                metrics::channel_received(false);
                                (*refusal).to_owned()
                            }
                        });
                    }
                    self.sender = None;
                    replies.join("\r\n")
                }
                "RSET" | "NOOP" => "250 2.0.0 OK".to_owned(),
                "QUIT" => return writer.write_all(b"221 2.0.0 bye\r\n").await,
                _ => "500 5.5.2 unknown command; use LHLO, MAIL, RCPT, DATA, RSET, NOOP or QUIT".to_owned(),
            };
            writer.write_all(format!("{reply}\r\n").as_bytes()).await?;
        }
    }

    fn begin(&mut self, command: &str) -> &'static str {
        let Some((sender, parameters)) = path(command) else {
            return "501 5.1.7 the syntax is MAIL FROM:<address>";
        };
        let parameters = parameters.to_ascii_uppercase();
        let size = parameters
            .split(' ')
            .find_map(|parameter| parameter.strip_prefix("SIZE=")?.parse::<usize>().ok());
        if size.is_some_and(|size| size > MAIL_MAX_BYTES) {
            metrics::channel_received(false);
            return TOO_LARGE;
        }
        self.sender = Some(sender.to_owned());
        "250 2.1.0 sender OK"
    }

    async fn add_recipient(&mut self, command: &str) -> &'static str {
        if self.sender.is_none() {
            return "503 5.5.1 send MAIL before RCPT";
        }
        if self.to.len() >= MAIL_RECIPIENTS_MAX {
            return "452 4.5.3 too many recipients";
        }
        let Some((address, _)) = path(command) else {
            return "501 5.1.3 the syntax is RCPT TO:<address>";
        };
        // With SMTPUTF8, the domain can arrive in Unicode.
        let address = with_ascii_domain(address);
        match self.boxes.find(&self.state, &split_plus_address(&address).0).await {
            Ok(Some(mailbox)) => {
                self.to.push((mailbox, address));
                "250 2.1.5 recipient OK"
            }
            Ok(None) => "550 5.1.1 no mailbox is configured for this address",
            Err(_) => "451 4.3.0 the cluster is unavailable; try again later",
        }
    }

    async fn deliver(&self, raw: &[u8], mailbox: &TenantMailbox, address: &str) -> String {
        let sender = self.sender.as_deref().unwrap_or_default();
        let failed = |reason: &str| Observation::Failed(MailboxErrorCode::ImportFailed.because(reason));
        let (reply, observation) = match ingest(&self.state, mailbox, (address, sender), raw).await {
            IngestResult::Accepted => ("250 2.0.0 message accepted".to_owned(), Observation::Transferred),
            IngestResult::Rejected(reason) => return format!("554 5.6.0 message rejected: {}", reply_text(&reason)),
            IngestResult::Blocked => return "550 5.7.1 the sender is blocked".to_owned(),
            IngestResult::NoStorage => (
                "452 4.3.1 insufficient storage; try again later".to_owned(),
                failed("an email was deferred, because file storage is full or unavailable"),
            ),
            IngestResult::Retry(reason) => (
                format!("451 4.3.0 temporary failure: {}", reply_text(&reason)),
                failed("an email was deferred; the mail server's queue shows the reason"),
            ),
        };
        let store = MailboxStore::new(&self.state, mailbox.tenant, &mailbox.account);
        health::record(&store, Direction::Receiving, observation).await;
        reply
    }
}

/// A raw email, and the memory that is reserved for it.
#[derive(Default)]
struct Content<'a> {
    bytes: Vec<u8>,
    /// One permit per [`BLOCK_BYTES`].
    blocks: Vec<SemaphorePermit<'a>>,
}

impl<'a> Content<'a> {
    fn append(mut self, text: &[u8], memory: &'a Semaphore, max_bytes: usize) -> Result<Self, &'static str> {
        let length = self.bytes.len() + text.len();
        if length > max_bytes {
            return Err(TOO_LARGE);
        }
        if length > self.blocks.len() * BLOCK_BYTES {
            // Waiting could deadlock, because every connection may hold a part of the memory.
            self.blocks.push(memory.try_acquire().map_err(|_| BUSY)?);
        }
        self.bytes.extend_from_slice(text);
        Ok(self)
    }
}

/// Reads the content of a `DATA` command. An email that does not fit is read to its end and discarded, and the inner
/// error is the reply that refuses it.
async fn read_content<'a>(
    reader: &mut (impl AsyncBufRead + Unpin),
    memory: &'a Semaphore,
    max_bytes: usize,
) -> io::Result<Result<Content<'a>, &'static str>> {
    let (mut content, mut line) = (Ok(Content::default()), Vec::new());
    let mut preceding = *b"\r\n";
    loop {
        read_line(reader, &mut line).await?;
        let text = match (&preceding, line.as_slice()) {
            // A dot between bare line feeds does not end the email (RFC 5321, section 4.1.1.4).
            (b"\r\n", b".\r\n") => return Ok(content),
            // Undo dot-stuffing (RFC 5321, section 4.5.2).
            ([_, b'\n'], [b'.', rest @ ..]) => rest,
            (_, all) => all,
        };
        content = content.and_then(|content| content.append(text, memory, max_bytes));
        for byte in &line[line.len().saturating_sub(2)..] {
            preceding = [preceding[1], *byte];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `raw` as the content of `DATA`, and checks that the next command and the memory are left.
    async fn read(raw: &str, blocks: usize, max_bytes: usize) -> Result<String, &'static str> {
        let (input, memory) = (format!("{raw}.\r\nQUIT\r\n"), Semaphore::new(blocks));
        let mut reader = input.as_bytes();
        let content = read_content(&mut reader, &memory, max_bytes).await.unwrap();
        let text = content.map(|content| String::from_utf8(content.bytes).unwrap());
        assert_eq!((reader, memory.available_permits()), (&b"QUIT\r\n"[..], blocks));
        text
    }

    #[tokio::test]
    async fn content_ends_only_at_the_terminating_dot() {
        assert_eq!(read("..one\r\ntwo\r\n", 1, 100).await.unwrap(), ".one\r\ntwo\r\n");
        assert!(read("one\n.\ntwo\r\n", 1, 100).await.unwrap().ends_with("two\r\n"));
        for length in LINE_MAX - 3..=LINE_MAX {
            let long = format!("{}.\r\n", "a".repeat(length as usize));
            assert_eq!(read(&long, 1, BLOCK_BYTES).await.unwrap(), long);
        }
        assert!(read_content(&mut &b"no end"[..], &MEMORY, 100).await.is_err());
    }

    #[tokio::test]
    async fn content_that_does_not_fit_is_refused_with_a_reply() {
        assert!(read("1234\r\n", 1, 6).await.is_ok());
        assert_eq!(read("12345\r\n", 1, 6).await, Err(TOO_LARGE));
        assert_eq!(read(&"a\r\n".repeat(BLOCK_BYTES), 2, MAIL_MAX_BYTES).await, Err(BUSY));
    }
}
