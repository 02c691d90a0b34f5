//! The RTP stream between one leg and rtpengine: PCMU audio in 20 ms frames, and DTMF events as in RFC 4733.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use audio_codec_algorithms::{decode_ulaw, encode_ulaw};
use rtp_rs::{RtpPacketBuilder, RtpReader};

pub(super) const FRAME_TIME: Duration = Duration::from_millis(20);
pub(super) const FRAME: usize = 160;
pub(super) type Frame = [i16; FRAME];
const PCMU: u8 = 0;
/// The number of audio samples that are buffered before playback starts. This absorbs 60 ms of network jitter.
const BUFFER_MIN: usize = 3 * FRAME;
/// The maximum number of audio samples in the jitter buffer. Beyond this, the oldest are dropped so that a burst of
/// packets does not add lasting latency.
const BUFFER_MAX: usize = 12 * FRAME;
/// The maximum number of packets by which an RTP packet can arrive out of order. A sequence number further behind means
/// that the sender has restarted its numbering.
const LATE_MAX: u16 = 50;
/// The maximum number of RTP packets read from the socket in each 20 ms audio frame.
const READ_MAX: usize = 32;

/// The remote endpoint of a stream, parsed from its session description (SDP, RFC 8866).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    address: SocketAddr,
    /// The RTP payload type for DTMF events.
    keys: Option<u8>,
    /// The direction attribute for the SDP answer, such as `recvonly` for a `sendonly` offer.
    direction: &'static str,
    /// One entry per media stream in the SDP offer: `None` for the accepted audio stream, or else the `m=` line that
    /// rejects the stream.
    streams: Vec<Option<String>>,
}

impl Peer {
    /// Parses a session description. Returns `None` if it is invalid or has no PCMU audio stream over IPv4.
    pub(super) fn read(sdp: &[u8]) -> Option<Self> {
        let sdp = String::from_utf8_lossy(sdp);
        let mut sections = sdp.split("\nm=");
        let session = sections.next()?;
        let (mut audio, mut streams) = (None, Vec::new());
        for section in sections {
            match section.lines().next()?.split_whitespace().collect::<Vec<_>>()[..] {
                ["audio", port, _, ref formats @ ..] if audio.is_none() && port != "0" && formats.contains(&"0") => {
                    audio = Some((section, port.parse().ok()?));
                    streams.push(None);
                }
                [kind, _, protocol, format, ..] => streams.push(Some(format!("m={kind} 0 {protocol} {format}\r\n"))),
                _ => return None,
            }
        }
        let (audio, port) = audio?;
        let lines = || audio.lines().chain(session.lines()).map(str::trim);
        let host: Ipv4Addr = lines().find_map(|line| line.strip_prefix("c=IN IP4 "))?.parse().ok()?;
        let direction = lines().find_map(|line| match line {
            "a=sendonly" => Some("recvonly"),
            "a=recvonly" => Some("sendonly"),
            "a=inactive" => Some("inactive"),
            "a=sendrecv" => Some("sendrecv"),
            _ => None,
        });
        Some(Self {
            address: (host, port).into(),
            keys: lines().find_map(|line| {
                let (number, name) = line.strip_prefix("a=rtpmap:")?.split_once(' ')?;
                let are_keys = name.trim_end_matches("/1").eq_ignore_ascii_case("telephone-event/8000");
                number.parse().ok().filter(|_| are_keys)
            }),
            direction: direction.unwrap_or("sendrecv"),
            streams,
        })
    }

    /// Returns whether the peer has put the call on hold.
    pub(super) fn holds(&self) -> bool {
        matches!(self.direction, "recvonly" | "inactive") || self.address.ip().is_unspecified()
    }
}

/// Returns the bridge's session description: an answer to `offer`, or an offer if `offer` is `None`.
pub(super) fn describe(port: u16, version: u64, offer: Option<&Peer>) -> String {
    let (keys, direction) = offer.map_or((Some(101), "sendrecv"), |peer| (peer.keys, peer.direction));
    let keys = keys
        .map(|keys| format!(" {keys}\r\na=rtpmap:{keys} telephone-event/8000"))
        .unwrap_or_default();
    let audio = format!("m=audio {port} RTP/AVP 0{keys}\r\na=rtpmap:0 PCMU/8000\r\na=ptime:20\r\na={direction}\r\n");
    let streams: String = match offer {
        Some(peer) => peer
            .streams
            .iter()
            .map(|other| other.as_deref().unwrap_or(&audio))
            .collect(),
        None => audio,
    };
    format!("v=0\r\no=- {port} {version} IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\n{streams}")
}

/// A buffer that reorders packets of any length and yields fixed-size frames at a steady rate.
#[derive(Default)]
struct JitterBuffer {
    packets: VecDeque<(u16, Vec<u8>)>,
    played: Option<u16>,
    flows: bool,
}

impl JitterBuffer {
    fn samples(&self) -> usize {
        self.packets.iter().map(|(_, sound)| sound.len()).sum()
    }

    fn put(&mut self, number: u16, sound: &[u8]) {
        let is_behind = |other: u16| other.wrapping_sub(number) < LATE_MAX;
        if sound.is_empty() || self.played.is_some_and(is_behind) {
            return;
        }
        match self.packets.iter().position(|(other, _)| is_behind(*other)) {
            Some(at) if self.packets[at].0 == number => {}
            at => self
                .packets
                .insert(at.unwrap_or(self.packets.len()), (number, sound.to_vec())),
        }
        if self.samples() > BUFFER_MAX {
            while self.samples() > 2 * BUFFER_MIN {
                self.packets.pop_front();
            }
        }
    }

    fn take(&mut self) -> Frame {
        self.flows = self.samples() >= if self.flows { FRAME } else { BUFFER_MIN };
        let (mut frame, mut filled) = ([0; FRAME], 0);
        while self.flows
            && filled < FRAME
            && let Some((number, sound)) = self.packets.front_mut()
        {
            self.played = Some(*number);
            for byte in sound.drain(..sound.len().min(FRAME - filled)) {
                frame[filled] = decode_ulaw(byte);
                filled += 1;
            }
            if sound.is_empty() {
                self.packets.pop_front();
            }
        }
        frame
    }
}

pub(super) struct Stream {
    socket: UdpSocket,
    /// Reserves the RTCP port, so that rtpengine's RTCP packets cannot reach another leg.
    _control: UdpSocket,
    pub port: u16,
    pub peer: Option<Peer>,
    /// The time at which the last packet arrived.
    pub heard: Option<Instant>,
    /// The DTMF key that was pressed during the last frame.
    pub key: Option<u8>,
    buffer: JitterBuffer,
    source: u32,
    /// The frame counter for RTP timestamps. It also advances while the call is on hold.
    frames: u32,
    sent: u16,
}

impl Stream {
    pub(super) fn open() -> std::io::Result<Self> {
        let bind = |port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port));
        let pair = || {
            let one = bind(0)?;
            let port = one.local_addr()?.port();
            let other = bind(port ^ 1)?;
            std::io::Result::Ok(if port & 1 == 0 { (one, other) } else { (other, one) })
        };
        let (socket, control) = (0..16).find_map(|_| pair().ok()).map_or_else(pair, Ok)?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            port: socket.local_addr()?.port(),
            socket,
            _control: control,
            peer: None,
            heard: None,
            key: None,
            buffer: JitterBuffer::default(),
            source: rand::random(),
            frames: rand::random(),
            sent: rand::random::<u8>().into(),
        })
    }

    pub(super) fn receive(&mut self) -> Frame {
        let mut bytes = [0; 1500];
        self.key = None;
        for _ in 0..READ_MAX {
            let Ok((length, from)) = self.socket.recv_from(&mut bytes) else {
                break;
            };
            // Packets for an earlier call that used this port may still arrive.
            let peer = self.peer.as_ref().filter(|peer| peer.address.port() == from.port());
            let (Some(peer), Ok(packet)) = (peer, RtpReader::new(&bytes[..length])) else {
                continue;
            };
            self.heard = Some(Instant::now());
            match packet.payload_type() {
                PCMU => self.buffer.put(packet.sequence_number().into(), packet.payload()),
                kind if Some(kind) == peer.keys => self.key = packet.payload().first().copied(),
                _ => {}
            }
        }
        self.buffer.take()
    }

    pub(super) fn send(&mut self, frame: &Frame) {
        self.frames = self.frames.wrapping_add(1);
        let Some(peer) = self.peer.as_ref().filter(|peer| !peer.holds()) else {
            return;
        };
        self.sent = self.sent.wrapping_add(1);
        let mut sound = [0; FRAME];
        for (byte, sample) in sound.iter_mut().zip(frame) {
            *byte = encode_ulaw(*sample);
        }
        let packet = RtpPacketBuilder::new()
            .payload_type(PCMU)
            .ssrc(self.source)
            .sequence(self.sent.into())
            .timestamp(self.frames.wrapping_mul(FRAME as u32))
            .payload(&sound);
        if let Ok(packet) = packet.build() {
            // A packet that cannot be sent is dropped, because late audio is useless.
            let _ = self.socket.send_to(&packet, peer.address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_buffer_reorders_and_deduplicates_across_sequence_wraparound() {
        let mut buffer = JitterBuffer::default();
        for (number, byte) in [(65_535, 1), (1, 3), (0, 2), (1, 3)] {
            buffer.put(number, &[byte; FRAME]);
        }
        assert_eq!(buffer.take()[0], decode_ulaw(1));
        buffer.put(65_534, &[9; FRAME]);
        assert_eq!([(); 3].map(|()| buffer.take()[0]), [decode_ulaw(2), decode_ulaw(3), 0]);
        (2..100).for_each(|number| buffer.put(number, &[4; 240]));
        assert!(buffer.samples() <= BUFFER_MAX);
        assert_eq!([buffer.take(), buffer.take()], [[decode_ulaw(4); FRAME]; 2]);
    }

    #[test]
    fn sdp_answer_lists_every_offered_stream() {
        let offer = "v=0\r\nc=IN IP4 10.0.0.1\r\nm=video 6 RTP/AVP 97\r\na=inactive\r\nm=audio 4 RTP/AVP 8 0 96\r\nc=IN IP4 10.0.0.2\r\n\
                     a=rtpmap:96 TELEPHONE-EVENT/8000/1\r\na=sendonly\r\n";
        let peer = Peer::read(offer.as_bytes()).unwrap();
        assert_eq!((peer.address.to_string().as_str(), peer.holds()), ("10.0.0.2:4", true));
        let answer = describe(8, 1, Some(&peer));
        assert!(
            answer.contains("m=video 0 RTP/AVP 97\r\nm=audio 8 RTP/AVP 0 96\r\n"),
            "{answer}"
        );
        assert!(answer.ends_with("a=recvonly\r\n"), "{answer}");
        assert_eq!(Peer::read(offer.replace("8 0 96", "8 96").as_bytes()), None);
    }
}
