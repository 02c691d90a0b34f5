//! Keeps a command from leaving a reference to something that is gone.
//!
//! The service layer looks for all users before it proposes a deletion, and reports them. This check has the last word,
//! because a user may have been saved since.

use std::collections::BTreeSet;

use crate::rejection::Rejection;
use crate::settings::references::{self, TYPED_REFERENCES_SINCE};
use crate::settings::resources::Needed;
use crate::state::draft::Draft;

/// Checks that `needed` exists, including the draft's changes.
pub(crate) fn must_exist(d: &Draft<'_>, needed: &Needed) -> Result<(), Rejection> {
    match needed {
        Needed::Queue(id) => d.queue(*id).map(drop),
        Needed::Agent(id) => d.agent(*id).map(|_| ()),
        Needed::Calendar(id) => d.calendar(*id).map(drop),
        Needed::Skill(name) if d.skills().contains_key(name) => Ok(()),
        Needed::Skill(name) => Err(Rejection::UnknownSkill(name.0.clone())),
        Needed::Resource(id) if d.resource(id).is_some() => Ok(()),
        Needed::Sla(name) if d.slas().policies.iter().any(|sla| sla.name == *name) => Ok(()),
        Needed::Resource(_) | Needed::Sla(_) => Err(Rejection::UnknownResource(needed.to_string())),
    }
}

/// Returns the resources, queues, calendars and agents that the draft deletes.
fn deleted(d: &Draft<'_>) -> BTreeSet<Needed> {
    let mut gone = BTreeSet::new();
    for (id, _) in d.changes.resources.iter().filter(|(_, row)| row.is_none()) {
        gone.insert(Needed::Resource(id.clone()));
    }
    for (id, _) in d.changes.queues.iter().filter(|(_, row)| row.is_none()) {
        gone.insert(Needed::Queue(*id));
    }
    for (id, _) in d.changes.calendars.iter().filter(|(_, row)| row.is_none()) {
        gone.insert(Needed::Calendar(*id));
    }
    for (id, _) in d.changes.agents.iter().filter(|(_, row)| row.is_none()) {
        // An identity provider disables a person and then deletes them. No setting may hold that up.
        if d.stored().agents.get(id).is_some_and(|row| !row.disabled) {
            gone.insert(Needed::Agent(*id));
        }
    }
    gone
}

/// Rejects a command that deletes something that a resource, a shared view, an SLA policy or a routing rule names.
pub(crate) fn check_deletions(d: &Draft<'_>) -> Result<(), Rejection> {
    if d.version < TYPED_REFERENCES_SINCE {
        return Ok(());
    }
    let gone = deleted(d);
    if gone.is_empty() {
        return Ok(());
    }
    let check = |kind: &str, name: &str, named: &[Needed]| match named.iter().find(|one| gone.contains(*one)) {
        Some(needed) => Err(Rejection::InUse {
            what: needed.to_string(),
            by: format!("{kind} `{name}`"),
        }),
        None => Ok(()),
    };
    for (id, row) in d.resources() {
        check(&id.kind, &id.name, &row.needs)?;
    }
    for (_, view) in d.base().saved_views(None) {
        check("view", &view.name, &references::of_view(view))?;
    }
    for sla in d.slas().policies.iter() {
        check("sla", &sla.name, &references::of_sla(sla))?;
    }
    let routing = d.changes.rules.as_ref().unwrap_or(&d.stored().rules);
    for rule in &routing.rules {
        check("routing_rule", &rule.name, &references::of_rule(rule))?;
    }
    if let Some(fallback) = &routing.fallback {
        check("routing_rule", "fallback", &references::of_classification(fallback))?;
    }
    Ok(())
}
