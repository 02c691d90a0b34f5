//! clamd, by its command INSTREAM: each piece comes after its length, and one of no length ends them.

use std::io;
use std::time::Duration;

use routing::files::Blob;
use runtime::config::FileSettings;
use runtime::metrics;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

/// A file of the largest size, full of archives, takes seconds.
const SCAN_TIMEOUT: Duration = Duration::from_secs(60);
/// An answer is one line.
const RESPONSE_MAX_BYTES: u64 = 4 << 10;

/// What comes of a scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScanResult {
    /// Nothing is known against it.
    Clean,
    /// What was found.
    Infected(String),
    /// There was no scan: why.
    Unavailable(String),
}

/// Where clamd is.
pub struct Scanner {
    at: String,
    /// Files are taken while it does not answer.
    pub clamd_fail_open: bool,
}

impl Scanner {
    pub(super) fn new(settings: &FileSettings) -> Option<Self> {
        Some(Self {
            at: settings.clamd.clone()?,
            clamd_fail_open: settings.clamd_fail_open,
        })
    }

    /// Has a whole file looked at.
    pub async fn scan(&self, parts: &[Blob]) -> ScanResult {
        let verdict = match timeout(SCAN_TIMEOUT, self.ask(parts)).await {
            Ok(Ok(answer)) => parse_response(&answer),
            Ok(Err(error)) => ScanResult::Unavailable(error.to_string()),
            Err(_) => ScanResult::Unavailable(format!("no answer within {} s", SCAN_TIMEOUT.as_secs())),
        };
        metrics::file_scanned(match verdict {
            ScanResult::Clean => "clean",
            ScanResult::Infected(_) => "infected",
            ScanResult::Unavailable(_) => "unavailable",
        });
        verdict
    }

    async fn ask(&self, parts: &[Blob]) -> io::Result<String> {
        match self.at.starts_with('/') {
            true => exchange(UnixStream::connect(&self.at).await?, parts).await,
            false => exchange(TcpStream::connect(&self.at).await?, parts).await,
        }
    }
}

async fn exchange(mut clamd: impl AsyncRead + AsyncWrite + Unpin, parts: &[Blob]) -> io::Result<String> {
    let sent = send(&mut clamd, parts).await;
    let mut answer = String::new();
    let read = clamd.take(RESPONSE_MAX_BYTES).read_to_string(&mut answer).await;
    // It may answer before it has everything, and take no more: then the answer says why.
    match answer.is_empty() {
        true => sent.and(read).and(Err(io::ErrorKind::UnexpectedEof.into())),
        false => Ok(answer),
    }
}

async fn send(clamd: &mut (impl AsyncWrite + Unpin), parts: &[Blob]) -> io::Result<()> {
    clamd.write_all(b"zINSTREAM\0").await?;
    for Blob(part) in parts {
        clamd.write_u32(part.len() as u32).await?;
        clamd.write_all(part).await?;
    }
    clamd.write_u32(0).await?;
    clamd.flush().await
}

/// `stream: OK`, `stream: Eicar-Test-Signature FOUND`, or what is wrong.
fn parse_response(answer: &str) -> ScanResult {
    let answer = answer.trim_end_matches(['\0', '\n']);
    let said = answer.strip_prefix("stream: ").unwrap_or(answer);
    match said.strip_suffix(" FOUND") {
        Some(found) => ScanResult::Infected(found.to_owned()),
        None if said == "OK" => ScanResult::Clean,
        None => ScanResult::Unavailable(answer.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_answer_lets_a_file_in() {
        assert_eq!(parse_response("stream: OK\0"), ScanResult::Clean);
        let found = ScanResult::Infected("Eicar-Test-Signature".to_owned());
        assert_eq!(parse_response("stream: Eicar-Test-Signature FOUND\0"), found);
        for other in ["INSTREAM size limit exceeded. ERROR\0", "stream: ", "OK, but"] {
            assert!(matches!(parse_response(other), ScanResult::Unavailable(_)), "{other}");
        }
    }
}
