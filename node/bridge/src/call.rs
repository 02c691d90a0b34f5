//! The state and audio mixing of one call.
//!
//! The cluster sends a plan that says which agents to ring and connect. The call opens and closes its legs (one
//! connection per participant) to match, and sends each leg its audio every 20 ms. Audio never waits for the cluster.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use protocol::bridge::{CallPlan, CallReport, CallSeat, CallStage, LegReport, LegState, SeatRole};
use routing::ids::AgentId;
use runtime::clock::now_ms;
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};

use super::desk::Arrival;
use super::leg::Leg;
use super::rtp::{FRAME, FRAME_TIME, Frame};
use super::{Bridge, sip, sounds};

/// The phone keypad digit (DTMF) that a waiting caller presses to request a callback.
const CALLBACK_KEY: u8 = 1;
/// The maximum number of attempts for a callback that fails with a network error. The attempts span about an hour.
const DIALS_MAX: u8 = 12;
/// The delay before the first queue announcement. Callers who are connected sooner do not hear it.
const FIRST_ANNOUNCEMENT: Duration = Duration::from_secs(2);
/// The delay before ringing an agent's phone again for the same call. It prevents a tight loop if the phone rejects
/// calls immediately.
const RING_AGAIN: Duration = Duration::from_secs(1);
/// The number of audio samples in one recording file (five minutes at 8 kHz).
const PART_SAMPLES: usize = 5 * 60 * 8_000;
const _: () = assert!(2 * PART_SAMPLES + 1024 < routing::limits::FILE_MAX_BYTES as usize);

/// Spawns the task that runs a call until it ends. `caller` is `None` if the caller is not connected, as for a pending
/// callback.
pub(super) fn begin(bridge: &Arc<Bridge>, known: CallReport, caller: Option<Leg>) {
    let call = Call {
        bridge: bridge.clone(),
        known,
        plan: CallPlan::default(),
        caller: caller.map(Caller::new),
        agents: BTreeMap::new(),
        rung: BTreeSet::new(),
        dials: 0,
        callback_slot: None,
        recording: Vec::new(),
        recording_at_ms: 0,
    };
    bridge.tasks.spawn(call.run());
}

/// Reports a call's state to the cluster whenever it changes, and forwards the cluster's instructions to `plans`.
/// Between changes, long-polls for new instructions.
///
/// Only one report is in flight at a time, so reports cannot be reordered.
async fn exchange(bridge: Arc<Bridge>, mut reports: watch::Receiver<CallReport>, plans: mpsc::Sender<CallPlan>) {
    let mut last = CallPlan {
        conversation: reports.borrow().conversation,
        ..CallPlan::default()
    };
    loop {
        let report = CallReport {
            conversation: last.conversation,
            answered: last.answered,
            ..reports.borrow_and_update().clone()
        };
        let Some(plan) = bridge.nodes.report(&report).await else {
            continue;
        };
        // Report again immediately after a stage change, even with the same legs, so that the cluster records the call
        // as answered.
        let is_new_stage = plan.stage != last.stage;
        last = plan.clone();
        let is_wanted = plans.send(plan).await.is_ok() && last.stage != CallStage::Over;
        let Some(conversation) = last.conversation.filter(|_| is_wanted) else {
            return;
        };
        if !is_new_stage {
            tokio::select! {
                _ = reports.changed() => {}
                () = bridge.nodes.changed(conversation, &last.mark) => {}
            }
        }
    }
}

struct Caller {
    leg: Leg,
    /// Audio that plays in full before the caller hears anything else.
    notice: VecDeque<i16>,
    /// The queue announcement that currently replaces the hold music.
    announcement: VecDeque<i16>,
    announce_at: Instant,
    music_at: usize,
    knows_of_recording: bool,
    wants_callback: bool,
    has_talked: bool,
    /// Whether to hang up on the caller once the audio in `notice` has finished playing.
    leaves: bool,
}

impl Caller {
    fn new(leg: Leg) -> Self {
        Self {
            leg,
            notice: VecDeque::new(),
            announcement: VecDeque::new(),
            announce_at: Instant::now() + FIRST_ANNOUNCEMENT,
            music_at: 0,
            knows_of_recording: false,
            wants_callback: false,
            has_talked: false,
            leaves: false,
        }
    }

    /// Handles the caller's key presses, and queues the notices and announcements that `plan` requires.
    fn attend(&mut self, plan: &CallPlan, sounds: &sounds::Sounds) {
        let waits = plan.stage == CallStage::Wait;
        self.wants_callback =
            plan.callback.is_some() && (self.wants_callback || (waits && self.leg.stream.key == Some(CALLBACK_KEY)));
        if !self.leaves && matches!(plan.stage, CallStage::Release | CallStage::Over) {
            self.leaves = true;
            self.notice.clear();
            match plan.stage {
                CallStage::Release if plan.callback.is_some() => self.notice.extend(sounds.get("callback-confirmed")),
                _ if !self.has_talked => self.notice.extend(sounds.get("closed")),
                _ => {}
            }
        }
        if plan.record && !self.leaves && !self.knows_of_recording {
            self.knows_of_recording = true;
            self.notice.extend(sounds.get("recorded"));
        }
        if !waits {
            self.announcement.clear();
        } else if !self.announcement.is_empty() {
            self.announce_at = Instant::now() + Duration::from_millis(plan.announce_every_ms);
        } else if self.announce_at <= Instant::now() {
            self.announcement = sounds.announcement(plan).into();
        }
    }

    /// Returns the next 20 ms of audio for a caller who is not talking to an agent: a notice, a queue announcement or
    /// hold music.
    fn alone(&mut self, music: &[i16]) -> Frame {
        let mut frame = [0; FRAME];
        let mut words = [&mut self.notice, &mut self.announcement]
            .into_iter()
            .find(|words| !words.is_empty());
        for sample in &mut frame {
            self.music_at = (self.music_at + 1) % music.len();
            *sample = match &mut words {
                Some(words) => words.pop_front().unwrap_or(0),
                None => music[self.music_at],
            };
        }
        frame
    }
}

struct Call {
    bridge: Arc<Bridge>,
    /// The call's fixed details, which are included in every status report to the cluster.
    known: CallReport,
    plan: CallPlan,
    caller: Option<Caller>,
    agents: BTreeMap<AgentId, (CallSeat, Leg)>,
    rung: BTreeSet<AgentId>,
    /// The number of callback attempts so far.
    dials: u8,
    /// The semaphore permit that counts this call toward the limit on open callbacks, or `None` if the call is not
    /// counted.
    callback_slot: Option<OwnedSemaphorePermit>,
    recording: Vec<i16>,
    recording_at_ms: u64,
}

impl Call {
    async fn run(mut self) {
        let bridge = self.bridge.clone();
        self.tick();
        let (reports, to_report) = watch::channel(self.report());
        let (planned, mut plans) = mpsc::channel(1);
        let (door, mut desks) = mpsc::channel(1);
        let exchange = tokio::spawn(exchange(bridge.clone(), to_report, planned));
        let mut frames = tokio::time::interval(FRAME_TIME);
        while self.plan.stage != CallStage::Over || self.caller.is_some() {
            let has_legs = self.caller.is_some() || !self.agents.is_empty();
            tokio::select! {
                _ = frames.tick(), if has_legs => self.tick(),
                Some(plan) = plans.recv() => {
                    if let Some(conversation) = plan.conversation {
                        self.known.conversation = Some(conversation);
                        bridge.calls.lock().insert(conversation, door.clone());
                    }
                    if let Err(error) = self.follow(plan) {
                        tracing::warn!("failed to open a call leg, will retry: {error:#}");
                    }
                }
                Some(desk) = desks.recv() => self.connect(desk),
                () = bridge.stopping.cancelled() => break,
            }
            if !has_legs {
                frames.reset();
            }
            let report = self.report();
            if *reports.borrow() != report {
                reports.send_replace(report);
            }
        }
        exchange.abort();
        self.send_recording();
        if let Some(conversation) = self.known.conversation {
            bridge.calls.lock().remove(&conversation);
        }
    }

    fn report(&self) -> CallReport {
        let caller = self.caller.as_ref().filter(|caller| !caller.leaves);
        let legs = self.agents.values().map(|(seat, leg)| LegReport {
            agent: seat.agent,
            turn: seat.turn,
            state: leg.state,
            status: leg.status,
            refer_to: leg.refer_to.clone(),
        });
        CallReport {
            caller: caller.map_or(LegState::Absent, |caller| caller.leg.state),
            wants_callback: caller.is_some_and(|caller| caller.wants_callback),
            try_later: self.dials < DIALS_MAX
                && caller.is_some_and(|caller| matches!(caller.leg.status, Some(408 | 500..600))),
            legs: legs.collect(),
            ..self.known.clone()
        }
    }

    /// Enforces the limit on open callbacks, then queues any announcements that the caller should hear.
    ///
    /// A callback is offered only while the bridge is below the limit, and counts toward the limit once the caller
    /// presses the callback key. A callback that the cluster has already recorded is placed regardless of the limit.
    fn attend(&mut self) {
        let slots = &self.bridge.callback_slots;
        let needs = self
            .caller
            .as_ref()
            .is_none_or(|caller| caller.leg.stream.key == Some(CALLBACK_KEY));
        if self.callback_slot.is_none() && self.plan.callback.is_some() && self.plan.stage == CallStage::Wait {
            self.callback_slot = needs.then(|| slots.clone().try_acquire_owned().ok()).flatten();
            if self.callback_slot.is_none() && (needs || slots.available_permits() == 0) {
                self.plan.callback = None;
            }
        }
        if let Some(caller) = &mut self.caller {
            caller.attend(&self.plan, &self.bridge.sounds);
        }
    }

    fn follow(&mut self, plan: CallPlan) -> Result<()> {
        self.plan = plan;
        self.attend();
        // A leg that has ended is still reported until the plan removes its seat.
        self.agents.retain(|agent, (seat, leg)| {
            let now = self.plan.seats.iter().find(|now| now.agent == *agent);
            let now = now.filter(|now| now.turn == seat.turn || !leg.is_over());
            now.inspect(|now| seat.clone_from(now)).is_some()
        });
        for seat in &self.plan.seats {
            let leg = match &seat.phone {
                _ if self.agents.contains_key(&seat.agent) => continue,
                Some(phone) => {
                    let pause = if self.rung.insert(seat.agent) {
                        Duration::ZERO
                    } else {
                        RING_AGAIN
                    };
                    sip::ring(&self.bridge, (&self.known.from, phone), true, pause)?
                }
                // A softphone rings in the browser, and connects once its agent has accepted.
                None if !is_in(seat.role) => continue,
                None => Leg::new(true)?.0,
            };
            self.agents.insert(seat.agent, (seat.clone(), leg));
        }
        // Dial the customer only after the agent is connected, so that the customer does not wait again.
        if let Some(number) = &self.plan.callback
            && self.caller.is_none()
            && self.plan.stage == CallStage::Talk
            && self.has(SeatRole::Owner)
        {
            let leg = sip::ring(&self.bridge, (&self.known.to, number), false, Duration::ZERO)?;
            self.caller = Some(Caller::new(leg));
            self.dials = self.dials.saturating_add(1);
        }
        Ok(())
    }

    fn connect(&mut self, desk: Arrival) {
        if let Some((_, leg)) = self.agents.get_mut(&desk.agent).filter(|(_, leg)| leg.is_desk) {
            leg.replace(desk.leg);
            // If the softphone's request was canceled, it will reconnect.
            let _ = desk.taken.send(());
        }
    }

    fn has(&self, role: SeatRole) -> bool {
        self.agents
            .values()
            .any(|(seat, leg)| seat.role == role && leg.is_there())
    }

    /// Receives, mixes and sends 20 ms of audio for every participant in the call.
    fn tick(&mut self) {
        self.agents.values_mut().for_each(|(_, leg)| leg.listen());
        let there = self
            .agents
            .values()
            .filter(|(seat, leg)| is_in(seat.role) && leg.is_there());
        let voices: Vec<_> = there.map(|(seat, leg)| (seat.agent, seat.role, leg.said)).collect();
        let may_talk = self.plan.stage == CallStage::Talk && self.has(SeatRole::Owner) && !self.has(SeatRole::Consult);
        let mut of_caller = None;
        if let Some(caller) = &mut self.caller {
            caller.leg.listen();
        }
        self.attend();
        if let Some(caller) = &mut self.caller {
            if caller.leaves && (caller.notice.is_empty() || !caller.leg.is_there()) {
                self.caller = None;
                self.send_recording();
            } else if may_talk && caller.leg.is_there() && caller.notice.is_empty() {
                let heard = voices
                    .iter()
                    .filter(|(_, role, _)| matches!(role, SeatRole::Owner | SeatRole::Conference));
                let (heard, said) = (mix(heard.map(|(.., said)| said)), caller.leg.said);
                caller.leg.stream.send(&heard);
                caller.has_talked = true;
                of_caller = Some(said);
                if self.plan.record {
                    self.record(&mix([&heard, &said].into_iter()));
                }
            } else if caller.leg.is_there() {
                let frame = caller.alone(self.bridge.sounds.get("music"));
                caller.leg.stream.send(&frame);
            }
        }
        for (seat, leg) in self
            .agents
            .values_mut()
            .filter(|(seat, leg)| is_in(seat.role) && !leg.is_over())
        {
            let others = voices
                .iter()
                .filter(|(agent, role, _)| *agent != seat.agent && *role != SeatRole::Monitor);
            leg.stream.send(&mix(others.map(|(.., said)| said).chain(&of_caller)));
        }
    }

    fn record(&mut self, frame: &Frame) {
        if self.recording.is_empty() {
            self.recording_at_ms = now_ms();
        }
        self.recording.extend(frame);
        if self.recording.len() >= PART_SAMPLES {
            self.send_recording();
        }
    }

    fn send_recording(&mut self) {
        let samples = std::mem::take(&mut self.recording);
        let Some(conversation) = self.known.conversation.filter(|_| !samples.is_empty()) else {
            return;
        };
        let (bridge, at_ms) = (self.bridge.clone(), self.recording_at_ms);
        self.bridge.tasks.spawn(async move {
            let sent = async {
                let wav = tokio::task::spawn_blocking(move || sounds::wav(&samples)).await??;
                bridge.nodes.upload(conversation, at_ms, wav.into()).await
            };
            if let Err(error) = sent.await {
                bridge.metrics.recordings_lost.increment(1);
                tracing::error!(%conversation, "failed to store a call recording or its transcript: {error:#}");
            }
        });
    }
}

/// Returns whether an agent with `role` is connected to the call's audio. An agent who answers the phone is not
/// connected until the cluster confirms it, because another agent may have answered first.
fn is_in(role: SeatRole) -> bool {
    !matches!(role, SeatRole::Offered | SeatRole::Invited)
}

fn mix<'f>(mut voices: impl Iterator<Item = &'f Frame>) -> Frame {
    let mut all = voices.next().copied().unwrap_or([0; FRAME]);
    for voice in voices {
        for (sum, sample) in all.iter_mut().zip(voice) {
            *sum = sum.saturating_add(*sample);
        }
    }
    all
}
