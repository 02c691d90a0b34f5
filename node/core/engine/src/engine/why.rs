//! Explains why a conversation was routed to an agent or is still waiting. [`routing::queue_manager::explanation`] writes the
//! sentences, and this module supplies the tenant's agent and queue names.

use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, Millis, QueueId};
use routing::queue_manager::explanation::{self, Offer, explain_assignment, explain_not_chosen, explain_waiting};
use routing::queue_manager::{FailedPredicate, WaitDiagnosis};
use routing::state::Tenant;

use crate::query::{RoutingExplanation, WaitDetails, WaitStep};

/// Explains a conversation's routing. If `waiting` is set, explains why the conversation is still waiting. Otherwise
/// explains why its agent was chosen and, if `asked` names another agent, why that one was not.
///
/// `now_ms` is the current time according to the replicated log, in Unix milliseconds.
pub(crate) fn explain_routing(
    tenant: &Tenant,
    now_ms: Millis,
    view: &ConversationView,
    asked: Option<AgentId>,
    waiting: Option<&WaitDiagnosis>,
) -> RoutingExplanation {
    let names = Names(tenant);
    match waiting {
        Some(not) => {
            let sentences = explain_waiting(not, now_ms, &names);
            let removed = match &not.agent {
                Some(asked) => asked.failed.iter().map(|predicate| (predicate.clone(), 1)).collect(),
                None => not.removed.clone(),
            };
            RoutingExplanation {
                decided: None,
                position: Some(not.ahead + 1),
                removed,
                wait: Some(Box::new(wait_details(not))),
                summary: sentences.join(" "),
                sentences,
            }
        }
        None => {
            let sentences = decided(tenant, view, asked);
            let unmet = view
                .queue
                .zip(asked)
                .map(|(queue, agent)| lacking(tenant, view, queue, agent));
            RoutingExplanation {
                decided: view.explanation.clone(),
                position: None,
                removed: unmet.iter().flatten().map(|failed| (failed.code(), 1)).collect(),
                wait: None,
                summary: sentences.first().cloned().unwrap_or_default(),
                sentences,
            }
        }
    }
}

fn wait_details(diagnosis: &WaitDiagnosis) -> WaitDetails {
    let is_routable = diagnosis.withheld.is_empty() && diagnosis.awaited.is_none();
    WaitDetails {
        withheld: diagnosis.withheld.iter().copied().map(str::to_owned).collect(),
        queue_closed: diagnosis.closed,
        members: diagnosis.considered,
        eligible: diagnosis.eligible,
        reserved_for: diagnosis.awaited,
        reserved_until_ms: diagnosis.awaited_until_ms,
        next_step: diagnosis.next_step.as_ref().map(|step| WaitStep {
            at_ms: step.at_ms,
            tier: step.ring,
            agents: step.more_eligible,
        }),
        estimate_ms: diagnosis.estimate.filter(|_| is_routable).map(|wait| wait.p50_ms),
    }
}

fn decided(tenant: &Tenant, view: &ConversationView, asked: Option<AgentId>) -> Vec<String> {
    let chosen = view.explanation.as_deref().and_then(|why| {
        // The conversation may have been reassigned manually, and batch assignment may not have chosen its top
        // candidate.
        let among = |agent: &AgentId| why.best.iter().any(|(best, _)| best == agent);
        let agent = view.agent.filter(among).or(why.best.first().map(|(best, _)| *best))?;
        Some((why, agent, view.queue?))
    });
    let Some((why, agent, queue)) = chosen else {
        return vec![match view.phase {
            Phase::Scheduled => "The conversation is snoozed and has not been routed yet.".to_owned(),
            _ => "The conversation was assigned manually or has not been routed yet.".to_owned(),
        }];
    };
    let membership = tenant
        .agent(agent)
        .and_then(|of| of.settings.queues.get(&queue).copied());
    let offer = Offer {
        agent,
        queue,
        tier: membership.map_or(0, |membership| membership.tier),
        relaxed: view.relaxed,
    };
    let names = Names(tenant);
    let mut sentences = explain_assignment(&offer, why, &names);
    if let Some(asked) = asked.filter(|asked| *asked != agent) {
        sentences.extend(explain_not_chosen(
            asked,
            why,
            &lacking(tenant, view, queue, asked),
            &names,
        ));
    }
    sentences
}

/// Returns the requirements of the conversation and its queue that the agent's settings do not meet.
fn lacking(tenant: &Tenant, view: &ConversationView, queue: QueueId, asked: AgentId) -> Vec<FailedPredicate> {
    let Some(agent) = tenant.agent(asked) else {
        return vec![FailedPredicate::Unknown];
    };
    let settings = &agent.settings;
    let member = settings.queues.contains_key(&queue);
    let skills = view.required.iter().filter_map(|wanted| {
        let has = settings.skills.get(&wanted.skill).copied().unwrap_or(0);
        (has < wanted.level).then(|| FailedPredicate::Skill {
            skill: wanted.skill.0.clone(),
            needs: wanted.level,
            has,
        })
    });
    let attributes = view.selectors.iter().filter(|one| !one.holds(&settings.attributes));
    let attributes = attributes.map(|one| FailedPredicate::Attribute {
        attribute: one.attribute.clone(),
    });
    let channel = &view.channel;
    let served = settings.capacity.of(channel).is_some();
    (!member)
        .then_some(FailedPredicate::Queue { queue })
        .into_iter()
        .chain(skills)
        .chain(attributes)
        .chain((!served).then(|| FailedPredicate::Channel {
            channel: channel.0.to_string(),
        }))
        .collect()
}

struct Names<'a>(&'a Tenant);

impl explanation::Names for Names<'_> {
    fn agent(&self, id: AgentId) -> String {
        let found = self.0.agent(id);
        found.map_or_else(|| id.to_string(), |view| view.settings.name.clone())
    }

    fn queue(&self, id: QueueId) -> String {
        let found = self.0.queue(id);
        found.map_or_else(|| id.to_string(), |view| view.settings.name.clone())
    }
}
