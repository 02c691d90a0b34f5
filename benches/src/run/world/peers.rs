//! Simulation support for distributed runs, in which another generator may simulate the other side of a conversation.

use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use local_cluster::ledger::DeliveryLedger;

use super::event_log::Step;
use super::schedule::Share;
use super::{Phase, World};
use crate::run::events::WorldEvent;

/// A command from the coordinator to a generator's simulation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WorldCommand {
    /// Starts the run at this instant, which is the same for all generators.
    Begin(Instant),
    /// Requests each conversation's record of sent and received messages, so that the coordinator can check delivery.
    Account,
    /// Ends the simulation.
    End,
}

/// A message from a generator's simulation to the coordinator.
#[derive(Debug)]
pub(crate) enum WorldReply {
    /// Setup is complete: all of this generator's long-lived conversations have been assigned to agents.
    Ready,
    /// The generator has finished waiting for outstanding responses and deliveries, because they all arrived or the
    /// wait timed out.
    Settled,
    /// The reply to `WorldCommand::Account`: each conversation's number and its record of sent and received messages.
    Accounts(Vec<(u32, DeliveryLedger)>),
}

/// The channels between a generator's simulation thread and the task that communicates with the coordinator.
pub(crate) struct PeerLink {
    pub share: Share,
    pub orders: Receiver<WorldCommand>,
    pub answers: tokio::sync::mpsc::UnboundedSender<WorldReply>,
}

impl World {
    /// Returns whether this simulation is part of a distributed run.
    pub(super) fn shared(&self) -> bool {
        self.event_log.is_some()
    }

    /// Returns whether this generator simulates the customer of conversation `number`.
    pub(super) fn has_customer(&self, number: u32) -> bool {
        self.share.has(number as usize)
    }

    /// Logs a customer's arrival at its intended time, if the run is distributed.
    pub(super) fn starts(&mut self, number: u32, class: usize, intended_us: u64) {
        if let Some(event_log) = &mut self.event_log {
            event_log.steps.push((intended_us, Step::Start(number, class as u32)));
        }
    }

    fn step(&mut self, step: Step) {
        if self.event_log.is_none() {
            return;
        }
        // Events during setup are logged at time 0 so that they sort first.
        let at_us = if self.begun { self.now_us() } else { 0 };
        if let Some(event_log) = &mut self.event_log {
            event_log.steps.push((at_us, step));
        }
    }

    /// Adjusts an agent group's spare capacity by `change` conversations.
    pub(super) fn frees(&mut self, group: usize, change: i64) {
        self.free[group] += change;
        self.step(Step::Free(group as u32, change as i32));
    }

    /// Adds `change` to the length of the queue that conversation `number` belongs to.
    pub(super) fn waits(&mut self, number: u32, change: i64) {
        let queue = self.classes[self.conversations[number as usize].class].queue;
        self.waiting[queue] += change;
        self.step(Step::Wait(queue as u32, change as i32));
    }

    /// Logs that a conversation is being closed or transferred at `at_us`, if the run is distributed. The earliest time
    /// is retained.
    pub(super) fn moves(&mut self, number: u32, at_us: u64) {
        if let Some(event_log) = &mut self.event_log {
            let first_us = event_log.moved.entry(number).or_insert(at_us);
            *first_us = at_us.min(*first_us);
        }
    }

    /// Sets a conversation's phase as seen by agents. Unless the run is distributed, it also sets the customer's view.
    pub(super) fn desk_phase(&mut self, number: u32, phase: Phase) {
        let shared = self.shared();
        let conversation = &mut self.conversations[number as usize];
        conversation.at_desk = phase;
        if !shared {
            conversation.phase = phase;
        }
    }

    /// Sets a conversation's phase as seen by its customer. Unless the run is distributed, it also sets the agents'
    /// view.
    pub(super) fn customer_phase(&mut self, number: u32, phase: Phase) {
        let shared = self.shared();
        let conversation = &mut self.conversations[number as usize];
        conversation.phase = phase;
        if !shared {
            conversation.at_desk = phase;
        }
    }

    /// Processes events until just before the coordinator's start time, and returns that time.
    ///
    /// # Errors
    ///
    /// Returns an error if the run is aborted, or the coordinator or event channel disconnects.
    pub(super) fn wait_for_begin(&mut self, news: &Receiver<WorldEvent>) -> Result<Instant> {
        const NEAR: Duration = Duration::from_millis(20);
        let mut begins: Option<Instant> = None;
        loop {
            // Other generators' standing conversations may be routed to this generator's agents.
            self.act_due();
            self.hear_for(news, Duration::from_millis(2))?;
            ensure!(!self.control.aborted(), "the run was aborted");
            match self.company.as_ref().map(|company| company.orders.try_recv()) {
                Some(Ok(WorldCommand::Begin(at))) => begins = Some(at),
                Some(Err(TryRecvError::Disconnected)) => anyhow::bail!("lost the connection to the coordinator"),
                _ => {}
            }
            if let Some(at) = begins.filter(|at| Instant::now() + NEAR > *at) {
                return Ok(at);
            }
        }
    }

    /// Keeps the clients connected after this generator has finished, because other generators may still send them
    /// messages. Answers the coordinator's requests for delivery records until it ends the run.
    ///
    /// # Errors
    ///
    /// Returns an error if the run is aborted, or the coordinator or event channel disconnects.
    pub(super) fn stay(&mut self, news: &Receiver<WorldEvent>) -> Result<()> {
        let Some(company) = self.company.take() else {
            return Ok(());
        };
        let _ = company.answers.send(WorldReply::Settled);
        loop {
            self.hear_for(news, Duration::from_millis(5))?;
            ensure!(!self.control.aborted(), "the run was aborted");
            match company.orders.try_recv() {
                Ok(WorldCommand::Account) => {
                    let known = self.conversations.iter().enumerate();
                    let known = known.filter(|(_, conversation)| !conversation.account.is_empty());
                    let known = known.map(|(number, conversation)| (number as u32, conversation.account.clone()));
                    let _ = company.answers.send(WorldReply::Accounts(known.collect()));
                }
                Ok(WorldCommand::End) => return Ok(()),
                Ok(WorldCommand::Begin(_)) | Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => anyhow::bail!("lost the connection to the coordinator"),
            }
        }
    }
}
