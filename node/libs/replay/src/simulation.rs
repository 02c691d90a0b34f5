//! Replays recorded customer arrivals and agent shifts under a given routing policy. The simulator uses the production
//! routing code.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use routing::command::{Command, PresenceChange, Principal};
use routing::conditions::{Condition, Field};
use routing::event::CloseOutcome;
use routing::ids::{AgentId, CustomerId, Millis, QueueId};
use routing::settings::{AgentSettings, Classification, Policy, Rule};
use routing::simulation::{Arrival, Input, InputKind, Patience, Reply, Service, SimulationError, World};
use routing::trust::{AttributeTrust, Trust};
use routing::view::Presence;

use super::metrics::{Collector, Queues, RunMetrics};
use super::people::People;
use super::trace::{HistoryConversation, Trace};
use policy::calendars::{CalendarError, prepare};
use policy::rules::{Classifier, RoutingOverrides, RuleContext, fallback_of, split_draw};

/// The maximum number of declined, expired or withdrawn offers that are replayed for one conversation.
const OFFERS_FAILED_MAX: u32 = 16;

/// A routing policy and a set of agents to simulate.
pub struct Plan {
    /// The name of the plan, as shown in comparisons and errors.
    pub name: String,
    /// The routing policy to simulate. A queue that also exists in the recorded history must keep the same ID.
    pub policy: Policy,
    /// The agents and their settings. Agents must have the same IDs as in the trace, because presence changes of
    /// unlisted agents are ignored.
    pub agents: Vec<(AgentId, Arc<AgentSettings>)>,
    /// Whether to reuse each conversation's recorded queue, priority and skills instead of evaluating the routing
    /// rules.
    pub as_classified: bool,
}

/// The reason why a replay failed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The simulator rejected the policy or an agent, stalled, or exceeded its deadline.
    #[error("{name}: {error}")]
    Simulation {
        /// The name of the plan that failed.
        name: String,
        /// The error that the simulator returned.
        error: SimulationError,
    },
    /// The business hours of a calendar could not be computed.
    #[error("{name}: calendar {calendar}: {error}")]
    Calendar {
        /// The name of the plan that failed.
        name: String,
        /// The name of the invalid calendar.
        calendar: String,
        /// The reason that the calendar is invalid.
        error: CalendarError,
    },
}

/// Simulates a trace under a plan and returns the metrics. `accept_ms` is the time that agents take to respond to an
/// offer.
///
/// # Errors
/// Returns [`ReplayError::Simulation`] if the plan's policy or one of its agents is invalid, or if the simulation
/// stalls.
pub fn simulate(trace: &Trace, people: &People, plan: &Plan, accept_ms: u64) -> Result<RunMetrics, ReplayError> {
    simulate_until(trace, people, plan, accept_ms, None)
}

/// Simulates a trace like [`simulate`], but aborts at the wall-clock `deadline`, if one is given.
///
/// # Errors
/// Returns [`ReplayError::Simulation`] if the plan's policy or one of its agents is invalid, the simulation stalls, or
/// the deadline passes.
pub fn simulate_until(
    trace: &Trace,
    people: &People,
    plan: &Plan,
    accept_ms: u64,
    deadline: Option<Instant>,
) -> Result<RunMetrics, ReplayError> {
    let failed = |error| ReplayError::Simulation {
        name: plan.name.clone(),
        error,
    };
    let mut world = World::new(trace.from_ms).map_err(failed)?;
    world
        .set_up(Command::ActivatePolicy {
            policy: Box::new(plan.policy.clone()),
            expected: None,
            by: Principal::Admin("replay".to_owned()),
            note: plan.name.clone(),
        })
        .map_err(failed)?;
    for (agent, settings) in &plan.agents {
        // Roles and teams do not affect routing, and their definitions are not part of a plan.
        let settings = AgentSettings {
            role: routing::settings::roles::AGENT.to_owned(),
            teams: Default::default(),
            ..AgentSettings::clone(settings)
        };
        world
            .set_up(Command::PutAgent {
                agent: *agent,
                settings,
            })
            .map_err(failed)?;
    }
    let mut inputs = shifts(trace, plan);
    let classifier = Classifier::default();
    let fell_back_to = fallback_of(&trace.setting.policy)
        .map(|fallback| fallback.queues)
        .unwrap_or_default();
    for conversation in &trace.conversations {
        let Some(classification) = classification(&classifier, plan, &fell_back_to, conversation) else {
            continue;
        };
        inputs.push(Input {
            at_ms: conversation.started_at_ms.max(trace.from_ms),
            what: InputKind::Arrival(Box::new(arrival(people, conversation, classification, accept_ms))),
        });
    }
    // Run until the end of the period, so that occupancy includes idle time after the last arrival.
    inputs.push(Input {
        at_ms: trace.until_ms,
        what: InputKind::Nothing,
    });
    inputs.sort_by_key(|input| input.at_ms);
    let mut gatherer = Collector::new(Queues::of(&plan.policy), trace.from_ms, trace.until_ms);
    gatherer.deadline = deadline;
    world.run(inputs, &mut gatherer).map_err(failed)?;
    Ok(gatherer.finish(plan.name.clone()))
}

fn arrival(people: &People, of: &HistoryConversation, classification: Classification, accept_ms: u64) -> Arrival {
    let person = people.person(of);
    let reply = |declines: Option<&str>| Reply {
        after_ms: accept_ms,
        declines: declines.map(str::to_owned),
    };
    // Replay each recorded failed offer as a decline.
    let failed = of.offers_failed.min(OFFERS_FAILED_MAX) as usize;
    let mut replies = vec![reply(Some("failed in the recorded history")); failed];
    replies.resize(failed + if accept_ms > 0 { 8 } else { 0 }, reply(None));
    Arrival {
        customer: CustomerId(of.conversation.to_string()),
        attributes: of.attributes.clone(),
        service: Service::Takes(person.service_ms),
        patience: match (person.patience_ms, of.outcome) {
            // A canceled or offline conversation reveals nothing about the customer's patience.
            (None, Some(CloseOutcome::Canceled | CloseOutcome::Offline)) => Patience::Endless,
            (None, _) => Patience::AtLeast(super::people::wait_ms(of).unwrap_or(0)),
            (Some(patience_ms), _) => Patience::Closes(patience_ms),
        },
        replies,
        story: of.story.clone(),
        schedule: of.schedule,
        // The recorded handling time already includes wrap-up.
        wrap_up_ms: Some(0),
        ..Arrival::new(of.conversation, of.channel.clone(), classification)
    }
}

/// Determines a conversation's queues, priority and skills, either from the recorded history or from the plan's rules.
/// Returns `None` if the rules select no queue and the recorded queue is not in the plan.
fn classification(
    classifier: &Classifier,
    plan: &Plan,
    fell_back_to: &[QueueId],
    of: &HistoryConversation,
) -> Option<Classification> {
    // A trace does not record the preferred agent, so take it from the plan's rule of the same name.
    let preferred_agent = |entered| {
        let mut rules = plan.policy.rules.iter();
        let rule = rules.find(|rule| of.rule.as_ref() == Some(&rule.name))?;
        let mut parts = rule.parts.iter();
        let (_, part) = parts.find(|(_, part)| part.queues.contains(&entered))?;
        part.preferred_agent.clone()
    };
    let as_recorded = || {
        let entered = of.entered.filter(|queue| plan.policy.queues.contains_key(queue));
        entered.map(|queue| Classification {
            queues: vec![queue],
            priority: of.priority,
            required: of.required.clone(),
            preferred: of.preferred.clone(),
            preferred_agent: preferred_agent(queue),
            rule: of.rule.clone(),
            selectors: of.selectors.clone(),
        })
    };
    // A conversation that requested its queue explicitly, bypassing the rules and the fallback, requests it again.
    let fell_back = of.entered.is_some_and(|queue| fell_back_to.contains(&queue));
    if (plan.as_classified || (of.rule.is_none() && !fell_back))
        && let Some(given) = as_recorded()
    {
        return Some(given);
    }
    let customer = CustomerId(of.conversation.to_string());
    let mut trust = AttributeTrust::new();
    for name in &of.unverified {
        trust.set(name, Trust::Unverified);
    }
    let situation = RuleContext {
        message: None,
        attributes: &of.attributes,
        trust: &trust,
        tags: &of.tags,
        channel: &of.channel,
        customer: &customer,
    };
    let policy = &plan.policy;
    let fallback = fallback_of(policy);
    let found = classifier.classify(
        &without_message_conditions(&policy.rules, of.rule.as_deref()),
        fallback.as_ref(),
        situation,
        &RoutingOverrides::default(),
        split_draw(of.conversation),
    );
    let found = found.ok().map(|found| found.classification);
    // If the conversation falls back to the same queues as before, keep its recorded priority and skills.
    let is_the_same =
        |found: &Classification| of.rule.is_none() && found.rule.is_none() && found.queues == fell_back_to;
    match found.as_ref().is_some_and(is_the_same) {
        true => as_recorded().or(found),
        false => found.or_else(as_recorded),
    }
}

/// Replaces the conditions on the first message, whose text a trace does not contain. They count as true in the rule
/// named `recorded`, which matched the real conversation, and as false in all others.
fn without_message_conditions<'a>(rules: &'a [Rule], recorded: Option<&str>) -> Cow<'a, [Rule]> {
    if !rules.iter().any(|rule| rule.conditions.tests(&Field::Message)) {
        return Cow::Borrowed(rules);
    }
    let remove = |list: &mut Vec<Condition>| list.extract_if(.., |one| one.field == Field::Message).count() > 0;
    let mut rules = rules.to_vec();
    rules.retain_mut(|rule| {
        let (in_all, in_any) = (remove(&mut rule.conditions.all), remove(&mut rule.conditions.any));
        let holds = recorded == Some(rule.name.as_str());
        if holds && in_any {
            rule.conditions.any.clear();
        }
        let needs_message = in_all || (in_any && rule.conditions.any.is_empty());
        holds || !needs_message
    });
    Cow::Owned(rules)
}

/// Converts the trace's presence changes into agent commands. Changes that the original policy caused, such as going
/// away after missed offers, are also replayed as recorded.
fn shifts(trace: &Trace, plan: &Plan) -> Vec<Input> {
    let known: Vec<AgentId> = plan.agents.iter().map(|(agent, _)| *agent).collect();
    let mut now: BTreeMap<AgentId, Presence> = BTreeMap::new();
    let mut inputs = Vec::new();
    let mut began = false;
    for (agent, at_ms, presence) in &trace.presences {
        if !known.contains(agent) {
            continue;
        }
        if !began && *at_ms >= trace.from_ms {
            began = true;
            inputs.extend(opening(trace.from_ms, &now));
        }
        if began {
            let was = now.get(agent).cloned().unwrap_or_default();
            let acts = acts(*agent, &was, presence);
            inputs.extend(acts.into_iter().map(|command| input(*at_ms, command)));
        }
        now.insert(*agent, presence.clone());
    }
    if !began {
        inputs.extend(opening(trace.from_ms, &now));
    }
    inputs
}

fn opening(from_ms: Millis, now: &BTreeMap<AgentId, Presence>) -> Vec<Input> {
    let acts = now
        .iter()
        .flat_map(|(agent, presence)| acts(*agent, &Presence::Offline, presence));
    acts.map(|command| input(from_ms, command)).collect()
}

fn input(at_ms: Millis, command: Command) -> Input {
    Input {
        at_ms,
        what: InputKind::Command(Box::new(command)),
    }
}

/// Returns the commands that change an agent's presence from `was` to `presence`.
fn acts(agent: AgentId, was: &Presence, presence: &Presence) -> Vec<Command> {
    let wanted = match presence {
        Presence::Offline => return vec![Command::SignOut { agent }],
        Presence::Disconnected { .. } if *was == Presence::Offline => return Vec::new(),
        Presence::Disconnected { .. } => return vec![Command::ConnectionsLost { agent }],
        Presence::Available => PresenceChange::Available,
        Presence::Away(reason) => PresenceChange::Away(reason.clone()),
        Presence::Draining => PresenceChange::Draining,
    };
    match was {
        Presence::Offline => vec![Command::SignIn {
            agent,
            presence: wanted,
        }],
        Presence::Disconnected { .. } => vec![
            Command::ConnectionsBack { agent },
            Command::SetPresence {
                agent,
                presence: wanted,
            },
        ],
        _ => vec![Command::SetPresence {
            agent,
            presence: wanted,
        }],
    }
}

/// Recomputes the policy's business hours so that they cover the replayed period. The stored hours may not, because
/// they start when the calendar was saved and old entries may have been pruned.
fn in_period(trace: &Trace, name: &str, mut policy: Policy) -> Result<Policy, ReplayError> {
    let made = prepare(&mut policy, None, trace.from_ms);
    made.map_err(|(calendar, error)| ReplayError::Calendar {
        name: name.to_owned(),
        calendar,
        error,
    })?;
    Ok(policy)
}

/// Returns the baseline for comparisons: a plan with the recorded policy and agents. Each conversation keeps its
/// recorded queue, priority and skills.
///
/// # Errors
/// Returns [`ReplayError::Calendar`] if a calendar's business hours cannot be computed.
pub fn recorded_plan(trace: &Trace) -> Result<Plan, ReplayError> {
    let name = "current policy".to_owned();
    Ok(Plan {
        policy: in_period(trace, &name, (*trace.setting.policy).clone())?,
        name,
        agents: trace.setting.agents.clone(),
        as_classified: true,
    })
}

/// Builds a simulation plan from an alternative routing policy, such as one loaded from a tenant's configuration file.
///
/// Recorded agents who are missing from `agents` are added, and their queues are matched to `policy` by name. Returns
/// the plan and a warning for each such queue or skill that `policy` does not define.
///
/// # Errors
/// Returns [`ReplayError::Calendar`] if a calendar's business hours cannot be computed.
pub fn plan_from_file(
    trace: &Trace,
    name: &str,
    policy: Policy,
    agents: Vec<(AgentId, Arc<AgentSettings>)>,
) -> Result<(Plan, Vec<String>), ReplayError> {
    let policy = in_period(trace, name, policy)?;
    let mut lost = Vec::new();
    let ids: BTreeMap<&str, QueueId> = policy.queues.iter().map(|(id, s)| (s.name.as_str(), *id)).collect();
    let own: Vec<AgentId> = agents.iter().map(|(agent, _)| *agent).collect();
    let mut all = agents;
    for (agent, settings) in &trace.setting.agents {
        if own.contains(agent) {
            continue;
        }
        let mut settings = AgentSettings::clone(settings);
        let before = std::mem::take(&mut settings.queues);
        for (queue, membership) in before {
            let named = trace.setting.policy.queues.get(&queue).map(|s| s.name.as_str());
            match named.and_then(|named| ids.get(named)) {
                Some(id) => _ = settings.queues.insert(*id, membership),
                None => lost.push(format!(
                    "agent {} is a member of queue {}, which is not defined in {name}",
                    settings.name,
                    named.unwrap_or("?")
                )),
            }
        }
        settings.skills.retain(|skill, _| {
            let known = policy.skills.contains_key(skill);
            if !known {
                lost.push(format!(
                    "agent {} has the skill {}, which is not defined in {name}",
                    settings.name, skill.0
                ));
            }
            known
        });
        all.push((*agent, Arc::new(settings)));
    }
    let plan = Plan {
        name: name.to_owned(),
        policy,
        agents: all,
        as_classified: false,
    };
    Ok((plan, lost))
}
