//! Runs the code blocks of `docs/getting-started/first-chat.md` in one shell, and checks the output that the page
//! describes.

use std::process::{Command, Stdio};

const PAGE: &str = include_str!("../../docs/getting-started/first-chat.md");

/// Returns the page's code blocks in `language`, concatenated in order.
fn blocks(language: &str) -> String {
    let begin = format!("```{language}\n");
    let found = PAGE.split(&begin).skip(1);
    found
        .filter_map(|rest| rest.split("\n```").next())
        .map(|block| format!("{block}\n"))
        .collect()
}

#[test]
#[ignore = "needs curl, Python and Node.js: cargo xtask suite smoke"]
fn the_first_chat_commands_work() {
    let dir = tempfile::tempdir().unwrap();
    let [cluster, api, admin, shop] = [(); 4].map(|()| cluster::ports::reserve().unwrap().port().to_string());
    let at = |port: &str| format!("127.0.0.1:{port}");
    let script = [
        "set -euo pipefail; trap 'kill $(jobs -p); wait' EXIT",
        &blocks("sh"),
        // Also run the page's JavaScript example.
        "cat > token.mjs <<'END'",
        &blocks("js"),
        "console.log(tokenOf('customer', 'carl'));\nEND",
        "ask \"$(node token.mjs)\" /v1/me",
        "curl --silent --retry 20 --retry-connrefused http://127.0.0.1:8080/ | grep 'How can we help'",
        "ask \"$(curl --silent http://127.0.0.1:8080/token)\" /v1/me",
    ]
    .join("\n");
    let script = [(":7000", &cluster), (":8000", &api), (":8080", &shop)]
        .iter()
        .fold(script, |script, (usual, free)| {
            script.replace(usual, &format!(":{free}"))
        });
    let binary = std::path::Path::new(env!("CARGO_BIN_EXE_kaiwa"));
    let path = format!(
        "{}:{}",
        binary.parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    let done = Command::new("bash")
        .args([
            "-c",
            &script.replace("127.0.0.1\", 8080", &format!("127.0.0.1\", {shop}")),
        ])
        .current_dir(dir.path())
        .env("PATH", path)
        .env("KAIWA_NODE__CLUSTER_LISTEN", at(&cluster))
        .env("KAIWA_NODE__API_LISTEN", at(&api))
        .env("KAIWA_NODE__ADMIN_LISTEN", at(&admin))
        .env("KAIWA_ADMIN_URL", format!("http://{}", at(&admin)))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let (stdout, wrong) = (
        String::from_utf8_lossy(&done.stdout),
        String::from_utf8_lossy(&done.stderr),
    );
    assert!(done.status.success(), "{stdout}\n{wrong}");
    for promised in [
        "now matches shop.toml",
        "Agent workspace: http://127.0.0.1:",
        r#""customer":"bob""#,
        "How can we help",
        r#""customer":"ann""#,
        r#""customer":"carl""#,
    ] {
        assert!(stdout.contains(promised), "no `{promised}` in\n{stdout}\n{wrong}");
    }
}
