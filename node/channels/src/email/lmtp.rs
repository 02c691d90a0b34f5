//! Mail comes in by LMTP (RFC 2033), from the mail server in front. What it is told with 250 is on disk at a majority; with 451 it comes again by itself.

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

/// A mail server says its next word within this time (RFC 5321, 4.5.3.2).
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// No connection keeps its place for longer. A mail that had no 250 by then comes again.
const SESSION_TIMEOUT: Duration = Duration::from_secs(1_800);
const LINE_MAX: usize = 4_096;

/// Takes mail until the process ends.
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
                tracing::debug!(%from, %error, "a mail server went away");
            }
            drop(place);
        });
    }
}

struct LmtpSession {
    state: AppState,
    boxes: Arc<MailboxCache>,
    sender: Option<String>,
    /// With the mailbox, and the address as it was given.
    to: Vec<(TenantMailbox, String)>,
}

fn one_line(text: &str) -> String {
    text.replace(['\r', '\n'], " ")
}

/// What stands between `<` and `>`.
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
                    "250 2.1.0 go on".to_owned()
                }
                "RCPT" => self.recipient(path(&text).unwrap_or_default()).await,
                "DATA" if self.to.is_empty() => "503 5.5.1 to whom?".to_owned(),
                "DATA" => {
                    to.write_all(b"354 end with a dot\r\n").await?;
                    let Some(mail) = data(&mut from).await? else {
                        return Ok(());
                    };
                    // One answer for each of them, in order.
                    let mut answers = Vec::new();
                    for recipient in std::mem::take(&mut self.to) {
                        answers.push(self.deliver_message(&mail, &recipient).await);
                    }
                    self.sender = None;
                    answers.join("\r\n")
                }
                "RSET" => {
                    (self.sender, self.to) = (None, Vec::new());
                    "250 2.0.0 forgotten".to_owned()
                }
                "NOOP" => "250 2.0.0 here".to_owned(),
                "QUIT" => {
                    return to.write_all(b"221 2.0.0 bye\r\n").await;
                }
                _ => "500 5.5.2 LHLO, MAIL, RCPT, DATA, RSET, NOOP and QUIT are known".to_owned(),
            };
            to.write_all(format!("{answer}\r\n").as_bytes()).await?;
        }
        Ok(())
    }

    async fn recipient(&mut self, address: &str) -> String {
        if self.sender.is_none() {
            return "503 5.5.1 from whom?".to_owned();
        }
        if self.to.len() >= MAIL_RECIPIENTS_MAX {
            return "452 4.5.3 no more at once".to_owned();
        }
        let (mailbox, _) = split_plus_address(address);
        let Some(boxes) = self.boxes.including(&self.state, &mailbox).await else {
            return "451 4.3.0 the cluster has no leader: come again".to_owned();
        };
        match boxes.get(&mailbox) {
            Some(known) => {
                self.to.push((known.clone(), address.to_owned()));
                "250 2.1.5 known".to_owned()
            }
            None => "550 5.1.1 no resource of the kind `channel` has this address".to_owned(),
        }
    }

    async fn deliver_message(&self, mail: &[u8], (mailbox, address): &(TenantMailbox, String)) -> String {
        let sender = self.sender.as_deref().unwrap_or_default();
        match ingest(&self.state, mailbox, (address, sender), mail).await {
            IngestResult::Accepted => "250 2.0.0 on disk at a majority".to_owned(),
            IngestResult::Rejected(why) => format!("554 5.6.0 refused: {}", one_line(&why)),
            IngestResult::Retry(why) => format!("451 4.3.0 not taken: {}", one_line(&why)),
        }
    }
}

/// A mail, up to the line with the dot; `None`: it broke off, or is too large.
async fn data(from: &mut (impl AsyncBufReadExt + Unpin)) -> std::io::Result<Option<Vec<u8>>> {
    let (mut mail, mut next) = (Vec::new(), Vec::new());
    loop {
        if !line(from, &mut next).await? || mail.len() + next.len() > MAIL_MAX_BYTES {
            return Ok(None);
        }
        match next.as_slice() {
            b".\r\n" | b".\n" => return Ok(Some(mail)),
            // A dot at the beginning was doubled on its way.
            [b'.', rest @ ..] => mail.extend_from_slice(rest),
            all => mail.extend_from_slice(all),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_mail_ends_with_its_dot() {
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
