//! `cargo xtask channels`: gets what a channel has at its other end, and runs its story (`chaos-tests/counterparts`).

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{EVERYTHING, SKIPPED, cargo, one_after_another, target_folder};

/// A channel, and what stands at its other end.
struct Channel {
    name: &'static str,
    /// Programs, and the packages of Debian that have them.
    debian: &'static [(&'static str, &'static str)],
    pypi: &'static [&'static str],
    npm: &'static [&'static str],
}

impl fmt::Display for Channel {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(self.name)
    }
}

const CHANNELS: &[Channel] = &[
    Channel {
        name: "mail",
        debian: &[("postfix", "postfix"), ("dovecot", "dovecot-imapd dovecot-lmtpd")],
        pypi: &["dkimpy==1.1.8"],
        npm: &[],
    },
    Channel {
        name: "messaging",
        debian: &[],
        pypi: &[
            "line-bot-sdk==3.27.0",
            "slack_sdk==3.53.0",
            "pywa==4.5.0",
            "fbmessenger==6.0.0",
        ],
        npm: &["telegram-test-api@4.2.1"],
    },
    Channel {
        name: "sms",
        debian: &[("bearerbox", "kannel")],
        pypi: &["smpp34==1.5.0"],
        npm: &[],
    },
    Channel {
        name: "bots",
        debian: &[],
        pypi: &["standardwebhooks==1.4.2", "mcp==2.4.1"],
        npm: &[],
    },
    Channel {
        name: MODEL,
        debian: &[],
        pypi: &["gguf==0.19.0", "huggingface_hub==2.8.0"],
        npm: &[],
    },
    Channel {
        name: "translation",
        debian: &[("apertium", "apertium apertium-eng-spa")],
        pypi: &[],
        npm: &[],
    },
    Channel {
        name: "voice",
        debian: &[
            ("kamailio", "kamailio"),
            ("rtpengine", "rtpengine-daemon"),
            ("baresip", "baresip-core"),
            ("sipp", "sip-tester"),
            ("turnserver", "coturn"),
            ("chromium", "chromium"),
        ],
        pypi: &["aiosmtpd==1.4.6"],
        npm: &[],
    },
    Channel {
        name: SHOP,
        debian: &[],
        pypi: &[],
        npm: &["@vendure/core@3.8.2", "sql.js@1.17.0"],
    },
];

/// A shop is much to install: it is tried when it is named.
const SHOP: &str = "shop";
/// So is a language model.
const MODEL: &str = "model";

/// One channel's story, or all of them.
pub(crate) fn run(which: Option<&str>) -> Result<()> {
    let channels: Vec<&Channel> = CHANNELS
        .iter()
        .filter(|channel| which.map_or(![SHOP, MODEL].contains(&channel.name), |which| which == channel.name))
        .collect();
    ensure!(
        !channels.is_empty(),
        "there are {}",
        Vec::from_iter(CHANNELS.iter().map(|channel| channel.name)).join(", ")
    );
    // As everything else is built: another choice of packages would build most of them again.
    cargo(EVERYTHING)?;
    let target = target_folder()?;
    let folder = target.join("channels");
    one_after_another(&channels, |channel| {
        let python = install(channel, &folder);
        let script = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../chaos-tests/counterparts")
            .join(channel.name)
            .with_extension("py");
        let mut command = Command::new(python);
        command
            .arg(script)
            .arg("--kaiwa")
            .arg(target.join("debug/kaiwa"))
            .env("NODE_PATH", folder.join("node_modules"));
        let status = command.status().context("Python did not start")?;
        // The script has said loudly what is missing. What runs only by name was asked for, and has not passed then.
        let is_skipped = status.code() == Some(SKIPPED) && ![SHOP, MODEL].contains(&channel.name);
        Ok(status.success() || is_skipped)
    })
}

/// What can be had of it; the script says what is missing. The Python to run it with.
fn install(channel: &Channel, folder: &Path) -> PathBuf {
    let is_there = |program: &str| {
        let known = Command::new("sh")
            .args(["-c", &format!("command -v {program}")])
            .output();
        known.is_ok_and(|known| known.status.success())
    };
    let missing = channel.debian.iter().filter(|(program, _)| !is_there(program));
    let packages: Vec<&str> = missing.flat_map(|(_, packages)| packages.split(' ')).collect();
    if !packages.is_empty() {
        let mut command = Command::new("apt-get");
        command
            .args(["install", "-y", "-qq", "--no-install-recommends"])
            .args(packages);
        tried(command.env("DEBIAN_FRONTEND", "noninteractive"));
    }
    if !channel.npm.is_empty() {
        let mut command = Command::new("npm");
        // Their scripts would compile for minutes what they can do without.
        let prefix = ["install", "--silent", "--no-audit", "--ignore-scripts", "--prefix"];
        tried(command.args(prefix).arg(folder).args(channel.npm));
    }
    let python = folder.join("python/bin/python");
    if channel.pypi.is_empty() {
        return "python3".into();
    }
    tried(Command::new("python3").args(["-m", "venv"]).arg(folder.join("python")));
    tried(
        Command::new(&python)
            .args(["-m", "pip", "install", "--quiet"])
            .args(channel.pypi),
    );
    if python.is_file() { python } else { "python3".into() }
}

/// What does not work is said by the script, which looks for what it needs.
fn tried(command: &mut Command) {
    let done = command.output();
    if !done.as_ref().is_ok_and(|done| done.status.success()) {
        let why = done.map_or_else(
            |error| error.to_string(),
            |done| String::from_utf8_lossy(&done.stderr).trim().to_owned(),
        );
        eprintln!("{:?} did not work: {why}", command.get_program());
    }
}
