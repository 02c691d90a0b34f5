//! Checks that every kind of stored item declares whom it is about, and how long it is kept.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use engine::service::subjects::{Inventory, Retention, Store};
use regex::Regex;

use super::{features, rig};

fn node_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Appends the Rust code under `path`, without comments and tests.
fn read_code(path: &Path, code: &mut String) {
    if path
        .file_stem()
        .is_some_and(|stem| stem == "tests" || stem == "testing")
    {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            read_code(&entry.unwrap().path(), code);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let text = fs::read_to_string(path).unwrap();
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        for line in lines.filter(|line| !line.trim_start().starts_with("//")) {
            code.push_str(line);
            code.push('\n');
        }
    }
}

/// Returns the first group of each match of `pattern` in the code under `paths`.
fn find(paths: &[&str], pattern: &str) -> Vec<String> {
    let mut code = String::new();
    for path in paths {
        read_code(&node_directory().join(path), &mut code);
    }
    let pattern = Regex::new(pattern).unwrap();
    pattern.captures_iter(&code).map(|found| found[1].to_owned()).collect()
}

/// Returns the names of the collections: the strings in the argument of a constructor, or in a constant for one.
fn collections() -> Vec<String> {
    let paths = ["core", "features", "../routing/src"];
    let mut places = find(&paths, r"Collection(?:::<[^(]*>)?::new\(([^)]*)\)");
    places.extend(find(&paths, r"const \w*COLLECTION\w*: [^=]*= ([^;]*);"));
    let name = Regex::new(r#""(\w[\w.]*\w)""#).unwrap();
    let names = places.iter().flat_map(|place| name.captures_iter(place));
    names.map(|found| found[1].to_owned()).collect()
}

#[tokio::test]
async fn every_kind_of_stored_item_declares_whom_it_is_about() {
    let mut stored = BTreeSet::new();
    stored.extend(collections().into_iter().map(|name| (Store::Records, name)));
    for table in find(&["core/engine/src/store/tables.rs"], r"pub const (\w+): u8 =") {
        stored.insert((Store::Table, table.to_lowercase()));
    }
    for document in find(&["core/search/src"], r"pub struct (\w+)Document\b") {
        stored.insert((Store::Index, format!("{}_documents", document.to_lowercase())));
    }
    for kind in &policy::resources::KINDS {
        stored.insert((Store::Resource, kind.word.to_owned()));
    }
    for feature in features() {
        let types = feature.history_types().into_iter();
        stored.extend(types.map(|history| (Store::History, history.name.to_owned())));
    }

    let (rig, mut declared) = (rig().await, BTreeSet::new());
    for kind in &rig.state.extension::<Inventory>().0 {
        let is_new = kind.store == Store::Part || declared.insert((kind.store, kind.name.to_owned()));
        assert!(is_new, "`{}` is declared twice", kind.name);
    }
    let missing = Vec::from_iter(stored.difference(&declared));
    assert!(
        missing.is_empty(),
        "add these to their `Feature::stored_kinds`: {missing:?}"
    );
    let stale = Vec::from_iter(declared.difference(&stored));
    assert!(
        stale.is_empty(),
        "these are declared, but were not found in the code: {stale:?}"
    );
}

#[tokio::test]
async fn every_kind_has_a_retention_period_and_the_guide_lists_the_declared_ones() {
    let guide = fs::read_to_string(node_directory().join("../docs/administrators/privacy.md")).unwrap();
    let rig = rig().await;
    for kind in &rig.state.extension::<Inventory>().0 {
        let name = kind.name;
        let period = match kind.retention() {
            None => panic!("say how long `{name}` is kept, with `StoredKind::kept_for`"),
            Some(Retention::Conversation) => "The conversation's retention rule",
            Some(Retention::Contact) => "`contact_days`",
            Some(Retention::ReportData(expire)) => {
                assert!(
                    expire.is_some() || kind.store == Store::Table,
                    "nothing removes `{name}`"
                );
                "`report_days`"
            }
            Some(Retention::Other(period)) => period,
        };
        let (start, quoted) = (format!("| {period} |"), format!("`{name}`"));
        let is_listed = guide
            .lines()
            .any(|line| line.starts_with(&start) && line.contains(&quoted));
        assert!(
            is_listed || kind.declared_retention.is_none(),
            "add {quoted} to the row `{start}` of \"What is kept how long\" in privacy.md"
        );
    }
}
