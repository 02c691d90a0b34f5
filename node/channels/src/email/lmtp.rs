//! An LMTP server (RFC 2033) that receives email from the operator's mail server.
//!
//! A 250 reply means that a quorum has committed the email. After a 451 reply, the mail server retries.

use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use runtime::limits::{MAIL_CONNECTIONS_MAX, MAIL_MAX_BYTES, MAIL_RECIPIENTS_MAX};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::inbound::{IngestResult, MailboxCache, TenantMailbox, ingest};
use super::split_plus_address;

/// The time to wait for more input from the client (RFC 5321, section 4.5.3.2).
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum lifetime of a connection. The client redelivers any email that was not acknowledged by then.
const SESSION_TIMEOUT: Duration = Duration::from_secs(1_800);
const LINE_MAX: usize = 4_096;

/// Accepts LMTP connections on `listener` and commits the email that they deliver. Runs until the process exits.
pub async fn serve(listener: Arc<TcpListener>, state: AppState, boxes: Arc<MailboxCache>) {
    let places = Arc::new(Semaphore::new(MAIL_CONNECTIONS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((socket, from)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let session = LmtpSession {
            state: state.clone(),
            boxes: Arc::clone(&boxes),
            sender: None,
            to: Vec::new(),
        };
        tokio::spawn(async move {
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

fn one_line(text: &str) -> String {
    text.replace(['\r', '\n'], " ")
}

/// Returns the address between `<` and `>` in a `MAIL` or `RCPT` command.
fn path(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once('<')?;
    rest.split_once('>').map(|(path, _)| path)
}

async fn line(from: &mut (impl AsyncBufReadExt + Unpin), into: &mut Vec<u8>) -> std::io::Result<bool> {
    into.clear();
    loop {
        let some = match timeout(COMMAND_TIMEOUT, from.fill_buf()).await {
            Ok(some) => some?,
            Err(_) => return Ok(false),
        };
        if some.is_empty() {
            return Ok(false);
        }
        let end = some.iter().position(|byte| *byte == b'\n');
        let take = end.map_or(some.len(), |at| at + 1);
        into.extend_from_slice(&some[..take]);
        from.consume(take);
        if end.is_some() {
            return Ok(true);
        }
        if into.len() > MAIL_MAX_BYTES {
            return Ok(false);
        }
    }
}

impl LmtpSession {
    async fn run(
        mut self,
        mut from: BufReader<impl AsyncRead + Unpin>,
        mut to: impl AsyncWrite + Unpin,
    ) -> std::io::Result<()> {
        to.write_all(b"220 kaiwa LMTP\r\n").await?;
        let mut said = Vec::new();
        while line(&mut from, &mut said).await? {
            let text = String::from_utf8_lossy(&said[..said.len().min(LINE_MAX)])
                .trim()
                .to_owned();
            let verb = text.split([' ', ':']).next().unwrap_or_default().to_uppercase();
            let answer = match verb.as_str() {
                "LHLO" => format!(
                    "250-kaiwa\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-ENHANCEDSTATUSCODES\r\n250 SIZE {MAIL_MAX_BYTES}"
                ),
                "MAIL" => {
                    self.sender = path(&text).map(str::to_owned);
                    self.to.clear();
                    "250 2.1.0 sender OK".to_owned()
                }
                "RCPT" => self.recipient(path(&text).unwrap_or_default()).await,
                "DATA" if self.to.is_empty() => "503 5.5.1 no valid recipients".to_owned(),
                "DATA" => {
                    to.write_all(b"354 end data with <CRLF>.<CRLF>\r\n").await?;
                    let Some(mail) = data(&mut from).await? else {
                        return Ok(());
                    };
                    // LMTP requires one reply per recipient, in order.
                    let mut answers = Vec::new();
                    for recipient in std::mem::take(&mut self.to) {
                        answers.push(self.deliver_message(&mail, &recipient).await);
                    }
                    self.sender = None;
                    answers.join("\r\n")
                }
                "RSET" => {
                    (self.sender, self.to) = (None, Vec::new());
                    "250 2.0.0 OK".to_owned()
                }
                "NOOP" => "250 2.0.0 OK".to_owned(),
                "QUIT" => {
                    return to.write_all(b"221 2.0.0 bye\r\n").await;
                }
                _ => "500 5.5.2 unknown command; use LHLO, MAIL, RCPT, DATA, RSET, NOOP or QUIT".to_owned(),
            };
            to.write_all(format!("{answer}\r\n").as_bytes()).await?;
        }
        Ok(())
    }

    async fn recipient(&mut self, address: &str) -> String {
        if self.sender.is_none() {
            return "503 5.5.1 send MAIL before RCPT".to_owned();
        }
        if self.to.len() >= MAIL_RECIPIENTS_MAX {
            return "452 4.5.3 too many recipients".to_owned();
        }
        let (mailbox, _) = split_plus_address(address);
        let Some(boxes) = self.boxes.including(&self.state, &mailbox).await else {
            return "451 4.3.0 the cluster is unavailable; try again later".to_owned();
        };
        match boxes.get(&mailbox) {
            Some(known) => {
                self.to.push((known.clone(), address.to_owned()));
                "250 2.1.5 recipient OK".to_owned()
            }
            None => "550 5.1.1 no mailbox is configured for this address".to_owned(),
        }
    }

    async fn deliver_message(&self, mail: &[u8], (mailbox, address): &(TenantMailbox, String)) -> String {
        let sender = self.sender.as_deref().unwrap_or_default();
        match ingest(&self.state, mailbox, (address, sender), mail).await {
            IngestResult::Accepted => "250 2.0.0 message accepted".to_owned(),
            IngestResult::Rejected(why) => format!("554 5.6.0 message rejected: {}", one_line(&why)),
            IngestResult::Blocked => "550 5.7.1 the sender is blocked".to_owned(),
            IngestResult::NoStorage => "452 4.3.1 insufficient storage; try again later".to_owned(),
            IngestResult::Retry(why) => format!("451 4.3.0 temporary failure: {}", one_line(&why)),
        }
    }
}

/// Reads the content of a `DATA` command up to the terminating dot. Returns `None` if the connection closes or times
/// out, or the email is too large.
async fn data(from: &mut (impl AsyncBufReadExt + Unpin)) -> std::io::Result<Option<Vec<u8>>> {
    let (mut mail, mut next) = (Vec::new(), Vec::new());
    loop {
        if !line(from, &mut next).await? || mail.len() + next.len() > MAIL_MAX_BYTES {
            return Ok(None);
        }
        match next.as_slice() {
            b".\r\n" | b".\n" => return Ok(Some(mail)),
            // Undo dot-stuffing (RFC 5321, section 4.5.2).
            [b'.', rest @ ..] => mail.extend_from_slice(rest),
            all => mail.extend_from_slice(all),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn data_ends_at_terminating_dot() {
        let raw = b"Subject: a\r\n\r\n..one\r\ntwo\r\n.\r\nQUIT\r\n";
        let mut from = BufReader::new(&raw[..]);
        let mail = data(&mut from).await.unwrap().unwrap();
        assert_eq!(mail, b"Subject: a\r\n\r\n.one\r\ntwo\r\n");
        let mut rest = Vec::new();
        assert!(line(&mut from, &mut rest).await.unwrap());
        assert_eq!(rest, b"QUIT\r\n");
        let mut broken = BufReader::new(&b"Subject: a\r\n\r\nno e"[..]);
        assert_eq!(data(&mut broken).await.unwrap(), None);
    }
}
