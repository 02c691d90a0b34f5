//! Test cases for parallel offers, in which several agents are offered a conversation at once.

use anyhow::{Context, Result, ensure};
use client::{ClientError, PendingAck};
use routing::event::OfferOutcome;
use routing::ids::{ConversationId, Epoch, Millis};

use super::SituationCounts;
use crate::fixture::Fixture;
use crate::scripted::{ScriptedAgent, Visitor, until};

/// The agents who received a parallel offer, with its epoch and deadline.
struct OfferRecipients<'a> {
    desks: Vec<&'a ScriptedAgent>,
    epoch: Epoch,
    deadline_ms: Millis,
}

async fn wait_for_offers<'a>(
    desks: &[&'a ScriptedAgent],
    of: ConversationId,
    many: usize,
) -> Result<OfferRecipients<'a>> {
    until(&format!("{of} is offered to {many} agents"), || {
        let asked: Vec<_> = desks
            .iter()
            .filter_map(|desk| Some((*desk, *desk.offers(of).first()?)))
            .collect();
        let first = asked.first()?.1;
        (asked.len() == many).then(|| OfferRecipients {
            desks: asked.iter().map(|(desk, _)| *desk).collect(),
            epoch: first.epoch,
            deadline_ms: first.deadline_ms,
        })
    })
    .await
}

/// Checks that exactly one of the agents in `desks` won a parallel offer. Each of the others must be told exactly once
/// that another agent took the conversation.
async fn one_has_it(desks: &[&ScriptedAgent], of: ConversationId, epoch: Epoch) -> Result<()> {
    let mut accepted = 0;
    for desk in desks {
        let what = format!("{} is notified that the offer of {of} ended", desk.name);
        until(&what, || desk.offer_ends(of, epoch).first().cloned()).await?;
        let ends = desk.offer_ends(of, epoch);
        match &ends[..] {
            [(_, OfferOutcome::Accepted)] => {
                accepted += 1;
                let (_, under) = desk.until_assigned(of).await?;
                ensure!(
                    under == epoch,
                    "{of}: assigned under {under:?}, but accepted under {epoch:?}"
                );
            }
            [(_, OfferOutcome::TakenByAnother)] => {
                ensure!(
                    desk.assignments(of).is_empty(),
                    "{} lost the offer of {of} but was also assigned to it",
                    desk.name
                );
            }
            _ => anyhow::bail!("{of}: {} received the unexpected offer outcomes {ends:?}", desk.name),
        }
    }
    ensure!(
        accepted == 1,
        "{of}: expected one agent to accept the offer, but {accepted} did"
    );
    Ok(())
}

/// A test case in which three agents race to accept the same offer during and after a failover. Exactly one must get
/// the conversation.
pub struct Parallel {
    visitors: Vec<Visitor>,
    taken_before: u64,
    accepts: Vec<(ConversationId, PendingAck)>,
}

const SEVERAL: [&str; 4] = ["parallel-1", "parallel-2", "parallel-3", "parallel-4"];

impl Parallel {
    /// Starts eight conversations, and waits until each is offered to three agents.
    ///
    /// # Errors
    /// Returns an error if a request fails or the offers do not arrive in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let taken_before = stage.queue_metrics().await?.of("parallel", "offers_taken");
        let visitors = stage.visitors("parallel", 8).await?;
        for visitor in &visitors {
            wait_for_offers(&SEVERAL.map(|name| stage.desk(name)), visitor.conversation, 3).await?;
        }
        Ok(Self {
            visitors,
            taken_before,
            accepts: Vec::new(),
        })
    }

    /// Starts a race for half of the conversations, in which all three agents accept the same offer at once. Does not
    /// wait for the responses, so that nodes can be killed mid-race.
    ///
    /// # Errors
    /// Returns an error if a conversation has not been offered to three agents.
    pub async fn reach_for_half(&mut self, stage: &Fixture) -> Result<()> {
        for visitor in &self.visitors[..4] {
            let asked = wait_for_offers(&SEVERAL.map(|name| stage.desk(name)), visitor.conversation, 3).await?;
            for desk in asked.desks {
                let ack = desk.client.accept(visitor.conversation, asked.epoch);
                self.accepts.push((visitor.conversation, ack));
            }
        }
        Ok(())
    }

    /// Makes the agents accept the remaining offers, and checks that each conversation is assigned to exactly one
    /// agent.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(mut self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desks = SEVERAL.map(|name| stage.desk(name));
        for visitor in &self.visitors[4..] {
            let (id, asked) = (
                visitor.conversation,
                wait_for_offers(&desks, visitor.conversation, 3).await?,
            );
            let view = stage.view(id).await?;
            let beside = view["also_offered"].as_array().map_or(0, Vec::len);
            ensure!(view["phase"] == "offered" && beside == 2, "{id}: {view}");
            for desk in asked.desks {
                self.accepts.push((id, desk.client.accept(id, asked.epoch)));
            }
        }
        let mut won: Vec<ConversationId> = Vec::new();
        for (id, ack) in self.accepts {
            match ack.await {
                Ok(_) => won.push(id),
                Err(ClientError::Refused { code, .. }) if code == "offer_taken" => {}
                Err(error) => anyhow::bail!("{id}: {error}"),
            }
        }
        won.sort_unstable();
        let mut all: Vec<_> = self.visitors.iter().map(|visitor| visitor.conversation).collect();
        all.sort_unstable();
        ensure!(
            won == all,
            "expected one successful accept for each of {all:?}, but got {won:?}"
        );
        for id in all {
            let asked = wait_for_offers(&desks, id, 3).await?;
            one_has_it(&asked.desks, id, asked.epoch).await?;
            stage.once(id, "joined").await?;
        }
        let taken = stage.queue_metrics().await?.of("parallel", "offers_taken") - self.taken_before;
        ensure!(
            taken == 16,
            "expected the reports to count 16 offers lost to another agent, but found {taken}"
        );
        tally.add("parallel offers", self.visitors.len());
        Ok(())
    }
}

/// A test case in which a conversation is offered to two agents at once and neither responds. Both offers must expire
/// on time despite a failover.
pub struct Expiring {
    visitors: Vec<Visitor>,
}

const SLOW: [&str; 2] = ["expiring-1", "expiring-2"];

impl Expiring {
    /// Starts eight conversations, and waits until each is offered to two agents in parallel.
    ///
    /// # Errors
    /// Returns an error if a conversation cannot be started or the offers do not arrive in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        SLOW.iter().for_each(|name| stage.desk(name).accepts(false));
        let visitors = stage.visitors("expiring", 8).await?;
        for visitor in &visitors {
            wait_for_offers(&SLOW.map(|name| stage.desk(name)), visitor.conversation, 2).await?;
        }
        Ok(Self { visitors })
    }

    /// Checks that both offers of each conversation expired exactly once and on time. Also checks that exactly one
    /// agent gets the conversation when it is offered again.
    ///
    /// # Errors
    /// Returns an error if a check fails or an expected notification does not arrive in time.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desks = SLOW.map(|name| stage.desk(name));
        for visitor in &self.visitors {
            let first = wait_for_offers(&desks, visitor.conversation, 2).await?;
            for desk in desks {
                let of = (visitor.conversation, first.epoch);
                until("an offer expires", || desk.offer_ends(of.0, of.1).first().cloned()).await?;
                let ends = desk.offer_ends(of.0, of.1);
                let [(at_ms, OfferOutcome::Expired)] = ends[..] else {
                    anyhow::bail!(
                        "{}: expected the offer to {} to expire once, but got {ends:?}",
                        visitor.name,
                        desk.name
                    );
                };
                stage
                    .in_time(
                        &format!("{}: the offer's expiry", visitor.name),
                        first.deadline_ms,
                        at_ms,
                    )
                    .await?;
            }
        }
        desks.iter().for_each(|desk| desk.accepts(true));
        for visitor in &self.visitors {
            let id = visitor.conversation;
            until(&format!("the conversation of {} is assigned", visitor.name), || {
                let given = desks.iter().map(|desk| desk.assignments(id).len()).sum::<usize>();
                (given == 1).then_some(())
            })
            .await?;
            let winner = desks.iter().find(|desk| !desk.assignments(id).is_empty());
            let (_, epoch) = winner.context("no agent was assigned")?.assignments(id)[0];
            let asked_last: Vec<_> = desks
                .into_iter()
                .filter(|desk| desk.offers(id).iter().any(|offer| offer.epoch == epoch))
                .collect();
            one_has_it(&asked_last, id, epoch).await?;
        }
        tally.add("expired offers", 2 * self.visitors.len());
        Ok(())
    }
}
