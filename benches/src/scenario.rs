//! Load-test scenarios, which describe tenants, queues, skills, agents and customers in TOML.
//!
//! Unknown keys are rejected. All random values derive from the scenario's seed.

pub(crate) mod arrivals;
pub(crate) mod distribution;
mod read;
pub(crate) mod tenants;

use std::path::Path;

use anyhow::{Context, Result, bail};
use policy::toml_input::{self, InputErrors, Reader};

use arrivals::Arrivals;
use distribution::Distribution;

/// A parsed and validated load-test scenario. Durations are in milliseconds of real time.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub name: String,
    pub about: String,
    pub seed: u64,
    /// The length of the warm-up that precedes the measurement period, in milliseconds.
    pub warm_up_ms: u64,
    /// The length of the measurement period, in milliseconds.
    pub length_ms: u64,
    /// The maximum time to wait for outstanding responses and deliveries after the measurement period.
    pub settle_ms: u64,
    /// The service level threshold. The service level is the fraction of customers answered within this time.
    pub service_level_ms: u64,
    pub tenants: Vec<TenantPlan>,
    pub queues: Vec<QueuePlan>,
    pub skills: Vec<SkillPlan>,
    pub agents: Vec<AgentPlan>,
    pub customers: Vec<CustomerPlan>,
    pub disconnects: Vec<Disconnects>,
    /// The original TOML text of the scenario.
    pub text: String,
}

/// A definition of `count` identical tenants.
#[derive(Clone, Debug)]
pub(crate) struct TenantPlan {
    pub name: String,
    pub count: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct SkillPlan {
    pub name: String,
    pub tenant: usize,
}

/// A queue definition, which applies to every tenant created from the tenant definition at index `tenant`.
#[derive(Clone, Debug)]
pub(crate) struct QueuePlan {
    pub name: String,
    pub tenant: usize,
    pub auto_accept: bool,
    /// The queue's `order` setting, which determines which waiting conversation is served first. It is copied unchanged
    /// into the generated tenant file.
    pub order: Option<String>,
    pub assignment_method: Option<String>,
    pub offer_timeout: Option<String>,
}

/// A definition of a group of agents with the same skills and behavior. Durations are in milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct AgentPlan {
    pub name: String,
    pub tenant: usize,
    pub count: usize,
    /// The queues that these agents serve, as indexes into [`Scenario::queues`].
    pub queues: Vec<usize>,
    pub skills: Vec<(String, u64)>,
    /// Whether these agents are supervisors, who can follow every conversation in their tenant.
    pub supervisor: bool,
    pub concurrency: usize,
    /// The time from receiving an offer to accepting it, in milliseconds.
    pub accept: Distribution,
    /// The time from assignment to closing or transferring the conversation, in milliseconds.
    pub handle: Distribution,
    /// The time spent on wrap-up after a conversation, in milliseconds, or `None` if the group has no wrap-up time.
    pub wrap_up: Option<Distribution>,
    /// The number of messages that an agent sends per conversation.
    pub messages: Distribution,
    /// The time between an agent's messages, in milliseconds.
    pub think: Distribution,
    /// The size of a message's text, in bytes.
    pub bytes: Distribution,
    /// The sorted, disjoint periods in which the agents are available, since the start of the run. `None` means always.
    /// Only the closed-loop benchmark sets this, and it does not combine it with random breaks.
    pub duty_ms: Option<Vec<std::ops::Range<u64>>>,
    pub break_every: Option<Distribution>,
    pub break_length: Distribution,
    pub reconnect_every: Option<Distribution>,
    /// The fraction of conversations that are transferred instead of closed, from 0 to 1.
    pub transfer_share: f64,
    pub transfer_to: Option<usize>,
}

/// A definition of a group of customers with the same queue and behavior. Durations are in milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct CustomerPlan {
    pub name: String,
    pub tenant: usize,
    pub queue: usize,
    pub skills: Vec<(String, u64)>,
    pub arrival: ArrivalPattern,
    pub patience: Option<Distribution>,
    pub messages: Distribution,
    pub think: Distribution,
    pub bytes: Distribution,
    /// The time between a customer connecting and starting the conversation, in milliseconds.
    pub connect_ahead_ms: u64,
    pub reconnect_every: Option<Distribution>,
}

/// How a group of simulated customers joins a run: gradually, or all before it starts.
#[derive(Clone, Debug)]
pub(crate) enum ArrivalPattern {
    /// Customers arrive over time, and each has one conversation that ends.
    Arriving(Arrivals),
    /// `count` conversations are opened before the run and stay open. `talk` schedules messages in both directions
    /// across all of them.
    Standing { count: usize, talk: Option<Arrivals> },
}

/// A scheduled event that drops a fraction (`share`) of the agent or customer connections at once.
#[derive(Clone, Debug)]
pub(crate) struct Disconnects {
    pub at_ms: u64,
    pub share: f64,
    pub agents: bool,
    pub customers: bool,
}

impl Scenario {
    /// Reads and parses a scenario file. Trace files are resolved relative to its directory.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or is not a valid scenario.
    pub(crate) fn load(path: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        Self::parse(
            &path.display().to_string(),
            &text,
            path.parent().unwrap_or(Path::new(".")),
        )
    }

    /// Parses a scenario from TOML. `source` names the input in error messages, and trace files are resolved relative
    /// to `dir`.
    ///
    /// # Errors
    ///
    /// Returns an error that lists every validation problem with its location.
    pub(crate) fn parse(source: &str, text: &str, dir: &Path) -> Result<Self> {
        let mut errors = InputErrors::default();
        let table = toml_input::parse(text, &mut errors);
        let mut root = Reader::new("", 1, &table);
        let scenario = read::scenario(&mut root, text, dir, &mut errors);
        root.finish(&mut errors);
        if errors.is_empty() {
            return Ok(scenario);
        }
        let errors: Vec<String> = errors
            .into_sorted()
            .iter()
            .map(|mistake| format!("\n  {mistake}"))
            .collect();
        let noun = if errors.len() == 1 { "error" } else { "errors" };
        bail!("{source}: {} {noun}{}", errors.len(), errors.concat())
    }

    /// Returns the total number of tenants that the scenario creates.
    pub(crate) fn tenant_count(&self) -> usize {
        self.tenants.iter().map(|tenant| tenant.count).sum()
    }

    /// Returns the number of conversations that all agents in all tenants can handle at once.
    pub(crate) fn places(&self) -> usize {
        let of = |agents: &AgentPlan| agents.count * agents.concurrency * self.tenants[agents.tenant].count;
        self.agents.iter().map(of).sum()
    }

    /// Returns the total number of agents in all tenants.
    pub(crate) fn agent_count(&self) -> usize {
        self.agents
            .iter()
            .map(|agents| agents.count * self.tenants[agents.tenant].count)
            .sum()
    }
}

#[cfg(test)]
mod tests;
