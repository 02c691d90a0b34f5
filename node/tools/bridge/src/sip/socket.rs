//! The SIP socket. It repairs or rejects the messages that `rsipstack` would drop without a response.

use std::borrow::Cow;
use std::net::SocketAddr;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use rsipstack::sip::SipMessage;
use rsipstack::transaction::key::{TransactionKey, TransactionRole};
use tokio::net::UdpSocket;

pub(super) struct Socket(pub UdpSocket);

#[async_trait::async_trait]
impl rsipstack::platform::net::UdpSocket for Socket {
    async fn recv_from(&self, buffer: &mut [u8]) -> rsipstack::Result<(usize, SocketAddr)> {
        loop {
            let (length, from) = self.0.recv_from(buffer).await?;
            let received = &buffer[..length];
            let end = received.windows(4).position(|bytes| bytes == b"\r\n\r\n");
            let (head, body) = received.split_at(end.unwrap_or(length));
            let head: String = head.split_inclusive(|byte| *byte == b'\n').map(decode).collect();
            let message = [head.as_bytes(), body].concat();
            if message.len() < buffer.len() && is_usable(&message) {
                buffer[..message.len()].copy_from_slice(&message);
                return Ok((message.len(), from));
            }
            if !head.starts_with("SIP/") && !head.starts_with("ACK ") {
                // A response that cannot be sent is not a failure to receive.
                let _ = self.0.send_to(bad_request(&head).as_bytes(), from).await;
            }
        }
    }

    async fn send_to(&self, message: &[u8], to: SocketAddr) -> rsipstack::Result<usize> {
        Ok(self.0.send_to(message, to).await?)
    }

    fn local_addr(&self) -> rsipstack::Result<SocketAddr> {
        Ok(self.0.local_addr()?)
    }
}

/// Decodes a header line. SIP requires UTF-8, but many gateways write names in a legacy character set.
fn decode(line: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(line) {
        return text.into();
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(line, true);
    detector
        .guess(None, Utf8Detection::Deny)
        .decode_without_bom_handling(line)
        .0
}

fn is_usable(message: &[u8]) -> bool {
    match SipMessage::try_from(message) {
        Ok(SipMessage::Request(request)) => TransactionKey::from_request(&request, TransactionRole::Server).is_ok(),
        other => other.is_ok(),
    }
}

/// Returns a 400 response with the headers by which the sender matches it to the request.
fn bad_request(head: &str) -> String {
    const COPIED: [&str; 9] = ["via", "v", "from", "f", "to", "t", "call-id", "i", "cseq"];
    let copied = head.lines().filter(|line| {
        let name = line.split(':').next().unwrap_or_default().trim();
        COPIED.iter().any(|copied| copied.eq_ignore_ascii_case(name))
    });
    let copied = copied.collect::<Vec<_>>().join("\r\n");
    format!("SIP/2.0 400 Bad Request\r\n{copied}\r\nContent-Length: 0\r\n\r\n")
}
