//! Test cases for inactive conversations: pausing them automatically, closing them when the customer stops replying,
//! and resuming them while the assigned agent is at capacity.

use anyhow::{Context, Result, ensure};
use protocol::frames::ClientFrame;
use routing::ids::{ConversationId, Epoch, Millis};

use super::SituationCounts;
use crate::fixture::{Fixture, STEP_MS};
use crate::scripted::Visitor;

/// Returns the timestamp of the first message with `text` in a conversation's transcript.
async fn sent_at(stage: &Fixture, id: ConversationId, text: &str) -> Result<Millis> {
    let transcript = stage.transcript(id).await?;
    let line = transcript.iter().find(|line| line.text.as_deref() == Some(text));
    line.map(|line| line.at_ms)
        .with_context(|| format!("{id}: `{text}` is missing from the transcript"))
}

/// A test case in which assigned conversations are inactive and must be paused automatically.
pub struct Idle {
    visitors: Vec<(Visitor, Millis, Epoch)>,
}

impl Idle {
    /// Starts eight conversations and answers them. A conversation is not idle while the agent owes a response.
    ///
    /// # Errors
    /// Returns an error if a conversation cannot be started or is not assigned in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let (desk, mut visitors) = (stage.desk("idle"), Vec::new());
        for visitor in stage.visitors("idle", 8).await? {
            let (id, answer) = (visitor.conversation, format!("Hello, {}.", visitor.name));
            let (_, epoch) = desk.until_assigned(id).await?;
            desk.say(id, answer.clone()).await;
            visitors.push((visitor, sent_at(stage, id, &answer).await?, epoch));
        }
        Ok(Self { visitors })
    }

    /// Checks that each inactive conversation was paused exactly once and on time. Also checks that a customer message
    /// resumes it without changing its assignment.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let desk = stage.desk("idle");
        for (visitor, answered_ms, epoch) in &self.visitors {
            let id = visitor.conversation;
            let view = stage.until_view(id, "paused", |view| view["phase"] == "paused").await?;
            let (paused_ms, _) = stage.once(id, "paused").await?;
            stage
                .in_time(
                    &format!("{}: the idle pause", visitor.name),
                    answered_ms + STEP_MS,
                    paused_ms,
                )
                .await?;
            let spoke_ms = visitor.say(format!("{} is back", visitor.name)).await?;
            let (resumed_ms, _) = stage.once(id, "resumed").await?;
            let after = stage.view(id).await?;
            ensure!(
                resumed_ms == spoke_ms && after["phase"] == "assigned" && after["agent"] == view["agent"],
                "the conversation did not resume with the same assignee: {after}"
            );
            ensure!(
                desk.assignments(id).iter().all(|(_, under)| under == epoch),
                "{id}: the epoch changed when the conversation resumed"
            );
        }
        tally.add("idle pauses", self.visitors.len());
        Ok(())
    }
}

/// A test case in which the customer never answers the agent's question, so the conversation must be closed as
/// abandoned.
pub struct Silent {
    visitors: Vec<Visitor>,
}

impl Silent {
    /// Starts eight conversations, in each of which the agent asks a question.
    ///
    /// # Errors
    /// Returns an error if a conversation cannot be started or is not assigned in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let asker = stage.desk("asker");
        let visitors = stage.visitors("silent", 8).await?;
        for visitor in &visitors {
            asker.until_assigned(visitor.conversation).await?;
            asker
                .say(visitor.conversation, format!("Are you there, {}?", visitor.name))
                .await;
        }
        Ok(Self { visitors })
    }

    /// Checks that each conversation was closed once and on time, with the outcome `silent_abandoned`.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        for visitor in &self.visitors {
            let id = visitor.conversation;
            stage.until_view(id, "closed", |view| view["phase"] == "closed").await?;
            let question = format!("Are you there, {}?", visitor.name);
            let asked_ms = sent_at(stage, id, &question).await?;
            let (closed_ms, closed) = stage.once(id, "closed").await?;
            ensure!(closed["outcome"] == "silent_abandoned", "{id}: {closed}");
            stage
                .in_time(
                    &format!("{}: the abandonment", visitor.name),
                    asked_ms + STEP_MS,
                    closed_ms,
                )
                .await?;
        }
        tally.add("silent abandonments", self.visitors.len());
        Ok(())
    }
}

/// A test case in which paused conversations resume while their assignee is at capacity. They must wait for the
/// assignee first, and then be offered to another agent.
pub struct Returning {
    visitors: Vec<Visitor>,
    _fillers: Vec<Visitor>,
    spoke_ms: Vec<Millis>,
}

impl Returning {
    /// Starts and pauses eight conversations. Then assigns eight more to the same agent, which leaves no capacity to
    /// resume the paused ones.
    ///
    /// # Errors
    /// Returns an error if a command is rejected or a conversation is not assigned in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let (full, anybody) = (stage.desk("full"), stage.desk("anybody"));
        anybody.is(false).await?;
        let visitors = stage.visitors("returning", 8).await?;
        for visitor in &visitors {
            let conversation = visitor.conversation;
            let (_, epoch) = full.until_assigned(conversation).await?;
            let pause = ClientFrame::Pause {
                number: 0,
                conversation,
                epoch: Some(epoch),
            };
            full.client.command(pause).await?;
        }
        let fillers = stage.visitors("filler", 8).await?;
        for filler in &fillers {
            full.until_assigned(filler.conversation).await?;
        }
        anybody.is(true).await?;
        Ok(Self {
            visitors,
            _fillers: fillers,
            spoke_ms: Vec::new(),
        })
    }

    /// Sends a customer message in each paused conversation to resume it. Because the assigned agent is at capacity,
    /// each conversation then waits for that agent for a limited time.
    ///
    /// # Errors
    /// Returns an error if a message is rejected.
    pub async fn go_on(&mut self) -> Result<()> {
        for visitor in &self.visitors {
            self.spoke_ms
                .push(visitor.say(format!("{} goes on", visitor.name)).await?);
        }
        Ok(())
    }

    /// Checks that each resumed conversation timed out waiting for its busy agent and was then offered exactly once to
    /// another agent. Each must keep the time at which it first entered the queue.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let (full, anybody) = (stage.desk("full"), stage.desk("anybody"));
        for (visitor, spoke_ms) in self.visitors.iter().zip(&self.spoke_ms) {
            let id = visitor.conversation;
            anybody.until_assigned(id).await?;
            let offers = anybody.offers(id);
            ensure!(
                offers.len() == 1 && full.offers(id).len() == 1,
                "{id}: expected one offer to each agent: {offers:?}"
            );
            stage
                .in_time(
                    &format!("{}: the offer to another agent", visitor.name),
                    spoke_ms + STEP_MS,
                    offers[0].at_ms,
                )
                .await?;
            let (left_ms, left) = stage.once(id, "left").await?;
            ensure!(left_ms == *spoke_ms && left["reason"] == "owner_full", "{id}: {left}");
            ensure!(
                stage.view(id).await?["since_ms"] == visitor.started_ms,
                "{id}: the conversation lost its original queue time"
            );
        }
        tally.add("returns", self.visitors.len());
        Ok(())
    }
}
