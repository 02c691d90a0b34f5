//! Generates tenant files from a scenario.

use std::fmt::Write;

use super::{AgentPlan, Scenario};

/// Returns the name of the agent at zero-based index `number` in a group, such as `desk-00007`.
pub(crate) fn agent_name(agents: &AgentPlan, number: usize) -> String {
    format!("{}-{number:05}", agents.name)
}

/// The conversation attribute that holds the customer group's name. Routing rules use it to select the queue.
pub(crate) const KIND: &str = "bench_kind";

/// Generates the TOML tenant file for a tenant called `name`, from the tenant definition at index `tenant`. `kid` and
/// `secret` define its HS256 token signing key.
pub(crate) fn tenant_file(scenario: &Scenario, tenant: usize, name: &str, kid: &str, secret: &str) -> String {
    let mut file =
        format!("[tenant]\nname = {name:?}\n\n[[key]]\nkid = {kid:?}\nalgorithm = \"HS256\"\nsecret = {secret:?}\n");
    for skill in scenario.skills.iter().filter(|skill| skill.tenant == tenant) {
        let _ = write!(file, "\n[[skill]]\nname = {:?}\n", skill.name);
    }
    for (at, queue) in scenario
        .queues
        .iter()
        .enumerate()
        .filter(|(_, queue)| queue.tenant == tenant)
    {
        let _ = write!(
            file,
            // Disable reopening. A late message would otherwise reopen a conversation that is no longer simulated.
            "\n[[queue]]\nname = {:?}\nauto_accept = {}\nreopen_window = \"0s\"\n",
            queue.name, queue.auto_accept
        );
        let further = [
            ("order", &queue.order),
            ("assignment_method", &queue.assignment_method),
            ("offer_timeout", &queue.offer_timeout),
        ];
        for (key, value) in further.iter().filter_map(|(key, value)| Some((key, value.as_ref()?))) {
            let _ = writeln!(file, "{key} = {value:?}");
        }
        if scenario
            .agents
            .iter()
            .any(|agents| agents.wrap_up.is_some() && agents.queues.contains(&at))
        {
            file.push_str("wrap_up = { manual_longest = \"10m\" }\n");
        }
    }
    for agents in scenario.agents.iter().filter(|agents| agents.tenant == tenant) {
        let queues: Vec<&str> = agents
            .queues
            .iter()
            .map(|queue| scenario.queues[*queue].name.as_str())
            .collect();
        for number in 0..agents.count {
            let _ = write!(
                file,
                "\n[[agent]]\nname = {:?}\nrole = {:?}\nqueues = {queues:?}\nskills = {{ {} }}\n\
                 channels = {{ web_chat = {{ concurrent_max = {} }} }}\n",
                agent_name(agents, number),
                if agents.supervisor { "supervisor" } else { "agent" },
                levels(&agents.skills),
                agents.concurrency,
            );
        }
    }
    let mut fallback = None;
    for customers in scenario.customers.iter().filter(|customers| customers.tenant == tenant) {
        let queue = &scenario.queues[customers.queue].name;
        let _ = write!(
            file,
            "\n[[rule]]\nname = {:?}\nwhen = \"attributes.{KIND} == '{}'\"\nqueues = [{queue:?}]\nrequired = {{ {} }}\n",
            customers.name,
            customers.name,
            levels(&customers.skills),
        );
        fallback.get_or_insert(queue);
    }
    let any = scenario
        .queues
        .iter()
        .find(|queue| queue.tenant == tenant)
        .map(|queue| &queue.name);
    if let Some(queue) = fallback.or(any) {
        let _ = write!(file, "\n[fallback]\nqueues = [{queue:?}]\n");
    }
    file
}

fn levels(skills: &[(String, u64)]) -> String {
    let levels: Vec<String> = skills
        .iter()
        .map(|(name, level)| format!("{name:?} = {level}"))
        .collect();
    levels.join(", ")
}
