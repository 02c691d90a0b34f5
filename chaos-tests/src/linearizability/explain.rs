//! Renders the result of a linearizability check as plain text.

use std::fmt::Write as _;

use super::{Model, Moment, OperationOf, Verdict};

/// The maximum number of operations to show from the end of the linearization.
const LAST: usize = 25;
/// The maximum number of rejected operations to list in the report of a linearizability violation.
const STUCK: usize = 40;

pub(super) fn text<M: Model>(verdict: &Verdict, model: &M, operations: &[OperationOf<M>]) -> String {
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _ = write_all(&mut text, verdict, model, operations);
    text
}

fn write_all<M: Model>(
    text: &mut String,
    verdict: &Verdict,
    model: &M,
    operations: &[OperationOf<M>],
) -> std::fmt::Result {
    let (all, order) = (operations.len(), verdict.order());
    match verdict {
        Verdict::Linearizable { steps, .. } => writeln!(text, "linearizable: {all} operations, {steps} steps")?,
        Verdict::Unknown { steps, .. } => {
            writeln!(
                text,
                "undecided: the search over {all} operations exhausted its budget of {steps} steps"
            )?;
        }
        Verdict::Violation(violation) => writeln!(
            text,
            "not linearizable: of {all} operations, at most {} can be ordered ({} steps)",
            order.len(),
            violation.steps
        )?,
    }
    if order.len() > LAST {
        writeln!(text, "  … {} earlier operations", order.len() - LAST)?;
    }
    let shown = order.iter().enumerate().skip(order.len().saturating_sub(LAST));
    for (place, &at) in shown {
        writeln!(text, "  {:>5}. {}", place + 1, line(model, &operations[at]))?;
    }
    let Verdict::Violation(violation) = verdict else {
        return Ok(());
    };
    writeln!(text, "resulting state: {}", violation.state)?;
    writeln!(text, "none of these operations can come next:")?;
    for stuck in violation.stuck.iter().take(STUCK) {
        writeln!(text, "       ✗ {}", line(model, &operations[stuck.operation]))?;
        writeln!(text, "         {}", stuck.why)?;
    }
    if violation.stuck.len() > STUCK {
        writeln!(text, "       … and {} more", violation.stuck.len() - STUCK)?;
    }
    writeln!(text, "completed operations that were called later: {}", violation.later)
}

fn line<M: Model>(model: &M, operation: &OperationOf<M>) -> String {
    let returned = match operation.ends() {
        Some(returned) => Moment(returned).to_string(),
        None => "…".to_owned(),
    };
    format!(
        "{} – {returned}  {}: {}",
        Moment(operation.call),
        operation.client,
        model.describe_operation(&operation.input, &operation.outcome)
    )
}
