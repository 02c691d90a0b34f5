//! Runs the `sh` blocks of `docs/getting-started/quickstart.md`. The block that builds kaiwa is marked `bash` and is not run.

use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};

const PAGE: &str = include_str!("../../docs/getting-started/quickstart.md");

/// Shell functions for the steps that a reader of the quickstart performs by hand: starting a command, stopping it and
/// copying its output.
const READER: &str = r#"
set -euo pipefail
trap 'kill $(jobs -p) 2> /dev/null || true; wait; cat terminal.log' EXIT

# Starts a command in the first terminal, and waits until its output contains $1.
start() {
  local deadline=$((SECONDS + 120))
  : > terminal.log
  "${@:2}" >> terminal.log 2>&1 &
  until grep -q "$1" terminal.log; do kill -0 $!; ((SECONDS < deadline)); sleep 0.1; done
}

# Stops that command, and fails unless it exits successfully.
stop() { kill $!; wait $!; }

# Prints the word that follows the first occurrence of $1 in the first terminal.
copy() { grep -i -m 1 -o -P "$1\\K[^ ']+" terminal.log; }
"#;

fn free_port() -> u16 {
    cluster::ports::reserve().unwrap().port()
}

/// Finds a `--port-base` for `kaiwa demo` for which all node ports are free. Also returns UDP sockets that reserve
/// those ports against other tests until they are dropped.
fn free_demo_ports() -> (u16, Vec<UdpSocket>) {
    const OFFSETS: [u16; 9] = [1, 2, 3, 101, 102, 103, 201, 202, 203];
    let reserve = |port: u16| {
        let address = ("127.0.0.1", port);
        TcpListener::bind(address).and_then(|_| UdpSocket::bind(address)).ok()
    };
    loop {
        // Ports between two reserved ones are in the range that is set aside for these tests.
        let (base, limit) = (free_port(), free_port());
        let sockets: Option<Vec<UdpSocket>> = OFFSETS.iter().map(|offset| reserve(base + offset)).collect();
        if let Some(sockets) = sockets
            && base + 203 < limit
        {
            return (base, sockets);
        }
    }
}

#[test]
#[ignore = "needs curl: cargo xtask suite smoke"]
fn the_quickstart_commands_work() {
    let (base, _reservations) = free_demo_ports();
    let listeners =
        ["CLUSTER", "API", "ADMIN"].map(|name| format!("KAIWA_NODE__{name}_LISTEN=127.0.0.1:{}", free_port()));
    let start_demo = format!("start KAIWA_ADMIN_KEY= kaiwa demo --port-base {base}");
    let start_node = format!(
        "stop; start '/sign-in#invitation=' env {} kaiwa start; stop",
        listeners.join(" ")
    );
    let (api, admin) = (format!(":{}", base + 102), format!(":{}", base + 202));

    let blocks = PAGE.split("```sh\n").skip(1);
    let mut script = String::from_iter(blocks.filter_map(|rest| rest.split("```").next()));
    for (printed, actual) in [
        ("kaiwa demo", start_demo.as_str()),
        ("kaiwa start", start_node.as_str()),
        (":7502", api.as_str()),
        (":7602", admin.as_str()),
        ("<PID of node 1>", "$(copy ' pid +')"),
        ("<admin key>", "$(copy KAIWA_ADMIN_KEY=)"),
        ("<supervisor token>", "$(copy 'Bearer ')"),
    ] {
        assert!(
            script.contains(printed),
            "the page's commands no longer contain `{printed}`"
        );
        script = script.replace(printed, actual);
    }

    let directory = tempfile::tempdir().unwrap();
    let binaries = Path::new(env!("CARGO_BIN_EXE_kaiwa")).parent().unwrap();
    let output = Command::new("bash")
        .arg("-c")
        .arg(format!("{READER}\n{script}"))
        .current_dir(directory.path())
        .env(
            "PATH",
            format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap()),
        )
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    for expected in ["LEADER", r#""conversations":["#] {
        assert!(stdout.contains(expected), "no `{expected}` in\n{stdout}\n{stderr}");
    }
}
