//! `kaiwa report`: prints historical or live KPIs.

use clap::{Args, ValueEnum};
use reqwest::Method;

use super::admin::{Admin, AdminArgs, read};
use super::replay::moment;
use super::status::table;
use super::tenant::named;
use super::{CliError, block_on, print_json, print_line};
use reports::kpis::model::{LiveBody, Report, ReportRow};
use reports::kpis::to_csv;
use runtime::clock;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// A table of the most commonly used KPIs
    Table,
    /// All KPIs as CSV (RFC 4180)
    Csv,
    /// All KPIs as the JSON response of the API
    Json,
}

#[derive(Debug, Args)]
pub(super) struct ReportArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    /// Start of the period, as an RFC 3339 timestamp (`2026-11-20T09:00:00Z`) or a duration before now (`24h`). It is
    /// rounded down to a multiple of 15 minutes
    #[arg(long, value_name = "WHEN", default_value = "24h")]
    from: String,
    /// End of the period, in the same format as `--from`. `0s` means now
    #[arg(long, value_name = "WHEN", default_value = "0s")]
    to: String,
    /// Comma-separated dimensions to group rows by: `interval`, `queue`, `agent`, `channel`, `team` or `tag`
    #[arg(long, value_name = "WORDS", default_value = "queue")]
    by: String,
    /// Group rows by this unit of local time. Weeks start on Monday
    #[arg(long, value_name = "UNIT", value_parser = ["hour", "day", "week", "month"])]
    interval: Option<String>,
    /// IANA time zone of the intervals, such as `Asia/Tokyo`. The default is UTC
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Report only this team's members or, when grouping by queue or tag, its queues
    #[arg(long, value_name = "NAME")]
    team: Option<String>,
    /// Report only the conversations with this tag
    #[arg(long, value_name = "NAME")]
    tag: Option<String>,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    format: Format,
    /// Report the current 15-minute interval and the previous four, along with waiting conversations and agent presence
    #[arg(long, conflicts_with_all = ["from", "to", "by", "interval", "time_zone", "team", "tag"])]
    live: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: &ReportArgs) -> Result<(), CliError> {
    block_on(show(args))?
}

async fn show(args: &ReportArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let tenant = named(&admin, &args.tenant).await?;
    let base = format!("/v1/admin/tenants/{}/reports", tenant.id);
    if args.live {
        let answer = admin.call(Method::GET, &format!("{base}/live"), None).await?;
        if matches!(args.format, Format::Json) {
            return print_json(&answer);
        }
        let live: LiveBody = read(answer)?;
        let rows: Vec<ReportRow> = live.queues.iter().map(|queue| queue.row.clone()).collect();
        print(&rows, args.format)?;
        if matches!(args.format, Format::Table) {
            print_line(&waiting(&live));
        }
        return Ok(());
    }
    let now_ms = clock::now_ms();
    let (from_ms, until_ms) = (moment(&args.from, now_ms)?, moment(&args.to, now_ms)?);
    let by: String = args
        .by
        .chars()
        .filter(|c| c.is_ascii_alphabetic() || *c == ',')
        .collect();
    if by.len() != args.by.len() {
        return Err(CliError::Usage(format!(
            "invalid --by value `{}`: expected a comma-separated list such as queue,channel",
            args.by
        )));
    }
    let mut path = format!("{base}?from_ms={from_ms}&until_ms={until_ms}&by={by}");
    let options = [
        ("interval", &args.interval),
        ("time_zone", &args.time_zone),
        ("team", &args.team),
        ("tag", &args.tag),
    ];
    for (name, value) in options {
        if let Some(value) = value {
            let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
            path.push_str(&format!("&{name}={value}"));
        }
    }
    let answer = admin.call(Method::GET, &path, None).await?;
    if matches!(args.format, Format::Json) {
        return print_json(&answer);
    }
    let report: Report = read(answer)?;
    print(&report.rows, args.format)
}

fn print(rows: &[ReportRow], format: Format) -> Result<(), CliError> {
    match format {
        Format::Csv => {
            let text = to_csv(rows).map_err(anyhow::Error::from)?;
            print_line(String::from_utf8_lossy(&text).trim_end());
        }
        Format::Table | Format::Json => print_line(&render(rows)),
    }
    Ok(())
}

const HEADERS: [&str; 16] = [
    "INTERVAL",
    "GROUP",
    "CHANNEL",
    "OFFERED",
    "ANSWERED",
    "ABANDONED",
    "SERVICE LEVEL",
    "ANSWERED ONLY",
    "NEGATIVE",
    "POSITIVE",
    "ASA",
    "P90 WAIT",
    "AHT",
    "OCCUPANCY",
    "FCR",
    "CSAT",
];

/// Formats the most commonly used KPIs as a table. A KPI without data is shown as a dash.
pub(super) fn render(rows: &[ReportRow]) -> String {
    if rows.is_empty() {
        return "no activity in this period".to_owned();
    }
    let lines: Vec<Vec<String>> = rows.iter().map(line).collect();
    table(&HEADERS, &lines).trim_end().to_owned()
}

fn line(row: &ReportRow) -> Vec<String> {
    let percent = |share: Option<f64>| share.map_or_else(|| "–".to_owned(), |share| format!("{:.1} %", share * 100.0));
    let seconds = |ms: Option<u64>| ms.map_or_else(|| "–".to_owned(), |ms| format!("{:.1} s", ms as f64 / 1_000.0));
    let subject = row
        .name
        .clone()
        .or_else(|| row.queue.clone())
        .or_else(|| row.agent.clone());
    let group: Vec<String> = [row.team.clone(), row.tag.clone(), subject]
        .into_iter()
        .flatten()
        .collect();
    vec![
        row.interval_start.clone().unwrap_or_else(|| "all".to_owned()),
        if group.is_empty() {
            "all".to_owned()
        } else {
            group.join(" / ")
        },
        row.channel.clone().unwrap_or_else(|| "all".to_owned()),
        row.offered.to_string(),
        row.answered.to_string(),
        row.abandoned.to_string(),
        percent(row.service_level),
        percent(row.service_level_answered),
        percent(row.service_level_abandon_negative),
        percent(row.service_level_abandon_positive),
        seconds(row.average_speed_of_answer_ms),
        seconds(row.wait_p90_ms),
        seconds(row.average_handling_time_ms),
        percent(row.occupancy),
        percent(row.first_contact_resolution),
        percent(row.satisfaction),
    ]
}

fn waiting(live: &LiveBody) -> String {
    let share = |share: Option<f64>| share.map_or_else(|| "–".to_owned(), |share| format!("{share:.3}"));
    let mut rows = Vec::new();
    for queue in &live.queues {
        let name = queue.row.name.clone().unwrap_or_default();
        for class in &queue.waiting {
            rows.push(vec![
                name.clone(),
                class.priority.to_string(),
                class.waiting.to_string(),
                format!("{:.1} s", class.longest_wait_ms as f64 / 1_000.0),
                share(queue.occupancy_jain),
            ]);
        }
    }
    let agents = &live.agents;
    let mut text = format!(
        "\nagents: {} available, {} away, {} draining, {} disconnected, {} offline; occupancy fairness {}",
        agents.available,
        agents.away,
        agents.draining,
        agents.disconnected,
        agents.offline,
        share(live.occupancy_jain)
    );
    if !rows.is_empty() {
        let heads = ["QUEUE", "PRIORITY", "WAITING", "LONGEST WAIT", "FAIRNESS"];
        text.push_str(&format!("\n\n{}", table(&heads, &rows).trim_end()));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_values_and_dashes_for_missing_data() {
        let row = ReportRow {
            name: Some("support".to_owned()),
            interval_start: Some("1970-01-01T09:15:00+09:00".to_owned()),
            offered: 100,
            answered: 90,
            service_level: Some(0.7778),
            average_speed_of_answer_ms: Some(12_340),
            ..ReportRow::default()
        };
        let text = render(&[row]);
        let line = text.lines().nth(1).expect("a line");
        for part in ["1970-01-01T09:15:00+09:00", "support", "100", "77.8 %", "12.3 s", "–"] {
            assert!(line.contains(part), "{part}: {line}");
        }
        assert_eq!(render(&[]), "no activity in this period");
    }
}
