//! Checks the history of a whole run by checking each conversation and each agent separately.

use std::fmt;
use std::io;
use std::path::Path;

use super::{Budget, Model, OperationOf, Verdict, agent, check, conversation};
use crate::history::Operation;

/// The changes that the models allow the system to make without a client request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// The rules for every conversation in the history.
    pub conversation: conversation::Rules,
    /// The rules for every agent in the history.
    pub agent: agent::Rules,
}

/// A report on a conversation or agent that did not pass the linearizability check. Either its history is not
/// linearizable, or the search reached its step limit.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The ID of the conversation or agent.
    pub object: String,
    /// The result of the linearizability search, which is either a violation or undecided.
    pub verdict: Verdict,
    /// The verdict as a plain-text report.
    pub text: String,
    /// The verdict as a self-contained HTML page with a timeline.
    pub html: String,
}

/// The results of checking the history of a whole run for linearizability.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The number of conversations and agents checked.
    pub objects: usize,
    /// The number of operations checked. An operation counts once for each conversation or agent that it involves.
    pub operations: usize,
    /// The highest number of operations on a single conversation or agent.
    pub largest: usize,
    /// The total number of search steps used.
    pub steps: u64,
    /// The conversations and agents whose histories are not linearizable.
    pub violations: Vec<Finding>,
    /// The conversations and agents with an inconclusive result, because the linearizability search reached its step
    /// limit.
    pub undecided: Vec<Finding>,
}

/// Checks every conversation and agent in `history` for linearizability. `budget` applies to each of them separately.
pub fn check_history(history: &[Operation], rules: &Rules, budget: Budget) -> Findings {
    let mut findings = Findings::default();
    for (name, operations) in conversation::partitions(history) {
        let model = conversation::Conversation::of(&operations, rules.conversation);
        findings.add(&name, &model, &operations, budget);
    }
    for (name, operations) in agent::partitions(history) {
        let model = agent::Agent::of(name.clone(), rules.agent);
        findings.add(&name, &model, &operations, budget);
    }
    findings
}

impl Findings {
    fn add<M: Model>(&mut self, name: &str, model: &M, operations: &[OperationOf<M>], budget: Budget) {
        let verdict = check(model, operations, budget);
        self.objects += 1;
        self.operations += operations.len();
        self.largest = self.largest.max(operations.len());
        self.steps += verdict.steps();
        if verdict.is_linearizable() {
            return;
        }
        let violated = verdict.is_violation();
        let finding = Finding {
            object: name.to_owned(),
            text: verdict.text(model, operations),
            html: verdict.html(name, model, operations),
            verdict,
        };
        match violated {
            true => self.violations.push(finding),
            false => self.undecided.push(finding),
        }
    }

    /// Returns whether the history of every conversation and agent was proved linearizable.
    pub fn all_is_well(&self) -> bool {
        self.violations.is_empty() && self.undecided.is_empty()
    }

    /// Writes the reports of each finding to `<id>.txt` and `<id>.html` in the directory `dir`. Characters of the ID
    /// other than ASCII letters and digits become `_`.
    ///
    /// # Errors
    /// Returns an error if the directory does not exist or a file cannot be written.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        for finding in self.violations.iter().chain(&self.undecided) {
            let safe = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
            let name: String = finding.object.chars().map(safe).collect();
            std::fs::write(dir.join(format!("{name}.txt")), &finding.text)?;
            std::fs::write(dir.join(format!("{name}.html")), &finding.html)?;
        }
        Ok(())
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} objects, {} operations (at most {} per object), {} steps: {} not linearizable, {} undecided",
            self.objects,
            self.operations,
            self.largest,
            self.steps,
            self.violations.len(),
            self.undecided.len()
        )?;
        for finding in self.violations.iter().chain(&self.undecided) {
            write!(f, "\n{}: {}", finding.object, finding.text)?;
        }
        Ok(())
    }
}
