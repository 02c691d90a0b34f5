//! Invariant B: the operations on each conversation and each agent are linearizable. See [`crate::linearizability`].

use anyhow::{Result, bail};

use super::Coverage;
use crate::linearizability::{Budget, Rules, agent, check_history, conversation};
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    check_within(evidence, Budget::default())
}

/// Checks that the operations on each conversation and each agent are linearizable. Also fails if the search exhausts
/// `budget` without reaching a result.
pub(super) fn check_within(evidence: &Evidence, budget: Budget) -> Result<Coverage> {
    let rules = Rules {
        conversation: conversation::Rules {
            words_reopen: true,
            ..conversation::Rules::default()
        },
        agent: agent::Rules {
            capacity: u32::try_from(evidence.capacity).ok(),
            ..agent::Rules::default()
        },
    };
    let findings = check_history(&evidence.history, &rules, budget);
    if let Some(dir) = evidence.folder.as_ref().filter(|_| !findings.all_is_well()) {
        findings.write(dir)?;
    }
    if let Some(first) = findings.violations.first() {
        bail!(
            "{} of {} objects are not linearizable; the first is {}: {}",
            findings.violations.len(),
            findings.objects,
            first.object,
            first.text
        );
    }
    if let Some(first) = findings.undecided.first() {
        bail!(
            "{} of {} steps on {} of {} objects; the first is {}",
            super::OUT_OF_BUDGET,
            budget.steps,
            findings.undecided.len(),
            findings.objects,
            first.object
        );
    }
    Ok(Coverage::At(findings.operations as u64))
}
