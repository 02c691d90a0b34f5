//! `kaiwa import`: loads closed conversations from newline-delimited JSON.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use protocol::import::{self, ImportReport, ImportResult, ImportStatus, REQUEST_MAX_BYTES, REQUEST_MAX_LINES};

use super::admin::{Admin, AdminArgs, read};
use super::tenant::named;
use super::{CliError, block_on, print_line};

/// How long a request is retried while the cluster is unavailable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest time between two progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    /// File with one conversation per line, or `-` for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: &ImportArgs) -> Result<(), CliError> {
    let unreadable = |error: io::Error| CliError::Usage(format!("{}: {error}", args.file.display()));
    let input: Box<dyn Read> = match args.file.as_os_str() == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(&args.file).map_err(unreadable)?),
    };
    let mut input = BufReader::new(input);
    block_on(async {
        let admin = Admin::new(&args.admin)?;
        let path = import::path(named(&admin, &args.tenant).await?.id);
        let (mut request, mut totals) = (Request::default(), Totals::default());
        let (mut line, mut number, mut shown) = (Vec::new(), 0, Instant::now());
        while read_line(&mut input, &mut line).map_err(unreadable)? {
            number += 1;
            if line.len() > REQUEST_MAX_BYTES {
                totals.add(&ImportResult {
                    line: number,
                    status: ImportStatus::Failed,
                    external_id: None,
                    conversation: None,
                    error: Some(format!("the line is longer than {REQUEST_MAX_BYTES} bytes")),
                });
                continue;
            }
            if request.numbers.len() == REQUEST_MAX_LINES || request.body.len() + line.len() > REQUEST_MAX_BYTES {
                std::mem::take(&mut request).send(&admin, &path, &mut totals).await?;
                if shown.elapsed() >= PROGRESS_INTERVAL {
                    let _ = writeln!(io::stderr(), "line {}: {totals}", number - 1);
                    shown = Instant::now();
                }
            }
            request.body.extend_from_slice(&line);
            request.numbers.push(number);
        }
        request.send(&admin, &path, &mut totals).await?;
        let _ = writeln!(io::stderr(), "{totals}");
        match totals.count(ImportStatus::Failed) {
            0 => Ok(()),
            failed => Err(CliError::Failed(anyhow::anyhow!("{failed} of the lines failed"))),
        }
    })?
}

/// Reads the next line with its terminator. Returns `false` at the end of the input. Of a line that is too long for a
/// request, only enough is kept to show that.
fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    input
        .by_ref()
        .take(REQUEST_MAX_BYTES as u64 + 1)
        .read_until(b'\n', line)?;
    if line.len() > REQUEST_MAX_BYTES && !line.ends_with(b"\n") {
        input.skip_until(b'\n')?;
    }
    Ok(!line.is_empty())
}

#[derive(Default)]
struct Request {
    body: Vec<u8>,
    /// The number in the file of each line in `body`.
    numbers: Vec<u64>,
}

impl Request {
    async fn send(self, admin: &Admin, path: &str, totals: &mut Totals) -> Result<(), CliError> {
        let started = Instant::now();
        let report: ImportReport = loop {
            let error = match admin.post(path, import::MEDIA_TYPE, self.body.clone()).await {
                Ok(response) => break read(response)?,
                Err(error) => error,
            };
            let is_temporary = match &error {
                CliError::Refused(refusal) => matches!(refusal.status, 429 | 503 | 504),
                other => matches!(other, CliError::Unreachable { .. }),
            };
            if !is_temporary || started.elapsed() > RETRY_TIMEOUT {
                let _ = writeln!(
                    io::stderr(),
                    "stopped after {totals}; run the command again to continue"
                );
                return Err(error);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        };
        totals.messages += report.messages;
        for result in report.results {
            let line = self.numbers.get((result.line as usize).saturating_sub(1));
            let line = line.copied().unwrap_or_default();
            totals.add(&ImportResult { line, ..result });
        }
        Ok(())
    }
}

#[derive(Default)]
struct Totals {
    lines: BTreeMap<ImportStatus, u64>,
    messages: u64,
}

impl Totals {
    /// Counts a line's result, and prints it if the conversation is not stored.
    fn add(&mut self, result: &ImportResult) {
        *self.lines.entry(result.status).or_default() += 1;
        if !matches!(result.status, ImportStatus::Imported | ImportStatus::Exists) {
            print_line(&serde_json::json!(result).to_string());
        }
    }

    fn count(&self, status: ImportStatus) -> u64 {
        self.lines.get(&status).copied().unwrap_or_default()
    }
}

impl std::fmt::Display for Totals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} imported ({} messages), {} existed, {} erased, {} expired, {} failed",
            self.count(ImportStatus::Imported),
            self.messages,
            self.count(ImportStatus::Exists),
            self.count(ImportStatus::Erased),
            self.count(ImportStatus::Expired),
            self.count(ImportStatus::Failed),
        )
    }
}
