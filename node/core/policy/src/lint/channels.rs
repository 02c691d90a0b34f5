//! Lints for channel accounts whose messages no agent can receive.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::{Channel, CustomerId, QueueId};
use routing::settings::{EscalateAction, Policy};

use super::{Agents, Finding, FindingSubject, Linter, spot};
use crate::resources::ChannelAccount;
use crate::rules::{Classifier, RoutingOverrides, RuleContext, fallback_of};

/// The resource name and settings of a channel account.
pub type Account = (String, ChannelAccount);

/// Returns a `channel_without_agents` warning for each channel account whose messages cannot reach any agent, in the
/// order of `accounts`.
///
/// The check ignores whether agents are online, and evaluates the routing rules for a message without attributes.
pub fn lint_channels(policy: &Policy, agents: &Agents, accounts: &[Account]) -> Vec<Finding> {
    let mut look = Linter::new(policy, agents);
    let (classifier, fallback) = (Classifier::default(), fallback_of(policy));
    // Web Push accounts only send.
    let receiving = accounts.iter().enumerate().filter(|(_, (_, one))| one.push.is_none());
    for (at, (name, account)) in receiving {
        let channel = Channel(account.channel.clone());
        let situation = RuleContext {
            message: None,
            attributes: &BTreeMap::new(),
            trust: &Default::default(),
            tags: &Default::default(),
            channel: &channel,
            customer: &CustomerId(String::new()),
        };
        let routed = classifier.classify(
            &policy.rules,
            fallback.as_ref(),
            situation,
            &RoutingOverrides::default(),
            0,
        );
        let queue = routed
            .ok()
            .and_then(|found| found.classification.queues.first().copied());
        let nobody = match queue {
            Some(queue) if !look.reaches_agent(queue, &channel) => {
                format!("no agent of queue {}", look.queue_name(queue))
            }
            None if !policy.queues.keys().any(|queue| look.takes(*queue, &channel)) => "no agent".to_owned(),
            _ => continue,
        };
        let message = format!(
            "{nobody} takes the channel `{0}`, so its messages wait unanswered. Add `{0}` to an agent's `channels`, or set `other_channels = true`",
            channel.0
        );
        let here = spot(FindingSubject::Channel(at, name.clone()), "channel");
        look.warning("channel_without_agents", here, message);
    }
    look.found
}

impl Linter<'_> {
    fn takes(&self, queue: QueueId, channel: &Channel) -> bool {
        let mut members = self.members(queue).iter();
        members.any(|(agent, _)| agent.capacity.serves(channel))
    }

    /// Returns whether a conversation on `channel` that starts in the queue `first` can reach an agent, either there or
    /// after escalation to another queue.
    fn reaches_agent(&self, first: QueueId, channel: &Channel) -> bool {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![first]);
        while let Some(queue) = pending.pop() {
            if self.takes(queue, channel) {
                return true;
            }
            let settings = self.policy.queues.get(&queue).filter(|_| seen.insert(queue));
            for step in settings.iter().flat_map(|settings| &settings.escalations) {
                if let EscalateAction::MoveQueue(next) = step.action {
                    pending.push(next);
                }
            }
        }
        false
    }
}
