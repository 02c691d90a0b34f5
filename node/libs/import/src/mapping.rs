//! Maps the groups and agents of another help desk to queues and agents.

use std::collections::BTreeMap;

use crate::record::Agent;

/// A workspace's queues and agents, under the names that an export may use for them. Case is ignored.
#[derive(Debug, Default)]
pub struct Mapping {
    queues: BTreeMap<String, String>,
    agents: BTreeMap<String, String>,
    /// The queue for conversations whose group has none.
    pub default_queue: Option<String>,
}

fn key(name: &str) -> String {
    name.trim().to_lowercase()
}

impl Mapping {
    /// Maps a group to the queue with the given name.
    pub fn add_queue(&mut self, group: &str, queue: &str) {
        self.queues.insert(key(group), queue.to_owned());
    }

    /// Maps a name or email address to the agent with the given name.
    pub fn add_agent(&mut self, name_or_email: &str, agent: &str) {
        self.agents.insert(key(name_or_email), agent.to_owned());
    }

    /// Returns the name of a group's queue.
    pub fn queue(&self, group: Option<&str>) -> Option<&String> {
        group
            .and_then(|group| self.queues.get(&key(group)))
            .or(self.default_queue.as_ref())
    }

    /// Returns the name that an agent has in the workspace. The email address takes precedence over the name.
    pub fn agent(&self, agent: &Agent) -> Option<&String> {
        agent
            .email
            .iter()
            .chain([&agent.name])
            .find_map(|name| self.agents.get(&key(name)))
    }
}
