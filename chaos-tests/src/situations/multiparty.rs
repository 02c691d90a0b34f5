//! Test cases with several staff members in one conversation: warm transfers, conferences with supervisors, and
//! expiring invitations.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ClientError, PendingAck};
use protocol::frames::{Ack, ServerFrame};
use protocol::token;
use routing::command::Role;
use routing::event::{OfferOutcome, UnassignReason};
use routing::ids::{ConversationId, Epoch, Millis};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::SituationCounts;
use crate::fixture::Fixture;
use crate::oracle;
use crate::rest::Rest;
use crate::scripted::{ScriptedAgent, Visitor, until};

/// Customers who keep sending messages in the background until they are stopped.
struct BackgroundTraffic {
    visitors: Vec<Arc<Visitor>>,
    writing: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Result<u32>>>,
}

impl BackgroundTraffic {
    fn begin(visitors: Vec<Visitor>) -> Self {
        let visitors: Vec<_> = visitors.into_iter().map(Arc::new).collect();
        let writing = Arc::new(AtomicBool::new(true));
        let write = |visitor: &Arc<Visitor>| {
            let (visitor, writing) = (Arc::clone(visitor), Arc::clone(&writing));
            tokio::spawn(async move {
                let mut sent = 0;
                while writing.load(Ordering::Relaxed) {
                    visitor.say(format!("{} says {sent}", visitor.name)).await?;
                    sent += 1;
                    tokio::time::sleep(Duration::from_millis(400)).await;
                }
                Ok(sent)
            })
        };
        let tasks = visitors.iter().map(write).collect();
        Self {
            visitors,
            writing,
            tasks,
        }
    }

    /// Stops the customers, waits for their last acknowledgments, and returns the number of messages that they sent.
    async fn end(&mut self) -> Result<u32> {
        self.writing.store(false, Ordering::Relaxed);
        let mut sent = 0;
        for task in self.tasks.drain(..) {
            sent += task.await.context("a customer's background task failed")??;
        }
        Ok(sent)
    }
}

/// Checks that a command was rejected with one of the error codes in `codes`.
fn refused(what: &str, ack: Result<Ack, ClientError>, codes: &[&str]) -> Result<()> {
    match ack {
        Err(ClientError::Refused { code, .. }) if codes.contains(&code.as_str()) => Ok(()),
        other => anyhow::bail!("{what}: expected a rejection with one of {codes:?}, but got {other:?}"),
    }
}

/// The error codes for a command that the caller's role does not allow.
const NOT_WITH_THIS_ROLE: [&str; 2] = ["not_permitted", "forbidden"];

async fn whispered(desk: &ScriptedAgent, of: ConversationId, text: String) -> Result<()> {
    let ack = desk.client.whisper(of, text).await;
    ack.with_context(|| format!("{} failed to whisper in {of}", desk.name))?;
    Ok(())
}

async fn until_invited(desk: &ScriptedAgent, of: ConversationId) -> Result<Millis> {
    let what = format!("{} is invited to {of}", desk.name);
    let invitation = |frame: &ServerFrame| match frame {
        ServerFrame::Invited {
            conversation,
            deadline_ms,
            ..
        } if *conversation == of => Some(*deadline_ms),
        _ => None,
    };
    until(&what, || desk.heard(invitation).first().copied()).await
}

fn roles(view: &Value, desks: &[(&ScriptedAgent, &str)]) -> Result<()> {
    let expected: Vec<Value> = desks
        .iter()
        .map(|(desk, role)| json!({"agent": desk.id().to_string(), "role": role}))
        .collect();
    let participants = view["participants"]
        .as_array()
        .context("the conversation has no `participants`")?;
    let all = participants.len() == expected.len() && expected.iter().all(|one| participants.contains(one));
    ensure!(
        all,
        "expected the participants {expected:?}, but the conversation is {view}"
    );
    Ok(())
}

/// A test case that checks that warm transfers complete correctly when nodes are killed partway through. In a warm
/// transfer, the new agent joins the conversation before taking it over.
pub struct Warm {
    chatter: BackgroundTraffic,
    epochs: Vec<Epoch>,
    warm_before: u64,
    flying: Vec<PendingAck>,
}

/// The number of stages at which a warm transfer can be interrupted. In order, they are: invited, accepting the
/// invitation, joined, and completing the transfer.
const STAGES: usize = 4;

impl Warm {
    /// Starts 16 warm transfers, four for each step at which a transfer can be interrupted. Their customers keep
    /// sending messages.
    ///
    /// # Errors
    /// Returns an error if a command is rejected or an expected notification does not arrive in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let (owner, consultant) = (stage.desk("owner"), stage.desk("consultant"));
        let warm_before = stage.queue_metrics().await?.of("warm", "transferred_warm");
        let visitors = stage.visitors("warm", 16).await?;
        let mut epochs = Vec::new();
        for (number, visitor) in visitors.iter().enumerate() {
            let id = visitor.conversation;
            epochs.push(owner.until_assigned(id).await?.1);
            owner.client.invite(id, consultant.id(), Role::Consult).await?;
            until_invited(consultant, id).await?;
            if number % STAGES >= 2 {
                consultant.client.answer_invitation(id, true).await?;
                whispered(consultant, id, format!("Of {}: only for us", visitor.name)).await?;
            }
        }
        Ok(Self {
            chatter: BackgroundTraffic::begin(visitors),
            epochs,
            warm_before,
            flying: Vec::new(),
        })
    }

    /// Starts accepting some invitations and completing some warm transfers, without waiting for the responses. Call
    /// this just before killing nodes so that the commands are in flight.
    pub fn reach_for_some(&mut self, stage: &Fixture) {
        let (owner, consultant) = (stage.desk("owner"), stage.desk("consultant"));
        for (number, visitor) in self.chatter.visitors.iter().enumerate() {
            match number % STAGES {
                1 => self
                    .flying
                    .push(consultant.client.answer_invitation(visitor.conversation, true)),
                3 => self
                    .flying
                    .push(owner.client.complete_transfer(visitor.conversation, consultant.id())),
                _ => {}
            }
        }
    }

    /// Completes the remaining warm transfers. Checks that the receiving agent could not write to the customer before
    /// each transfer, and is the only assigned agent afterward.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(mut self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let (owner, consultant) = (stage.desk("owner"), stage.desk("consultant"));
        for ack in self.flying.drain(..) {
            ack.await
                .context("a command that was in flight during the failure did not succeed")?;
        }
        for (number, visitor) in self.chatter.visitors.iter().enumerate() {
            let (id, name) = (visitor.conversation, &visitor.name);
            if number % STAGES == 0 {
                let view = stage.view(id).await?;
                ensure!(
                    view["invited"][0]["agent"] == consultant.id().to_string(),
                    "the invitation is no longer pending: {view}"
                );
                consultant.client.answer_invitation(id, true).await?;
            }
            if number % STAGES != 3 {
                roles(&stage.view(id).await?, &[(consultant, "consult")])?;
                let sent = consultant.client.message(id, "not to be heard").await;
                refused("a message from the consulted agent", sent, &NOT_WITH_THIS_ROLE)?;
                whispered(consultant, id, format!("Of {name}: I take it")).await?;
                owner.client.complete_transfer(id, consultant.id()).await?;
            }
        }
        let sent = self.chatter.end().await?;
        for (visitor, before) in self.chatter.visitors.iter().zip(&self.epochs) {
            Self::handed_over(stage, visitor, *before).await?;
        }
        let warm = stage.queue_metrics().await?.of("warm", "transferred_warm") - self.warm_before;
        ensure!(
            warm == 16,
            "expected 16 warm transfers in the reports, but found {warm}"
        );
        tally.add("warm transfers", self.chatter.visitors.len());
        tally.add("messages meanwhile", sent as usize);
        Ok(())
    }

    async fn handed_over(stage: &Fixture, visitor: &Visitor, before: Epoch) -> Result<()> {
        let (owner, consultant, id) = (stage.desk("owner"), stage.desk("consultant"), visitor.conversation);
        let (_, epoch) = consultant.until_assigned(id).await?;
        ensure!(
            epoch > before && consultant.assignments(id).len() == 1,
            "{id}: expected exactly one assignment, with a new epoch"
        );
        let lost = |frame: &ServerFrame| match frame {
            ServerFrame::Unassigned {
                conversation, reason, ..
            } if *conversation == id => Some(reason.clone()),
            _ => None,
        };
        until("the previous assignee is notified", || {
            owner.heard(lost).first().cloned()
        })
        .await?;
        let lost = owner.heard(lost);
        ensure!(lost == [UnassignReason::Transferred], "{id}: {lost:?}");
        let view = stage.view(id).await?;
        ensure!(
            view["phase"] == "assigned" && view["agent"] == consultant.id().to_string(),
            "{view}"
        );
        roles(&view, &[])?;
        let late = owner.client.message_under(id, before, "too late").await;
        refused(
            "a message from the previous assignee",
            late,
            &["stale_epoch", "forbidden", "unknown_conversation"],
        )?;
        consultant.say(id, format!("It is mine now, {}", visitor.name)).await;
        let transcript = stage.transcript(id).await?;
        let joined = transcript.iter().filter(|line| line.is("joined"));
        let agents: Vec<_> = joined.map(|line| line.content["agent"].clone()).collect();
        ensure!(
            agents == [json!(owner.id().to_string()), json!(consultant.id().to_string())],
            "{id}: {transcript:?}"
        );
        Ok(())
    }
}

/// A test case that checks that conference participants keep their roles and permissions after a failover. Each
/// conversation has two agents and three supervisors, one each in the monitor, whisper and barge roles.
pub struct Conference {
    chatter: BackgroundTraffic,
}

impl Conference {
    /// Starts four conferences and checks each participant's permissions.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let (owner, conferrer) = (stage.desk("owner"), stage.desk("conferrer"));
        let visitors = futures::future::try_join_all((100..104).map(|n| stage.visitor("warm", n))).await?;
        for visitor in &visitors {
            let id = visitor.conversation;
            owner.until_assigned(id).await?;
            owner.client.invite(id, conferrer.id(), Role::Conference).await?;
            until_invited(conferrer, id).await?;
            conferrer.client.answer_invitation(id, true).await?;
            for (name, role) in [
                ("monitor", Role::Monitor),
                ("whisperer", Role::Whisper),
                ("barger", Role::Barge),
            ] {
                stage.desk(name).client.join_as(id, role).await?;
            }
            rights(stage, visitor, "before").await?;
        }
        Ok(Self {
            chatter: BackgroundTraffic::begin(visitors),
        })
    }

    /// Checks that each participant still has the same role and permissions after the failover.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(mut self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        for visitor in &self.chatter.visitors {
            rights(stage, visitor, "after").await?;
        }
        let sent = self.chatter.end().await?;
        tally.add("conferences", self.chatter.visitors.len());
        tally.add("messages meanwhile", sent as usize);
        Ok(())
    }
}

/// Checks what each conference participant is allowed to send, and which participants and messages the customer can
/// see.
async fn rights(stage: &Fixture, visitor: &Visitor, when: &str) -> Result<()> {
    let (id, name) = (visitor.conversation, &visitor.name);
    let (monitor, whisperer) = (stage.desk("monitor"), stage.desk("whisperer"));
    let (conferrer, barger) = (stage.desk("conferrer"), stage.desk("barger"));
    let seen = [(conferrer, "conference"), (barger, "barge")];
    let unseen = [(monitor, "monitor"), (whisperer, "whisper")];
    roles(&stage.view(id).await?, &[seen, unseen].concat())?;
    for (desk, _) in unseen {
        let sent = desk.client.message(id, "not to be heard").await;
        refused(&format!("a message from {}", desk.name), sent, &NOT_WITH_THIS_ROLE)?;
    }
    let sent = monitor.client.whisper(id, "not to be heard").await;
    refused("a whisper from the monitoring supervisor", sent, &NOT_WITH_THIS_ROLE)?;
    whispered(whisperer, id, format!("Of {name}, {when}: only for us")).await?;
    for (desk, _) in seen {
        desk.say(id, format!("{} to {name}, {when}", desk.name)).await;
    }
    let theirs = Rest::new(
        &stage.world,
        stage.world.cluster.api_urls(),
        token::Role::Customer,
        name,
    );
    roles(&theirs.get(&format!("/v1/conversations/{id}")).await?, &seen)?;
    let (all, shown) = (stage.transcript(id).await?, oracle::transcript(&theirs, id).await?);
    ensure!(
        all.iter().any(|line| line.is("whisper")),
        "{id}: the whisper is missing from the transcript"
    );
    let hidden = shown.iter().find(|line| !line.for_customer);
    ensure!(
        hidden.is_none(),
        "the customer of {id} can see the internal entry {hidden:?}"
    );
    for (desk, _) in seen {
        let text = format!("{} to {name}, {when}", desk.name);
        let heard = shown.iter().any(|line| line.text.as_ref() == Some(&text));
        ensure!(heard, "the customer of {id} cannot see the message from {}", desk.name);
    }
    Ok(())
}

/// A test case in which an agent never answers an invitation to a conference, so the invitation must expire.
pub struct Unanswered {
    visitors: Vec<(Visitor, Millis)>,
}

impl Unanswered {
    /// Starts eight conversations and invites a second agent to each.
    ///
    /// # Errors
    /// Returns an error if a command is rejected or an expected notification does not arrive in time.
    pub async fn begin(stage: &Fixture) -> Result<Self> {
        let (host, guest) = (stage.desk("host"), stage.desk("absent-minded"));
        let mut visitors = Vec::new();
        for visitor in stage.visitors("brief", 8).await? {
            host.until_assigned(visitor.conversation).await?;
            let asked = host.client.invite(visitor.conversation, guest.id(), Role::Conference);
            asked.await?;
            let deadline_ms = until_invited(guest, visitor.conversation).await?;
            visitors.push((visitor, deadline_ms));
        }
        Ok(Self { visitors })
    }

    /// Checks that each invitation expired once and on time, and that accepting it afterward is rejected.
    ///
    /// # Errors
    /// Returns an error if a request or a check fails.
    pub async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        let guest = stage.desk("absent-minded");
        for (visitor, deadline_ms) in &self.visitors {
            let id = visitor.conversation;
            let ended = |frame: &ServerFrame| match frame {
                ServerFrame::InvitationEnded {
                    conversation,
                    outcome,
                    at_ms,
                    ..
                } if *conversation == id => Some((*at_ms, outcome.clone())),
                _ => None,
            };
            until("an invitation expires", || guest.heard(ended).first().cloned()).await?;
            let ends = guest.heard(ended);
            let [(at_ms, OfferOutcome::Expired)] = ends[..] else {
                anyhow::bail!("{id}: expected the invitation to expire once, but got {ends:?}");
            };
            stage
                .in_time(
                    &format!("{}: the invitation's expiry", visitor.name),
                    *deadline_ms,
                    at_ms,
                )
                .await?;
            let late = guest.client.answer_invitation(id, true).await;
            refused("accepting an expired invitation", late, &["offer_over"])?;
            let view = stage.view(id).await?;
            ensure!(view["phase"] == "assigned" && view["invited"].is_null(), "{view}");
            roles(&view, &[])?;
        }
        tally.add("expired invitations", self.visitors.len());
        Ok(())
    }
}
