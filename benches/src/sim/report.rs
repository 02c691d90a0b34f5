//! Compares simulated and exact values, and formats the verdicts as Markdown or JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::case::{Row, Run};

/// The accepted probability that a report fails by chance although the routing engine is correct. It is divided evenly
/// among the report's comparisons (Bonferroni correction).
pub(super) const FALSE_ALARM: f64 = 0.01;
/// The precision required for a conclusive result. If the 95% margin of error exceeds this fraction of the exact value,
/// more arrivals are needed.
const TOO_WIDE: f64 = 0.1;

/// The result of comparing a simulated value with its exact value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The exact value lies within the confidence interval.
    Agrees,
    /// The exact value lies outside the confidence interval, so either the engine or the formula is wrong.
    Differs,
    /// The confidence interval is too wide to confirm agreement. More arrivals are needed.
    TooFew,
}

/// Compares one simulated value with its exact value. `rows` is the total number of comparisons in the report, and
/// widens the confidence interval accordingly (Bonferroni correction).
pub(super) fn verdict(row: &Row, rows: usize) -> Verdict {
    let difference = (row.simulated.mean - row.exact).abs();
    let allowed = row.simulated.half_width(FALSE_ALARM / rows.max(1) as f64);
    match () {
        () if difference.is_nan() || difference > allowed => Verdict::Differs,
        () if row.exact != 0.0 && row.simulated.half_width(0.05) > TOO_WIDE * row.exact.abs() => Verdict::TooFew,
        () => Verdict::Agrees,
    }
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Agrees => "agrees",
        Verdict::Differs => "DIFFERS",
        Verdict::TooFew => "too few arrivals",
    }
}

fn rows_in(runs: &[Run]) -> usize {
    runs.iter().map(|run| run.rows.len()).sum()
}

/// Returns whether every value agrees with theory and no run had a rejected command or an unexpected outcome.
pub(super) fn good(runs: &[Run]) -> bool {
    let rows = rows_in(runs);
    let agrees = |run: &Run| run.rows.iter().all(|row| verdict(row, rows) == Verdict::Agrees);
    runs.iter().all(|run| run.orderly && agrees(run))
}

/// Formats the results as a Markdown table.
pub(super) fn text(runs: &[Run]) -> String {
    let rows = rows_in(runs);
    let mut out =
        String::from("| | simulated | ± (95 %) | exact | difference | verdict |\n|---|---|---|---|---|---|\n");
    for run in runs {
        let rate = run.arrivals as f64 / run.took.as_secs_f64();
        let disorder = if run.orderly {
            ""
        } else {
            "; REJECTED COMMAND OR UNEXPECTED OUTCOME"
        };
        let _ = writeln!(
            out,
            "| **{}** | {} arrivals, {:.0}/s{disorder} | | | | |",
            run.title, run.arrivals, rate
        );
        for row in &run.rows {
            let _ = writeln!(out, "| {} |", cells(row, rows).join(" | "));
        }
    }
    let _ = writeln!(
        out,
        "\n{rows} values, each judged by a {:.3} % confidence interval, so that a correct engine fails at most 1 run in {:.0}.",
        100.0 * (1.0 - FALSE_ALARM / rows.max(1) as f64),
        1.0 / FALSE_ALARM
    );
    out
}

fn cells(row: &Row, rows: usize) -> [String; 6] {
    let (mean, half) = (row.simulated.mean, row.simulated.half_width(0.05));
    let difference = match row.exact {
        0.0 => format!("{:+.6}", mean),
        exact => format!("{:+.2} %", 100.0 * (mean / exact - 1.0)),
    };
    [
        row.name.clone(),
        format!("{mean:.6}"),
        format!("{half:.6}"),
        format!("{:.6}", row.exact),
        difference,
        word(verdict(row, rows)).to_owned(),
    ]
}

/// Formats the results as a JSON object.
pub(super) fn json(runs: &[Run]) -> Value {
    let rows = rows_in(runs);
    let row = |row: &Row| {
        json!({
            "quantity": row.name,
            "simulated": row.simulated.mean,
            "half_width_95": row.simulated.half_width(0.05),
            "half_width_verdict": row.simulated.half_width(FALSE_ALARM / rows.max(1) as f64),
            "exact": row.exact,
            "verdict": word(verdict(row, rows)).to_lowercase(),
        })
    };
    let run = |run: &Run| {
        json!({
            "case": run.title,
            "arrivals": run.arrivals,
            "seconds": run.took.as_secs_f64(),
            "orderly": run.orderly,
            "rows": run.rows.iter().map(row).collect::<Vec<_>>(),
        })
    };
    json!({
        "false_alarm": FALSE_ALARM,
        "good": good(runs),
        "cases": runs.iter().map(run).collect::<Vec<_>>(),
    })
}
