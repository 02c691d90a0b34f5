//! `cargo xtask verify` (never writes) and `cargo xtask fix` (does): plain cargo commands, in the order that fails fastest.
//! `cargo xtask chaos`, `chaos-soak` and `sim` build what they need and run it.

use std::fmt::Display;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use cargo_metadata::Message;

mod channels;
#[cfg(test)]
mod tidy;

/// As the tests of the workspace do, so that nothing is built twice.
const EVERYTHING: &[&str] = &["test", "--workspace", "--no-run"];

/// Test programs that need no punctual clock, and mostly one core: all lists run at a time.
const BESIDE_EACH_OTHER: [&[&str]; 3] = [
    &["--lib", "--bins"],
    &["--test", "known_bugs", "--test", "links"],
    &["--test", "routing"],
];

/// These have the machine for themselves: real nodes, whose leaders are deposed when they get no time.
const ALONE: &[&str] = &[
    "--test", "cluster", "--test", "node", "--test", "chaos", "--test", "lab_net",
];

const FIX: &[&[&str]] = &[
    &[
        "clippy",
        "--workspace",
        "--all-targets",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
    ],
    &["fmt", "--all"],
];

/// With those that wait for a store to start again.
const FILES: &[&str] = &[
    "test",
    "--workspace",
    "--test",
    "node",
    "kept_files::",
    "--",
    "--include-ignored",
];

const USAGE: &str = "\
cargo xtask verify             format, lints and all tests; writes nothing
cargo xtask fix                applies what can be mended by itself
cargo xtask chaos              every scenario of faults on real processes, about ten minutes; as root, with namespaces
cargo xtask chaos run NAME …   one scenario: --seed N --for SECONDS --only FAULT,…; `chaos list` names them
cargo xtask chaos bugs         known bugs put back in, each of which must be found
cargo xtask chaos-soak HOURS   scenarios with all faults, one seed after another
cargo xtask instructions       what a message costs in a build for tests, held to bounds; needs valgrind
cargo xtask fuzz [SECONDS]     libFuzzer at each decoder of what comes from outside, for a minute each; needs a C++ compiler
cargo xtask files              files on nodes with a real store (conda-forge's seaweedfs) and a real scanner (Debian's clamav-daemon)
cargo xtask channels [WHICH]   mail, messaging, sms, bots, translation and voice with what stands at their other ends; the node that leads is killed meanwhile;
                               `channels shop` and `channels model` do the same with a shop and a language model, which take minutes to install
cargo xtask pages              the pages in Chromium, in a few minutes (chaos-tests/browser/README.md)
cargo xtask browser            the same, and people look away from their pages, in Chromium and in real time (chaos-tests/browser/README.md)
cargo xtask sim SEEDS          the simulations of routing and cluster, with so many seeds; FROM..TO for some of them; and routing
                               against the exact results of queueing theory
    --old COMMIT               (chaos, chaos-soak) the build that rolling upgrades begin with";

/// Where a machine does not allow what chaos needs, the harness says so and ends like this.
const SKIPPED: i32 = 77;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match words.as_slice() {
        ["verify"] => verify(),
        ["fix"] => FIX.iter().try_for_each(|step| cargo(step)),
        ["chaos", rest @ ..] => chaos(
            if rest.first().is_none_or(|word| word.starts_with('-')) {
                "suite"
            } else {
                ""
            },
            rest,
        ),
        ["chaos-soak", rest @ ..] if !rest.is_empty() => chaos("soak", rest),
        ["instructions"] => instructions(),
        ["fuzz"] => fuzz("60"),
        ["fuzz", seconds] => fuzz(seconds),
        ["files"] => cargo(FILES),
        ["channels"] => channels::run(None),
        ["channels", which] => channels::run(Some(which)),
        ["pages", rest @ ..] => browser(QUICK, rest),
        ["browser", rest @ ..] => browser(&[QUICK, &["away.mjs"]].concat(), rest),
        ["sim", seeds] => simulate(seeds),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask {}: {error:#}", words.join(" "));
            ExitCode::FAILURE
        }
    }
}

/// Format, lints and all tests.
fn verify() -> Result<()> {
    cargo(&["fmt", "--all", "--check"])?;
    cargo(&["clippy", "--version"]).context("lints need it")?;
    build_without_warnings()?;
    let tests = |which: &[&'static str]| [&["test", "--workspace"], which].concat();
    all_at_once(BESIDE_EACH_OTHER.map(|list| move || cargo_at_once(&tests(list))))?;
    cargo(&tests(ALONE))?;
    cargo(&tests(&["--doc"]))
}

/// Instructions a message in a build for tests: a fifth more than it takes, and half as much again where the size of batches matters.
const INSTRUCTIONS_MAX: &str = "read=55000,engine=68000,apply=555000,apply.state=56000,hub=9000,write=108000";

/// Fails when a message has become dearer. A release build would tell more, and takes half an hour.
fn instructions() -> Result<()> {
    cargo(&[EVERYTHING, &["--all-targets"]].concat())?;
    let built = target_folder()?.join("debug");
    // valgrind would read its debug information for longer than a node may take to start.
    let bare = built.join("kaiwa-bare");
    let stripped = Command::new("strip")
        .args(["-g", "-o"])
        .arg(&bare)
        .arg(built.join("kaiwa"))
        .status();
    ensure!(
        stripped.context("this needs `strip`, of binutils")?.success(),
        "the binary was not stripped"
    );
    let mut count = Command::new(built.join("kaiwa-bench"));
    count.args([
        "instructions",
        "--conversations",
        "2",
        "--waves",
        "15",
        "--at-most",
        INSTRUCTIONS_MAX,
    ]);
    ensure!(
        count.arg("--binary").arg(bare).status()?.success(),
        "the instructions were too many, or could not be counted"
    );
    Ok(())
}

/// Builds all tests. Clippy looks on (`xtask/rustc`), and cargo repeats what was warned of in earlier builds.
fn build_without_warnings() -> Result<()> {
    let began = Instant::now();
    let mut build = plain_cargo()
        .args(EVERYTHING)
        .args(["--all-targets", "--message-format=json"])
        .stdout(Stdio::piped())
        .spawn()
        .context("cargo did not start")?;
    let told = BufReader::new(build.stdout.take().context("its output")?);
    let mut warned = false;
    for message in Message::parse_stream(told) {
        if let Message::CompilerMessage(told) = message? {
            eprintln!("{}", told.message.rendered.unwrap_or(told.message.message));
            warned = true;
        }
    }
    ensure!(build.wait()?.success(), "the build failed");
    eprintln!("--- all tests are built: {} s", began.elapsed().as_secs());
    ensure!(!warned, "there are warnings; `cargo xtask fix` mends some of them");
    Ok(())
}

/// Does all of it at a time. All are heard before one that failed ends it.
fn all_at_once(jobs: impl IntoIterator<Item = impl FnOnce() -> Result<()> + Send>) -> Result<()> {
    std::thread::scope(|scope| {
        let running: Vec<_> = jobs.into_iter().map(|job| scope.spawn(job)).collect();
        let ended = running.into_iter().map(|job| job.join().expect("a job does not panic"));
        ended.collect::<Vec<_>>().into_iter().collect()
    })
}

/// Builds nodes and harness, and runs the harness.
fn chaos(what: &str, rest: &[&str]) -> Result<()> {
    let target = target_folder()?;
    let mut arguments: Vec<String> = rest.iter().map(|word| (*word).to_owned()).collect();
    if let Some(at) = arguments.iter().position(|word| word == "--old") {
        let commit = arguments.get(at + 1).context("--old names a commit")?.clone();
        arguments[at + 1] = older_build(&commit, &target)?.display().to_string();
    }
    cargo(EVERYTHING)?;
    let mut command = Command::new(target.join("debug/kaiwa-chaos"));
    command.args((!what.is_empty()).then_some(what)).args(arguments);
    let status = command.status().context("the harness did not start")?;
    // Skipped is not passed, but it is no failure either: the harness has said so loudly.
    ensure!(
        status.success() || status.code() == Some(SKIPPED),
        "the harness ended with {status}"
    );
    Ok(())
}

/// Builds the decoders with libFuzzer, and runs as many at a time as there are cores.
fn fuzz(seconds: &str) -> Result<()> {
    let target = target_folder()?;
    let rustc = Path::new(env!("CARGO_MANIFEST_DIR")).join("../chaos-tests/fuzz/rustc");
    let build = [
        "build",
        "--workspace",
        "--bin",
        "kaiwa-fuzz",
        "--features",
        "kaiwa-fuzz/libfuzzer",
    ];
    let wrapper = rustc.to_str().context("a path in UTF-8")?;
    cargo_with(&build, &[("RUSTC_WORKSPACE_WRAPPER", wrapper)])?;
    let binary = target.join("debug/kaiwa-fuzz");
    let names = Command::new(&binary).output().context("it did not start")?.stdout;
    let names = Mutex::new(
        String::from_utf8(names)?
            .lines()
            .rev()
            .map(str::to_owned)
            .collect::<Vec<_>>(),
    );
    let next = || names.lock().ok()?.pop();
    let run = || -> Result<()> {
        while let Some(name) = next() {
            let folder = target.join("fuzz").join(&name);
            let corpus = folder.join("corpus");
            std::fs::create_dir_all(&corpus)?;
            let mut command = Command::new(&binary);
            command
                .arg(&corpus)
                .arg(format!("-artifact_prefix={}/", folder.display()));
            command.arg(format!("-max_total_time={seconds}"));
            command.args([
                "-timeout=10",
                "-rss_limit_mb=2048",
                "-max_len=65536",
                "-print_final_stats=1",
            ]);
            let done = command
                .env("KAIWA_FUZZ", &name)
                .env("KAIWA_FUZZ_SEEDS", &corpus)
                .output()?;
            let said = String::from_utf8_lossy(&done.stderr).into_owned();
            ensure!(
                done.status.success(),
                "{name}:\n{said}\nwhat did it is in {}",
                folder.display()
            );
            let tried = said.lines().find(|line| line.contains("number_of_executed_units"));
            let tried = tried.and_then(|line| line.split_whitespace().last()).unwrap_or("?");
            eprintln!("{name}: {tried} inputs, none of which did harm");
        }
        Ok(())
    };
    all_at_once(std::iter::repeat_n(&run, std::thread::available_parallelism()?.get()))
}

/// What is tried in a browser within seconds.
const QUICK: &[&str] = &[
    "quotes.mjs",
    "transcript.mjs",
    "first-chat.mjs",
    "joined.mjs",
    "widget.mjs",
    "visit.mjs",
    "notify.mjs",
    "tasks.mjs",
    "supervisor.mjs",
    "administrator.mjs",
    "surveys.mjs",
    "company.mjs",
    "bots.mjs",
    "practice.mjs",
    "languages.mjs",
    "login.mjs",
];

/// Builds a node, and has tabs of a browser talk to a few.
fn browser(scripts: &[&str], rest: &[&str]) -> Result<()> {
    // As everything else is built: another choice of packages would build most of them again.
    cargo(EVERYTHING)?;
    let binary = target_folder()?.join("debug/kaiwa");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../chaos-tests/browser");
    one_after_another(scripts, |script| {
        let mut command = Command::new("node");
        command.arg(folder.join(script)).arg("--kaiwa").arg(&binary).args(rest);
        Ok(command.status().context("Node.js did not start")?.success())
    })
}

/// Plays all stories, also after one that went wrong: a long run should tell of every fault.
fn one_after_another<T: Display>(stories: &[T], went_well: impl Fn(&T) -> Result<bool>) -> Result<()> {
    let mut wrong = Vec::new();
    for story in stories {
        eprintln!("--- {story}");
        let began = Instant::now();
        if !went_well(story)? {
            wrong.push(story.to_string());
        }
        eprintln!("--- {story}: {} s", began.elapsed().as_secs());
    }
    ensure!(wrong.is_empty(), "these went wrong: {}", wrong.join(", "));
    Ok(())
}

/// `kaiwa` as it was at a commit, or at a path. Built into the same folder as everything, which has most of what it needs; so it comes
/// before today's build, which then puts its own binaries in place.
fn older_build(commit: &str, target: &Path) -> Result<PathBuf> {
    if Path::new(commit).is_file() {
        return Ok(commit.into());
    }
    let folder = target.join("older").join(commit);
    let binary = folder.join("kaiwa");
    if binary.is_file() {
        return Ok(binary);
    }
    let source = folder.join("source");
    std::fs::create_dir_all(&source)?;
    let archive = Command::new("git")
        .args(["archive", "--format=tar", commit])
        .output()
        .context("git did not start")?;
    ensure!(
        archive.status.success(),
        "there is no commit {commit}: {}",
        String::from_utf8_lossy(&archive.stderr)
    );
    let packed = folder.join("source.tar");
    std::fs::write(&packed, archive.stdout)?;
    let unpacked = Command::new("tar")
        .arg("-xf")
        .arg(&packed)
        .arg("-C")
        .arg(&source)
        .status();
    ensure!(
        unpacked.context("tar did not start")?.success(),
        "{commit} was not unpacked"
    );
    let mut build = plain_cargo();
    build
        .args(EVERYTHING)
        .arg("--manifest-path")
        .arg(source.join("Cargo.toml"));
    build.arg("--target-dir").arg(target);
    ensure!(
        build.status().context("cargo did not start")?.success(),
        "{commit} was not built"
    );
    std::fs::copy(target.join("debug/kaiwa"), &binary).context("the older build has no binary")?;
    Ok(binary)
}

/// All simulations, optimised: many seeds, and many arrivals, are the point.
fn simulate(seeds: &str) -> Result<()> {
    let range = match (seeds.parse::<u64>(), seeds.contains("..")) {
        (Ok(count), _) => format!("0..{count}"),
        (Err(_), true) => seeds.to_owned(),
        (Err(_), false) => bail!("`{seeds}` is neither a number of seeds nor FROM..TO"),
    };
    for (package, tests) in [("kaiwa-routing", "routing"), ("kaiwa-cluster", "cluster")] {
        let test = [
            "test",
            "--release",
            "--package",
            package,
            "--test",
            tests,
            "simulation::",
            "--",
            "--nocapture",
        ];
        cargo_with(&test, &[("KAIWA_SIMULATION_SEEDS", &range)])?;
    }
    cargo(&["run", "--release", "--package", "kaiwa-bench", "--", "sim", "table"])
}

fn target_folder() -> Result<PathBuf> {
    let metadata = cargo_metadata::MetadataCommand::new()
        .no_deps()
        .exec()
        .context("to find the target folder")?;
    Ok(metadata.target_directory.into_std_path_buf())
}

fn cargo(arguments: &[&str]) -> Result<()> {
    cargo_with(arguments, &[])
}

fn cargo_with(arguments: &[&str], environment: &[(&str, &str)]) -> Result<()> {
    let shown = format!("cargo {}", arguments.join(" "));
    eprintln!("--- {shown}");
    let began = Instant::now();
    let status = plain_cargo()
        .args(arguments)
        .envs(environment.iter().copied())
        .status()
        .with_context(|| format!("`{shown}` did not start"))?;
    eprintln!("--- {shown}: {} s", began.elapsed().as_secs());
    if !status.success() {
        bail!("`{shown}` failed");
    }
    Ok(())
}

/// Runs cargo beside others, and shows what it said when it is done.
fn cargo_at_once(arguments: &[&str]) -> Result<()> {
    let shown = format!("cargo {}", arguments.join(" "));
    let began = Instant::now();
    let output = plain_cargo().args(arguments).output();
    let output = output.with_context(|| format!("`{shown}` did not start"))?;
    let said = [output.stdout, output.stderr].map(|said| String::from_utf8_lossy(&said).into_owned());
    eprintln!(
        "--- {shown}\n{}--- {shown}: {} s",
        said.concat(),
        began.elapsed().as_secs()
    );
    ensure!(output.status.success(), "`{shown}` failed");
    Ok(())
}

/// What cargo says of this package to the programs that it runs would make some build scripts run again, and with them half of
/// the workspace.
fn plain_cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in std::env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command
}
