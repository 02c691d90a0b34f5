//! The state and audio mixing of one call.
//!
//! The cluster sends a plan that says which agents to ring and connect. The call opens and closes its legs (one
//! connection per participant) to match, and sends each leg its audio every 20 ms. Audio never waits for the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use call_control::{CallPlan, CallReport, CallSeat, CallStage, LegReport, LegState, SeatRole};
use routing::ids::AgentId;
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};

use super::caller::{CALLBACK_KEY, Caller};
use super::desk::Arrival;
use super::external::{self, External};
use super::leg::Leg;
use super::recording::Recorder;
use super::rtp::{FRAME, FRAME_TIME, Frame};
use super::{Bridge, sip, voicemail};

/// The maximum number of attempts for a callback that fails with a network error. The attempts span about an hour.
const DIALS_MAX: u8 = 12;
/// The maximum number of attempts to reach a caller who was cut off and is busy.
const BUSY_DIALS_MAX: u8 = 4;
/// The delay before ringing an agent's phone again for the same call. It prevents a tight loop if the phone rejects
/// calls immediately.
const RING_AGAIN: Duration = Duration::from_secs(1);

/// Spawns the task that runs a call until it ends. `caller` is `None` if the caller is not connected, as for a pending
/// callback.
pub(super) fn begin(bridge: &Arc<Bridge>, known: CallReport, caller: Option<Leg>) {
    let call = Call {
        bridge: bridge.clone(),
        known,
        plan: CallPlan::default(),
        caller: caller.map(Caller::new),
        agents: BTreeMap::new(),
        external: None,
        rung: BTreeSet::new(),
        dials: 0,
        callback_slot: None,
        recorder: Recorder::default(),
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
        if last.stage == CallStage::Ivr && reports.wait_for(|report| report.ivr.is_some()).await.is_ok() {
            continue;
        }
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

struct Call {
    bridge: Arc<Bridge>,
    /// The call's fixed details, which are included in every status report to the cluster.
    known: CallReport,
    plan: CallPlan,
    caller: Option<Caller>,
    agents: BTreeMap<AgentId, (CallSeat, Leg)>,
    external: Option<External>,
    rung: BTreeSet<AgentId>,
    /// The number of times that the bridge has dialed the customer. Zero for a caller who dialed in.
    dials: u8,
    /// The semaphore permit that counts this call toward the limit on open callbacks, or `None` if the call is not
    /// counted.
    callback_slot: Option<OwnedSemaphorePermit>,
    recorder: Recorder,
}

impl Call {
    async fn run(mut self) {
        let bridge = self.bridge.clone();
        let instance = bridge.membership.instance();
        self.known.bridge = instance.id;
        self.tick();
        let (reports, to_report) = watch::channel(self.report());
        let (planned, mut plans) = mpsc::channel(1);
        let (desk_sender, mut desks) = mpsc::channel(1);
        let exchange = runtime::task::spawn(exchange(bridge.clone(), to_report, planned));
        let mut frames = tokio::time::interval(FRAME_TIME);
        let mut ended = std::pin::pin!(instance.ended.cancelled());
        while self.plan.stage != CallStage::Over || self.caller.is_some() {
            let has_legs = self.caller.is_some() || !self.agents.is_empty();
            tokio::select! {
                due = frames.tick(), if has_legs => {
                    if due.elapsed() > 2 * FRAME_TIME {
                        bridge.metrics.late_frames.increment(1);
                    }
                    self.tick();
                }
                Some(plan) = plans.recv() => {
                    if plan.fenced {
                        tracing::warn!("hanging up a call that another bridge has taken over");
                        break;
                    }
                    if let Some(conversation) = plan.conversation {
                        self.known.conversation = Some(conversation);
                        self.known.details = call_control::CallDetails::default();
                        self.known.ivr = None;
                        bridge.calls.lock().insert(conversation, desk_sender.clone());
                    }
                    if let Err(error) = self.follow(plan) {
                        tracing::warn!("failed to open a call leg, will retry: {error:#}");
                    }
                }
                Some(desk) = desks.recv() => self.connect(desk),
                () = &mut ended => break,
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
        self.recorder.finish(&bridge, self.known.conversation);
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
            wants_voicemail: caller.is_some_and(|caller| caller.wants_voicemail),
            recording: caller.and(self.recorder.state(&self.plan)),
            try_later: self.dials < DIALS_MAX
                && caller.is_some_and(|caller| matches!(caller.leg.status, Some(408 | 500..600))),
            try_soon: self.known.recovered
                && self.dials < BUSY_DIALS_MAX
                && caller.is_some_and(|caller| matches!(caller.leg.status, Some(486 | 600))),
            legs: legs.collect(),
            caller_status: caller.and_then(|caller| caller.leg.status),
            external: self.external.as_ref().map(External::report),
            ..self.known.clone()
        }
    }

    /// Enforces the limit on open callbacks, then queues any announcements that the caller should hear.
    ///
    /// A callback is offered only while the bridge is below the limit, and counts toward the limit once the caller
    /// presses the callback key. A callback that the cluster has already recorded is placed regardless of the limit.
    fn update_caller(&mut self) {
        let slots = &self.bridge.callback_slots;
        let needs = self
            .caller
            .as_ref()
            .is_none_or(|caller| caller.leg.key == Some(CALLBACK_KEY));
        if self.callback_slot.is_none() && self.plan.callback.is_some() && self.plan.stage == CallStage::Wait {
            self.callback_slot = needs.then(|| slots.clone().try_acquire_owned().ok()).flatten();
            if self.callback_slot.is_none() && (needs || slots.available_permits() == 0) {
                self.plan.callback = None;
            }
        }
        if let Some(caller) = &mut self.caller {
            if self.plan.stage != CallStage::Ivr {
                caller.update(&self.plan, &self.bridge.sounds);
            } else if let Some(result) = caller.run_ivr(&self.bridge, &self.known) {
                self.known.ivr = Some(result);
                self.callback_slot = caller
                    .wants_callback
                    .then(|| slots.clone().try_acquire_owned().ok())
                    .flatten();
            }
        }
    }

    fn follow(&mut self, plan: CallPlan) -> Result<()> {
        self.plan = plan;
        self.follow_external()?;
        self.update_caller();
        // A leg that has ended is still reported until the plan removes its seat.
        self.agents.retain(|agent, (seat, leg)| {
            let now = self.plan.seats.iter().find(|now| now.agent == *agent);
            let now = now.filter(|now| now.turn == seat.turn || !leg.is_over());
            now.inspect(|now| seat.clone_from(now)).is_some()
        });
        for seat in &self.plan.seats {
            let leg = match &seat.phone {
                _ if self.agents.contains_key(&seat.agent) => continue,
                _ if seat.barred => {
                    tracing::warn!(agent = %seat.agent, "the agent's phone number is not an allowed destination");
                    Leg::rejected(403, RING_AGAIN)?
                }
                Some(phone) => {
                    let pause = if self.rung.insert(seat.agent) {
                        Duration::ZERO
                    } else {
                        RING_AGAIN
                    };
                    let dial = sip::Dial {
                        from: &self.known.from,
                        to: phone,
                        is_agent: true,
                        delay: pause,
                        ..sip::Dial::default()
                    };
                    sip::dial(&self.bridge, dial)?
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
            let dial = sip::Dial {
                from: self.caller_id(),
                to: number,
                ..sip::Dial::default()
            };
            let leg = sip::dial(&self.bridge, dial)?;
            self.caller = Some(Caller::new(leg));
            self.dials = self.dials.saturating_add(1);
        }
        Ok(())
    }

    fn caller_id(&self) -> &str {
        self.plan.caller_id.as_deref().unwrap_or(&self.known.to)
    }

    /// Dials or drops the external party. If the agents leave while it is connected, it keeps a caller who dialed in.
    /// A call that the bridge dialed ends instead, or one agent could leave any number of toll calls running.
    fn follow_external(&mut self) -> Result<()> {
        let wanted = self.plan.external.as_ref();
        if let Some(external) = self
            .external
            .take_if(|it| wanted.is_none_or(|party| party.turn != it.turn))
            && self.plan.stage == CallStage::Over
            && self.dials == 0
            && external.leg.state == LegState::Up
            && let Some(caller) = self.caller.take_if(|caller| caller.leg.state == LegState::Up)
        {
            self.bridge.tasks.spawn(external.relay(self.bridge.clone(), caller.leg));
        }
        if let Some(party) = wanted.filter(|_| self.external.is_none() && self.caller.is_some()) {
            self.external = Some(External::dial(&self.bridge, self.caller_id(), party)?);
        }
        Ok(())
    }

    /// Sends the external party one frame, and the keys of the agent, who may have to get through its phone menu.
    fn send_to_external(&mut self, voices: &[(AgentId, SeatRole, Frame)], of_caller: Option<&Frame>) {
        let Some(External { leg, .. }) = self.external.as_mut().filter(|it| it.leg.is_there()) else {
            return;
        };
        let mut owner = self.agents.values().filter(|(seat, _)| seat.role == SeatRole::Owner);
        if let Some(key) = owner.find_map(|(_, leg)| leg.key) {
            leg.stream.send_key(key);
        }
        let is_private = |role| matches!(role, SeatRole::Whisper | SeatRole::Monitor);
        let heard = voices
            .iter()
            .filter(|(agent, role, _)| *agent != external::VOICE && !is_private(*role));
        leg.stream.send(&mix(heard.map(|(.., audio)| audio).chain(of_caller)));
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
        let mut voices: Vec<_> = there.map(|(seat, leg)| (seat.agent, seat.role, leg.audio)).collect();
        voices.extend(self.external.as_mut().and_then(External::listen));
        let may_talk = self.plan.stage == CallStage::Talk && self.has(SeatRole::Owner) && !self.has(SeatRole::Consult);
        let mut of_caller = None;
        if let Some(caller) = &mut self.caller {
            caller.leg.listen();
        }
        self.update_caller();
        self.announce_recording();
        if let Some(caller) = &mut self.caller {
            if caller.leaves && (caller.notice.is_empty() || !caller.leg.is_there()) {
                self.release_caller();
            } else if may_talk && caller.leg.is_there() && caller.notice.is_empty() {
                let heard = voices
                    .iter()
                    .filter(|(_, role, _)| matches!(role, SeatRole::Owner | SeatRole::Conference));
                let (heard, audio) = (mix(heard.map(|(.., audio)| audio)), caller.leg.audio);
                for (seat, leg) in self.agents.values() {
                    if let (SeatRole::Owner | SeatRole::Conference, Some(key)) = (seat.role, leg.key) {
                        caller.leg.stream.send_key(key);
                    }
                }
                caller.leg.stream.send(&heard);
                caller.has_talked = true;
                of_caller = Some(audio);
                self.recorder
                    .record(&self.bridge, &self.plan, || mix([&heard, &audio].into_iter()));
            } else if caller.leg.state == LegState::Ringing {
                of_caller = Some(caller.leg.progress());
            } else if caller.leg.is_there() {
                let frame = caller.next_frame(self.bridge.sounds.get("music"));
                caller.leg.stream.send(&frame);
            }
        }
        self.send_to_external(&voices, of_caller.as_ref());
        for (seat, leg) in self
            .agents
            .values_mut()
            .filter(|(seat, leg)| is_in(seat.role) && !leg.is_over())
        {
            let others = voices
                .iter()
                .filter(|(agent, role, _)| *agent != seat.agent && *role != SeatRole::Monitor);
            leg.stream.send(&mix(others.map(|(.., audio)| audio).chain(&of_caller)));
        }
    }

    /// Queues the recording notice or the question for consent, and handles the caller's answer.
    fn announce_recording(&mut self) {
        let sound = |name: &str| self.bridge.sounds.get(name);
        if let Some(caller) = self
            .caller
            .as_mut()
            .filter(|caller| !caller.leaves && caller.leg.is_there())
            && let Some(prompt) = self
                .recorder
                .prompt(&self.plan, caller.leg.key, caller.has_talked, sound)
        {
            if caller.leg.key.is_some() {
                caller.notice.clear();
            }
            caller.notice.extend(prompt);
        }
    }

    /// Hangs up on the caller, or passes them to voicemail.
    fn release_caller(&mut self) {
        let (bridge, report) = (&self.bridge, self.report());
        if let Some((caller, plan)) = self.caller.take().zip(self.plan.voicemail) {
            bridge
                .tasks
                .spawn(voicemail::record(bridge.clone(), caller.leg, report, plan));
        }
        self.recorder.finish(bridge, self.known.conversation);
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
