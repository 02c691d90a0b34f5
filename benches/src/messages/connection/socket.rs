//! The client side of WebSocket framing.
//!
//! `tungstenite` performs only the handshake. Its reader clears its whole buffer before every attempt to read, and
//! passes on one frame at a time. Here, one read yields all frames that have arrived, and they stay in the buffer.

use std::io::Cursor;

use anyhow::{Result, bail, ensure};
use protocol::limits::FRAME_MAX_BYTES;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};

/// The least room for one read, in bytes.
const READ_BYTES: usize = 16 << 10;

/// A WebSocket connection that exchanges unfragmented text frames.
pub(super) struct Socket {
    stream: TcpStream,
    received: Vec<u8>,
    unsent: Vec<u8>,
}

impl Socket {
    /// Connects to the node at `authority`, which is its host and port.
    pub(super) async fn connect(authority: &str) -> Result<Self> {
        let mut stream = TcpStream::connect(authority).await?;
        stream.set_nodelay(true)?;
        // A node sends no frame before `hello`, so the handshake cannot have read one.
        client_async(format!("ws://{authority}/v1/ws"), &mut stream).await?;
        Ok(Self {
            stream,
            received: Vec::new(),
            unsent: Vec::new(),
        })
    }

    /// Queues a text frame for the next [`Self::flush`].
    pub(super) fn queue(&mut self, text: &str) -> Result<()> {
        encode(&mut self.unsent, OpCode::Data(Data::Text), text.as_bytes())
    }

    /// Writes the queued frames, if there are any.
    pub(super) async fn flush(&mut self) -> Result<()> {
        self.stream.write_all(&self.unsent).await?;
        self.unsent.clear();
        Ok(())
    }

    /// Waits for more data. It is cancel safe.
    pub(super) async fn receive(&mut self) -> Result<()> {
        self.received.reserve(READ_BYTES);
        let count = self.stream.read_buf(&mut self.received).await?;
        ensure!(count > 0, "the node closed the connection without a close frame");
        Ok(())
    }

    /// Calls `handle` with each complete text frame that was received, and queues the answers to pings.
    pub(super) fn take_frames(&mut self, mut handle: impl FnMut(&str) -> Result<()>) -> Result<()> {
        let mut rest = self.received.as_slice();
        while let Some((opcode, payload)) = decode(&mut rest)? {
            match opcode {
                OpCode::Data(Data::Text) => handle(std::str::from_utf8(payload)?)?,
                OpCode::Control(Control::Ping) => encode(&mut self.unsent, OpCode::Control(Control::Pong), payload)?,
                OpCode::Control(Control::Close) => {
                    // The reason follows a code of two bytes.
                    let reason = String::from_utf8_lossy(payload.get(2..).unwrap_or_default());
                    bail!("the node closed the connection: {reason}");
                }
                _ => {}
            }
        }
        let taken = self.received.len() - rest.len();
        self.received.drain(..taken);
        Ok(())
    }
}

/// Appends a masked frame to `out`.
fn encode(out: &mut Vec<u8>, opcode: OpCode, payload: &[u8]) -> Result<()> {
    let mask = rand::random::<u32>().to_ne_bytes();
    let header = FrameHeader {
        opcode,
        mask: Some(mask),
        ..FrameHeader::default()
    };
    header.format(payload.len() as u64, &mut *out)?;
    let from = out.len();
    out.extend_from_slice(payload);
    let (words, rest) = out[from..].as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
    Ok(())
}

/// Removes the first frame from `bytes`, and returns its opcode and payload. Returns `None` if it is incomplete.
fn decode<'a>(bytes: &mut &'a [u8]) -> Result<Option<(OpCode, &'a [u8])>> {
    let all: &'a [u8] = bytes;
    let mut cursor = Cursor::new(all);
    let Some((header, length)) = FrameHeader::parse(&mut cursor)? else {
        return Ok(None);
    };
    ensure!(
        header.is_final && header.mask.is_none() && length <= FRAME_MAX_BYTES as u64,
        "the node sent a fragmented, masked or oversized frame"
    );
    let Some((payload, rest)) = all[cursor.position() as usize..].split_at_checked(length as usize) else {
        return Ok(None);
    };
    *bytes = rest;
    Ok(Some((header.opcode, payload)))
}

#[cfg(test)]
mod tests {
    use futures::{SinkExt, StreamExt};
    use tokio::net::TcpListener;
    use tokio_tungstenite::tungstenite::Message;

    use super::*;

    #[test]
    fn a_frame_is_decoded_only_when_it_is_complete() {
        let mut frame = vec![0x81_u8, 126, 0, 200];
        frame.resize(204, b'x');
        for length in 0..frame.len() {
            let mut part = &frame[..length];
            assert!(decode(&mut part).unwrap().is_none());
            assert_eq!(part.len(), length);
        }
        let mut whole = frame.as_slice();
        assert_eq!(
            decode(&mut whole).unwrap(),
            Some((OpCode::Data(Data::Text), &frame[4..]))
        );
        assert!(whole.is_empty());
    }

    #[tokio::test]
    async fn frames_are_exchanged_with_tungstenite() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let authority = listener.local_addr().unwrap().to_string();
        // Each encoding of the length, and each remainder of the mask's length.
        let texts = [0_usize, 125, 126, 127, 65_536].map(|length| "x".repeat(length));
        let server = async {
            let (stream, _) = listener.accept().await.unwrap();
            let mut socket = tokio_tungstenite::accept_async(stream).await.unwrap();
            let mut received = Vec::new();
            while received.len() < texts.len() {
                received.push(socket.next().await.unwrap().unwrap());
            }
            for message in received {
                socket.send(message).await.unwrap();
            }
            socket.send(Message::Ping("abc".into())).await.unwrap();
            assert_eq!(socket.next().await.unwrap().unwrap(), Message::Pong("abc".into()));
            socket.close(None).await.unwrap();
        };
        let client = async {
            let mut socket = Socket::connect(&authority).await.unwrap();
            for text in &texts {
                socket.queue(text).unwrap();
            }
            let mut echoed = Vec::new();
            loop {
                socket.flush().await.unwrap();
                socket.receive().await.unwrap();
                let taken = socket.take_frames(|text| {
                    echoed.push(text.to_owned());
                    Ok(())
                });
                if taken.is_err() {
                    return echoed;
                }
            }
        };
        let ((), echoed) = tokio::join!(server, client);
        assert_eq!(echoed, texts);
    }
}
