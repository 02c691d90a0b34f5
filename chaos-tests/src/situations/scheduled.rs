//! Test cases for snoozed conversations, callback requests, and customers who disconnect while waiting.

use std::time::Duration;

use anyhow::{Result, ensure};
use protocol::frames::ScheduledFor;
use routing::ids::Millis;

use super::SituationCounts;
use crate::fixture::{Fixture, STEP_MS, now_ms};
use crate::scripted::{ArrivalOptions, Visitor};

/// A test case in which snoozed conversations become due while nodes are down. Each must still enter its queue and be
/// offered exactly once.
pub struct Scheduled {
    visitors: Vec<(Visitor, Millis)>,
    arrived_before: u64,
}

impl Scheduled {
    /// Starts eight conversations, each snoozed for [`STEP_MS`] milliseconds.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not snoozed.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let arrived_before = stage.queue_metrics().await?.of("later", "arrived");
        let mut visitors = Vec::new();
        for number in 0..8 {
            let due_ms = now_ms() + STEP_MS;
            let options = ArrivalOptions {
                kind: "later",
                schedule: Some(ScheduledFor {
                    at_ms: due_ms,
                    agent: None,
                    keep_age: false,
                }),
                ..ArrivalOptions::default()
            };
            let visitor = stage
                .visitor_who(format!("later-{}-{number}", stage.round), options)
                .await?;
            let view = stage.view(visitor.conversation).await?;
            ensure!(
                view["phase"] == "scheduled" && view["schedule"]["at_ms"] == due_ms,
                "{view}"
            );
            visitors.push((visitor, due_ms));
        }
        Ok(Self {
            visitors,
            arrived_before,
        })
    }

    /// Checks that each conversation entered its queue on time and was offered once.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desk = stage.desk("later");
        for (visitor, due_ms) in &self.visitors {
            let id = visitor.conversation;
            desk.until_assigned(id).await?;
            let since_ms = stage.view(id).await?["since_ms"].as_u64().unwrap_or(0);
            stage
                .in_time(&format!("{}: the end of the snooze", visitor.name), *due_ms, since_ms)
                .await?;
            let offers = desk.offers(id);
            ensure!(
                offers.len() == 1 && offers[0].at_ms >= since_ms,
                "{id}: expected one offer after the snooze ended at {since_ms}: {}",
                desk.describe_offers(id)
            );
            stage.once(id, "scheduled").await?;
        }
        let arrived = stage.queue_metrics().await?.of("later", "arrived") - self.arrived_before;
        ensure!(
            arrived == self.visitors.len() as u64,
            "the reports count {arrived} arrivals instead of {}",
            self.visitors.len()
        );
        tally.add("schedules", self.visitors.len());
        Ok(())
    }
}

/// A test case in which customers disconnect while waiting in a queue. Those who requested a callback or left a message
/// must still be served, and the other conversations must be closed as abandoned.
pub struct Callbacks {
    asked: Vec<Visitor>,
    wrote: Vec<Visitor>,
    left: Vec<(Visitor, Millis, Millis)>,
}

impl Callbacks {
    /// Sets the agent to away and starts 20 conversations whose customers then disconnect. Eight request a callback,
    /// four leave a message, and eight do neither.
    ///
    /// # Errors
    /// Returns an error if a request fails or the cluster does not notice a disconnection in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        stage.desk("caller").is(false).await?;
        let (asked, wrote) = tokio::try_join!(stage.silent_visitors("callback", 8), stage.visitors("left", 4))?;
        for visitor in &wrote {
            visitor.go().await;
        }
        for (index, visitor) in asked.iter().enumerate() {
            let contact = format!("+81 3 1234 {index:04}");
            visitor.client.request_callback(visitor.conversation, contact).await?;
            visitor.go().await;
        }
        let left = stage.silent_visitors("left", 8).await?;
        let went_ms = now_ms();
        for visitor in &left {
            visitor.go().await;
        }
        let gone = |view: &serde_json::Value| view["customer_present"] == false;
        for visitor in asked.iter().chain(&wrote) {
            stage
                .until_view(visitor.conversation, "marked as disconnected", gone)
                .await?;
        }
        let mut seen = Vec::new();
        for visitor in left {
            stage
                .until_view(visitor.conversation, "marked as disconnected", gone)
                .await?;
            seen.push((visitor, went_ms, now_ms()));
        }
        Ok(Self {
            asked,
            wrote,
            left: seen,
        })
    }

    /// Makes the agent available again, and checks that each conversation with a callback request or a message is
    /// offered exactly once. The others must be abandoned exactly once and never offered.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let caller = stage.desk("caller");
        for (visitor, went_ms, seen_ms) in &self.left {
            let id = visitor.conversation;
            stage.until_view(id, "closed", |view| view["phase"] == "closed").await?;
            let (closed_ms, closed) = stage.once(id, "closed").await?;
            ensure!(closed["outcome"] == "abandoned", "{id}: {closed}");
            ensure!(
                closed_ms >= went_ms + STEP_MS,
                "{id} was abandoned too early: the customer left at {went_ms}, and it was closed at {closed_ms}"
            );
            if closed_ms > seen_ms + STEP_MS {
                stage
                    .in_time(
                        &format!("{}: the abandonment", visitor.name),
                        seen_ms + STEP_MS,
                        closed_ms,
                    )
                    .await?;
            }
        }
        for visitor in self.asked.iter().chain(&self.wrote) {
            let view = stage.view(visitor.conversation).await?;
            ensure!(view["phase"] == "waiting", "{}: {view}", visitor.name);
        }
        caller.is(true).await?;
        for visitor in &self.asked {
            let id = visitor.conversation;
            caller.until_assigned(id).await?;
            ensure!(caller.offers(id).len() == 1, "{id} was not offered exactly once");
            let (_, asked) = stage.once(id, "callback_requested").await?;
            let view = stage.view(id).await?;
            ensure!(
                view["callback"] == asked["contact"] && view["since_ms"] == visitor.started_ms,
                "{view}"
            );
        }
        for visitor in &self.wrote {
            let id = visitor.conversation;
            caller.until_assigned(id).await?;
            ensure!(caller.offers(id).len() == 1, "{id} was not offered exactly once");
        }
        // Abandoned conversations must not be offered later either.
        tokio::time::sleep(Duration::from_millis(100)).await;
        for (visitor, _, _) in &self.left {
            ensure!(
                caller.offers(visitor.conversation).is_empty(),
                "the abandoned conversation of {} was offered",
                visitor.name
            );
        }
        tally.add("callbacks", self.asked.len());
        tally.add("messages left behind", self.wrote.len());
        tally.add("abandoned", self.left.len());
        Ok(())
    }
}
