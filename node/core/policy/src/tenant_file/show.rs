//! Formats a short, human-readable summary of a tenant file.

use std::fmt;

use super::TenantFile;

/// Formats a count with a noun that has a regular plural, such as `1 queue` or `2 queues`.
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl fmt::Display for TenantFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "tenant {}", self.name)?;
        writeln!(f, "  skills  {}", self.skills.len())?;
        for queue in &self.queues {
            let agents = self.agents.iter().filter(|agent| {
                agent
                    .queues
                    .keys()
                    .any(|id| self.queues.get(id.0 as usize - 1).is_some_and(|q| q.name == queue.name))
            });
            writeln!(f, "  queue   {:<20} {}", queue.name, counted(agents.count(), "agent"))?;
        }
        for agent in &self.agents {
            let role = &agent.role;
            writeln!(
                f,
                "  {role:<10} {:<20} {}, {}",
                agent.name,
                counted(agent.queues.len(), "queue"),
                counted(agent.skills.len(), "skill")
            )?;
        }
        for calendar in &self.calendars {
            writeln!(
                f,
                "  calendar {:<19} {}, {}",
                calendar.name,
                calendar.time_zone,
                counted(calendar.exceptions.len(), "exception")
            )?;
        }
        for rule in &self.rules {
            let and = if rule.conditions.is_empty() || rule.when.is_empty() {
                ""
            } else {
                " and "
            };
            writeln!(f, "  rule    {:<20} {}{and}{}", rule.name, rule.conditions, rule.when)?;
        }
        for sla in &self.slas {
            writeln!(f, "  sla     {}", sla.name)?;
        }
        for written in &self.resources {
            writeln!(f, "  {:<7} {}", written.resource.kind, written.resource.name)?;
        }
        writeln!(
            f,
            "  keys    {}",
            self.keys
                .iter()
                .map(|key| key.kid.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        )
    }
}
