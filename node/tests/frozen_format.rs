//! Enforces the compatibility of stored and replicated data across 1.x releases (`docs/reference/compatibility.md`).
//!
//! The golden files in `frozen_format/` record the released format. `KAIWA_UPDATE=1` adds to them, but never accepts a
//! change to what they already record.
//!
//! To extend the format, increment [`VERSION`] and append variants or optional JSON fields. A command's `since` method
//! must return the new version if the command uses them. To release the version, raise [`FROZEN`] and regenerate the
//! files.

use std::collections::BTreeSet;
use std::fmt::Debug;

use engine::metadata::MetadataCommand;
use engine::store::log_codec;
use routing::command::{Envelope, FORMAT, VERSION};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::sampler::{Schema, explore};

#[path = "frozen_format/data.rs"]
mod data;
#[path = "frozen_format/sampler.rs"]
mod sampler;

const REGENERATE: &str = "run `KAIWA_UPDATE=1 cargo test --workspace format_identifier`";

/// The newest log format version that is frozen. Existing clusters may have enabled any version up to this one, so the
/// encoding of those versions' commands must not change.
const FROZEN: u16 = 1;
const _: () = assert!(
    FROZEN <= VERSION && VERSION <= FROZEN + 1,
    "freeze the open version before starting another"
);

const _: () = assert!(FORMAT == 15, "all 1.x releases have the same data format");

/// A function that returns the log format version that introduced a command.
type Since<T> = fn(&T) -> u16;

/// Generates sample values of the command type `T` and checks the log format version that `since` reports for each.
/// Returns the current schema of the frozen parts of `T`, and a message for each sample with a wrong version.
fn inspect<T>(frozen: Option<&Schema>, frozen_version: u16, since: Since<T>) -> (Schema, Vec<String>)
where
    T: Debug + Serialize + DeserializeOwned,
{
    let (mut schema, mut samples) = explore::<T>(frozen, true);
    samples.extend(explore::<T>(frozen, false).1);
    let (mut violations, mut versions) = (Vec::new(), BTreeSet::new());
    for sample in samples {
        let (json, since) = (serde_json::to_string(&sample.value).unwrap(), since(&sample.value));
        // A new field counts only if it is written. It may share its name with frozen fields of other structs.
        let is_written = |field: &&str| {
            let namesakes = sample.frozen_fields.iter().filter(|frozen| *frozen == field);
            json.matches(&format!("\"{field}\":")).count() > namesakes.count()
        };
        if !sample.has_new_variant && !sample.new_fields.iter().any(is_written) {
            versions.insert((json, since));
        } else if since <= frozen_version {
            violations.push(format!("added to the frozen version {since}: {json}"));
        }
    }
    for (json, since) in versions.iter().filter(|(_, since)| *since > frozen_version) {
        violations.push(format!("moved from a frozen version to version {since}: {json}"));
    }
    // The counts change when a command moves from one frozen version to another.
    for version in 1..=frozen_version {
        let count = versions.iter().filter(|(_, since)| *since == version).count();
        schema.insert(format!("samples of version {version}"), count.to_string());
    }
    (schema, violations)
}

/// Compares `T` with its frozen (recorded) schema, and returns a message for each incompatible change.
fn violations<T: Debug + Serialize + DeserializeOwned>(
    frozen: &Schema,
    frozen_version: u16,
    since: Since<T>,
) -> Vec<String> {
    let (current, mut violations) = inspect(Some(frozen), frozen_version, since);
    for (name, was) in frozen {
        match current.get(name) {
            Some(is) if is == was => {}
            Some(is) => violations.push(format!("changed: {name} was `{was}` and is `{is}`")),
            None => violations.push(format!("removed: {name}")),
        }
    }
    let added = current.keys().filter(|name| !frozen.contains_key(*name));
    violations.extend(added.map(|name| format!("changed: {name} is not in the frozen format")));
    violations
}

fn golden_path(file: &str) -> String {
    format!("{}/tests/frozen_format/{file}", env!("CARGO_MANIFEST_DIR"))
}

/// Returns the log version and the schema that a golden file records, or `None` if it does not exist yet.
fn read_golden(file: &str) -> Option<(u16, Vec<String>)> {
    let text = std::fs::read_to_string(golden_path(file)).ok()?;
    let (header, body) = text.split_once(".\n").expect("a header");
    let version = header.strip_prefix(&format!("# Format {FORMAT}, log version "));
    let version = version.expect("the released format").parse().unwrap();
    Some((version, body.lines().map(str::to_owned).collect()))
}

/// Rewrites a golden file. Panics unless `KAIWA_UPDATE` is set.
fn write_golden(file: &str, version: u16, lines: impl IntoIterator<Item = String>) {
    assert!(
        std::env::var_os("KAIWA_UPDATE").is_some(),
        "{file} is out of date: {REGENERATE}"
    );
    let body = Vec::from_iter(lines).join("\n");
    std::fs::write(
        golden_path(file),
        format!("# Format {FORMAT}, log version {version}.\n{body}\n"),
    )
    .unwrap();
}

fn assert_frozen<T: Debug + Serialize + DeserializeOwned>(file: &str, since: Since<T>) {
    if let Some((version, lines)) = read_golden(file) {
        let entries = lines
            .iter()
            .map(|line| line.split_once(" = ").expect("name = description"));
        let frozen: Schema = entries.map(|(name, is)| (name.to_owned(), is.to_owned())).collect();
        let violations = violations(&frozen, version, since);
        assert!(
            violations.is_empty(),
            "Released commands have changed. Append new variants, skip new fields at their default, and return {} \
             for both from `since`.\n{}",
            version + 1,
            violations.join("\n")
        );
        if version == FROZEN {
            return;
        }
    }
    let (schema, _) = inspect(None, FROZEN, since);
    write_golden(file, FROZEN, schema.iter().map(|(name, is)| format!("{name} = {is}")));
}

/// Returns the incompatible differences between two descriptions of rows and frames. A struct's fields are one line, so
/// a new field counts as a change. New variants and types are compatible only in a new log version.
fn data_violations(recorded: &BTreeSet<String>, current: &BTreeSet<String>, is_new_version: bool) -> Vec<String> {
    let removed = recorded.difference(current).map(|line| format!("- {line}"));
    let added = current.difference(recorded).filter(|_| !is_new_version);
    removed.chain(added.map(|line| format!("+ {line}"))).collect()
}

#[test]
fn the_format_identifier_covers_conversation_commands() {
    assert_frozen::<Envelope>("commands.txt", |envelope| envelope.command.since());
}

#[test]
fn the_format_identifier_covers_metadata_commands() {
    assert_frozen("directory.txt", MetadataCommand::since);
}

#[test]
fn the_format_identifier_covers_rows_and_peer_frames() {
    let current = data::describe();
    if let Some((version, lines)) = read_golden("data.txt") {
        let violations = data_violations(&BTreeSet::from_iter(lines), &current, VERSION > version);
        assert!(
            violations.is_empty(),
            "Released rows or frames have changed. Append a variant instead, increment `routing::command::VERSION`, \
             and use the variant only once that version is enabled.\n{}",
            violations.join("\n")
        );
        if version == FROZEN {
            return;
        }
    }
    write_golden("data.txt", FROZEN, current);
}

#[test]
fn rows_and_frames_may_only_grow_and_only_in_a_new_version() {
    let lines = |text: &str| text.lines().map(str::to_owned).collect();
    let recorded = lines("Row{} = id");
    let (appended, widened) = (lines("Row{} = id\nKind.New = variant 1"), lines("Row{} = id, name"));
    assert!(data_violations(&recorded, &appended, true).is_empty());
    assert_eq!(data_violations(&recorded, &appended, false), ["+ Kind.New = variant 1"]);
    assert_eq!(data_violations(&recorded, &widened, true), ["- Row{} = id"]);
}

#[test]
fn every_command_survives_the_log_encoding() {
    for sample in explore::<Envelope>(None, true).1 {
        let Envelope {
            tenant, key, command, ..
        } = sample.value;
        let bytes = log_codec::encode(tenant, key.clone(), command.clone()).unwrap();
        let decoded = log_codec::decode(&bytes).unwrap_or_else(|error| panic!("{command:?}: {error}"));
        assert_eq!((decoded.tenant, decoded.key, decoded.command), (tenant, key, command));
    }
}

#[test]
fn the_guard_detects_each_kind_of_change() {
    macro_rules! command {
        ($name:ident { $($variants:tt)* }) => {
            #[derive(Debug, Serialize, Deserialize)]
            #[serde(rename = "Command")]
            enum $name { $($variants)* }
        };
    }
    command!(Original { Put { size: u32 }, Clear });
    command!(Appended { Put { size: u32 }, Clear, Undo });
    command!(Reordered { Clear, Put { size: u32 } });
    command!(Retyped { Put { size: i32 }, Clear });
    command!(Shortened { Put { size: u32 } });
    command!(Extended { Put { size: u32, #[serde(default, skip_serializing_if = "Option::is_none")] ttl: Option<u8> }, Clear });
    command!(AlwaysWritten { Put { size: u32, #[serde(default)] ttl: Option<u8> }, Clear });

    const OPEN: u16 = FROZEN + 1;
    let (frozen, _) = inspect::<Original>(None, FROZEN, |_| 1);
    let gated_variant = |command: &Appended| if matches!(command, Appended::Undo) { OPEN } else { 1 };
    let gated_field = |command: &Extended| match command {
        Extended::Put { ttl: Some(_), .. } => OPEN,
        _ => 1,
    };
    let gated_but_written = |command: &AlwaysWritten| match command {
        AlwaysWritten::Put { ttl: Some(_), .. } => OPEN,
        _ => 1,
    };
    for allowed in [
        violations(&frozen, FROZEN, gated_variant),
        violations(&frozen, FROZEN, gated_field),
    ] {
        assert!(allowed.is_empty(), "{allowed:?}");
    }
    for (found, expected) in [
        (violations::<Appended>(&frozen, FROZEN, |_| 1), "added"),
        (violations::<Extended>(&frozen, FROZEN, |_| 1), "added"),
        (violations(&frozen, FROZEN, gated_but_written), "added"),
        (
            violations::<Reordered>(&frozen, FROZEN, |_| 1),
            "changed: Command.Clear",
        ),
        (
            violations::<Retyped>(&frozen, FROZEN, |_| 1),
            "changed: Command.Put.size",
        ),
        (
            violations::<Shortened>(&frozen, FROZEN, |_| 1),
            "removed: Command.Clear",
        ),
        (violations::<Original>(&frozen, FROZEN, |_| OPEN), "changed: samples"),
        (violations::<Original>(&frozen, FROZEN, |_| OPEN), "moved"),
    ] {
        assert!(
            found.iter().any(|line| line.starts_with(expected)),
            "{expected}: {found:?}"
        );
    }
}
