//! The phone line of `kaiwa demo --voice`: Kamailio, rtpengine and two bridges on loopback.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Json;
use axum::http::StatusCode;
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::fixture::Fixture;

const INSTALL: &str = "sudo apt install kamailio rtpengine-daemon baresip-core espeak-ng sox";
const PROGRAMS: [&str; 5] = ["kamailio", "rtpengine", "baresip", "espeak-ng", "sox"];
/// The offsets from `--port-base` of Kamailio's port and of the first bridge's HTTP port.
const SIP_OFFSET: u32 = 300;
const HTTP_OFFSET: u32 = 320;
const START_MAX: Duration = Duration::from_secs(60);

/// Fails with installation instructions if a program is missing.
pub(super) fn check_programs() -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories: Vec<PathBuf> = std::env::split_paths(&path).chain(["/usr/sbin".into()]).collect();
    let mut missing = PROGRAMS.to_vec();
    missing.retain(|name| !directories.iter().any(|directory| directory.join(name).is_file()));
    ensure!(
        missing.is_empty(),
        "--voice needs {}; on Debian, run `{INSTALL}`",
        missing.join(", ")
    );
    Ok(())
}

/// Returns the part of the sample tenant's file that defines the phone line.
pub(super) fn resources(port_base: u16) -> String {
    include_str!("shop/voice.toml").replace("{bridge_port}", &(u32::from(port_base) + HTTP_OFFSET).to_string())
}

/// Returns the line of the demo's greeting that is about phone calls.
pub(super) fn hint(is_enabled: bool, data: &Path) -> String {
    match is_enabled {
        true => format!(
            "Go online, and call the shop from a second terminal: {}",
            data.join("voice/call").display()
        ),
        false => format!("For phone calls, start the demo with --voice. It needs: {INSTALL}"),
    }
}

/// Starts the services and waits until both bridges are ready. They stop when the result is dropped or this process
/// dies, because either closes their supervisor's standard input.
pub(super) async fn start(fixture: &Fixture, data: &Path, port_base: u16) -> Result<Child> {
    let directory = data.join("voice");
    fs::create_dir_all(&directory)?;
    for (name, content) in [
        ("kamailio.cfg", include_str!("../../../../ops/telephone/kamailio.cfg")),
        ("sounds.sh", include_str!("../../../../ops/telephone/sounds.sh")),
        ("voice.sh", include_str!("shop/voice.sh")),
    ] {
        fs::write(directory.join(name), content)?;
    }
    let [sip, http] = [SIP_OFFSET, HTTP_OFFSET].map(|offset| u32::from(port_base) + offset);
    let mut child = Command::new("sh")
        .args(["voice.sh", &sip.to_string(), &http.to_string()])
        .arg(std::env::current_exe()?)
        .args(["bridge", "--tenant", &fixture.issuer.tenant.to_string()])
        .args(fixture.urls.iter().map(|url| format!("--node={url}")))
        .env("KAIWA_VOICE_LINE_SECRET", &fixture.provider_secret)
        .env("NO_PROXY", "127.0.0.1")
        .current_dir(&directory)
        .stdin(Stdio::piped())
        .process_group(0)
        .spawn()
        .context("cannot start the voice services")?;
    let deadline = Instant::now() + START_MAX;
    for port in [http, http + 1] {
        let probe = || {
            fixture
                .http
                .get(format!("http://127.0.0.1:{port}/readyz"))
                .timeout(Duration::from_secs(2))
                .send()
        };
        while !probe().await.is_ok_and(|response| response.status().is_success()) {
            ensure!(
                Instant::now() < deadline && child.try_wait()?.is_none(),
                "the voice services did not start; see the logs in {}",
                directory.display()
            );
            sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(child)
}

/// Implements OpenAI's `/audio/speech` with eSpeak NG, so that the phone menu can be edited without a speech model.
pub(super) async fn speak(Json(request): Json<Value>) -> Result<Vec<u8>, StatusCode> {
    let text = request["input"].as_str().ok_or(StatusCode::BAD_REQUEST)?;
    let output = Command::new("espeak-ng")
        .args(["-s", "150", "--stdout", "--", text])
        .output()
        .await;
    let output = output.ok().filter(|output| output.status.success());
    Ok(output.ok_or(StatusCode::SERVICE_UNAVAILABLE)?.stdout)
}
