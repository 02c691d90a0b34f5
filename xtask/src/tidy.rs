//! Tests that enforce the workspace's conventions, such as crate layering, module structure and banned APIs.

mod layers;
mod module_graph;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::Package;
use clap::ValueEnum;

use crate::Workspace;
use crate::suites::{self, Suite};

/// The dependency cycles between sibling modules that are tolerated for now, by crate directory. Remove entries as they
/// are fixed, and do not add new ones.
const KNOWN_MODULE_CYCLES: &[(&str, &str)] = &[
    // The index owns caches and strategies that read the index.
    (
        "routing",
        "queue_manager::{agent, best, choice, cross, heads, index, metrics, profile, sharing, wait_estimate, waiting}",
    ),
    // Rows embed the types of the topics that update them, and a transition in one topic triggers others.
    (
        "routing",
        "state::{commit, config, conversation, draft, platform, presence, report, rows, validate}",
    ),
    // Lifecycle transitions call each other: for example, starting a conversation can close it.
    (
        "routing",
        "state::conversation::{close, deferred_admission, escalate, idle, message, offer, participants, resume, snooze, start, transfer, transfer_exclusion}",
    ),
];

/// Identifiers that are banned from a source directory, as (directory, identifier, reason).
const BANNED: &[(&str, &str, &str)] = &[
    (
        "cluster/src",
        "LeaseRead",
        "a lease read is unsafe once a dead leader's lease is dropped early: use `shards/read_index.rs`",
    ),
    (
        "cluster/src",
        "ReadPolicy",
        "openraft's ReadIndex can count responses from before the read: use `shards/read_index.rs`",
    ),
    (
        "cluster/src",
        "inearizer",
        "openraft's ReadIndex can count responses from before the read: use `shards/read_index.rs`",
    ),
    (
        "routing/src",
        "std::time",
        "use the timestamp of the log entry, so that replicas stay deterministic",
    ),
    (
        "routing/src",
        "HashMap",
        "its iteration order is not deterministic and could affect routing decisions",
    ),
    (
        "routing/src",
        "f64",
        "floating-point results can differ between machines",
    ),
    (
        "routing/src",
        "tokio",
        "the routing crate must not do I/O or depend on an async runtime",
    ),
];

/// Exceptions to [`BANNED`], as (file, identifier, reason).
const ALLOWED: &[(&str, &str, &str)] = &[(
    "routing/src/queue_manager/hashing.rs",
    "HashMap",
    "a private map with a fixed hasher that is never iterated",
)];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("xtask is inside the workspace")
        .to_owned()
}

fn sources(under: &Path, found: &mut Vec<PathBuf>) {
    files_with_extension("rs", under, found);
}

fn files_with_extension(wanted: &str, under: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(under).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir()
            && path
                .file_name()
                .is_some_and(|name| name != "target" && name != "node_modules")
        {
            files_with_extension(wanted, &path, found);
        } else if path.extension().is_some_and(|extension| extension == wanted) {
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
    Workspace::load().expect("cargo metadata succeeds").0.packages
}

#[test]
fn libraries_without_a_test_binary_have_no_unit_tests() {
    let targets = packages().into_iter().flat_map(|package| package.targets);
    for target in targets.filter(|target| target.is_lib() && !target.test) {
        let mut files = Vec::new();
        sources(target.src_path.parent().unwrap().as_std_path(), &mut files);
        files.retain(|file| fs::read_to_string(file).unwrap().contains("cfg(test)"));
        assert!(
            files.is_empty(),
            "these tests never run; move them to `tests`: {files:?}"
        );
    }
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

/// Checks that every `#[ignore]` reason names the suite that runs the test, or says that it is a measurement. Otherwise
/// an ignored test might never run.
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

/// A download address would tie every build to the registry or mirror that was used to update the lock file.
#[test]
fn the_npm_lock_file_has_no_download_addresses() {
    let lock = fs::read_to_string(root().join("node/web/package-lock.json")).expect("the lock file exists");
    assert_eq!(lock.lines().find(|line| line.contains(r#""resolved":"#)), None);
}

#[test]
fn sibling_modules_have_no_cycles() {
    let mut found = BTreeMap::new();
    for package in packages() {
        let directory = package.manifest_path.parent().expect("a manifest is in a directory");
        let relative = directory
            .as_std_path()
            .strip_prefix(root())
            .expect("a crate is in the workspace");
        if !["node", "routing", "cluster"]
            .iter()
            .any(|part| relative.starts_with(part))
        {
            continue;
        }
        let src = directory.as_std_path().join("src");
        let mut files = Vec::new();
        sources(&src, &mut files);
        let mut texts: BTreeMap<String, String> = BTreeMap::new();
        for file in files {
            let name = file.strip_prefix(&src).expect("a source is in src").with_extension("");
            let text = fs::read_to_string(&file).expect("a source can be read");
            texts.insert(name.display().to_string(), text);
        }
        let crate_root = if texts.contains_key("lib") { "lib" } else { "main" };
        for (cycle, paths) in module_graph::cycles(&texts, crate_root) {
            found.insert((relative.display().to_string(), cycle), paths);
        }
    }
    let mut stale = Vec::new();
    for &(directory, cycle) in KNOWN_MODULE_CYCLES {
        if found.remove(&(directory.to_owned(), cycle.to_owned())).is_none() {
            stale.push((directory, cycle));
        }
    }
    assert!(
        found.is_empty() && stale.is_empty(),
        "cycles between modules: {found:#?}\nentries of KNOWN_MODULE_CYCLES that match no cycle: {stale:#?}"
    );
}

fn cargo_tree(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        // Not `--offline`: the production build has packages that a build of the tests does not download.
        .args(["tree", "--locked"])
        .args(args)
        .current_dir(root())
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns each crate of a build together with its enabled features.
fn crates_with_features(selection: &str, edges: &str) -> BTreeSet<String> {
    let mut arguments = vec!["--prefix=none", "--format={p} {f}", "--edges", edges];
    arguments.extend(selection.split(' '));
    cargo_tree(&arguments)
        .lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

#[test]
fn building_or_testing_one_package_reuses_the_workspace_build() {
    let workspace = crates_with_features("--workspace", "normal,build,dev");
    let packages = packages();
    let has_tests = |package: &&Package| package.targets.iter().any(|target| target.test);
    let tests = packages.iter().filter(has_tests);
    let tests = tests.map(|package| (format!("--package={}", package.name), "normal,build,dev"));
    // The first is `cargo run` and `cargo xtask`.
    let builds = [
        "--workspace",
        "--package=kaiwa",
        "--package=kaiwa-bench",
        "--package=kaiwa-chaos-tests",
    ];
    let builds = builds.map(|selection| (selection.to_owned(), "normal,build"));
    for (selection, edges) in tests.chain(builds) {
        let build = crates_with_features(&selection, edges);
        let rebuilt = Vec::from_iter(build.difference(&workspace));
        assert!(
            rebuilt.is_empty(),
            "{selection} rebuilds {rebuilt:#?}\nSee .config/hakari.toml."
        );
    }
}

/// Returns the names of the crates that enable Tokio's `test-util` feature in the production build.
fn crates_that_enable_tokio_test_util() -> Vec<String> {
    let tree = cargo_tree(&[
        "--prefix=depth",
        "--package=kaiwa",
        "--no-default-features",
        "--features=full,jemalloc",
        "--edges=normal,build,features",
        "--invert=tokio",
    ]);
    let mut lines = tree.lines().filter_map(|line| {
        let (depth, node) = line.split_at(line.find(|c: char| !c.is_ascii_digit())?);
        Some((depth.parse::<usize>().ok()?, node))
    });
    let Some((feature_depth, _)) = lines.find(|(_, node)| *node == "tokio feature \"test-util\"") else {
        return Vec::new();
    };
    lines
        .take_while(|(depth, _)| *depth > feature_depth)
        .filter(|(depth, _)| *depth == feature_depth + 1)
        .filter_map(|(_, node)| node.split(' ').next().map(str::to_owned))
        .collect()
}

#[test]
fn the_production_build_has_no_test_features() {
    // The JetStream client needs tryhard, which always enables this feature. It changes nothing unless the clock is
    // paused. Remove this exception once tryhard no longer does.
    assert_eq!(crates_that_enable_tokio_test_util(), ["tryhard"]);
    let mut build = crates_with_features(
        "--package=kaiwa --no-default-features --features=full,jemalloc",
        "normal,build",
    );
    build.retain(|line| !line.starts_with("tokio v"));
    let is_for_tests = |line: &&String| ["test-util", "workspace-hack"].iter().any(|word| line.contains(word));
    assert_eq!(build.iter().find(is_for_tests), None);
}

/// Checks that a library is used only through the wrapper that the workspace has for it.
#[test]
fn wrapped_libraries_are_not_used_directly() {
    // Joined here, so that this file does not match.
    let wrapped: [(String, &[&str], &str); 5] = [
        (
            ["Program", "compile"].join("::"),
            &["node/core/policy/src/rules/check.rs"],
            "`policy::mapping::Mapping`, whose evaluation has a budget",
        ),
        (
            ["minijinja", ""].join("::"),
            &[
                "node/libs/text/src/template.rs",
                "node/features/knowledge/src/help_center/templates.rs",
            ],
            "`text::template`, whose rendering has a budget",
        ),
        (
            ["fail", "fail_point!"].join("::"),
            &["cluster/src/failpoints.rs", "routing/src/util/known_bugs.rs"],
            "`cluster::fail_point!`, which optimized builds leave out",
        ),
        (
            ["utoipa_axum", "routes"].join("::"),
            &["node/core/engine/src/http/routes.rs"],
            "`engine::routes!`, which compiles faster",
        ),
        (
            ["moka", ""].join("::"),
            &["node/core/runtime/src/cache/erased.rs", "node/core/policy/src/rules.rs"],
            "`runtime::cache`, which compiles faster",
        ),
    ];
    let mut found = Vec::new();
    for file in all_sources() {
        let text = fs::read_to_string(&file).expect("a source can be read");
        for (path, allowed, wrapper) in &wrapped {
            if text.contains(path) && !allowed.iter().any(|allowed| file.ends_with(allowed)) {
                found.push(format!("{}: replace `{path}` with {wrapper}", file.display()));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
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
            found.push(format!(
                "{}: use `name.rs` next to `name/` instead of `mod.rs`",
                file.display()
            ));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn every_crate_inherits_the_workspace_lints() {
    for package in packages() {
        let manifest = fs::read_to_string(&package.manifest_path).expect("a manifest can be read");
        assert!(
            manifest.contains("[lints]\nworkspace = true"),
            "{} lacks the shared lints",
            package.manifest_path
        );
    }
}

/// Checks that each test that the threat model and the ASVS table name exists, so that a renamed or deleted test cannot
/// leave a control without evidence.
#[test]
fn security_pages_name_existing_tests() {
    let mut files = all_sources();
    for part in ["node", "ops", "chaos-tests"] {
        files_with_extension("py", &root().join(part), &mut files);
    }
    let code = String::from_iter(files.iter().map(|file| fs::read_to_string(file).unwrap()));
    let definitions = ["fn ", "def "].into_iter().flat_map(|keyword| code.split(keyword));
    let defined = BTreeSet::from_iter(definitions.filter_map(|rest| Some(rest.split_once('(')?.0)));
    for page in ["threat-model", "asvs"] {
        let text = fs::read_to_string(root().join(format!("docs/operators/{page}.md"))).expect("the page exists");
        let cells = text.lines().filter_map(|row| row.strip_prefix('|')?.split('|').nth(2));
        let mut named = Vec::from_iter(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)));
        assert!(named.len() > 30, "the third column of {page} names no tests");
        // A name with a dot is a setting.
        named.retain(|name| !name.contains('.') && !defined.contains(name));
        assert!(named.is_empty(), "{page} names missing tests: {named:?}");
    }
}

/// Checks that the capabilities in `docs/reference/routing-capabilities.md` are numbered R1 to R44 in order. Each one
/// except R40 and R43 must name an existing test script.
#[test]
fn every_capability_has_its_script() {
    let page = fs::read_to_string(root().join("docs/reference/routing-capabilities.md"))
        .expect("the capabilities page exists");
    let rows: Vec<Vec<&str>> = page
        .lines()
        .filter(|line| line.starts_with("| R"))
        .map(|line| line.trim_matches('|').split(" | ").map(str::trim).collect())
        .collect();
    let numbers: Vec<&str> = rows.iter().map(|row| row[0]).collect();
    let wanted: Vec<String> = (1..=44).map(|n| format!("R{n}")).collect();
    assert_eq!(numbers, wanted);
    for row in &rows {
        assert_eq!(
            row.len(),
            5,
            "{}: expected five columns (number, capability, script, used by, seen in)",
            row[0]
        );
        let scripts: Vec<&str> = row[2].split('`').skip(1).step_by(2).collect();
        let is_documented_elsewhere = ["R40", "R43"].contains(&row[0]);
        assert!(
            is_documented_elsewhere || !scripts.is_empty(),
            "{} has no script",
            row[0]
        );
        for script in scripts {
            let file = root().join("routing/tests/scripts").join(format!("{script}.txt"));
            assert!(
                file.exists(),
                "{}: the script {} does not exist",
                row[0],
                file.display()
            );
        }
    }
}
