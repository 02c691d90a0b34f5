//! Builds the web application and the widget with npm and Vite, in a copy of their sources under `OUT_DIR`.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

/// The environment variable that builds a server with only the API: no application, widget or customer pages.
const SKIP: &str = "KAIWA_SKIP_WEB_APP";
const LOCK_FILE: &str = "package-lock.json";
const INPUTS: [&str; 10] = [
    "app",
    "scripts",
    "sdk",
    "widget",
    ".npmrc",
    "package.json",
    LOCK_FILE,
    "tsconfig.json",
    "vite.config.ts",
    "vite.widget.config.ts",
];

fn main() -> ExitCode {
    match build() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("cargo::error=cannot build the web application: {error}");
            println!("cargo::error=it needs npm and Node.js 20.19, or 22.12 or later, from https://nodejs.org");
            println!("cargo::error=to build a server without the application and the widget, set {SKIP}=1");
            ExitCode::FAILURE
        }
    }
}

fn build() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-env-changed={SKIP}");
    // `src/translations.rs` embeds the catalogs, and a language is added without changing another file.
    println!("cargo::rerun-if-changed=app/i18n");
    println!("cargo::rerun-if-changed=widget/i18n");
    let work = PathBuf::from(env::var("OUT_DIR")?);
    for (directory, source) in [("dist", "bundle.rs"), ("dist-widget", "widget_bundle.rs")] {
        let dist = work.join(directory);
        remove(&dist)?;
        fs::create_dir(&dist)?;
        // The derive macro needs the path as a literal.
        let declaration = format!("#[derive(rust_embed::RustEmbed)] #[folder = {dist:?}] struct Bundle;");
        fs::write(work.join(source), declaration)?;
    }
    if env::var_os(SKIP).is_some_and(|value| !value.is_empty() && value != "0") {
        return Ok(());
    }
    // Any other new file matters only once a known file imports it.
    println!("cargo::rerun-if-changed=app/public");
    for input in INPUTS {
        remove(&work.join(input))?;
        copy(Path::new(input), &work.join(input))?;
    }
    let (locked, installed) = (fs::read(LOCK_FILE)?, work.join("node_modules/.installed-lock"));
    if fs::read(&installed).ok().as_ref() != Some(&locked) {
        npm(&work, &["ci", "--omit=dev", "--prefer-offline"])?;
        fs::write(installed, locked)?;
    }
    npm(&work, &["run", "build"])
}

fn npm(directory: &Path, arguments: &[&str]) -> Result<(), Box<dyn Error>> {
    let mut command = Command::new("npm");
    let status = command
        .args(arguments)
        .current_dir(directory)
        .stdout(io::stderr())
        .status();
    match status.map_err(|error| format!("cannot run npm: {error}"))? {
        status if status.success() => Ok(()),
        status => Err(format!("`npm {}` failed ({status})", arguments.join(" ")).into()),
    }
}

fn remove(directory: &Path) -> io::Result<()> {
    match directory.is_dir() {
        true => fs::remove_dir_all(directory),
        false => Ok(()),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    // The generated API types do not affect the bundle, and generating them must not rebuild the server.
    if from.ends_with("schema.d.ts") {
        return Ok(());
    }
    if !from.is_dir() {
        println!("cargo::rerun-if-changed={}", from.display());
        return fs::write(to, fs::read(from)?);
    }
    fs::create_dir(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))
    })
}
