//! Virus scanning with clamd's `INSTREAM` command. Each chunk is prefixed with its length, and a zero-length chunk ends
//! the stream.

use std::io;
use std::time::Duration;

use routing::conversation::files::Blob;
use runtime::config::FileSettings;
use runtime::metrics;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

/// The timeout for one scan. A maximum-size file of nested archives takes several seconds.
const SCAN_TIMEOUT: Duration = Duration::from_secs(60);
/// The size limit for clamd's response, which is a single line.
const RESPONSE_MAX_BYTES: u64 = 4 << 10;

/// The result of a virus scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScanResult {
    /// The scanner detected no malware.
    Clean,
    /// The scanner detected malware. Contains the name of the signature that matched.
    Infected(String),
    /// The file could not be scanned. Contains the reason.
    Unavailable(String),
}

/// A client for the ClamAV daemon (clamd), over TCP or a Unix socket.
pub struct Scanner {
    at: String,
    /// Whether files are accepted without a scan when clamd is unavailable.
    pub clamd_fail_open: bool,
}

impl Scanner {
    pub(super) fn new(settings: &FileSettings) -> Option<Self> {
        Some(Self {
            at: settings.clamd.clone()?,
            clamd_fail_open: settings.clamd_fail_open,
        })
    }

    /// Scans the file that consists of `parts`. Errors and timeouts are reported as [`ScanResult::Unavailable`].
    pub async fn scan(&self, parts: &[Blob]) -> ScanResult {
        let verdict = match timeout(SCAN_TIMEOUT, self.ask(parts)).await {
            Ok(Ok(answer)) => parse_response(&answer),
            Ok(Err(error)) => ScanResult::Unavailable(error.to_string()),
            Err(_) => ScanResult::Unavailable(format!(
                "the virus scanner did not respond within {} s",
                SCAN_TIMEOUT.as_secs()
            )),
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
    // clamd may respond and close the connection before it has read everything. Its response then explains the write
    // error.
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

/// Parses a clamd response: `stream: OK`, `stream: Eicar-Test-Signature FOUND`, or an error message.
fn parse_response(answer: &str) -> ScanResult {
    let answer = answer.trim_end_matches(['\0', '\n']);
    let outcome = answer.strip_prefix("stream: ").unwrap_or(answer);
    match outcome.strip_suffix(" FOUND") {
        Some(found) => ScanResult::Infected(found.to_owned()),
        None if outcome == "OK" => ScanResult::Clean,
        None => ScanResult::Unavailable(answer.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_ok_response_is_clean() {
        assert_eq!(parse_response("stream: OK\0"), ScanResult::Clean);
        let found = ScanResult::Infected("Eicar-Test-Signature".to_owned());
        assert_eq!(parse_response("stream: Eicar-Test-Signature FOUND\0"), found);
        for other in ["INSTREAM size limit exceeded. ERROR\0", "stream: ", "OK, but"] {
            assert!(matches!(parse_response(other), ScanResult::Unavailable(_)), "{other}");
        }
    }
}
