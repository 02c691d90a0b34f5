//! Limits the amount of code that `cargo run` compiles, so that a slower build is a decision.
//!
//! Build times vary too much to gate on. The size of the machine code and the number of packages do not depend on the
//! machine's speed or load.

#![expect(clippy::print_stdout, reason = "the report is this program's output")]

use std::collections::BTreeSet;
use std::env::consts::ARCH;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use cargo_metadata::Message;
use object::{Object, ObjectSection, ReadCache, SectionKind};

use crate::runner::Step;
use crate::{Workspace, supervisor};

const FILE: &str = ".ci/budget.txt";

/// How far a value may fall below its limit. Beyond that, later growth could use up the gain unnoticed.
const SLACK_MAX_PERCENT: u64 = 10;

/// A measured property of the build.
struct Measure {
    /// The name in [`FILE`].
    name: &'static str,
    description: &'static str,
    value: u64,
    /// The room that `--update` leaves above the value.
    headroom_percent: u64,
}

/// Builds the binary and compares it with the budget, which it first sets if `update`. Returns whether it is within it.
///
/// # Errors
///
/// Returns an error if the build fails, or if the budget or the binary cannot be read.
pub(crate) fn run(workspace: &Workspace, update: bool) -> Result<bool> {
    let path = workspace.0.workspace_root.join(FILE);
    let mut budget = fs::read_to_string(&path).with_context(|| format!("cannot read {FILE}"))?;
    let measures = measure(workspace)?;
    if update {
        budget = updated(&budget, ARCH, &measures);
        fs::write(&path, &budget).with_context(|| format!("cannot write {FILE}"))?;
    }
    let mut is_within = true;
    for measure in &measures {
        match compare(measure, limit(&budget, ARCH, measure.name)?) {
            Ok(message) => println!("ok     {message}"),
            Err(message) => {
                println!("FAILED {message}");
                is_within = false;
            }
        }
    }
    Ok(is_within)
}

fn measure(workspace: &Workspace) -> Result<[Measure; 2]> {
    // Without `--package`, this is the build of `cargo run`. Cargo also lists the units that are already up to date.
    let build = Step::new("cargo build --bin kaiwa --message-format json-render-diagnostics");
    let (output, _) = supervisor::run(workspace, &build, Stdio::piped(), Stdio::inherit())?;
    ensure!(output.status.success(), "`{build}` failed: {}", output.status);
    let (mut packages, mut binary) = (BTreeSet::new(), None);
    for message in Message::parse_stream(output.stdout.as_slice()) {
        let Message::CompilerArtifact(artifact) = message? else {
            continue;
        };
        if !workspace.0.workspace_members.contains(&artifact.package_id) {
            packages.insert(artifact.package_id);
        } else if artifact.target.is_bin() {
            binary = artifact.executable;
        }
    }
    let binary = binary.with_context(|| format!("`{build}` built no binary"))?;
    Ok([
        Measure {
            name: "code-bytes",
            description: "bytes of machine code",
            value: code_bytes(binary.as_ref()).with_context(|| format!("cannot read {binary} as an ELF file"))?,
            // Without room, nearly every commit would have to change the budget.
            headroom_percent: 2,
        },
        Measure {
            name: "packages",
            description: "third-party packages",
            value: packages.len().try_into()?,
            headroom_percent: 0,
        },
    ])
}

/// Returns the size of a binary's executable sections, which excludes data and debug information.
fn code_bytes(binary: &Path) -> Result<u64> {
    let contents = ReadCache::new(File::open(binary)?);
    let file = object::File::parse(&contents)?;
    let code = file.sections().filter(|section| section.kind() == SectionKind::Text);
    Ok(code.map(|section| section.size()).sum())
}

/// Returns the limit that the text of a budget sets for a measure on an architecture.
fn limit(budget: &str, architecture: &str, name: &str) -> Result<Option<u64>> {
    let mut found = None;
    for line in budget
        .lines()
        .filter(|line| !line.starts_with('#') && !line.trim().is_empty())
    {
        let words = Vec::from_iter(line.split_whitespace());
        let (3, Some(Ok(limit @ 1..))) = (words.len(), words.last().map(|word| word.parse())) else {
            bail!("{FILE}: expected an architecture, a measure and a positive number, but found `{line}`");
        };
        if words[..2] == [architecture, name] {
            found = Some(limit);
        }
    }
    Ok(found)
}

/// Returns the text of a budget with new limits for one architecture.
fn updated(budget: &str, architecture: &str, measures: &[Measure]) -> String {
    let kept = budget
        .lines()
        .filter(|line| line.split_whitespace().next() != Some(architecture));
    let new = measures.iter().map(|measure| {
        let limit = measure.value * (100 + measure.headroom_percent) / 100;
        format!("{architecture} {} {limit}\n", measure.name)
    });
    kept.map(|line| format!("{line}\n")).chain(new).collect()
}

/// Returns a line of the report, as an error if the value is outside the budget.
fn compare(measure: &Measure, limit: Option<u64>) -> Result<String, String> {
    let value = measure.value;
    let subject = format!("the debug binary has {value} {}", measure.description);
    let Some(limit) = limit else {
        return Ok(format!("{subject}; {FILE} has no limit for {ARCH}"));
    };
    let difference = value.abs_diff(limit);
    let difference = format!("{difference} ({:.1}%)", 100.0 * difference as f64 / limit as f64);
    if value > limit {
        Err(format!(
            "{subject}, {difference} more than the budget of {limit}. Look for new dependencies, features and generic \
             code. If the growth is intended, run `cargo xtask budget --update` and commit {FILE} with the reason."
        ))
    } else if value * 100 < limit * (100 - SLACK_MAX_PERCENT) {
        Err(format!(
            "{subject}, {difference} fewer than the budget of {limit}. To keep the gain, run \
             `cargo xtask budget --update` and commit {FILE}."
        ))
    } else {
        Ok(format!("{subject}, {difference} below the budget of {limit}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(value: u64) -> Measure {
        Measure {
            name: "code-bytes",
            description: "bytes",
            value,
            headroom_percent: 2,
        }
    }

    #[test]
    fn a_value_must_be_within_ten_percent_below_its_limit() {
        let check = |value| compare(&code(value), Some(1000));
        assert!(check(1000).is_ok() && check(900).is_ok());
        assert!(
            check(1001)
                .unwrap_err()
                .contains("1 (0.1%) more than the budget of 1000")
        );
        assert!(check(899).unwrap_err().contains("101 (10.1%) fewer"));
        assert!(compare(&code(1), None).unwrap().contains("has no limit"));
    }

    #[test]
    fn an_update_changes_only_its_own_architecture() {
        let budget = updated(
            "# A comment.\nx86_64 code-bytes 5\naarch64 code-bytes 7\n",
            "x86_64",
            &[code(1000)],
        );
        assert_eq!(budget, "# A comment.\naarch64 code-bytes 7\nx86_64 code-bytes 1020\n");
        let limits = ["x86_64", "aarch64", "riscv64"].map(|name| limit(&budget, name, "code-bytes").unwrap());
        assert_eq!(limits, [Some(1020), Some(7), None]);
    }

    #[test]
    fn a_malformed_line_does_not_disable_the_budget() {
        for line in ["x86_64 code-bytes 1,000", "x86_64 1000", "x86_64 code-bytes 0"] {
            assert!(limit(line, "x86_64", "code-bytes").is_err(), "{line}");
        }
    }

    #[test]
    fn only_machine_code_counts() {
        let binary = Path::new("/proc/self/exe");
        // The symbol table alone takes more than a tenth of a test binary.
        let plausible = 100_000..fs::metadata(binary).unwrap().len() * 9 / 10;
        assert!(plausible.contains(&code_bytes(binary).unwrap()));
        assert!(code_bytes(Path::new("Cargo.toml")).is_err());
    }
}
