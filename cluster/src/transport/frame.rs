//! The wire format of frames between nodes. All integers in the header are little-endian.
//!
//! ```text
//!   length u32 | schema u16 | type u8 | reserved u8 | kind u16 | call id u64 | body
//!              '------------------------- length -----------------------------------'
//! ```
//!
//! The length is validated first, and the read buffer grows only as data arrives.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::codec;
use crate::limits::FRAME_MAX_BYTES;
use crate::limits::HELLO_MAX_BYTES;
use crate::transport::Purpose;

/// The version of the frame header's layout.
pub(super) const SCHEMA: u16 = 1;
/// The size of a frame header in bytes, including the length prefix.
pub(super) const HEADER_BYTES: usize = 18;
const MAGIC: [u8; 8] = *b"kaiwalnk";
/// The value of the handshake's `purpose` field for a probe. A probe only tests that the peer is reachable, and
/// disconnects after the handshake.
pub(super) const PURPOSE_PROBE: u8 = 255;
/// The number of bytes to reserve each time the read buffer grows. Applies only after the handshake.
const READ_BYTES: usize = 64 << 10;
/// The read buffer grows when its spare capacity falls below this many bytes.
const READ_SPARE_MIN: usize = 4 << 10;
/// Frame bodies up to this size in bytes are copied, so that keeping one does not keep the whole read buffer allocated.
/// Larger bodies share the buffer.
const COPY_MAX_BYTES: usize = 16 << 10;

/// The type of a frame. The numeric values are part of the wire format and must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum FrameType {
    /// The handshake, which is the first frame that each side sends.
    Hello = 1,
    /// A request that expects a response with the same call ID.
    Call = 2,
    /// A one-way message that expects no response.
    Send = 3,
    /// The successful response to a call.
    Reply = 4,
    /// The handler received the call, but there will be no reply. The body contains the reason.
    Failed = 5,
    /// The call was not passed to the handler because too many calls are pending.
    Busy = 6,
    /// A liveness check, which the peer answers with a `Pong`.
    Ping = 7,
    /// The response to a `Ping`, with the same call ID.
    Pong = 8,
    /// The sender is closing the connection gracefully.
    Goodbye = 9,
    /// The sender is closing the connection because of an error. The body contains the reason.
    Refused = 10,
}

impl FrameType {
    fn from_u8(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Hello,
            2 => Self::Call,
            3 => Self::Send,
            4 => Self::Reply,
            5 => Self::Failed,
            6 => Self::Busy,
            7 => Self::Ping,
            8 => Self::Pong,
            9 => Self::Goodbye,
            10 => Self::Refused,
            _ => return None,
        })
    }
}

/// An error reading or decoding a frame.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error("the peer sent a frame with an invalid length of {0} bytes")]
    Length(u32),
    #[error("the peer sent a frame with schema version {0}, but this node supports version {SCHEMA}")]
    Schema(u16),
    #[error("the peer sent a frame of unknown type {0}")]
    Type(u8),
    #[error("the peer sent an invalid frame: the reserved header byte is {0}, but must be 0")]
    Reserved(u8),
    #[error("the connection to the peer closed in the middle of a frame")]
    Cut,
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// A single message on a connection between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub frame_type: FrameType,
    pub kind: u16,
    pub call: u64,
    pub body: Bytes,
}

impl Frame {
    /// Creates a reply or a transport control frame, such as a ping. These frames have no application message type, so
    /// `kind` is 0.
    pub(super) fn control(frame_type: FrameType, call: u64, body: impl Into<Bytes>) -> Self {
        Self {
            frame_type,
            kind: 0,
            call,
            body: body.into(),
        }
    }

    /// Returns the encoded size of the frame in bytes, including the header.
    pub(super) fn wire_bytes(&self) -> usize {
        HEADER_BYTES + self.body.len()
    }

    /// Appends the frame's header to `buffer`.
    pub(super) fn put_header(&self, buffer: &mut BytesMut) {
        debug_assert!(self.body.len() <= FRAME_MAX_BYTES);
        buffer.put_u32_le((self.wire_bytes() - 4) as u32);
        buffer.put_u16_le(SCHEMA);
        buffer.put_u8(self.frame_type as u8);
        buffer.put_u8(0);
        buffer.put_u16_le(self.kind);
        buffer.put_u64_le(self.call);
    }

    /// Encodes the header and the body into a new buffer.
    pub(super) fn to_bytes(&self) -> BytesMut {
        let mut buffer = BytesMut::with_capacity(self.wire_bytes());
        self.put_header(&mut buffer);
        buffer.put_slice(&self.body);
        buffer
    }
}

/// Decodes frames from a byte stream. Small bodies are copied, so that keeping one does not keep the whole read buffer
/// allocated.
pub(super) struct FrameReader<R> {
    reader: R,
    buffer: BytesMut,
    body_max: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Creates a reader that limits bodies to [`HELLO_MAX_BYTES`] until [`Self::trust`] is called.
    pub(super) fn new(reader: R) -> Self {
        Self {
            reader,
            buffer: BytesMut::new(),
            body_max: HELLO_MAX_BYTES,
        }
    }

    /// Raises the limit on frame bodies to [`FRAME_MAX_BYTES`]. Call this after the handshake has succeeded.
    pub(super) fn trust(&mut self) {
        self.body_max = FRAME_MAX_BYTES;
    }

    #[cfg(test)]
    pub(super) fn get_mut(&mut self) -> &mut R {
        &mut self.reader
    }

    /// Reads more data into the buffer and returns the number of bytes read, or 0 if the peer closed the connection
    /// between frames.
    ///
    /// This method is cancel safe.
    pub(super) async fn fill(&mut self) -> Result<usize, FrameError> {
        let room = self.buffer.capacity() - self.buffer.len();
        if room < READ_SPARE_MIN {
            let room = if self.body_max == HELLO_MAX_BYTES {
                READ_SPARE_MIN
            } else {
                READ_BYTES
            };
            self.buffer.reserve(room);
        }
        let read = self.reader.read_buf(&mut self.buffer).await?;
        if read == 0 && !self.buffer.is_empty() {
            return Err(FrameError::Cut);
        }
        Ok(read)
    }

    /// Decodes the next frame from the buffer. Returns `None` if it has not fully arrived.
    pub(super) fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some(prefix) = self.buffer.first_chunk::<4>() else {
            return Ok(None);
        };
        let length = u32::from_le_bytes(*prefix);
        let rest = length as usize;
        if !(HEADER_BYTES - 4..=HEADER_BYTES - 4 + self.body_max).contains(&rest) {
            return Err(FrameError::Length(length));
        }
        if self.buffer.len() < 4 + rest {
            return Ok(None);
        }
        let mut frame = &self.buffer[4..4 + rest];
        let schema = frame.get_u16_le();
        if schema != SCHEMA {
            return Err(FrameError::Schema(schema));
        }
        let number = frame.get_u8();
        let frame_type = FrameType::from_u8(number).ok_or(FrameError::Type(number))?;
        match frame.get_u8() {
            0 => {}
            reserved => return Err(FrameError::Reserved(reserved)),
        }
        let kind = frame.get_u16_le();
        let call = frame.get_u64_le();
        // Copy small bodies, so that retaining one does not keep the whole buffer allocated.
        let body = if frame.len() <= COPY_MAX_BYTES {
            let body = Bytes::copy_from_slice(frame);
            self.buffer.advance(4 + rest);
            body
        } else {
            self.buffer.advance(HEADER_BYTES);
            self.buffer.split_to(rest + 4 - HEADER_BYTES).freeze()
        };
        Ok(Some(Frame {
            frame_type,
            kind,
            call,
            body,
        }))
    }

    /// Waits for the next complete frame. Returns `None` if the peer closed the connection.
    pub(super) async fn read_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            if let Some(frame) = self.next_frame()? {
                return Ok(Some(frame));
            }
            if self.fill().await? == 0 {
                return Ok(None);
            }
        }
    }
}

/// Decodes frames from `bytes` until one is invalid, and returns their bodies. Used by the fuzzer.
#[cfg(feature = "fuzz")]
pub(crate) async fn read_all(bytes: &[u8], is_trusted: bool) -> Vec<Bytes> {
    let (mut reader, mut bodies) = (FrameReader::new(bytes), Vec::new());
    if is_trusted {
        reader.trust();
    }
    while let Ok(Some(frame)) = reader.read_frame().await {
        let _ = Hello::from_body(frame.body.clone(), 1);
        bodies.push(frame.body);
    }
    bodies
}

/// The handshake message, which identifies the sender and the purpose of the connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hello {
    pub cluster: Option<[u8; 16]>,
    pub node: u64,
    pub incarnation: u64,
    pub purpose: u8,
}

/// An error decoding a peer's handshake message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HelloError {
    #[error("the peer is not a kaiwa node")]
    Magic,
    #[error("the peer uses data format {theirs}, but this node uses format {ours}: run the same build on all nodes")]
    Format { theirs: u16, ours: u16 },
    #[error("cannot decode the peer's handshake: {0}")]
    Body(#[from] codec::CodecError),
}

/// Returns the prefix of every handshake message: a magic number and the data format version. The layout never changes,
/// so any two builds can detect a format mismatch.
fn hello_prefix(format: u16) -> BytesMut {
    let mut body = BytesMut::new();
    body.put_slice(&MAGIC);
    // Written twice, because builds of format 1 expect a range.
    body.put_u16_le(format);
    body.put_u16_le(format);
    body
}

impl Hello {
    /// Encodes this handshake message as a frame. `format` is the sender's data format number.
    pub(super) fn to_frame(&self, format: u16) -> Frame {
        let mut body = hello_prefix(format);
        body.put_slice(&codec::encode(self));
        Frame::control(FrameType::Hello, 0, body.freeze())
    }

    /// Encodes the handshake response for a peer whose data format differs. It reveals nothing but this node's
    /// `format`.
    pub(super) fn format_only(format: u16) -> Frame {
        Frame::control(FrameType::Hello, 0, hello_prefix(format).freeze())
    }

    /// Decodes the body of a hello frame. Fails if the peer's data format differs from `ours`.
    pub(super) fn from_body(mut body: Bytes, ours: u16) -> Result<Self, HelloError> {
        if body.len() < MAGIC.len() + 4 || !body.starts_with(&MAGIC) {
            return Err(HelloError::Magic);
        }
        body.advance(MAGIC.len() + 2);
        let theirs = body.get_u16_le();
        if theirs != ours {
            return Err(HelloError::Format { theirs, ours });
        }
        Ok(codec::decode(&body, HELLO_MAX_BYTES)?)
    }
}

/// Decodes the kind of traffic that a handshake announces. Returns `None` if the value is unknown.
pub(super) fn purpose_from_u8(number: u8) -> Option<Purpose> {
    Purpose::ALL.into_iter().find(|purpose| *purpose as u8 == number)
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{Rng, RngCore, SeedableRng};

    use super::*;

    const LARGEST: usize = HEADER_BYTES - 4 + HELLO_MAX_BYTES;

    fn hello() -> Hello {
        Hello {
            cluster: Some([9; 16]),
            node: 7,
            incarnation: 0x0102_0304_0506_0708,
            purpose: Purpose::Commands as u8,
        }
    }

    #[test]
    fn header_encoding_is_stable() {
        let frame = Frame {
            frame_type: FrameType::Call,
            kind: 0x1234,
            call: 0x0a0b_0c0d,
            body: Bytes::from("hi"),
        };
        let bytes = [
            16, 0, 0, 0, 1, 0, 2, 0, 0x34, 0x12, 0x0d, 0x0c, 0x0b, 0x0a, 0, 0, 0, 0, b'h', b'i',
        ];
        assert_eq!(frame.to_bytes()[..], bytes);
        let mut numbers = [0; 10];
        for (at, number) in numbers.iter_mut().enumerate() {
            *number = FrameType::from_u8(at as u8 + 1).unwrap() as u8;
        }
        assert_eq!(numbers, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
        assert_eq!((FrameType::from_u8(0), FrameType::from_u8(11)), (None, None));
        assert_eq!(Purpose::ALL.map(|purpose| purpose as u8), [0, 1, 2, 3]);
    }

    #[test]
    fn hello_encoding_is_stable() {
        let mut bytes = vec![54, 0, 0, 0, 1, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        bytes.extend_from_slice(b"kaiwalnk\x01\x00\x01\x00");
        bytes.push(1);
        bytes.extend_from_slice(&[9; 16]);
        bytes.extend_from_slice(&[7, 253, 8, 7, 6, 5, 4, 3, 2, 1, 1]);
        assert_eq!(hello().to_frame(1).to_bytes()[..], bytes);
        assert_eq!(
            Hello::from_body(Bytes::copy_from_slice(&bytes[HEADER_BYTES..]), 1).unwrap(),
            hello()
        );
    }

    #[test]
    fn format_mismatch_is_distinguished_from_invalid_hello() {
        let body = hello().to_frame(1).body;
        let changed = |at: usize, byte: u8| {
            let mut body = body.to_vec();
            body[at] = byte;
            Hello::from_body(body.into(), 1)
        };
        assert_eq!(changed(0, b'K'), Err(HelloError::Magic));
        for other in [hello().to_frame(2), Hello::format_only(2)] {
            let mismatch = HelloError::Format { theirs: 2, ours: 1 };
            assert_eq!(Hello::from_body(other.body, 1), Err(mismatch));
        }
        assert!(matches!(changed(12, 7), Err(HelloError::Body(_))));
        for cut in 0..body.len() {
            assert!(Hello::from_body(body.slice(..cut), 1).is_err());
        }
    }

    #[tokio::test]
    async fn frames_decode_regardless_of_read_boundaries() {
        let frames: Vec<_> = (0..40)
            .map(|n| Frame {
                frame_type: FrameType::Send,
                kind: n,
                call: 1 << n,
                body: vec![7; 25 * n as usize].into(),
            })
            .collect();
        let wire: Vec<u8> = frames.iter().flat_map(|frame| frame.to_bytes()).collect();
        for piece in [1, 3, 17, 4096, wire.len()] {
            let (mut writer, reader) = tokio::io::duplex(piece);
            let bytes = wire.clone();
            crate::task::spawn(async move { tokio::io::AsyncWriteExt::write_all(&mut writer, &bytes).await });
            let mut reader = FrameReader::new(reader);
            for frame in &frames {
                assert_eq!(reader.read_frame().await.unwrap().unwrap(), *frame);
            }
            assert!(reader.read_frame().await.unwrap().is_none());
        }
    }

    #[tokio::test]
    async fn truncated_or_malformed_frame_is_rejected() {
        let wire = Frame::control(FrameType::Ping, 5, "body").to_bytes();
        for cut in 1..wire.len() {
            let read = FrameReader::new(&wire[..cut]).read_frame().await;
            assert!(matches!(read, Err(FrameError::Cut)), "cut at {cut}");
        }
        let wrong = async |at: usize, byte: u8| {
            let mut wire = wire.clone();
            wire[at] = byte;
            FrameReader::new(&wire[..]).read_frame().await.unwrap_err().to_string()
        };
        assert_eq!(
            wrong(0, 13).await,
            "the peer sent a frame with an invalid length of 13 bytes"
        );
        assert_eq!(
            wrong(3, 255).await,
            "the peer sent a frame with an invalid length of 4278190098 bytes"
        );
        assert_eq!(
            wrong(4, 2).await,
            "the peer sent a frame with schema version 2, but this node supports version 1"
        );
        assert_eq!(wrong(6, 77).await, "the peer sent a frame of unknown type 77");
        assert_eq!(
            wrong(7, 1).await,
            "the peer sent an invalid frame: the reserved header byte is 1, but must be 0"
        );
    }

    #[tokio::test]
    async fn random_input_neither_panics_nor_grows_the_buffer() {
        let mut random = SmallRng::seed_from_u64(7);
        for round in 0..2_000 {
            let mut garbage = vec![0; random.random_range(1..3 * LARGEST)];
            random.fill_bytes(&mut garbage);
            if round % 2 == 0 {
                // Prepend a plausible length, so that decoding gets past the length check.
                let length = random.random_range(0..LARGEST as u32 + 3);
                garbage.splice(..0, length.to_le_bytes());
            }
            let mut reader = FrameReader::new(&garbage[..]);
            while let Ok(Some(_)) = reader.read_frame().await {}
            assert!(
                reader.buffer.capacity() <= 4 * READ_SPARE_MIN,
                "{}",
                reader.buffer.capacity()
            );
        }
    }

    #[tokio::test]
    async fn declared_length_is_not_allocated_in_advance() {
        let claim = (FRAME_MAX_BYTES as u32).to_le_bytes();
        let mut reader = FrameReader::new(&claim[..]);
        reader.trust();
        assert!(matches!(reader.read_frame().await, Err(FrameError::Cut)));
        assert!(reader.buffer.capacity() <= 2 * READ_BYTES);
    }
}
