//! Rules of the code, held by tests.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::Package;
use clap::ValueEnum;

use crate::Workspace;
use crate::suites::{self, Suite};

/// The arrows between the crates; whoever adds one has to say so here.
const ARROWS: &[(&str, &str)] = &[
    ("kaiwa-protocol", "kaiwa-routing"),
    ("kaiwa-policy", "kaiwa-protocol"),
    ("kaiwa-policy", "kaiwa-routing"),
    ("kaiwa-policy", "kaiwa-text"),
    ("kaiwa-client", "kaiwa-protocol"),
    ("kaiwa-client", "kaiwa-routing"),
    ("kaiwa-server", "kaiwa-client"), // in tests
    ("kaiwa-server", "kaiwa-cluster"),
    ("kaiwa-server", "kaiwa-policy"),
    ("kaiwa-server", "kaiwa-protocol"),
    ("kaiwa-server", "kaiwa-replay"),
    ("kaiwa-server", "kaiwa-routing"),
    ("kaiwa-server", "kaiwa-text"),
    ("kaiwa-server", "kaiwa-web"),
    ("kaiwa-replay", "kaiwa-policy"),
    ("kaiwa-replay", "kaiwa-routing"),
    ("kaiwa-local-cluster", "kaiwa-cluster"),
    ("kaiwa-local-cluster", "kaiwa-protocol"),
    ("kaiwa-local-cluster", "kaiwa-routing"),
    ("kaiwa-bridge", "kaiwa-protocol"),
    ("kaiwa-bridge", "kaiwa-routing"),
    ("kaiwa-bridge", "kaiwa-server"),
    ("kaiwa-demo", "kaiwa-client"),
    ("kaiwa-demo", "kaiwa-cluster"),
    ("kaiwa-demo", "kaiwa-local-cluster"),
    ("kaiwa-demo", "kaiwa-policy"),
    ("kaiwa-demo", "kaiwa-protocol"),
    ("kaiwa-demo", "kaiwa-routing"),
    ("kaiwa-demo", "kaiwa-server"),
    ("kaiwa", "kaiwa-bridge"),
    ("kaiwa", "kaiwa-client"),
    ("kaiwa", "kaiwa-cluster"),
    ("kaiwa", "kaiwa-demo"),
    ("kaiwa", "kaiwa-local-cluster"),
    ("kaiwa", "kaiwa-policy"),
    ("kaiwa", "kaiwa-protocol"),
    ("kaiwa", "kaiwa-replay"),
    ("kaiwa", "kaiwa-routing"),
    ("kaiwa", "kaiwa-server"),
    ("kaiwa-bench", "kaiwa-client"),
    ("kaiwa-bench", "kaiwa-cluster"),
    ("kaiwa-bench", "kaiwa-local-cluster"),
    ("kaiwa-bench", "kaiwa-policy"),
    ("kaiwa-bench", "kaiwa-protocol"),
    ("kaiwa-bench", "kaiwa-routing"),
    ("kaiwa-chaos-tests", "kaiwa-client"),
    ("kaiwa-chaos-tests", "kaiwa-cluster"),
    ("kaiwa-chaos-tests", "kaiwa-local-cluster"),
    ("kaiwa-chaos-tests", "kaiwa-protocol"),
    ("kaiwa-chaos-tests", "kaiwa-routing"),
    ("kaiwa-fuzz", "kaiwa-cluster"),
    ("kaiwa-fuzz", "kaiwa-policy"),
    ("kaiwa-fuzz", "kaiwa-protocol"),
    ("kaiwa-fuzz", "kaiwa-routing"),
    ("kaiwa-fuzz", "kaiwa-server"),
];

/// Words that may not stand in the sources of a crate, and why.
const BANNED: &[(&str, &str, &str)] = &[
    (
        "cluster/src",
        "LeaseRead",
        "a lease read is unsafe once a dead leader's lease is dropped early: use `shards/read_index.rs`",
    ),
    (
        "cluster/src",
        "ReadPolicy",
        "openraft's ReadIndex can count answers from before the read: use `shards/read_index.rs`",
    ),
    (
        "cluster/src",
        "inearizer",
        "openraft's ReadIndex can count answers from before the read: use `shards/read_index.rs`",
    ),
    ("routing/src", "std::time", "the log's stamp is the time"),
    ("routing/src", "HashMap", "its order could leak into what decides"),
    ("routing/src", "f64", "floats differ between machines"),
    ("routing/src", "tokio", "routing is plain values"),
];

/// Where a banned word may stand all the same, and why.
const ALLOWED: &[(&str, &str, &str)] = &[(
    "routing/src/queue_manager/hashing.rs",
    "HashMap",
    "a private map with a fixed hash, only ever looked into",
)];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("xtask lies in the workspace")
        .to_owned()
}

fn sources(under: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(under).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() && path.file_name().is_some_and(|name| name != "target") {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

fn all_sources() -> Vec<PathBuf> {
    let mut found = Vec::new();
    for part in ["routing", "cluster", "node", "benches", "chaos-tests", "xtask"] {
        sources(&root().join(part), &mut found);
    }
    assert!(found.len() > 20, "the sources were not found");
    found
}

fn packages() -> Vec<Package> {
    Workspace::load().expect("cargo metadata answers").0.packages
}

#[test]
fn test_loads_name_existing_checks() {
    let checks = suites::tests(&Workspace::load().unwrap());
    for (name, _) in suites::TEST_LOADS {
        assert!(
            checks.iter().any(|check| check.name == *name),
            "no check is named {name}"
        );
    }
}

/// An ignored test that no suite runs would be skipped silently, so each must name its suite or be a measurement.
#[test]
fn every_ignored_test_names_its_suite() {
    let suite_commands = Suite::value_variants()
        .iter()
        .map(|suite| format!("cargo xtask suite {}", suite.name()));
    let reasons: Vec<String> = suite_commands.chain(["a measurement".to_owned()]).collect();
    let mut found = Vec::new();
    for file in all_sources() {
        let text = fs::read_to_string(&file).expect("a source can be read");
        let ignored = text.lines().filter(|line| line.trim_start().starts_with("#[ignore"));
        let unexplained = ignored.filter(|line| !reasons.iter().any(|reason| line.contains(reason)));
        found.extend(unexplained.map(|line| format!("{}: {line}", file.display())));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn arrows_between_crates_are_those_of_the_house() {
    let packages = packages();
    let members: BTreeSet<&str> = packages.iter().map(|package| package.name.as_str()).collect();
    let mut arrows = BTreeSet::new();
    for package in &packages {
        for dependency in package
            .dependencies
            .iter()
            .filter(|d| members.contains(d.name.as_str()) && d.name != "workspace-hack")
        {
            arrows.insert((package.name.as_str(), dependency.name.as_str()));
        }
    }
    let expected: BTreeSet<(&str, &str)> = ARROWS.iter().copied().collect();
    assert_eq!(arrows, expected, "an arrow between crates was added or removed");
}

/// Returns each crate of a build together with its enabled features.
fn crates_with_features(packages: &str, edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--offline",
            "--prefix=none",
            "--format={p} {f}",
            packages,
            "--edges",
            edges,
        ])
        .current_dir(root())
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

#[test]
fn testing_one_package_reuses_the_workspace_build() {
    let workspace = crates_with_features("--workspace", "normal,build,dev");
    let packages = packages();
    let has_tests = |package: &&Package| package.targets.iter().any(|target| target.test);
    let tests = packages.iter().filter(has_tests);
    let tests = tests.map(|package| (format!("--package={}", package.name), "normal,build,dev"));
    let cargo_run = ("--workspace".to_owned(), "normal,build");
    for (selection, edges) in tests.chain([cargo_run]) {
        let build = crates_with_features(&selection, edges);
        let rebuilt = Vec::from_iter(build.difference(&workspace));
        assert!(
            rebuilt.is_empty(),
            "{selection} rebuilds {rebuilt:#?}\nSee .config/hakari.toml."
        );
    }
}

#[test]
fn the_production_build_has_no_test_features() {
    let build = crates_with_features("--package=kaiwa", "normal,build");
    let is_for_tests = |line: &&String| {
        ["failpoints", "test-util", "workspace-hack"]
            .iter()
            .any(|word| line.contains(word))
    };
    assert_eq!(build.iter().find(is_for_tests), None);
}

#[test]
fn banned_words_are_absent() {
    let mut found = Vec::new();
    for &(part, word, why) in BANNED {
        let mut files = Vec::new();
        sources(&root().join(part), &mut files);
        let allowed = |file: &Path| {
            ALLOWED
                .iter()
                .any(|(path, banned, _)| *banned == word && file.ends_with(path))
        };
        for file in files.into_iter().filter(|file| !allowed(file)) {
            let text = fs::read_to_string(&file).expect("a source can be read");
            for (number, line) in text.lines().enumerate() {
                if line.contains(word) && !line.trim_start().starts_with("//") {
                    found.push(format!("{}:{}: `{word}`: {why}", file.display(), number + 1));
                }
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn files_are_named_after_their_module() {
    let mut found = Vec::new();
    for file in all_sources() {
        if file.file_name().is_some_and(|name| name == "mod.rs") {
            found.push(format!("{}: write `name.rs` beside `name/`", file.display()));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn every_crate_takes_the_shared_lints() {
    for package in packages() {
        let manifest = fs::read_to_string(&package.manifest_path).expect("a manifest can be read");
        assert!(
            manifest.contains("[lints]\nworkspace = true"),
            "{} lacks the shared lints",
            package.manifest_path
        );
    }
}

/// `docs/routing-capabilities.md` names every row R1–R44 once, in order, and only scripts that exist; every script is named or
/// stands for more than one row.
#[test]
fn every_capability_has_its_script() {
    let page = fs::read_to_string(root().join("docs/routing-capabilities.md")).expect("the page of capabilities");
    let rows: Vec<Vec<&str>> = page
        .lines()
        .filter(|line| line.starts_with("| R"))
        .map(|line| line.trim_matches('|').split(" | ").map(str::trim).collect())
        .collect();
    let numbers: Vec<&str> = rows.iter().map(|row| row[0]).collect();
    let wanted: Vec<String> = (1..=44).map(|n| format!("R{n}")).collect();
    assert_eq!(numbers, wanted);
    for row in &rows {
        assert_eq!(row.len(), 5, "{}: number, capability, script, used by, seen in", row[0]);
        let scripts: Vec<&str> = row[2].split('`').skip(1).step_by(2).collect();
        let said_elsewhere = ["R40", "R43"].contains(&row[0]);
        assert!(said_elsewhere || !scripts.is_empty(), "{} has no script", row[0]);
        for script in scripts {
            let file = root().join("routing/tests/scripts").join(format!("{script}.txt"));
            assert!(file.exists(), "{}: there is no script {}", row[0], file.display());
        }
    }
}
