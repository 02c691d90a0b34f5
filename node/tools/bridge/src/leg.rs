//! A call leg: the connection to one participant, over SIP or a browser softphone.
//!
//! A separate task handles the signaling. Dropping the leg hangs up.

use std::time::{Duration, Instant};

use call_control::LegState;
use tokio::sync::{mpsc, watch};

use super::dtmf::{self, Source};
use super::rtp::{FRAME, Frame, Peer, Stream};

/// How long a SIP connection may go without RTP packets before it is considered failed.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// How long a SIP connection on hold may go without RTP packets before it is considered failed.
const HOLD_MAX: Duration = Duration::from_secs(3_600);
/// How long a browser softphone may go without sending RTP packets before its page is assumed to be reloading. The
/// caller then hears hold music.
const DESK_SILENCE: Duration = Duration::from_secs(2);
/// How long a browser softphone may go without sending RTP packets before its connection is considered failed.
const DESK_WAIT_MAX: Duration = Duration::from_secs(30);
/// How long early media may pause before the local ringback tone takes over.
const EARLY_MEDIA_PAUSE: Duration = Duration::from_millis(500);

/// The state of a leg as reported by its signaling task.
#[derive(Clone, Debug)]
pub(super) enum Signalled {
    Ringing,
    /// The call is not answered yet, but the network may send ringback or an announcement.
    EarlyMedia(Peer),
    Up(Peer),
    HungUp,
    /// The leg failed, with the SIP status code if there is one.
    Failed(Option<u16>),
    /// The phone transferred the call to this user name or number with a SIP REFER.
    Referred(String),
}

pub(super) struct Leg {
    pub stream: Stream,
    pub state: LegState,
    pub status: Option<u16>,
    pub refer_to: Option<String>,
    /// The audio that was received in the last frame.
    pub audio: Frame,
    /// The key (`0`-`9`, `*`, `#` or `A`-`D`) that was pressed. Each press appears for exactly one frame.
    pub key: Option<char>,
    /// The keys that arrive by SIP INFO.
    pub info_keys: Option<mpsc::Receiver<char>>,
    /// The position in the ringback tone, in samples.
    ringback_at: u32,
    pub is_desk: bool,
    signalled: watch::Receiver<Signalled>,
    changed: Instant,
}

impl Leg {
    /// Creates a ringing leg and the sender for its signaling task. The channel closes when the leg is dropped.
    pub(super) fn new(is_desk: bool) -> std::io::Result<(Self, watch::Sender<Signalled>)> {
        let (signals, signalled) = watch::channel(Signalled::Ringing);
        let leg = Self {
            stream: Stream::open()?,
            state: LegState::Ringing,
            status: None,
            refer_to: None,
            audio: [0; FRAME],
            key: None,
            info_keys: None,
            ringback_at: 0,
            is_desk,
            signalled,
            changed: Instant::now(),
        };
        Ok((leg, signals))
    }

    /// Creates a leg that dials nothing, and fails with a SIP status after `delay`.
    pub(super) fn rejected(status: u16, delay: Duration) -> std::io::Result<Self> {
        let (leg, signals) = Self::new(false)?;
        runtime::task::spawn(async move {
            tokio::time::sleep(delay).await;
            signals.send_replace(Signalled::Failed(Some(status)));
        });
        Ok(leg)
    }

    pub(super) fn is_over(&self) -> bool {
        matches!(self.state, LegState::HungUp | LegState::Failed)
    }

    fn holds(&self) -> bool {
        self.stream.peer.as_ref().is_some_and(Peer::holds)
    }

    /// Returns whether the leg is connected and not on hold.
    pub(super) fn is_there(&self) -> bool {
        self.state == LegState::Up && !self.holds()
    }

    /// Applies signaling changes, receives one frame of audio, and checks for an RTP timeout.
    pub(super) fn listen(&mut self) {
        self.key = None;
        if self.is_over() {
            return;
        }
        let signalled = self.signalled.borrow_and_update();
        let news = signalled.has_changed().then(|| signalled.clone());
        drop(signalled);
        if let Some(news) = news {
            self.changed = Instant::now();
            match news {
                Signalled::Ringing => {}
                Signalled::EarlyMedia(peer) => self.stream.peer = Some(peer),
                Signalled::Up(peer) => (self.state, self.stream.peer) = (LegState::Up, Some(peer)),
                Signalled::HungUp => self.state = LegState::HungUp,
                Signalled::Failed(status) => (self.state, self.status) = (LegState::Failed, status),
                Signalled::Referred(to) => (self.state, self.refer_to) = (LegState::Failed, Some(to)),
            }
        }
        self.audio = self.stream.receive();
        if let Some(key) = self.info_keys.as_mut().and_then(|keys| keys.try_recv().ok()) {
            self.stream.keypad.press(key, Source::Info);
        }
        self.key = self.stream.keypad.pop();
        let heard = self.stream.heard;
        let patience = match self.is_desk {
            true => DESK_WAIT_MAX,
            false if self.holds() => HOLD_MAX,
            false => SILENCE_MAX,
        };
        if heard.unwrap_or(self.changed).max(self.changed).elapsed() > patience {
            self.state = LegState::Failed;
        } else if self.is_desk {
            // Only incoming audio proves that the browser is connected.
            let is_heard = heard.is_some_and(|heard| heard.elapsed() < DESK_SILENCE);
            self.state = if is_heard { LegState::Up } else { LegState::Ringing };
        }
    }

    /// Returns the next frame of call progress audio for a ringing leg: early media while it arrives, and otherwise a
    /// local ringback tone (RFC 3960, section 3.2).
    pub(super) fn progress(&mut self) -> Frame {
        // Some networks send early media only after they have received packets.
        self.stream.send(&[0; FRAME]);
        if self
            .stream
            .heard
            .is_some_and(|heard| heard.elapsed() < EARLY_MEDIA_PAUSE)
        {
            return self.audio;
        }
        self.ringback_at += FRAME as u32;
        dtmf::ringback(self.ringback_at)
    }

    /// Replaces this leg with a new softphone connection. The RTP timeout is not reset, so a softphone that keeps
    /// reconnecting without audio still fails.
    pub(super) fn replace(&mut self, mut next: Self) {
        next.listen();
        next.changed = self.stream.heard.unwrap_or(self.changed);
        *self = next;
    }
}
