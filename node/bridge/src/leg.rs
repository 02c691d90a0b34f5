//! The line to one person, by SIP or to a desk. A task of its own does the signalling; dropping the leg hangs up.

use std::time::{Duration, Instant};

use protocol::bridge::LegState;
use tokio::sync::watch;

use super::rtp::{FRAME, Frame, Peer, Stream};

/// A phone from which no packet comes for so long is gone, though it has not hung up.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// The same of one that has put the call on hold.
const HOLD_MAX: Duration = Duration::from_secs(3_600);
/// A desk from which no packet comes for so long is being loaded again: the caller hears music.
const DESK_SILENCE: Duration = Duration::from_secs(2);
/// For so long a desk is waited for.
const DESK_WAIT_MAX: Duration = Duration::from_secs(30);

/// What the signalling knows.
#[derive(Clone, Debug)]
pub(super) enum Signalled {
    Ringing,
    Up(Peer),
    HungUp,
    /// With this SIP status, if there is one.
    Failed(Option<u16>),
    /// The phone has passed the call on, to this name.
    Referred(String),
}

pub(super) struct Leg {
    pub stream: Stream,
    pub state: LegState,
    pub status: Option<u16>,
    pub refer_to: Option<String>,
    /// What they said during the last frame.
    pub said: Frame,
    pub is_desk: bool,
    signalled: watch::Receiver<Signalled>,
    changed: Instant,
}

impl Leg {
    /// With the end for its signalling, which is closed when the leg is dropped.
    pub(super) fn new(is_desk: bool) -> std::io::Result<(Self, watch::Sender<Signalled>)> {
        let (tell, signalled) = watch::channel(Signalled::Ringing);
        let leg = Self {
            stream: Stream::open()?,
            state: LegState::Ringing,
            status: None,
            refer_to: None,
            said: [0; FRAME],
            is_desk,
            signalled,
            changed: Instant::now(),
        };
        Ok((leg, tell))
    }

    pub(super) fn is_over(&self) -> bool {
        matches!(self.state, LegState::HungUp | LegState::Failed)
    }

    fn holds(&self) -> bool {
        self.stream.peer.as_ref().is_some_and(Peer::holds)
    }

    /// They hear, and can be heard.
    pub(super) fn is_there(&self) -> bool {
        self.state == LegState::Up && !self.holds()
    }

    /// Takes what has come during a frame.
    pub(super) fn listen(&mut self) {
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
                Signalled::Up(peer) => (self.state, self.stream.peer) = (LegState::Up, Some(peer)),
                // Who hangs up on somebody whom they have put on hold was trying to pass them on.
                Signalled::HungUp if self.holds() => self.state = LegState::Failed,
                Signalled::HungUp => self.state = LegState::HungUp,
                Signalled::Failed(status) => (self.state, self.status) = (LegState::Failed, status),
                Signalled::Referred(to) => (self.state, self.refer_to) = (LegState::Failed, Some(to)),
            }
        }
        self.said = self.stream.receive();
        let heard = self.stream.heard;
        let patience = match self.is_desk {
            true => DESK_WAIT_MAX,
            false if self.holds() => HOLD_MAX,
            false => SILENCE_MAX,
        };
        if heard.unwrap_or(self.changed).max(self.changed).elapsed() > patience {
            self.state = LegState::Failed;
        } else if self.is_desk {
            // Only its sound proves that a browser has come through.
            let is_heard = heard.is_some_and(|heard| heard.elapsed() < DESK_SILENCE);
            self.state = if is_heard { LegState::Up } else { LegState::Ringing };
        }
    }

    /// Goes on with another connection of a desk. That gains no time: one that connects again and again in vain is given up, too.
    pub(super) fn replace(&mut self, mut next: Self) {
        next.listen();
        next.changed = self.stream.heard.unwrap_or(self.changed);
        *self = next;
    }
}
