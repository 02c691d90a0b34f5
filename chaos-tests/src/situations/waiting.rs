//! Test cases for timed steps in a queue: relaxing skill requirements, overflowing to further tiers of agents,
//! escalations and business hours.

use anyhow::{Context, Result, ensure};
use routing::event::OfferOutcome;
use routing::ids::ConversationId;

use super::SituationCounts;
use crate::fixture::{Fixture, SECOND_STEP_MS, STEP_MS};
use crate::scripted::{ScriptedAgent, Visitor, until};

/// Returns the single offer of the conversation `of` and the agent in `desks` who received it. Fails unless there was
/// exactly one offer.
///
/// Withdrawn offers are ignored. They occur when a customer or agent takes longer than the grace period to reconnect.
fn only_offer<'a>(
    desks: &[&'a ScriptedAgent],
    of: ConversationId,
) -> Result<(&'a ScriptedAgent, crate::scripted::Offer)> {
    let offers: Vec<_> = desks
        .iter()
        .flat_map(|desk| desk.offers(of).into_iter().map(|offer| (*desk, offer)))
        .filter(|(desk, offer)| {
            let ends = desk.offer_ends(of, offer.epoch);
            !matches!(&ends[..], [(_, OfferOutcome::Withdrawn { .. })])
        })
        .collect();
    match offers[..] {
        [(desk, offer)] => Ok((desk, offer)),
        _ => {
            let offer_ends: Vec<_> = offers
                .iter()
                .map(|(desk, offer)| (&desk.name, offer, desk.offer_ends(of, offer.epoch)))
                .collect();
            anyhow::bail!("expected exactly one offer of {of}: {offer_ends:?}");
        }
    }
}

async fn still_waiting(stage: &Fixture, visitors: &[Visitor]) -> Result<()> {
    for visitor in visitors {
        let view = stage.view(visitor.conversation).await?;
        ensure!(
            view["phase"] == "waiting" && view["relaxed"] == 0,
            "{}: {view}",
            visitor.name
        );
    }
    Ok(())
}

/// A test case for skill requirements that are relaxed in two timed steps. Conversations require a skill at level 5.
/// One agent has level 3 and qualifies after the first step. Another lacks the skill and qualifies after the second.
pub struct Relaxed {
    visitors: Vec<Visitor>,
    steps_before: u64,
}

impl Relaxed {
    /// Starts eight conversations for which no agent qualifies yet.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not waiting.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let steps_before = stage.queue_metrics().await?.of("relaxed", "relaxed");
        let visitors = stage.visitors("relaxed", 8).await?;
        still_waiting(stage, &visitors).await?;
        Ok(Self { visitors, steps_before })
    }

    /// Checks that each conversation was offered exactly once, and not before its skill requirement was relaxed enough
    /// for that agent. Also checks that the reports count each relaxation step.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let (silver, bronze) = (stage.desk("silver"), stage.desk("bronze"));
        let mut steps = 0;
        for visitor in &self.visitors {
            let id = visitor.conversation;
            until("a relaxed conversation is assigned", || {
                let of_either = [silver, bronze].map(|desk| desk.assignments(id));
                of_either.concat().first().copied()
            })
            .await?;
            let (desk, offer) = only_offer(&[silver, bronze], id)?;
            let (step_ms, needed) = match desk.name == "silver" {
                true => (STEP_MS, 1),
                false => (SECOND_STEP_MS, 2),
            };
            stage
                .in_time(
                    &format!("{}: the offer after relaxation", visitor.name),
                    visitor.started_ms + step_ms,
                    offer.at_ms,
                )
                .await?;
            let view = stage.view(id).await?;
            let taken = view["relaxed"]
                .as_u64()
                .context("the conversation has no `relaxed` count")?;
            ensure!(
                (needed..=2).contains(&taken) && view["since_ms"] == visitor.started_ms,
                "{view}"
            );
            ensure!(
                stage.why(id).await?["decided"]["considered"] == 2,
                "the routing explanation does not count both agents as considered"
            );
            steps += taken;
        }
        let counted = stage.queue_metrics().await?.of("relaxed", "relaxed") - self.steps_before;
        ensure!(
            counted == steps,
            "{steps} relaxation steps were applied, but the reports count {counted}"
        );
        let of_bronze = self
            .visitors
            .iter()
            .filter(|v| !bronze.offers(v.conversation).is_empty());
        ensure!(
            of_bronze.count() == 4,
            "expected four conversations to overflow to the agent `bronze`"
        );
        tally.add("relaxed", self.visitors.len());
        Ok(())
    }
}

/// A test case that checks that conversations keep their queue position when their skill requirements are relaxed.
/// Eight conversations arrive while the only agent is busy. The first four require a skill that the agent lacks.
pub struct Placed {
    blocker: Visitor,
    visitors: Vec<Visitor>,
}

impl Placed {
    /// Assigns a conversation to the queue's only agent to keep them busy. Then starts eight conversations one at a
    /// time, so that their order is known.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not in the expected phase.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let blocker = stage.visitor("placed_plain", 100).await?;
        stage.desk("single").until_assigned(blocker.conversation).await?;
        let mut visitors = Vec::new();
        for number in 0..8 {
            let kind = if number < 4 { "placed_gold" } else { "placed_plain" };
            visitors.push(stage.visitor(kind, number).await?);
        }
        still_waiting(stage, &visitors).await?;
        Ok(Self { blocker, visitors })
    }

    /// Checks that the conversations kept their queue positions after their skill requirements were relaxed, and that
    /// they are offered in arrival order.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let single = stage.desk("single");
        for visitor in &self.visitors[..4] {
            let id = visitor.conversation;
            stage.until_view(id, "relaxed", |view| view["relaxed"] == 1).await?;
        }
        for (visitor, position) in self.visitors.iter().zip(1..) {
            let what = format!("at queue position {position}");
            let at = |view: &serde_json::Value| view["waiting"]["position"] == position;
            stage.until_view(visitor.conversation, &what, at).await?;
            ensure!(
                single.offers(visitor.conversation).is_empty(),
                "a conversation was offered to an agent at capacity"
            );
        }
        let mut before = self.blocker.conversation;
        for visitor in &self.visitors {
            single
                .client
                .close_conversation(before)
                .await
                .context("failed to close the conversation")?;
            before = visitor.conversation;
            single
                .until_assigned(before)
                .await
                .context("the next conversation in the queue was not assigned")?;
        }
        let served = single.all_offers().into_iter().map(|(id, _)| id);
        let served: Vec<_> = served
            .filter(|id| self.visitors.iter().any(|v| v.conversation == *id))
            .collect();
        let arrival_order: Vec<_> = self.visitors.iter().map(|visitor| visitor.conversation).collect();
        ensure!(
            served == arrival_order,
            "conversations were offered in the order {served:?}, but arrived in the order {arrival_order:?}"
        );
        tally.add("kept their place", self.visitors.len());
        Ok(())
    }
}

/// A test case for overflow routing, in which a queue adds a second tier of agents after a delay. The only available
/// agent is in that tier, so conversations must wait for the overflow.
pub struct Ringed {
    visitors: Vec<Visitor>,
    opened_before: u64,
}

impl Ringed {
    /// Starts eight conversations, which must wait until the queue overflows to its second tier of agents.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not waiting.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let opened_before = stage.queue_metrics().await?.of("ringed", "rings_opened");
        let visitors = stage.visitors("ringed", 8).await?;
        still_waiting(stage, &visitors).await?;
        Ok(Self {
            visitors,
            opened_before,
        })
    }

    /// Checks that each conversation was offered exactly once, after the queue overflowed to its second tier of agents.
    /// Also checks that the reports count each overflow once.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desk = stage.desk("second-ring");
        for visitor in &self.visitors {
            desk.until_assigned(visitor.conversation).await?;
            let (_, offer) = only_offer(&[desk], visitor.conversation)?;
            stage
                .in_time(
                    &format!("{}: the offer to the second ring", visitor.name),
                    visitor.started_ms + STEP_MS,
                    offer.at_ms,
                )
                .await?;
        }
        let opened = stage.queue_metrics().await?.of("ringed", "rings_opened") - self.opened_before;
        ensure!(
            opened == self.visitors.len() as u64,
            "expected one opened ring per conversation, but the reports count {opened}"
        );
        tally.add("rings", self.visitors.len());
        Ok(())
    }
}

/// A test case for escalations, in which waiting conversations get a higher priority and then move to a staffed queue.
pub struct Escalating {
    visitors: Vec<Visitor>,
}

impl Escalating {
    /// Starts eight conversations in a queue that has no agents.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not waiting.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let visitors = stage.visitors("escalating", 8).await?;
        still_waiting(stage, &visitors).await?;
        Ok(Self { visitors })
    }

    /// Checks that each escalated conversation moved to the staffed queue exactly once and on time, and was then
    /// offered. Each must keep the time at which it first entered a queue.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desk = stage.desk("escalated");
        for visitor in &self.visitors {
            let id = visitor.conversation;
            desk.until_assigned(id).await?;
            let (moved_ms, _) = stage.once(id, "moved").await?;
            stage
                .in_time(
                    &format!("{}: the move to another queue", visitor.name),
                    visitor.started_ms + SECOND_STEP_MS,
                    moved_ms,
                )
                .await?;
            let (_, offer) = only_offer(&[desk], id)?;
            stage
                .in_time(&format!("{}: the offer", visitor.name), moved_ms, offer.at_ms)
                .await?;
            let staff = &stage.view(id).await?;
            ensure!(
                staff["priority"] == 8 && staff["since_ms"] == visitor.started_ms,
                "{staff}"
            );
        }
        tally.add("escalations", self.visitors.len());
        Ok(())
    }
}

/// A test case for conversations that arrive outside business hours. They must move to a fallback queue, which sends
/// the customer a message and closes the conversation after a delay.
pub struct Night {
    visitors: Vec<Visitor>,
}

impl Night {
    /// Starts eight conversations for a queue that is outside its business hours.
    ///
    /// # Errors
    /// Returns an error if a request fails or a conversation is not waiting.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let visitors = stage.visitors("night", 8).await?;
        still_waiting(stage, &visitors).await?;
        Ok(Self { visitors })
    }

    /// Checks that each after-hours conversation received one closing message and was closed on time. Also checks that
    /// new conversations still go to the fallback queue.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        for visitor in &self.visitors {
            let id = visitor.conversation;
            stage.until_view(id, "closed", |view| view["phase"] == "closed").await?;
            let (closed_ms, closed) = stage.once(id, "closed").await?;
            ensure!(closed["outcome"] == "canceled", "{id}: {closed}");
            stage
                .in_time(
                    &format!("{}: the automatic close", visitor.name),
                    visitor.started_ms + STEP_MS,
                    closed_ms,
                )
                .await?;
            let transcript = stage.transcript(id).await?;
            let notices = transcript
                .iter()
                .filter(|line| line.text.as_deref() == Some("Good night."));
            ensure!(
                notices.map(|line| line.at_ms).eq([closed_ms]),
                "{id}: expected exactly one closing message: {transcript:?}"
            );
        }
        let first = stage.view(self.visitors[0].conversation).await?;
        let next = stage.visitor("night", 200).await?;
        let view = stage.view(next.conversation).await?;
        ensure!(
            view["phase"] == "waiting" && view["queue"] == first["queue"],
            "a new conversation was not moved out of the closed queue: {view}"
        );
        tally.add("closed hours", self.visitors.len());
        Ok(())
    }
}
