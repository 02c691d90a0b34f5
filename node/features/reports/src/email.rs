//! The email of a scheduled report.

use channels::email::notification::{Notification, NotificationFile, escape};
use policy::resources::ReportSchedule;
use runtime::problem::Problem;

use crate::export;
use crate::labels::label;
use crate::model::{ReportSummary, ReportValue};

/// How much of the table the body shows. The attachment has all of it.
const ROWS_MAX: usize = 25;
const COLUMNS_MAX: usize = 4;

/// Rows of cells, starting with the headings.
type Table = Vec<Vec<String>>;

fn tables(summary: &ReportSummary, schedule: &ReportSchedule) -> Vec<Table> {
    let cell = |values: &[ReportValue], column: usize| {
        export::format_value(summary.metrics[column].unit, &values[column]).unwrap_or_else(|| "–".to_owned())
    };
    let mut totals = vec![Vec::from(
        ["email.metric", "email.current", "email.previous"].map(|key| label(schedule.language.tag(), key)),
    )];
    for (column, metric) in summary.metrics.iter().enumerate() {
        let mut line = vec![metric.label.clone(), cell(&summary.current.totals, column)];
        line.extend(summary.previous.as_ref().map(|previous| cell(&previous.totals, column)));
        totals.push(line);
    }
    let columns = summary.metrics.len().min(COLUMNS_MAX);
    let mut rows = vec![vec![summary.by_label.clone()]];
    rows[0].extend(summary.metrics[..columns].iter().map(|metric| metric.label.clone()));
    for row in summary.rows.iter().take(ROWS_MAX) {
        let mut line = vec![row.label.clone()];
        line.extend((0..columns).map(|column| cell(&row.values, column)));
        rows.push(line);
    }
    [totals, rows].into_iter().filter(|table| table.len() > 1).collect()
}

fn html_table(table: &Table) -> String {
    let mut html =
        String::from(r#"<table width="100%" style="border-collapse:collapse;margin:24px 0;font-size:14px">"#);
    for (index, row) in table.iter().enumerate() {
        let tag = if index == 0 { "th" } else { "td" };
        html += "<tr>";
        for (column, cell) in row.iter().enumerate() {
            let (align, cell) = (if column == 0 { "left" } else { "right" }, escape(cell));
            html += &format!(
                r#"<{tag} align="{align}" style="padding:8px;border-bottom:1px solid #e0e1e6">{cell}</{tag}>"#
            );
        }
        html += "</tr>\n";
    }
    html + "</table>"
}

pub(crate) fn compose(name: &str, schedule: &ReportSchedule, summary: &ReportSummary) -> Result<Notification, Problem> {
    let (from, to) = (&summary.current.from, &summary.current.to);
    let dates = if from == to {
        from.clone()
    } else {
        format!("{from} – {to}")
    };
    let subtitle = format!("{} · {dates} · {}", summary.title, summary.time_zone);
    let (tables, footer) = (
        tables(summary, schedule),
        label(schedule.language.tag(), "email.footer"),
    );
    let mut text = format!("{name}\n{subtitle}\n\n");
    for table in &tables {
        text.extend(table.iter().map(|row| row.join(" | ") + "\n"));
        text.push('\n');
    }
    let html = format!(
        r#"<!doctype html><html lang="{}"><body>
<div style="max-width:640px;margin:0 auto;padding:16px;font:14px/1.5 system-ui,sans-serif;color:#1c2024">
<h1 style="margin:0;font-size:20px">{}</h1><p style="margin:0;color:#60646c">{}</p>
{}<p style="font-size:12px;color:#60646c">{}</p></div></body></html>"#,
        schedule.language.tag(),
        escape(name),
        escape(&subtitle),
        tables.iter().map(html_table).collect::<String>(),
        escape(&footer),
    );
    Ok(Notification {
        id: None,
        to: schedule.recipients.clone(),
        subject: format!("{name}: {dates}"),
        text: text + &footer,
        html,
        file: Some(NotificationFile {
            name: export::file_name(schedule.report, summary),
            media_type: export::MEDIA_TYPE,
            content: export::rows(summary, schedule.language.tag())?,
        }),
    })
}
