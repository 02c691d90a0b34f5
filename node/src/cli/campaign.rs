//! `kaiwa campaign`: sends an outbound campaign to the recipients in a CSV file, respecting their quiet hours and agent
//! capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use reqwest::Method;
use routing::conversation::channels::provider_id;
use serde_json::{Map, Value, json};

use super::admin::{Admin, AdminArgs, ApiError};
use super::tenant::{escaped, named};
use super::{CliError, block_on, print_line};

/// How long to wait before retrying recipients who were skipped because of their quiet hours (local times when they
/// must not be contacted).
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long the node may stay unreachable before the campaign stops.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(super) struct CampaignArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(value_name = "TENANT")]
    tenant: String,
    /// Name of the tenant's `campaign` resource
    #[arg(value_name = "NAME")]
    campaign: String,
    /// CSV file of recipients, with an `address` column, an optional `time_zone` column, and a column for each variable
    /// in the message template
    #[arg(value_name = "FILE")]
    list: PathBuf,
    #[command(flatten)]
    admin: AdminArgs,
}

/// A file that records which recipients were sent the message, so that an interrupted campaign can resume.
///
/// Recipients are identified by a hash of their CSV row instead of its position, so rows can be added or reordered
/// between runs.
struct Journal {
    path: PathBuf,
    /// The journal's creation time, in Unix milliseconds. It is part of each idempotency key, so messages sent with a
    /// new journal are not discarded as duplicates of an earlier run.
    run: u64,
    done: BTreeSet<u64>,
    file: File,
}

impl Journal {
    fn of(list: &Path) -> std::io::Result<Self> {
        let path = PathBuf::from(format!("{}.done", list.display()));
        let mut file = OpenOptions::new().read(true).append(true).create(true).open(&path)?;
        let mut lines = BufReader::new(&file)
            .lines()
            .collect::<Result<Vec<_>, _>>()?
            .into_iter();
        let run = match lines.next().and_then(|line| line.parse().ok()) {
            Some(run) => run,
            None => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let run = now.as_millis() as u64;
                writeln!(file, "{run}")?;
                run
            }
        };
        let person = |line: String| u64::from_str_radix(line.split('\t').next()?, 16).ok();
        let done = lines.filter_map(person).collect();
        Ok(Self { path, run, done, file })
    }

    fn note(&mut self, person: u64, outcome: &str) -> std::io::Result<()> {
        self.done.insert(person);
        writeln!(self.file, "{person:016x}\t{outcome}")?;
        self.file.sync_data()
    }
}

pub(super) fn run(args: &CampaignArgs) -> Result<(), CliError> {
    block_on(send(args))?
}

fn wrong(path: &Path, why: impl std::fmt::Display) -> CliError {
    CliError::Usage(format!("{}: {why}", path.display()))
}

/// Reads the recipients from a CSV file. Returns the line number and the JSON request body of each row.
fn read(path: &Path) -> Result<Vec<(usize, Value)>, CliError> {
    let mut table = csv::Reader::from_path(path).map_err(|error| wrong(path, error))?;
    let names = table.headers().map_err(|error| wrong(path, error))?.clone();
    if !names.iter().any(|name| name == "address") {
        return Err(wrong(path, "the CSV header row has no `address` column"));
    }
    let rows = table.records().zip(2..).map(|(row, line)| {
        let row = row.map_err(|error| wrong(path, error))?;
        let mut values: Map<String, Value> = names
            .iter()
            .zip(row.iter())
            .map(|(name, value)| (name.to_owned(), json!(value)))
            .collect();
        let address = values.remove("address");
        let zone = values.remove("time_zone").filter(|zone| *zone != json!(""));
        let mut recipient = json!({ "address": address, "values": values });
        if let Some(zone) = zone {
            recipient["time_zone"] = zone;
        }
        Ok((line, recipient))
    });
    rows.collect()
}

/// The result of trying to send the campaign message to one recipient.
enum Outcome {
    /// The message was accepted (`sent`), or may have been accepted before the connection failed (`perhaps_sent`).
    Sent(&'static str),
    /// The message was rejected for a reason specific to this recipient, such as missing consent.
    Refused(ApiError),
    /// The recipient is in quiet hours, so the message must be retried later.
    Asleep,
}

async fn send(args: &CampaignArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let tenant = named(&admin, &args.tenant).await?.id;
    let rows = read(&args.list)?;
    let mut journal = Journal::of(&args.list).map_err(|error| wrong(&args.list, error))?;
    let path = format!(
        "/v1/admin/tenants/{tenant}/campaigns/{}/messages",
        escaped(&args.campaign)
    );
    let salt = format!("{} {}", args.campaign, journal.run);
    let all = rows.len();
    let mut left: BTreeMap<usize, (u64, Value)> = BTreeMap::new();
    let mut people = journal.done.clone();
    for (line, recipient) in rows {
        let person = provider_id(&salt, &recipient.to_string());
        if people.insert(person) {
            left.insert(line, (person, recipient));
        }
    }
    if left.len() < all {
        let (had, path) = (all - left.len(), journal.path.display());
        print_line(&format!(
            "skipping {had} of {all} recipients (already sent or duplicate); to start over, delete {path}"
        ));
    }
    let mut outcomes: BTreeMap<String, usize> = BTreeMap::new();
    let mut reported_at = Instant::now();
    while !left.is_empty() {
        let mut later = BTreeMap::new();
        for (line, (person, recipient)) in left {
            match to_one(&admin, &path, person, &recipient).await? {
                Outcome::Sent(how) => {
                    let noted = journal.note(person, how);
                    noted.map_err(|error| wrong(&args.list, error))?;
                    *outcomes.entry(how.to_owned()).or_default() += 1;
                }
                // Not recorded in the journal, so that the next run retries the recipient.
                Outcome::Refused(refused) => {
                    if refused.code() != "no_consent" {
                        print_line(&format!("line {line}: {refused}"));
                    }
                    *outcomes.entry(refused.code().to_owned()).or_default() += 1;
                }
                Outcome::Asleep => _ = later.insert(line, (person, recipient)),
            }
            if reported_at.elapsed() > Duration::from_secs(10) {
                reported_at = Instant::now();
                print_line(&summary(&outcomes, later.len()));
            }
        }
        left = later;
        if !left.is_empty() {
            print_line(&summary(&outcomes, left.len()));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    print_line(&summary(&outcomes, 0));
    Ok(())
}

/// Sends the campaign message to one recipient, retrying while the node is unreachable or responds with `Retry-After`.
///
/// # Errors
/// Fails on errors that would affect every other recipient too, such as an invalid admin key or a node that stays
/// unreachable.
async fn to_one(admin: &Admin, path: &str, person: u64, recipient: &Value) -> Result<Outcome, CliError> {
    // The idempotency key is the same for every attempt, so the message is sent only once.
    let key = format!("{person}-1");
    let (mut away, mut may_have_left) = (Instant::now(), false);
    loop {
        let refused = match admin.call_as(Method::POST, path, Some(recipient), Some(&key)).await {
            Ok(_) => return Ok(Outcome::Sent("sent")),
            Err(CliError::Refused(refused)) => refused,
            // The node may restart, or another node may take over its address.
            Err(CliError::Unreachable { .. }) if away.elapsed() < UNAVAILABLE_MAX => {
                may_have_left = true;
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
            Err(other) => return Err(other),
        };
        away = Instant::now();
        match (refused.code(), refused.retry_after()) {
            // The idempotency key may expire before the quiet hours end, so a retry could send a duplicate.
            ("outside_hours", _) if may_have_left => return Ok(Outcome::Sent("perhaps_sent")),
            ("outside_hours", _) => return Ok(Outcome::Asleep),
            (_, Some(after)) => tokio::time::sleep(after).await,
            ("no_consent" | "invalid_value" | "too_large", None) => return Ok(Outcome::Refused(refused)),
            _ => return Err(CliError::Refused(refused)),
        }
    }
}

fn summary(outcomes: &BTreeMap<String, usize>, sleeping: usize) -> String {
    let mut parts: Vec<_> = outcomes
        .iter()
        .map(|(outcome, count)| format!("{count} {outcome}"))
        .collect();
    if sleeping > 0 {
        parts.push(format!("{sleeping} waiting for quiet hours to end"));
    }
    if parts.is_empty() {
        "no messages left to send".to_owned()
    } else {
        parts.join(", ")
    }
}
