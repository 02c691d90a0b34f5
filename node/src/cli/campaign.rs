//! `kaiwa campaign`: a list of customers, each of whom gets a message when it suits them and those who answer.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use reqwest::Method;
use routing::channels::provider_id;
use serde_json::{Map, Value, json};

use super::admin::{Admin, AdminArgs, ApiError};
use super::tenant::{escaped, named};
use super::{CliError, block_on, print_line};

/// Between two looks at whom it is not time for yet.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long nobody may answer.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(super) struct CampaignArgs {
    /// Its id, `ten_…`, or its name
    #[arg(value_name = "TENANT")]
    tenant: String,
    /// A resource of the kind `campaign`
    #[arg(value_name = "NAME")]
    campaign: String,
    /// A table (CSV) with a column `address`, `time_zone` if you know it, and one for each value of the text
    #[arg(value_name = "FILE")]
    list: PathBuf,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Who has had the message, beside the list: whoever begins again goes on there. It knows people by all that their line says, so that a list may change.
struct Journal {
    path: PathBuf,
    /// When the first run began: the cluster knows messages of this journal from those of another.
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

/// By the numbers of their lines.
fn read(path: &Path) -> Result<Vec<(usize, Value)>, CliError> {
    let mut table = csv::Reader::from_path(path).map_err(|error| wrong(path, error))?;
    let names = table.headers().map_err(|error| wrong(path, error))?.clone();
    if !names.iter().any(|name| name == "address") {
        return Err(wrong(path, "its first line names no column `address`"));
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

/// What came of one line.
enum Outcome {
    /// They have it, or may have it.
    Sent(&'static str),
    /// They will not get it, for a reason of their own.
    Refused(ApiError),
    /// It is night where they are.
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
            "{had} of {all} have had it already, or stand there twice; to begin anew, remove {path}"
        ));
    }
    let mut outcomes: BTreeMap<String, usize> = BTreeMap::new();
    let mut told = Instant::now();
    while !left.is_empty() {
        let mut later = BTreeMap::new();
        for (line, (person, recipient)) in left {
            match to_one(&admin, &path, person, &recipient).await? {
                Outcome::Sent(how) => {
                    let noted = journal.note(person, how);
                    noted.map_err(|error| wrong(&args.list, error))?;
                    *outcomes.entry(how.to_owned()).or_default() += 1;
                }
                // Not noted: with the next run it may be mended.
                Outcome::Refused(refused) => {
                    if refused.code() != "no_consent" {
                        print_line(&format!("line {line}: {refused}"));
                    }
                    *outcomes.entry(refused.code().to_owned()).or_default() += 1;
                }
                Outcome::Asleep => _ = later.insert(line, (person, recipient)),
            }
            if told.elapsed() > Duration::from_secs(10) {
                told = Instant::now();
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

/// # Errors
/// What would stand in the way of all others, too.
async fn to_one(admin: &Admin, path: &str, person: u64, recipient: &Value) -> Result<Outcome, CliError> {
    // The same whenever they are tried: it is sent once.
    let key = format!("{person}-1");
    let (mut away, mut may_have_left) = (Instant::now(), false);
    loop {
        let refused = match admin.call_as(Method::POST, path, Some(recipient), Some(&key)).await {
            Ok(_) => return Ok(Outcome::Sent("sent")),
            Err(CliError::Refused(refused)) => refused,
            // A server died: another takes its address, or it comes back.
            Err(CliError::Unreachable { .. }) if away.elapsed() < UNAVAILABLE_MAX => {
                may_have_left = true;
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
            Err(other) => return Err(other),
        };
        away = Instant::now();
        match (refused.code(), refused.retry_after()) {
            // Tomorrow nobody would know any more whether it was.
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
        parts.push(format!("{sleeping} wait for their morning"));
    }
    if parts.is_empty() {
        "nothing was left to send".to_owned()
    } else {
        parts.join(", ")
    }
}
