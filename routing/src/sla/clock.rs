//! Starting, pausing and stopping an SLA clock, and finding its deadlines.

use super::business_time::BusinessTime;
use super::{ClockState, SlaAlert, SlaClock};
use crate::ids::Millis;

/// The moment at which a clock is read, and the terms under which it runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockContext<'a> {
    pub time: BusinessTime<'a>,
    pub at_ms: Millis,
    pub warning_percent: u8,
}

impl ClockContext<'_> {
    fn warning_ms(self, target_ms: u64) -> u64 {
        (target_ms * u64::from(self.warning_percent)).div_ceil(100)
    }
}

impl SlaClock {
    pub(crate) fn is_running(&self) -> bool {
        matches!(self.state, ClockState::Running { .. })
    }

    fn elapsed_ms(&self, context: ClockContext<'_>) -> u64 {
        let running_ms = match self.state {
            ClockState::Running { since_ms } => context.time.total_ms(context.at_ms).saturating_sub(since_ms),
            ClockState::Stopped | ClockState::Paused => 0,
        };
        self.counted_ms.saturating_add(running_ms)
    }

    /// Returns the target if the clock is running and can still meet it.
    fn pending_target_ms(&self) -> Option<u64> {
        self.target_ms
            .filter(|_| self.is_running() && self.alert != Some(SlaAlert::Breach))
    }

    /// Starts or resumes the clock if necessary, and updates its deadline.
    pub(crate) fn run(&mut self, context: ClockContext<'_>) {
        if !self.is_running() {
            let since_ms = context.time.total_ms(context.at_ms);
            self.state = ClockState::Running { since_ms };
        }
        if let Some(target_ms) = self.pending_target_ms() {
            self.due_ms = match target_ms.saturating_sub(self.elapsed_ms(context)) {
                0 => self.due_ms,
                remaining_ms => Some(context.time.deadline_ms(context.at_ms, remaining_ms)),
            };
        }
    }

    pub(crate) fn pause(&mut self, context: ClockContext<'_>) {
        self.counted_ms = self.elapsed_ms(context);
        self.state = ClockState::Paused;
        if self.alert != Some(SlaAlert::Breach) {
            self.due_ms = None;
        }
    }

    /// Stops the clock, and returns whether that meets the target. Unless `is_achieved`, there is no result.
    pub(crate) fn stop(&mut self, context: ClockContext<'_>, is_achieved: bool) -> bool {
        if self.state == ClockState::Stopped {
            return false;
        }
        self.pause(context);
        self.state = ClockState::Stopped;
        let is_met = is_achieved && self.target_ms.is_some() && self.alert != Some(SlaAlert::Breach);
        if is_met {
            self.decide(context.at_ms);
            self.met = self.met.saturating_add(1);
        }
        is_met
    }

    /// Clears a stopped clock for its next measurement. The results are kept.
    pub(crate) fn reset(&mut self) {
        (self.counted_ms, self.alert, self.due_ms) = (0, None, None);
    }

    /// Gives a clock without a target one that leaves room for the deadline of `source`, a clock in a merged conversation.
    /// Returns the new target, or `None` if none is needed.
    pub(crate) fn inherit_target(&mut self, source: &Self, context: ClockContext<'_>) -> Option<u64> {
        if self.target_ms.is_some() || source.state == ClockState::Stopped {
            return None;
        }
        // Closed hours of the source's calendar can count on this clock.
        let until_due_ms = source.running_due_ms().unwrap_or(0).saturating_sub(context.at_ms);
        let room_ms = source.target_ms?.max(until_due_ms);
        self.target_ms = Some(self.elapsed_ms(context).saturating_add(room_ms));
        self.target_ms
    }

    /// Takes on the deadline of a clock in a merged conversation, if that is earlier. `source` must be up to date.
    /// Its breach is not recorded again.
    pub(crate) fn inherit(&mut self, source: &Self, context: ClockContext<'_>) {
        let Some(target_ms) = self.target_ms else { return };
        if [self.state, source.state].contains(&ClockState::Stopped) || self.alert == Some(SlaAlert::Breach) {
            return;
        }
        let until = |due_ms| (context.time.total_ms(due_ms)).saturating_sub(context.time.total_ms(context.at_ms));
        let due_ms = source.running_due_ms();
        let Some(remaining_ms) = source
            .remaining_ms()
            .or(due_ms.map(|due_ms| until(due_ms.max(context.at_ms))))
        else {
            return;
        };
        // The source's deadline can precede the next opening of this clock's calendar.
        let remaining_ms = remaining_ms.max(1);
        let missing_ms = (target_ms.saturating_sub(remaining_ms)).saturating_sub(self.elapsed_ms(context));
        self.counted_ms = self.counted_ms.saturating_add(missing_ms);
        if source.alert == Some(SlaAlert::Breach) {
            self.decide(source.due_ms.unwrap_or(context.at_ms));
            self.breached = self.breached.saturating_add(1);
            (self.alert, self.due_ms) = (source.alert, source.due_ms);
        } else if self.is_running() {
            self.run(context);
        }
    }

    /// Withdraws a result of met, because the measurement continues.
    pub(crate) fn reopen(&mut self) {
        if self.met > 0 {
            (self.met, self.decided_at_ms) = (0, None);
        }
    }

    fn decide(&mut self, at_ms: Millis) {
        if self.breached == 0 {
            self.decided_at_ms = Some(at_ms);
        }
    }

    /// Records a breach if the target has just been used up. Returns the deadline that was missed.
    pub(crate) fn take_breach(&mut self, context: ClockContext<'_>) -> Option<Millis> {
        let target_ms = self.target_ms?;
        let is_decided = self.state == ClockState::Stopped || self.alert == Some(SlaAlert::Breach);
        if is_decided || self.elapsed_ms(context) < target_ms {
            return None;
        }
        // There is no earlier deadline if a new target is shorter than the time already counted.
        let due_ms = self.due_ms.unwrap_or(Millis::MAX).min(context.at_ms);
        self.decide(due_ms);
        self.breached = self.breached.saturating_add(1);
        (self.alert, self.due_ms) = (Some(SlaAlert::Breach), Some(due_ms));
        Some(due_ms)
    }

    /// Records a warning if the threshold has just been reached. Returns the approaching deadline.
    pub(crate) fn take_warning(&mut self, context: ClockContext<'_>) -> Option<Millis> {
        let is_near = self.elapsed_ms(context) >= context.warning_ms(self.pending_target_ms()?);
        // A longer target can move the clock back below the threshold, which allows another warning.
        let previous = std::mem::replace(&mut self.alert, is_near.then_some(SlaAlert::Warning));
        self.due_ms.filter(|_| is_near && previous.is_none())
    }

    /// Returns the time of the next warning or breach, if the clock is running toward one.
    pub(crate) fn next_alert_ms(&self, context: ClockContext<'_>) -> Option<Millis> {
        let target_ms = self.pending_target_ms()?;
        if self.alert.is_some() {
            return self.due_ms;
        }
        match context.warning_ms(target_ms).saturating_sub(self.elapsed_ms(context)) {
            0 => Some(context.at_ms),
            remaining_ms => Some(context.time.deadline_ms(context.at_ms, remaining_ms)),
        }
    }
}
