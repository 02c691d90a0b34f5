//! Installs and detects the prerequisites of checks.
//!
//! Debian packages are installed system-wide, which requires root. The web application's packages go into
//! `node/web/node_modules`. Everything else goes into `target/tools`.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};

use crate::runner::Step;
use crate::{Workspace, supervisor};

/// A prerequisite of a check. The variants are installed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Prerequisite {
    /// Root privileges.
    Root,
    /// A program that must be installed manually, as (program name, where to get it).
    Program(&'static str, &'static str),
    /// A program and the space-separated Debian packages to install for it. On other systems, only the program's
    /// presence is checked.
    Debian(&'static str, &'static str),
    /// A program and the Debian package that contains it. The package is unpacked instead of installed, because
    /// installing it would start a server.
    Extracted(&'static str, &'static str),
    /// A program and its conda-forge package.
    Conda(&'static str, &'static str),
    /// Pinned PyPI packages, separated by spaces.
    PyPi(&'static str),
    /// Pinned npm packages, separated by spaces.
    Npm(&'static str),
    /// The packages of `node/web/package.json`, including its development dependencies.
    WebPackages,
    /// The RustSec advisory database, stored where cargo-deny expects it.
    AdvisoryDatabase,
    /// A debug build of the release with this Git revision, at [`release_binary`].
    Release(&'static str),
}

/// Returns the path of the binary that [`Prerequisite::Release`] provides.
pub(crate) fn release_binary(workspace: &Workspace, revision: &str) -> PathBuf {
    workspace.target(&format!("tools/kaiwa-{revision}"))
}

/// Returns the `PATH` and `NODE_PATH` values that let commands find the installed tools.
pub(crate) fn environment(workspace: &Workspace) -> [(&'static str, OsString); 2] {
    let path = env::join_paths(search_path(workspace)).expect("directories on the PATH contain no separator");
    [
        ("PATH", path),
        ("NODE_PATH", workspace.target("tools/node_modules").into()),
    ]
}

fn search_path(workspace: &Workspace) -> Vec<PathBuf> {
    let mut directories = vec![workspace.target("tools/python/bin")];
    directories.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    directories.extend(["/usr/sbin".into(), "/sbin".into()]);
    directories.extend(
        ["tools/debian/usr/bin", "tools/debian/usr/sbin", "tools/conda/bin"].map(|path| workspace.target(path)),
    );
    directories
}

/// Installs the missing prerequisites. Returns the ones that are still missing, each with a description of what to
/// install.
pub(crate) fn install<'a>(
    workspace: &Workspace,
    needs: impl Iterator<Item = &'a Prerequisite>,
) -> BTreeMap<Prerequisite, String> {
    let mut installer = Installer {
        workspace,
        has_package_lists: false,
    };
    let needs: BTreeSet<Prerequisite> = needs.copied().collect();
    let unmet = |need| Some((need, format!("{:#}", installer.provide(need).err()?)));
    needs.into_iter().filter_map(unmet).collect()
}

struct Installer<'a> {
    workspace: &'a Workspace,
    has_package_lists: bool,
}

impl Installer<'_> {
    fn provide(&mut self, need: Prerequisite) -> Result<()> {
        let tools = self.workspace.target("tools");
        fs::create_dir_all(&tools)?;
        // Suites may run at the same time, and neither apt nor pip tolerates a second instance.
        let lock = File::create(tools.join("lock"))?;
        lock.lock()?;
        match need {
            Prerequisite::Root => ensure!(self.is_root(), "root"),
            Prerequisite::Program(program, source) => ensure!(self.has(program), "`{program}` ({source})"),
            Prerequisite::Debian(program, packages) => self
                .install_debian(program, packages)
                .with_context(|| format!("`{program}` (apt-get install {packages})"))?,
            Prerequisite::Extracted(program, _) | Prerequisite::Conda(program, _) if self.has(program) => {}
            Prerequisite::Extracted(program, package) => self
                .extract_debian(package)
                .with_context(|| format!("`{program}` (Debian package {package})"))?,
            Prerequisite::Conda(program, package) => {
                let exists = tools.join("conda/conda-meta").exists();
                let micromamba = Step::new(if exists {
                    "micromamba install"
                } else {
                    "micromamba create"
                })
                .args(["--yes", "--quiet", "--channel", "conda-forge", package, "--prefix"]);
                self.output(&micromamba.path(tools.join("conda")))
                    .with_context(|| format!("`{program}` (conda-forge package {package})"))?;
            }
            Prerequisite::PyPi(packages) => self
                .install_python(packages)
                .with_context(|| format!("the PyPI packages {packages}"))?,
            // npm rearranges `node_modules` even when nothing is missing, which would break a suite that is already running.
            Prerequisite::Npm(packages) if packages.split(' ').all(|package| self.has_npm_package(package)) => {}
            Prerequisite::Npm(packages) => {
                // Install scripts would spend minutes compiling optional native modules.
                let npm = Step::new("npm install --no-audit --no-fund --ignore-scripts --prefer-offline --prefix");
                self.output(&npm.path(tools).args(packages.split(' ')))
                    .with_context(|| format!("the npm packages {packages}"))?;
            }
            Prerequisite::WebPackages => {
                // `npm ci` deletes `node_modules` first. `npm ls` fails if a pinned version is not installed.
                let npm =
                    |command: &str| self.output(&Step::new(&format!("npm {command} --prefix node/web --include=dev")));
                npm("ls")
                    .or_else(|_| npm("ci --prefer-offline"))
                    .context("the npm packages of node/web")?;
            }
            Prerequisite::Release(revision) => self
                .build_release(revision)
                .with_context(|| format!("a build of the Git revision {revision}"))?,
            Prerequisite::AdvisoryDatabase => {
                // An earlier copy is used when the machine is offline.
                if let Err(error) = self.output(&Step::new("cargo-deny fetch db")) {
                    let mut copies = fs::read_dir(cargo_home().join("advisory-dbs"))
                        .into_iter()
                        .flatten()
                        .flatten();
                    if !copies.any(|copy| copy.path().join("crates").is_dir()) {
                        return Err(error.context("the RustSec advisory database"));
                    }
                }
            }
        }
        Ok(())
    }

    fn install_debian(&mut self, program: &str, packages: &str) -> Result<()> {
        let can_install = self.has("apt-get") && self.is_root();
        if !can_install {
            ensure!(self.has(program), "installing it requires root and apt-get");
            return Ok(());
        }
        // A single package may have been replaced by another build of the program, such as Node.js from its own installer.
        let is_complete = !packages.contains(' ') || self.are_installed(packages);
        if !(self.has(program) && is_complete) {
            self.update_package_lists()?;
            let apt = Step::new("apt-get install --yes --no-install-recommends").args(packages.split(' '));
            self.output(&apt.env("DEBIAN_FRONTEND", "noninteractive"))?;
        }
        Ok(())
    }

    fn build_release(&self, revision: &str) -> Result<()> {
        // Outside the repository, because Cargo would merge the configuration of the parent directories.
        let script = r#"set -e; source=$(mktemp -d); trap 'rm -rf "$source"' EXIT
            git archive --output "$source/all.tar" "$1"; cd "$source"; tar -xf all.tar
            unset CARGO_TARGET_DIR RUSTC_WORKSPACE_WRAPPER
            KAIWA_SKIP_WEB_APP=1 CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --locked --bin kaiwa
            mv target/debug/kaiwa "$2.part"; mv "$2.part" "$2""#;
        let binary = release_binary(self.workspace, revision);
        if !binary.exists() {
            self.output(&Step::new("sh -c").args([script, "sh", revision]).path(binary))?;
        }
        Ok(())
    }

    fn are_installed(&self, packages: &str) -> bool {
        let query = Step::new(r"dpkg-query --show --showformat=${db:Status-Status}\n").args(packages.split(' '));
        self.output(&query)
            .is_ok_and(|states| states.lines().all(|state| state == "installed"))
    }

    fn extract_debian(&mut self, package: &str) -> Result<()> {
        if self.is_root() {
            self.update_package_lists()?;
        }
        let script = r#"cd "$1" && apt-get download "$2" && dpkg-deb --extract "$2"_*.deb debian && rm "$2"_*.deb"#;
        let shell = Step::new("sh -c").args([script, "sh"]);
        self.output(&shell.path(self.workspace.target("tools")).args([package]))?;
        Ok(())
    }

    fn update_package_lists(&mut self) -> Result<()> {
        if !self.has_package_lists {
            self.output(&Step::new("apt-get update"))?;
            self.has_package_lists = true;
        }
        Ok(())
    }

    fn install_python(&self, packages: &str) -> Result<()> {
        let environment = self.workspace.target("tools/python");
        let pip = environment.join("bin/pip");
        if !pip.exists() {
            self.output(&Step::new("python3 -m venv").path(environment))?;
        }
        self.output(&Step::program(pip).args(["install"]).args(packages.split(' ')))?;
        Ok(())
    }

    fn has(&self, program: &str) -> bool {
        let directories = search_path(self.workspace);
        directories.iter().any(|directory| directory.join(program).is_file())
    }

    /// Returns whether an npm package, given as `name@version`, is installed.
    fn has_npm_package(&self, package: &str) -> bool {
        let (name, version) = package.rsplit_once('@').expect("npm packages are pinned");
        let manifest = self
            .workspace
            .target("tools/node_modules")
            .join(name)
            .join("package.json");
        fs::read_to_string(manifest).is_ok_and(|text| text.contains(&format!(r#""version": "{version}""#)))
    }

    fn is_root(&self) -> bool {
        self.output(&Step::new("id -u")).is_ok_and(|id| id.trim() == "0")
    }

    /// Runs `step` and returns its standard output. If it fails, the error includes the end of its standard error.
    fn output(&self, step: &Step) -> Result<String> {
        let program = &step.words[0];
        let output = if program == "apt-get" {
            // Killing it could leave the system's packages half configured.
            let output = self.workspace.command(step).stdin(Stdio::null()).output();
            output.with_context(|| format!("cannot start {program}"))?
        } else {
            supervisor::run(self.workspace, step, Stdio::piped(), Stdio::piped())?.0
        };
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let lines: Vec<&str> = errors.trim().lines().collect();
            bail!("{program} failed: {}", lines[lines.len().saturating_sub(3)..].join(" "));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

fn cargo_home() -> PathBuf {
    let default = || env::home_dir().unwrap_or_default().join(".cargo");
    env::var_os("CARGO_HOME").map_or_else(default, PathBuf::from)
}
