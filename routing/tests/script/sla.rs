//! The script commands for SLAs.

use routing::conditions::{Condition, Conditions, Field, Operator};
use routing::event::ConversationView;
use routing::settings::{Policy, SlaPolicy};
use routing::sla::SlaMetric;

use super::parse::{Arguments, Fallible, Names, millis};

/// Runs `draft sla NAME [tag=vip] [first=1m] [next=1m] [resolution=1h] [calendar=office]`, which adds or replaces a policy.
pub(super) fn put(policy: &mut Policy, names: &mut Names, args: &mut Arguments<'_>) -> Fallible<()> {
    let mut sla = SlaPolicy::named(args.next("name")?);
    sla.conditions = Conditions::all(
        args.key("tag")
            .map(|tag| Condition::new(Field::Tag, Operator::Is, [tag])),
    );
    sla.first_response_ms = args.key("first").map(millis).transpose()?;
    sla.next_response_ms = args.key("next").map(millis).transpose()?;
    sla.resolution_ms = args.key("resolution").map(millis).transpose()?;
    sla.calendar = args.key("calendar").map(|name| names.calendar(name));
    match policy.slas.iter_mut().find(|other| other.name == sla.name) {
        Some(other) => *other = sla,
        None => policy.slas.push(sla),
    }
    Ok(())
}

/// Formats the output of `show sla CONVERSATION`: each clock's status and its deadline in seconds.
pub(super) fn describe(view: &ConversationView) -> String {
    let Some(sla) = &view.sla else {
        return "has no SLA".to_owned();
    };
    let clocks = SlaMetric::ALL.into_iter().filter_map(|metric| {
        let clock = sla.clock(metric);
        let due = clock.running_due_ms().map(|due_ms| format!("@{}", due_ms / 1_000));
        Some(format!(
            " {}={:?}{}",
            metric.as_str(),
            clock.status()?,
            due.unwrap_or_default()
        ))
    });
    format!("{}:{}", sla.policy, clocks.collect::<String>())
}
