//! The script commands for routing policies.
//!
//! - `draft COMMAND …` applies `queue`, `remove_queue`, `skill`, `remove_skill`, `rules`, `routing`, `calendar` or
//!   `remove_calendar` to a draft, which starts as a copy of the active policy. `draft of=N` starts from version N.
//! - `activate [expected=N] [by=admin@root] [note=…]` activates the draft.
//! - `extend_days 24h/48h` appends start times of the tenant's days.
//! - `show policies` lists the stored versions, and `show policy VERSION` summarizes one.

use routing::command::{Command, Principal};
use routing::settings::{Calendar, Policy, PolicyVersion};
use routing::state::Tenant;

use super::parse::{self, Arguments, Fallible, Names};
use super::{sla, trace};

/// Applies a configuration command to a draft policy.
fn change(policy: &mut Policy, command: Command) -> Fallible<()> {
    match command {
        Command::PutQueue { queue, settings } => _ = policy.queues.insert(queue, settings),
        Command::RemoveQueue { queue } => _ = policy.queues.remove(&queue),
        Command::PutSkill { skill, description } => _ = policy.skills.insert(skill, description),
        Command::RemoveSkill { skill } => _ = policy.skills.remove(&skill),
        Command::PutRules { rules, fallback } => (policy.rules, policy.fallback) = (rules, fallback),
        Command::PutRouting { settings } => policy.routing = settings,
        Command::PutCalendar { calendar, given } => _ = policy.calendars.insert(calendar, given),
        Command::RemoveCalendar { calendar } => _ = policy.calendars.remove(&calendar),
        other => return Err(format!("this command cannot be applied to a draft: {other:?}").into()),
    }
    Ok(())
}

/// Runs the `draft` script command, which edits the draft routing policy or, with `of=N`, resets it to version N.
pub(super) fn draft(
    drafted: &mut Option<Policy>,
    tenant: Option<&Tenant>,
    names: &mut Names,
    args: &mut Arguments<'_>,
) -> Fallible<()> {
    if let Some(version) = args.key("of") {
        let whole = tenant.and_then(|tenant| tenant.policy_of(version.parse().ok()?));
        *drafted = Some(whole.ok_or("no such version")?);
        return Ok(());
    }
    let now = || tenant.map(Tenant::policy).unwrap_or_default();
    let name = args.next("command")?;
    if name == "sla" {
        return sla::put(drafted.get_or_insert_with(now), names, args);
    }
    let command = parse::command(names, name, args)?.ok_or("unknown command")?;
    change(drafted.get_or_insert_with(now), command)
}

/// Parses an `activate` line into the command that activates the draft.
pub(super) fn activate(drafted: Option<Policy>, names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let by = args.key("by").unwrap_or("admin@root");
    Ok(Command::ActivatePolicy {
        policy: Box::new(drafted.ok_or("nothing is drafted")?),
        expected: args.key("expected").map(str::parse).transpose()?,
        by: parse::principal(names, by),
        note: args.key("note").unwrap_or_default().to_owned(),
    })
}

/// Formats one stored policy version as a line of the `show policies` output.
pub(super) fn version(names: &Names, version: &PolicyVersion) -> String {
    let by = match &version.by {
        None => "unknown".to_owned(),
        Some(Principal::Agent(agent)) => names.a(*agent).to_owned(),
        Some(Principal::Admin(name)) => format!("admin {name}"),
        Some(Principal::Customer(customer)) => format!("customer {}", customer.0),
    };
    let changed = version.changed();
    let mut parts: Vec<String> = changed
        .skills
        .iter()
        .map(|skill| format!("skill {}", skill.0))
        .collect();
    parts.extend(changed.queues.iter().map(|queue| format!("queue {}", names.q(*queue))));
    parts.extend(
        changed
            .calendars
            .iter()
            .map(|calendar| format!("calendar {}", names.k(*calendar))),
    );
    parts.extend(changed.rules.then(|| "rules".to_owned()));
    parts.extend(changed.slas.then(|| "slas".to_owned()));
    parts.extend(changed.routing.then(|| "routing".to_owned()));
    format!(
        "{} since index {} at {} by {by} {:?}: {}",
        version.version,
        version.index,
        trace::time(version.at_ms),
        version.note,
        parts.join(", ")
    )
}

/// Formats the summary that `show policy VERSION` prints.
pub(super) fn whole(names: &Names, policy: &Policy) -> String {
    let mut lines = vec![format!(
        "skills={:?} rules={:?} routing={:?}",
        policy.skills.keys().map(|skill| &*skill.0).collect::<Vec<_>>(),
        policy.rules.iter().map(|rule| &*rule.name).collect::<Vec<_>>(),
        policy.routing.cross_queue
    )];
    lines.extend(policy.queues.iter().map(|(id, queue)| {
        let (offer, target) = (trace::time(queue.offer_timeout_ms), trace::time(queue.sla_threshold_ms));
        format!(
            "queue {} named {} offer={offer} target={target}",
            names.q(*id),
            queue.name
        )
    }));
    lines.extend(policy.calendars.iter().map(|(id, calendar)| {
        let Calendar { settings, hours, .. } = calendar;
        format!(
            "calendar {} in {} with {} hours",
            names.k(*id),
            settings.time_zone,
            hours.len()
        )
    }));
    lines.join("\n")
}
