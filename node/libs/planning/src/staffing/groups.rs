//! Derives skill groups from the agents' settings.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::Channel;
use routing::settings::{AgentSettings, Capacity};

use super::classes::Class;
use super::input::Demand;

/// The agents who can take the same classes of conversations.
pub(super) struct Group {
    pub name: String,
    /// The indexes of the agents.
    pub members: Vec<usize>,
    /// The indexes of the classes, in ascending order.
    pub classes: Vec<usize>,
}

/// A group's ability to take one class.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub group: usize,
    /// The mean number of the class's conversations that a member can hold at once.
    pub slots: f64,
    /// Whether these conversations leave the capacity for chats and calls free.
    pub interruptible: bool,
}

/// Returns the groups in the order of their names. Agents who can take none of the classes are in no group.
pub(super) fn derive(agents: usize, classes: &[Class], demand: &Demand) -> Vec<Group> {
    let mut members: BTreeMap<Vec<usize>, Vec<usize>> = BTreeMap::new();
    for agent in 0..agents {
        let served = (0..classes.len()).filter(|class| classes[*class].agents.binary_search(&agent).is_ok());
        members.entry(served.collect()).or_default().push(agent);
    }
    members.remove(&Vec::new());
    let mut groups = BTreeMap::new();
    for (served, members) in members {
        let base = name(&served, classes, demand);
        let (mut name, mut number) = (base.clone(), 1);
        while groups.contains_key(&name) {
            number += 1;
            name = format!("{base} {number}");
        }
        groups.insert(
            name.clone(),
            Group {
                name,
                members,
                classes: served,
            },
        );
    }
    groups.into_values().collect()
}

/// Returns a name such as `billing + support (japanese, voice)`. Parentheses hold the skills that only some of a queue's
/// conversations need, and the group's channels unless it takes all of them.
fn name(served: &[usize], classes: &[Class], demand: &Demand) -> String {
    let queue_of = |class: &Class| demand.series[class.series].queue.as_str();
    let own = || served.iter().map(|class| &classes[*class]);
    let describe = |queue: &str| {
        let own = || own().filter(|class| queue_of(class) == queue);
        let all = || classes.iter().filter(|class| queue_of(class) == queue);
        let is_special = |skill: &&str| all().any(|class| !skills(class).contains(skill));
        let mut details: BTreeSet<_> = own().flat_map(skills).filter(is_special).collect();
        let channels: BTreeSet<_> = own().map(|class| class.channel.0.as_str()).collect();
        if all().any(|class| !channels.contains(class.channel.0.as_str())) {
            details.extend(channels);
        }
        match details.is_empty() {
            true => queue.to_owned(),
            false => format!("{queue} ({})", Vec::from_iter(details).join(", ")),
        }
    };
    let queues: BTreeSet<_> = own().map(queue_of).collect();
    queues.into_iter().map(describe).collect::<Vec<_>>().join(" + ")
}

fn skills(class: &Class) -> Vec<&str> {
    let required = class.variants.iter().flat_map(|(_, variant)| &variant.required);
    required.map(|need| need.skill.0.as_str()).collect()
}

/// Returns the links of each class.
pub(super) fn links(agents: &[AgentSettings], classes: &[Class], groups: &[Group]) -> Vec<Vec<Link>> {
    let mut links = vec![Vec::new(); classes.len()];
    for (index, group) in groups.iter().enumerate() {
        let capacities = || group.members.iter().map(|member| &agents[*member].capacity);
        for &class in &group.classes {
            let channel = &classes[class].channel;
            links[class].push(Link {
                group: index,
                slots: capacities().map(|capacity| slots(capacity, channel)).sum::<f64>() / group.members.len() as f64,
                interruptible: capacities()
                    .filter_map(|capacity| capacity.of(channel))
                    .all(|limits| limits.interruptible),
            });
        }
    }
    links
}

/// Returns the number of conversations on `channel` that an otherwise idle agent can hold.
pub(super) fn slots(capacity: &Capacity, channel: &Channel) -> f64 {
    let only_channel = Capacity {
        channels: capacity
            .of(channel)
            .map(|limits| (channel.clone(), limits.clone()))
            .into_iter()
            .collect(),
        other_channels: false,
        ..*capacity
    };
    only_channel.slots().into()
}
