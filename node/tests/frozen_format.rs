//! Fails when the data format changes and its identifier, [`FORMAT`], does not.
//!
//! The files in `frozen_format/` are generated. Each starts with the identifier, and `KAIWA_UPDATE=1` rewrites a file only if that
//! line is out of date. There are two ways to change the format:
//!
//! - Incompatibly, until the first release: increment [`FORMAT`] and regenerate the files.
//! - Compatibly: add variants or fields in an open log version, which `since` must return for every command that uses them. To
//!   freeze that version, raise [`FROZEN`] and regenerate the files.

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

/// The newest version of the replicated log's format that a cluster may have enabled. The commands of versions up to
/// this one are frozen, which means that their encoding must not change.
const FROZEN: u16 = 1;
const _: () = assert!(
    FROZEN <= VERSION && VERSION <= FROZEN + 1,
    "freeze the open version before starting another"
);

/// A function that returns the log format version that introduced a command.
type Since<T> = fn(&T) -> u16;

/// Returns the current schema of the parts of `T` whose format must not change, and a message for each sample value of
/// `T` that is assigned to the wrong log format version.
fn inspect<T>(frozen: Option<&Schema>, since: Since<T>) -> (Schema, Vec<String>)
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
        } else if since <= FROZEN {
            violations.push(format!("added to the frozen version {since}: {json}"));
        }
    }
    for (json, since) in versions.iter().filter(|(_, since)| *since > FROZEN) {
        violations.push(format!("moved from a frozen version to version {since}: {json}"));
    }
    // The counts change when a command moves from one frozen version to another.
    for version in 1..=FROZEN {
        let count = versions.iter().filter(|(_, since)| *since == version).count();
        schema.insert(format!("samples of version {version}"), count.to_string());
    }
    (schema, violations)
}

/// Returns every way in which `T` departs from the frozen schema.
fn violations<T: Debug + Serialize + DeserializeOwned>(frozen: &Schema, since: Since<T>) -> Vec<String> {
    let (current, mut violations) = inspect(Some(frozen), since);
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

/// Returns the lines of the generated file `file`, which describes data format [`FORMAT`] at the log format `version`.
///
/// If the file describes another format or version and `KAIWA_UPDATE` is set, it is first rewritten with the result of
/// `current`.
fn recorded(file: &str, version: u16, current: impl FnOnce() -> Vec<String>) -> Vec<String> {
    let path = format!("{}/tests/frozen_format/{file}", env!("CARGO_MANIFEST_DIR"));
    let header = format!("# Format {FORMAT}, log version {version}.\n");
    if let Some(text) = std::fs::read_to_string(&path).unwrap().strip_prefix(&header) {
        return text.lines().map(str::to_owned).collect();
    }
    assert_eq!(version, VERSION, "freeze the open version before changing the format");
    assert!(
        std::env::var_os("KAIWA_UPDATE").is_some(),
        "{file} is out of date: {REGENERATE}"
    );
    let lines = current();
    std::fs::write(&path, format!("{header}{}\n", lines.join("\n"))).unwrap();
    lines
}

fn assert_frozen<T: Debug + Serialize + DeserializeOwned>(file: &str, since: Since<T>) {
    let lines = recorded(file, FROZEN, || {
        let (schema, _) = inspect(None, since);
        schema.iter().map(|(name, is)| format!("{name} = {is}")).collect()
    });
    let entries = lines
        .iter()
        .map(|line| line.split_once(" = ").expect("name = description"));
    let frozen: Schema = entries.map(|(name, is)| (name.to_owned(), is.to_owned())).collect();
    let violations = violations(&frozen, since);
    assert!(
        violations.is_empty(),
        "Commands have changed. Increment `routing::command::FORMAT` and {REGENERATE}. For a compatible change, append new \
         variants, skip new fields at their default, and return {} for both from `since`.\n{}",
        FROZEN + 1,
        violations.join("\n")
    );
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
    let lines = recorded("data.txt", VERSION, || current.iter().cloned().collect());
    let before = BTreeSet::from_iter(lines);
    let removed = before.difference(&current).map(|line| format!("- {line}"));
    let added = current.difference(&before).map(|line| format!("+ {line}"));
    let changes: Vec<String> = removed.chain(added).collect();
    assert!(
        changes.is_empty(),
        "Rows or frames have changed. Increment `routing::command::FORMAT` and {REGENERATE}.\n{}",
        changes.join("\n")
    );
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
    let (frozen, _) = inspect::<Original>(None, |_| 1);
    let gated_variant = |command: &Appended| if matches!(command, Appended::Undo) { OPEN } else { 1 };
    let gated_field = |command: &Extended| match command {
        Extended::Put { ttl: Some(_), .. } => OPEN,
        _ => 1,
    };
    let gated_but_written = |command: &AlwaysWritten| match command {
        AlwaysWritten::Put { ttl: Some(_), .. } => OPEN,
        _ => 1,
    };
    for allowed in [violations(&frozen, gated_variant), violations(&frozen, gated_field)] {
        assert!(allowed.is_empty(), "{allowed:?}");
    }
    for (found, expected) in [
        (violations::<Appended>(&frozen, |_| 1), "added"),
        (violations::<Extended>(&frozen, |_| 1), "added"),
        (violations(&frozen, gated_but_written), "added"),
        (violations::<Reordered>(&frozen, |_| 1), "changed: Command.Clear"),
        (violations::<Retyped>(&frozen, |_| 1), "changed: Command.Put.size"),
        (violations::<Shortened>(&frozen, |_| 1), "removed: Command.Clear"),
        (violations::<Original>(&frozen, |_| OPEN), "changed: samples"),
        (violations::<Original>(&frozen, |_| OPEN), "moved"),
    ] {
        assert!(
            found.iter().any(|line| line.starts_with(expected)),
            "{expected}: {found:?}"
        );
    }
}
