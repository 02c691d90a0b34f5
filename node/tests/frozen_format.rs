//! Commands of a frozen log version never change, and a frozen version never gains a command.
//!
//! The files in `frozen_format/` list every variant and field that the frozen versions have. Do not edit them. A new variant or
//! field belongs to the open version, which `since` must return for every command that uses it.
//!
//! To freeze the open version, raise [`FROZEN`] and run these tests with `KAIWA_UPDATE=1`.

use std::collections::BTreeSet;
use std::fmt::Debug;

use routing::command::{Envelope, VERSION};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use server::directory::DirectoryCommand;

use self::sampler::{Schema, explore};

#[path = "frozen_format/sampler.rs"]
mod sampler;

/// The newest version that a cluster may have switched on.
const FROZEN: u16 = 4;
const _: () = assert!(
    FROZEN <= VERSION && VERSION <= FROZEN + 1,
    "freeze the open version before starting another"
);

/// Returns the first version that has a command.
type Since<T> = fn(&T) -> u16;

/// Returns the current schema of the frozen parts of `T`, and the violations among the samples of `T`.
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

fn assert_frozen<T: Debug + Serialize + DeserializeOwned>(file: &str, since: Since<T>) {
    let path = format!("{}/tests/frozen_format/{file}", env!("CARGO_MANIFEST_DIR"));
    let header = format!("# Versions 1 to {FROZEN} of the log. Do not edit: see frozen_format.rs.\n");
    let mut text = std::fs::read_to_string(&path).unwrap();
    if !text.starts_with(&header) && FROZEN == VERSION && std::env::var_os("KAIWA_UPDATE").is_some() {
        text.clone_from(&header);
        let (schema, _) = inspect(None, since);
        text.extend(schema.iter().map(|(name, is)| format!("{name} = {is}\n")));
        std::fs::write(&path, &text).unwrap();
    }
    let lines = text.strip_prefix(&header).expect("the file describes version FROZEN");
    let entries = lines
        .lines()
        .map(|line| line.split_once(" = ").expect("name = description"));
    let frozen: Schema = entries.map(|(name, is)| (name.to_owned(), is.to_owned())).collect();
    let violations = violations(&frozen, since);
    assert!(
        violations.is_empty(),
        "Versions 1 to {FROZEN} are frozen. Append new variants, skip new fields at their default, and return {} for both \
         from `since`.\n{}",
        FROZEN + 1,
        violations.join("\n")
    );
}

#[test]
fn frozen_versions_of_conversation_commands_are_unchanged() {
    assert_frozen::<Envelope>("commands.txt", |envelope| envelope.command.since());
}

#[test]
fn frozen_versions_of_directory_commands_are_unchanged() {
    assert_frozen("directory.txt", DirectoryCommand::since);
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
        (violations::<Original>(&frozen, |_| 2), "changed: samples"),
        (violations::<Original>(&frozen, |_| OPEN), "moved"),
    ] {
        assert!(
            found.iter().any(|line| line.starts_with(expected)),
            "{expected}: {found:?}"
        );
    }
}
