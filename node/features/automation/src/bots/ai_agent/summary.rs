//! The internal notes of an AI agent. Their facts come from the trace, so they need no model.

use std::collections::BTreeSet;

use super::trace::{AiAction, AiCallStatus, AiHandoff, AiStep, AiTrace, clip};

const QUESTIONS_MAX: usize = 5;
const NOTE_MAX_BYTES: usize = 16_000;

/// Returns one line about an action.
pub(super) fn action_line(action: &AiAction) -> String {
    let status = match action.call.status {
        AiCallStatus::Pending => "awaits approval",
        AiCallStatus::Running | AiCallStatus::Unknown => "outcome unknown; check the other system before repeating it",
        other => other.as_str(),
    };
    let arguments = Vec::from_iter(
        action
            .call
            .arguments
            .iter()
            .map(|(name, value)| format!("{name}: {value}")),
    );
    format!("Action {}({}): {status}", action.call.tool, arguments.join(", "))
}

/// Returns the note for the person who takes over.
///
/// The redaction of a message recognizes the lines that may repeat it by their labels, which
/// `channels::inbound::redaction` lists.
pub(super) fn handoff_note(handoff: &AiHandoff, trace: &AiTrace) -> String {
    // Each item stays on one line, so that text from a model or a customer cannot pass for another item.
    let line = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    let mut lines = vec![format!("Handed off by the AI agent: {}.", line(&handoff.detail))];
    let questions = Vec::from_iter(
        trace
            .sent_turns()
            .map(|turn| &turn.question)
            .filter(|text| !text.is_empty()),
    );
    lines.extend(
        handoff
            .summary
            .iter()
            .map(|summary| format!("AI summary: {}", line(summary))),
    );
    // A weak model's summary can omit the request.
    let count = if handoff.summary.is_some() { 1 } else { QUESTIONS_MAX };
    let latest = &questions[questions.len().saturating_sub(count)..];
    lines.extend(
        latest
            .iter()
            .map(|text| format!("The customer wrote: {}", clip(&line(text), 300))),
    );
    let articles: BTreeSet<_> = trace
        .sent_turns()
        .flat_map(|turn| &turn.citations)
        .map(|one| one.title.as_str())
        .collect();
    let lookups = trace
        .turns
        .iter()
        .flat_map(|turn| &turn.steps)
        .filter_map(|step| match step {
            AiStep::Tool { call } if call.status == AiCallStatus::Succeeded => Some(call.tool.as_str()),
            _ => None,
        });
    for (label, names) in [("Answered from", articles), ("Tools used", lookups.collect())] {
        if !names.is_empty() {
            lines.push(format!("{label}: {}", Vec::from_iter(names).join(", ")));
        }
    }
    lines.extend(
        trace
            .actions
            .iter()
            .filter(|one| one.call.status != AiCallStatus::Expired)
            .map(action_line),
    );
    clip(&lines.join("\n"), NOTE_MAX_BYTES)
}
