//! The progress, the totals and the report file of an import, and the checkpoint from which it resumes.
//!
//! The checkpoint only saves reading finished conversations again. The cluster prevents duplicates without it.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use import::record::Kind;
use indicatif::ProgressBar;
use protocol::import::{ImportResult, ImportStatus};
use routing::ids::ConversationId;
use serde::{Deserialize, Serialize};

use crate::cli::CliError;

/// The shortest time between two progress messages, on a terminal and elsewhere.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// The age at which a checkpoint is ignored, because its conversations may have changed.
const CHECKPOINT_TTL: Duration = Duration::from_secs(24 * 3_600);

/// What became of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Imported,
    Updated,
    Exists,
    Changed,
    Skipped,
    Failed,
}

/// A line of the report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub kind: Kind,
    /// The ID in the export. An attachment has that of its conversation.
    pub id: Option<String>,
    pub location: String,
    pub status: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    conversation: Option<ConversationId>,
}

impl Entry {
    pub(super) fn new(kind: Kind, id: Option<String>, location: String) -> Self {
        Self {
            kind,
            id,
            location,
            status: Outcome::Imported,
            reason: None,
            warnings: Vec::new(),
            conversation: None,
        }
    }

    pub(super) fn with(self, status: Outcome, reason: impl Into<String>) -> Self {
        Self {
            status,
            reason: Some(reason.into()),
            ..self
        }
    }

    pub(super) fn with_result(mut self, result: ImportResult) -> Self {
        self.warnings.extend(result.warnings);
        self.conversation = result.conversation;
        let (status, reason) = match result.status {
            ImportStatus::Imported => (Outcome::Imported, None),
            ImportStatus::Updated => (Outcome::Updated, None),
            ImportStatus::Exists => (Outcome::Exists, None),
            ImportStatus::Changed => (
                Outcome::Changed,
                Some("it changed after it was imported, and was not updated"),
            ),
            ImportStatus::Erased => (Outcome::Skipped, Some("it was erased in kaiwa")),
            ImportStatus::Expired => (Outcome::Skipped, Some("it is older than its retention rule allows")),
            ImportStatus::Failed => (Outcome::Failed, result.error.as_deref()),
        };
        Self {
            status,
            reason: reason.map(str::to_owned),
            ..self
        }
    }
}

/// The totals of a run.
#[derive(Default, Serialize)]
pub(super) struct Summary {
    dry_run: bool,
    /// Whether the run reached the end of its input.
    complete: bool,
    records: BTreeMap<Kind, BTreeMap<Outcome, u64>>,
    pub messages: u64,
    /// The queue of each group.
    pub groups: BTreeMap<String, Option<String>>,
    /// The agent that each person was matched with.
    pub agents: BTreeMap<String, Option<String>>,
    /// The report file, unless it would be empty.
    report: Option<PathBuf>,
}

impl Summary {
    pub(super) fn failed(&self) -> u64 {
        self.records
            .values()
            .filter_map(|counts| counts.get(&Outcome::Failed))
            .sum()
    }

    fn count(&mut self, kind: Kind, outcome: Outcome, count: u64) {
        *self.records.entry(kind).or_default().entry(outcome).or_default() += count;
    }
}

fn plural(kind: Kind) -> &'static str {
    match kind {
        Kind::Company => "companies",
        Kind::Contact => "contacts",
        Kind::Conversation => "conversations",
        Kind::Attachment => "attachments",
        Kind::CannedResponse => "canned responses",
        Kind::Article => "articles",
        Kind::Other => "other records",
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use Outcome::{Changed, Exists, Failed, Imported, Skipped, Updated};
        for (what, names, none) in [
            ("group", &self.groups, "(no queue)"),
            ("agent", &self.agents, "(no account, name kept)"),
        ] {
            for (from, to) in names {
                writeln!(f, "{what} {from} -> {}", to.as_deref().unwrap_or(none))?;
            }
        }
        writeln!(
            f,
            "{:16}  imported   updated    exists   changed   skipped    failed",
            ""
        )?;
        for (kind, counts) in &self.records {
            write!(f, "{:16}", plural(*kind))?;
            for outcome in [Imported, Updated, Exists, Changed, Skipped, Failed] {
                write!(f, "{:10}", counts.get(&outcome).unwrap_or(&0))?;
            }
            writeln!(f)?;
        }
        writeln!(f, "{:16}{:10}", "messages", self.messages)?;
        if let Some(path) = &self.report {
            writeln!(f, "{} lists the records that were left out or adapted.", path.display())?;
        }
        if self.dry_run {
            writeln!(f, "This was a dry run. Nothing was stored.")?;
        }
        if !self.complete {
            writeln!(f, "The import stopped early. Run the same command again to continue.")?;
        }
        Ok(())
    }
}

pub(super) struct Report {
    pub summary: Summary,
    path: PathBuf,
    file: File,
    /// JSON strings, one per line: the run's key, and then the IDs of the finished conversations.
    checkpoint: Option<File>,
    done: HashSet<String>,
    progress: ProgressBar,
    shown: Instant,
}

fn checkpoint_path(report: &Path) -> PathBuf {
    let mut path = report.as_os_str().to_owned();
    path.push(".checkpoint");
    path.into()
}

/// Reads JSON lines up to the first that is incomplete.
fn read_lines<T: serde::de::DeserializeOwned>(file: File) -> impl Iterator<Item = T> {
    BufReader::new(file)
        .lines()
        .map_while(|line| serde_json::from_str(&line.ok()?).ok())
}

fn write_line(file: &mut File, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    file.write_all(&line)
}

/// Replaces a file atomically, and returns it for appending.
fn replace(path: &Path, lines: impl Iterator<Item = impl Serialize>) -> io::Result<File> {
    let mut new = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    for line in lines {
        write_line(new.as_file_mut(), &line)?;
    }
    Ok(new.persist(path)?)
}

fn read_checkpoint(path: &Path, key: &str) -> Option<HashSet<String>> {
    let file = File::open(path).ok()?;
    let age = file.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
    let mut lines = read_lines::<String>(file);
    (age < CHECKPOINT_TTL && lines.next()? == key).then(|| lines.collect())
}

impl Report {
    /// Starts a report. With a `key`, it continues that of an interrupted run with the same key.
    pub(super) fn open(path: PathBuf, key: Option<String>) -> Result<Self, CliError> {
        let unwritable = |error: io::Error| CliError::Usage(format!("cannot write {}: {error}", path.display()));
        if fs::symlink_metadata(&path).is_ok_and(|metadata| !metadata.is_file()) {
            return Err(unwritable(io::Error::other("it is not a regular file")));
        }
        let checkpoint = checkpoint_path(&path);
        let done = key.as_ref().and_then(|key| read_checkpoint(&checkpoint, key));
        let earlier = done.as_ref().and_then(|_| File::open(&path).ok());
        let done = done.unwrap_or_default();
        // This run reports everything else again.
        let is_kept = |entry: &Entry| match entry.kind {
            Kind::Conversation => entry.id.as_ref().is_some_and(|id| done.contains(id)),
            kind => kind == Kind::Attachment,
        };
        let file =
            replace(&path, earlier.into_iter().flat_map(read_lines::<Entry>).filter(is_kept)).map_err(unwritable)?;
        let checkpoint = key.map(|key| replace(&checkpoint, [&key].into_iter().chain(&done)));
        let checkpoint = checkpoint.transpose().map_err(unwritable)?;
        let mut summary = Summary::default();
        if !done.is_empty() {
            let _ = writeln!(io::stderr(), "resuming after {} conversations", done.len());
            summary.count(Kind::Conversation, Outcome::Exists, done.len() as u64);
        }
        let progress = ProgressBar::new_spinner().with_message("reading");
        progress.enable_steady_tick(TERMINAL_INTERVAL);
        Ok(Self {
            summary,
            path,
            file,
            checkpoint,
            done,
            progress,
            shown: Instant::now(),
        })
    }

    /// Returns the IDs of the conversations that the interrupted run finished.
    pub(super) fn take_done(&mut self) -> HashSet<String> {
        std::mem::take(&mut self.done)
    }

    /// Counts a record, and writes it to the file if it was left out or adapted.
    pub(super) fn add(&mut self, entry: Entry) -> Result<(), CliError> {
        self.summary.count(entry.kind, entry.status, 1);
        if entry.reason.is_some() || !entry.warnings.is_empty() {
            write_line(&mut self.file, &entry).context("cannot write the report")?;
        }
        if let (Kind::Conversation, Outcome::Imported | Outcome::Exists) = (entry.kind, entry.status)
            && let Some((file, id)) = self.checkpoint.as_mut().zip(entry.id)
        {
            write_line(file, &id).context("cannot write the checkpoint")?;
        }
        self.show_progress();
        Ok(())
    }

    fn show_progress(&mut self) {
        let is_log = self.progress.is_hidden();
        if is_log && self.shown.elapsed() < LOG_INTERVAL {
            return;
        }
        self.shown = Instant::now();
        let counts = self.summary.records.iter();
        let counts: Vec<String> = counts
            .map(|(kind, counts)| format!("{} {}", counts.values().sum::<u64>(), plural(*kind)))
            .collect();
        let (messages, seconds) = (self.summary.messages, self.progress.elapsed().as_secs());
        let text = format!(
            "{seconds} s: {}, {messages} new messages, {} failed",
            counts.join(", "),
            self.summary.failed()
        );
        match is_log {
            true => _ = writeln!(io::stderr(), "{text}"),
            false => self.progress.set_message(text),
        }
    }

    pub(super) fn finish(self, complete: bool, dry_run: bool) -> Result<Summary, CliError> {
        self.progress.finish_and_clear();
        let is_empty = self.file.metadata().context("cannot read the report")?.len() == 0;
        if is_empty {
            let _ = fs::remove_file(&self.path);
        }
        if self.checkpoint.is_some() && (complete || self.summary.records.is_empty()) {
            fs::remove_file(checkpoint_path(&self.path)).context("cannot remove the checkpoint")?;
        }
        Ok(Summary {
            dry_run,
            complete,
            report: (!is_empty).then_some(self.path),
            ..self.summary
        })
    }
}
