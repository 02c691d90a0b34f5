//! The RTP stream between one leg and rtpengine: PCMU audio in 20 ms frames, and DTMF events as in RFC 4733.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use audio_codec_algorithms::{decode_ulaw, encode_ulaw};
use rtp_rs::{RtpPacketBuilder, RtpReader};

use super::dtmf::{self, Keypad};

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
/// The socket is read until it is empty once in this many frames. In the others, reading stops when the jitter buffer
/// has enough audio, which saves one of a stream's three system calls.
const DRAIN_EVERY: u8 = 4;
/// The length of an outgoing key press, and of the pause after it, in frames.
const KEY_FRAMES: u32 = 5;
/// The number of times that the last packet of a key press is sent (RFC 4733, section 2.5.1.4).
const KEY_END_PACKETS: u32 = 3;
/// The length of an RTP header without extensions, in bytes.
const HEADER: usize = 12;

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
    /// Replaces the host that rtpengine advertises, which the bridge cannot reach if it is behind NAT.
    pub(super) fn at(mut self, host: Option<Ipv4Addr>) -> Self {
        if let Some(host) = host.filter(|_| !self.address.ip().is_unspecified()) {
            self.address.set_ip(host.into());
        }
        self
    }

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

    /// Returns whether the peer supports RFC 4733 events.
    pub(super) fn has_key_events(&self) -> bool {
        self.keys.is_some()
    }

    /// Returns the same streams with audio in both directions, as the basis for a new offer.
    pub(super) fn resumed(&self) -> Self {
        Self {
            direction: "sendrecv",
            ..self.clone()
        }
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
        .map(|keys| format!(" {keys}\r\na=rtpmap:{keys} telephone-event/8000\r\na=fmtp:{keys} 0-15"))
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
    pub keypad: Keypad,
    /// The keys to send, each with the number of frames for which it has been sent.
    outgoing_keys: VecDeque<(char, u32)>,
    buffer: JitterBuffer,
    frames_since_drain: u8,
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
            keypad: Keypad::default(),
            outgoing_keys: VecDeque::new(),
            buffer: JitterBuffer::default(),
            frames_since_drain: 0,
            source: rand::random(),
            frames: rand::random(),
            sent: rand::random::<u8>().into(),
        })
    }

    pub(super) fn receive(&mut self) -> Frame {
        let mut bytes = [0; 1500];
        self.frames_since_drain = (self.frames_since_drain + 1) % DRAIN_EVERY;
        for _ in 0..READ_MAX {
            if self.frames_since_drain != 0 && self.buffer.samples() >= BUFFER_MIN {
                break;
            }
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
                kind if Some(kind) == peer.keys => self.keypad.on_event(packet.timestamp(), packet.payload()),
                _ => {}
            }
        }
        let mut frame = self.buffer.take();
        self.keypad.on_audio(&mut frame);
        frame
    }

    /// Queues a key press, which replaces the next frames of audio. It is sent as an RFC 4733 event, or as tones if the
    /// peer does not support events.
    pub(super) fn send_key(&mut self, key: char) {
        if self.outgoing_keys.len() < dtmf::QUEUE_MAX {
            self.outgoing_keys.push_back((key, 0));
        }
    }

    pub(super) fn send(&mut self, frame: &Frame) {
        self.frames = self.frames.wrapping_add(1);
        let Some((key, age)) = self.outgoing_keys.pop_front() else {
            return self.send_audio(frame);
        };
        let elapsed = age + 1;
        if elapsed < 2 * KEY_FRAMES {
            self.outgoing_keys.push_front((key, elapsed));
        }
        match self.peer.as_ref().and_then(|peer| peer.keys).zip(dtmf::code_of(key)) {
            Some((kind, code)) if elapsed < KEY_FRAMES + KEY_END_PACKETS => {
                let [.., high, low] = (elapsed.min(KEY_FRAMES) * FRAME as u32).to_be_bytes();
                let end_and_volume = u8::from(elapsed >= KEY_FRAMES) << 7 | 10;
                self.send_packet(kind, age, &[code, end_and_volume, high, low]);
            }
            None if age < KEY_FRAMES => self.send_audio(&dtmf::tone(key, age * FRAME as u32)),
            _ => self.send_audio(&[0; FRAME]),
        }
    }

    fn send_audio(&mut self, frame: &Frame) {
        let mut sound = [0; FRAME];
        for (byte, sample) in sound.iter_mut().zip(frame) {
            *byte = encode_ulaw(*sample);
        }
        self.send_packet(PCMU, 0, &sound);
    }

    /// Sends a packet with the timestamp of `age` frames ago.
    fn send_packet(&mut self, kind: u8, age: u32, payload: &[u8]) {
        let Some(peer) = self.peer.as_ref().filter(|peer| !peer.holds()) else {
            return;
        };
        self.sent = self.sent.wrapping_add(1);
        let packet = RtpPacketBuilder::new()
            .payload_type(kind)
            .marked(kind != PCMU && age == 0)
            .ssrc(self.source)
            .sequence(self.sent.into())
            .timestamp(self.frames.wrapping_sub(age).wrapping_mul(FRAME as u32))
            .payload(payload);
        let mut bytes = [0; HEADER + FRAME];
        if let Ok(length) = packet.build_into(&mut bytes) {
            // A packet that cannot be sent is dropped, because late audio is useless.
            let _ = self.socket.send_to(&bytes[..length], peer.address);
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
