//! Finds the long suites that a change can affect.
//!
//! Each suite has a [`Scope`]: the packages that it exercises and the files that it reads. The scope also includes the
//! packages and tests that the suite's commands name, so those are not listed here. Packages are named without the
//! `kaiwa-` prefix. A path stands for a file or a whole directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::{DependencyKind, Package};
use clap::ValueEnum;

use crate::Workspace;
use crate::runner::Check;
use crate::suites::Suite;

/// The packages that only assemble others. They do not count as dependents, or every change would select every suite.
const UMBRELLAS: &str = "kaiwa server workspace-hack";

/// The packages that every suite exercises, in addition to [`UMBRELLAS`]. Their dependencies are therefore core too.
const CORE: &str = "api engine gateway xtask";

/// The files that every suite depends on.
const GLOBAL_PATHS: &str = ".cargo/config.toml .cargo/models.toml Cargo.lock Cargo.toml ops/sample-tenant.toml";

/// The files that no long suite depends on.
const UNUSED_PATHS: &str = ".ci .config .gitignore findings rustfmt.toml";

/// The files that all pytest checks depend on.
const PYTEST_PATHS: &str = "node/acceptance/harness node/acceptance/requirements.txt";

/// The names of pytest's configuration files.
const PYTEST_CONFIGURATION: &str = "pyproject.toml pytest.ini pytest.toml";

/// Returns the packages that `suite` exercises and the paths that it reads.
fn declared(suite: Suite) -> (&'static str, &'static str) {
    match suite {
        Suite::Smoke => (
            "channels client demo reports webhooks",
            "docs/getting-started ops/channels ops/helm",
        ),
        Suite::Chaos => (
            "backup channels files reports webhooks",
            "docs/operators/site-failover.md",
        ),
        Suite::Failover => ("reports webhooks", "docs/reference/metrics.md"),
        Suite::KnownBugs => ("automation reports webhooks", ""),
        Suite::Simulation => ("automation", ""),
        Suite::Fuzz => ("", ""),
        Suite::Workforce => ("backup reports workforce", ""),
        // The web application's types come from the API description, to which every feature contributes.
        Suite::Web => (
            "analytics automation backup channels engagement files identity knowledge notifications quality reports streams voice web webhooks workforce",
            "ops/bots",
        ),
        Suite::Browser => (
            "analytics automation channels demo engagement files identity import knowledge notifications quality reports streams voice web webhooks workforce",
            "docs/developers/interactive-messages.md docs/getting-started node/acceptance/security/simplesamlphp ops/bots ops/channels ops/nginx ops/practice.toml",
        ),
        Suite::Channels => (
            "automation channels engagement mcp",
            "docs/administrators/bots.md ops/bots ops/channels ops/translate.py",
        ),
        Suite::Voice => (
            "bridge demo engagement reports voice web",
            "docs/administrators/ivr.md ops/telephone",
        ),
        Suite::Integrations => ("automation knowledge reports", "ops/bots ops/integrations"),
        Suite::Ai => ("automation knowledge mcp", "ops/bots"),
        Suite::Storage => ("backup channels files webhooks", ""),
        Suite::History => (
            "analytics backup files import reports streams",
            "docs/supervisors/analytics.md",
        ),
        Suite::Api => (
            "analytics automation backup channels demo engagement files identity knowledge mcp notifications quality reports streams voice webhooks workforce",
            "docs/developers docs/reference/api node/acceptance/mail/messages.py node/sdk node/web/package-lock.json node/web/scripts node/web/sdk node/web/vite.sdk.config.ts",
        ),
        Suite::Security => (
            "analytics automation backup channels engagement files identity knowledge mcp notifications quality reports streams voice web webhooks workforce",
            "",
        ),
        Suite::Ops => (
            "analytics automation backup bench bridge channels demo engagement files identity knowledge reports streams voice webhooks",
            ".cargo/deny.toml docs/operators node/acceptance/history/sample_traffic.py ops/compose ops/grafana ops/helm ops/release/image-setup.sh ops/telephone",
        ),
        Suite::Upgrade => (
            "analytics automation backup channels engagement files identity import knowledge notifications quality reports streams voice webhooks workforce",
            "",
        ),
        Suite::Release => (
            "backup identity",
            "LICENSE-APACHE LICENSE-MIT docs/operators node/sdk node/web/package-lock.json node/web/sdk ops",
        ),
        Suite::Soak => ("channels reports", ""),
        // `Rules::affected` adds all Markdown files for their links, and all packages for rustdoc.
        Suite::Docs => ("", "docs"),
    }
}

/// Returns a description of the commit that the working tree is compared with, and the files that differ from it.
///
/// # Errors
///
/// Returns an error if `base` does not exist, or has no commit in common with `HEAD`.
pub(crate) fn changed_files(workspace: &Workspace, base: Option<String>) -> Result<(String, Vec<String>)> {
    let upstream = || workspace.git(&["rev-parse", "--abbrev-ref", "@{upstream}"]).ok();
    let base = base.or_else(upstream).unwrap_or("main".to_owned());
    let commit = workspace.git(&["merge-base", "HEAD", &base]);
    let commit = commit.with_context(|| format!("cannot compare with `{base}`; name another base after --changed"))?;
    // Without rename detection, a moved file counts in both places.
    let tracked = workspace.git(&["diff", "--name-only", "--no-renames", "--relative", "-z", &commit, "--"])?;
    let untracked = workspace.git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    let files = BTreeSet::from_iter(tracked.split_terminator('\0').chain(untracked.split_terminator('\0')));
    let files = files.into_iter().map(str::to_owned).collect();
    Ok((format!("{base} (merge base {commit:.8})"), files))
}

/// The code and files that a suite depends on.
struct Scope {
    suite: Suite,
    packages: BTreeSet<String>,
    /// The packages whose Rust tests the suite runs.
    tested_packages: BTreeSet<String>,
    paths: Vec<PathBuf>,
    /// The directories of the scripts and tests that the suite's commands name.
    test_directories: Vec<PathBuf>,
    uses_pytest: bool,
}

impl Scope {
    fn new(workspace: &Workspace, suite: Suite, checks: &[Check]) -> Self {
        let (packages, paths) = declared(suite);
        let steps = checks.iter().flat_map(|check| check.builds.iter().chain(&check.steps));
        let words = Vec::from_iter(steps.flat_map(|step| &step.words).map(String::as_str));
        let tested = words.windows(2).filter(|pair| pair[0] == "--package");
        let tested_packages = BTreeSet::from_iter(tested.map(|pair| short_name(pair[1]).to_owned()));
        let runs = |package: &&Package| {
            let mut programs = package.targets.iter().filter(|target| target.is_bin());
            programs.any(|program| words.iter().any(|word| word.ends_with(&format!("/{}", program.name))))
        };
        let programs = workspace
            .0
            .packages
            .iter()
            .filter(runs)
            .map(|package| short_name(&package.name));
        let packages = packages.split_whitespace().chain(programs).map(str::to_owned);
        let uses_pytest = words.iter().any(|word| Path::new(word).ends_with("pytest"));
        let paths = paths
            .split_whitespace()
            .chain(PYTEST_PATHS.split(' ').filter(|_| uses_pytest));
        Self {
            suite,
            packages: packages.chain(tested_packages.clone()).collect(),
            tested_packages,
            paths: paths.map(PathBuf::from).collect(),
            test_directories: words
                .iter()
                .filter_map(|word| test_directory(workspace, word))
                .collect(),
            uses_pytest,
        }
    }

    fn reads(&self, file: &Path) -> bool {
        // Python tests share modules and `conftest.py` through their parent directories.
        let is_shared = has_extension(file, "py") && self.has_test_below(file);
        is_shared
            || self
                .paths
                .iter()
                .chain(&self.test_directories)
                .any(|path| file.starts_with(path))
    }

    /// Returns whether one of the suite's tests is in the directory of `file`, or below it.
    fn has_test_below(&self, file: &Path) -> bool {
        let directory = file.parent().unwrap_or(file);
        self.test_directories.iter().any(|tests| tests.starts_with(directory))
    }
}

/// If `word` is a path in the repository, returns the directory that it names or is in.
fn test_directory(workspace: &Workspace, word: &str) -> Option<PathBuf> {
    // pytest appends the name of a test to its file.
    let path = Path::new(word.split("::").next()?);
    if path.is_absolute() || path.components().count() < 2 || is_pytest_configuration(path) {
        return None;
    }
    let is_directory = workspace
        .0
        .workspace_root
        .as_std_path()
        .join(path)
        .metadata()
        .ok()?
        .is_dir();
    Some(if is_directory { path } else { path.parent()? }.to_owned())
}

/// The mapping from files to suites.
pub(crate) struct Rules<'a> {
    workspace: &'a Workspace,
    scopes: Vec<Scope>,
}

impl<'a> Rules<'a> {
    pub(crate) fn new(workspace: &'a Workspace) -> Self {
        let scope = |suite: &Suite| Scope::new(workspace, *suite, &suite.checks(workspace, 0, None));
        let scopes = Suite::value_variants().iter().map(scope).collect();
        Self { workspace, scopes }
    }

    /// Returns the suites that `files` can affect, each with a description of the files that selected it.
    pub(crate) fn select(&self, files: &[String]) -> Vec<(Suite, String)> {
        let affected = Vec::from_iter(files.iter().map(|file| (file, self.affected(Path::new(file)))));
        let select = |suite: &Suite| {
            let mut causes = affected.iter().filter_map(|(file, suites)| match suites {
                Some(suites) => suites.contains(suite).then(|| file.to_string()),
                None => Some(format!("{file} (no rule in xtask/src/changes.rs covers it)")),
            });
            let first = causes.next()?;
            Some(match causes.count() {
                0 => (*suite, first),
                more => (*suite, format!("{first} and {more} more")),
            })
        };
        Suite::value_variants().iter().filter_map(select).collect()
    }

    /// Returns the suites that a change to `file` can affect, or `None` if no rule covers it.
    fn affected(&self, file: &Path) -> Option<Vec<Suite>> {
        let is_in = |paths: &str| paths.split(' ').any(|path| file.starts_with(path));
        let owner = self.owner(file);
        let (is_test, changed) = match owner {
            Some((_, inner)) if inner.starts_with("tests") => (true, BTreeSet::new()),
            Some((package, _)) => (false, self.with_dependents(package)),
            None => (false, BTreeSet::new()),
        };
        let is_core = changed
            .iter()
            .any(|name| has_word(CORE, name) || has_word(UMBRELLAS, name));
        let is_global = is_core || is_in(GLOBAL_PATHS);
        let configures_pytest = is_pytest_configuration(file)
            && self
                .scopes
                .iter()
                .any(|scope| scope.uses_pytest && scope.has_test_below(file));
        let changes_tests_of = |package: &Package| {
            let is_own_test = is_test && owner.is_some_and(|(owner, _)| owner.id == package.id);
            is_own_test || depends_on(package, &changed, true)
        };
        let changed_tests = self
            .workspace
            .0
            .packages
            .iter()
            .filter(|package| changes_tests_of(package));
        let changed_tests = Vec::from_iter(changed_tests.map(|package| short_name(&package.name)));
        let is_affected = |scope: &&Scope| {
            is_global
                || scope.reads(file)
                || changed.iter().any(|name| scope.packages.contains(*name))
                || changed_tests.iter().any(|name| scope.tested_packages.contains(*name))
                || (scope.uses_pytest && configures_pytest)
                || (scope.suite == Suite::Docs && (!changed.is_empty() || has_extension(file, "md")))
        };
        let suites = Vec::from_iter(self.scopes.iter().filter(is_affected).map(|scope| scope.suite));
        (!suites.is_empty() || is_test || is_in(UNUSED_PATHS)).then_some(suites)
    }

    /// Returns the package that `file` belongs to, and the file's path in that package.
    fn owner<'f>(&self, file: &'f Path) -> Option<(&'a Package, &'f Path)> {
        let directory = |package: &'a Package| {
            let manifest = package.manifest_path.strip_prefix(&self.workspace.0.workspace_root);
            manifest
                .ok()
                .and_then(|path| path.parent())
                .expect("a package is in the workspace")
        };
        let packages = self.workspace.0.packages.iter();
        let containing = packages.clone().filter(|package| file.starts_with(directory(package)));
        let package = containing.max_by_key(|package| directory(package).as_str().len())?;
        let inner = file.strip_prefix(directory(package)).ok()?;
        let is_source = ["Cargo.toml", "build.rs", "src", "tests"]
            .iter()
            .any(|part| inner.starts_with(part));
        // A directory that groups other packages, such as `node`, also holds files that are not part of its package.
        let is_leaf = packages
            .filter(|other| directory(other).starts_with(directory(package)))
            .count()
            == 1;
        (is_source || (is_leaf && !has_extension(file, "md"))).then_some((package, inner))
    }

    /// Returns the names of `package` and its transitive dependents, not counting [`UMBRELLAS`] as dependents.
    fn with_dependents(&self, package: &'a Package) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::from([short_name(&package.name)]);
        while let Some(dependent) = self.workspace.0.packages.iter().find(|other| {
            let name = short_name(&other.name);
            !names.contains(name) && !has_word(UMBRELLAS, name) && depends_on(other, &names, false)
        }) {
            names.insert(short_name(&dependent.name));
        }
        names
    }
}

/// Returns whether one of `names` is a dependency of `package`: a development dependency if `in_tests`, else any other.
fn depends_on(package: &Package, names: &BTreeSet<&str>, in_tests: bool) -> bool {
    package.dependencies.iter().any(|dependency| {
        dependency.path.is_some()
            && (dependency.kind == DependencyKind::Development) == in_tests
            && names.contains(short_name(&dependency.name))
    })
}

fn short_name(package: &str) -> &str {
    package.strip_prefix("kaiwa-").unwrap_or(package)
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|other| other == word)
}

fn has_extension(file: &Path, extension: &str) -> bool {
    file.extension().is_some_and(|own| own == extension)
}

fn is_pytest_configuration(file: &Path) -> bool {
    PYTEST_CONFIGURATION.split(' ').any(|name| file.ends_with(name))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::runner::Step;

    fn selected(rules: &Rules, file: &str) -> String {
        let suites = rules.select(&[file.to_owned()]);
        Vec::from_iter(suites.iter().map(|(suite, _)| suite.name())).join(" ")
    }

    /// Returns the path of a file in a package, wherever the package is.
    fn file_of(workspace: &Workspace, name: &str, file: &str) -> String {
        let package = workspace
            .0
            .packages
            .iter()
            .find(|package| short_name(&package.name) == name);
        let path = package.unwrap().manifest_path.with_file_name(file);
        path.strip_prefix(&workspace.0.workspace_root).unwrap().to_string()
    }

    fn create(workspace: &Workspace, file: &str) {
        let path = workspace.0.workspace_root.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, file).unwrap();
    }

    #[test]
    fn every_tracked_file_has_a_rule() {
        let workspace = Workspace::load().unwrap();
        let rules = Rules::new(&workspace);
        let files = workspace.git(&["ls-files", "-z"]).unwrap();
        let mut files = Vec::from_iter(files.split_terminator('\0'));
        assert!(files.len() > 100, "the files were not found");
        // Rust files in one directory have the same rules, and there are thousands.
        files.dedup_by_key(|file| {
            file.strip_suffix(".rs")
                .and_then(|stem| Path::new(stem).parent())
                .ok_or(*file)
        });
        files.retain(|file| rules.affected(Path::new(file)).is_none());
        assert!(files.is_empty(), "add rules to xtask/src/changes.rs for {files:#?}");
    }

    #[test]
    fn every_package_is_exercised_by_a_suite() {
        let workspace = Workspace::load().unwrap();
        let rules = Rules::new(&workspace);
        for package in &workspace.0.packages {
            // rustdoc covers every package, but runs none.
            let suites = selected(&rules, &file_of(&workspace, short_name(&package.name), "src/lib.rs"));
            assert_ne!(
                suites, "docs",
                "add {} to a suite in xtask/src/changes.rs",
                package.name
            );
        }
    }

    #[test]
    fn rules_name_only_what_exists() {
        let workspace = Workspace::load().unwrap();
        let scopes = Rules::new(&workspace).scopes;
        let paths = [GLOBAL_PATHS, UNUSED_PATHS]
            .into_iter()
            .flat_map(|paths| paths.split(' '));
        for path in paths
            .map(PathBuf::from)
            .chain(scopes.iter().flat_map(|scope| scope.paths.clone()))
        {
            assert!(
                workspace.0.workspace_root.as_std_path().join(&path).exists(),
                "{path:?} does not exist"
            );
        }
        let names = [CORE, UMBRELLAS].into_iter().flat_map(|names| names.split(' '));
        for name in names.chain(scopes.iter().flat_map(|scope| &scope.packages).map(String::as_str)) {
            let mut packages = workspace.0.packages.iter();
            assert!(
                packages.any(|package| short_name(&package.name) == name),
                "no package is named {name}"
            );
        }
    }

    #[test]
    fn a_package_selects_the_suites_of_its_dependents() {
        let workspace = Workspace::load().unwrap();
        let rules = Rules::new(&workspace);
        let of = |package, file| selected(&rules, &file_of(&workspace, package, file));
        // The voice suite names only the packages that depend on this one.
        let suites = of("call-control", "src/lib.rs");
        assert!(has_word(&suites, "voice") && !has_word(&suites, "chaos"), "{suites}");
        assert!(has_word(&of("bench", "src/main.rs"), "soak"));
        assert_eq!(of("fuzz", "src/main.rs"), "fuzz docs");
        assert_eq!(of("routing", "tests/new.rs"), "known-bugs simulation");
        assert_eq!(of("testing", "src/lib.rs"), "known-bugs simulation docs");
    }

    #[test]
    fn core_packages_and_unknown_files_select_everything() {
        let workspace = Workspace::load().unwrap();
        let rules = Rules::new(&workspace);
        let everything = Vec::from_iter(Suite::value_variants().iter().map(|suite| suite.name())).join(" ");
        for package in ["kaiwa", "server", "routing", "cluster"] {
            assert_eq!(
                selected(&rules, &file_of(&workspace, package, "src/new.rs")),
                everything
            );
        }
        assert_eq!(selected(&rules, "Cargo.lock"), everything);
        assert_eq!(selected(&rules, "node/unknown/file"), everything);
        assert_eq!(rules.affected(Path::new("node/unknown/file")), None);
        assert_eq!(selected(&rules, "README.md"), "docs");
        assert_eq!(selected(&rules, "findings/new.sh"), "");
    }

    #[test]
    fn test_files_select_the_suites_whose_commands_name_them() {
        let (workspace, _directory) = Workspace::temporary();
        for file in [
            "node/acceptance/voice/test_ivr.py",
            "chaos-tests/drills/test_moves.py",
            "scripts/fuzz/run",
        ] {
            create(&workspace, file);
        }
        let scope = |(suite, line)| Scope::new(&workspace, suite, &[Check::new("check", [Step::new(line)])]);
        let scopes = [
            (Suite::Voice, "python3 -m pytest node/acceptance/voice"),
            (Suite::Ops, "pytest chaos-tests/drills/test_moves.py::test_one"),
            (Suite::Fuzz, "scripts/fuzz/run"),
        ];
        let rules = Rules {
            workspace: &workspace,
            scopes: scopes.map(scope).into(),
        };
        assert_eq!(selected(&rules, "node/acceptance/voice/data/call.wav"), "voice");
        assert_eq!(selected(&rules, "node/acceptance/conftest.py"), "voice");
        assert_eq!(selected(&rules, "chaos-tests/drills/load.py"), "ops");
        assert_eq!(selected(&rules, "node/acceptance/harness/node.py"), "voice ops");
        assert_eq!(selected(&rules, "pyproject.toml"), "voice ops");
    }

    #[test]
    fn changes_are_counted_from_the_merge_base() {
        let (workspace, _directory) = Workspace::temporary();
        let git = |line: &str| workspace.git(&Vec::from_iter(line.split(' '))).unwrap();
        let changed = |base: Option<&str>| changed_files(&workspace, base.map(str::to_owned)).map(|(_, files)| files);
        create(&workspace, "old");
        workspace.commit();
        git("branch topic");
        create(&workspace, "only-on-main");
        workspace.commit();
        assert!(changed(None).unwrap().is_empty());

        git("switch topic");
        git("mv old renamed");
        workspace.commit();
        create(&workspace, "new/untracked file");
        create(&workspace, "target/ignored");
        assert_eq!(changed(None).unwrap(), ["new/untracked file", "old", "renamed"]);
        assert_eq!(changed(Some("HEAD")).unwrap(), ["new/untracked file"]);
        git("branch pushed");
        git("branch --set-upstream-to pushed");
        assert_eq!(changed(None).unwrap(), ["new/untracked file"]);
        assert!(changed(Some("no-such-branch")).is_err());
    }
}
