//! Checks that a real node either sends the first message of an outbound conversation or reports the failure in the
//! transcript.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::real_nodes::{Nodes, PLAIN, TIMEOUT, token};

/// Runs a fake SMTP server that accepts every email and sends the raw message to `inbox`.
async fn smtp_server(listener: TcpListener, inbox: mpsc::UnboundedSender<String>) {
    let mut sessions = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        sessions.spawn(smtp_session(stream, inbox.clone()));
    }
}

async fn smtp_session(stream: TcpStream, inbox: mpsc::UnboundedSender<String>) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 ready\r\n").await?;
    while let Some(command) = lines.next_line().await? {
        if command == "DATA" {
            writer.write_all(b"354 go on\r\n").await?;
            let mut mail = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                mail = mail + &line + "\n";
            }
            let _ = inbox.send(mail);
        }
        writer.write_all(b"250 ok\r\n").await?;
    }
    Ok(())
}

/// Starts an email conversation and returns its ID.
async fn write_first(nodes: &Nodes, message: Value) -> String {
    let body = json!({
        "channel": "email", "customer": "kai", "message": message,
        "attributes": {"subject": "Your repair", "email": "kai@example.net"},
    });
    let boss = token("k", Role::Supervisor, "boss");
    let (status, started) = nodes.call(Method::POST, "conversations", &boss, Some(&body)).await;
    assert_eq!(status, 201, "{started}");
    started["receipt"]["conversation"].as_str().unwrap().to_owned()
}

/// Waits for the conversation's `undelivered` entry and returns the reason.
async fn failure(nodes: &Nodes, conversation: &str) -> String {
    let boss = token("k", Role::Supervisor, "boss");
    let path = format!("conversations/{conversation}/entries");
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let (_, page) = nodes.call(Method::GET, &path, &boss, None).await;
        let mut contents = page["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| &entry["content"]);
        if let Some(failure) = contents.find(|content| content["kind"] == "undelivered") {
            return failure["why"].as_str().unwrap().to_owned();
        }
        assert!(Instant::now() < deadline, "no failure is shown: {page}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outbound_email_is_sent_or_marked_undelivered() {
    let greets = PLAIN.replace(
        "name = \"general\"",
        "name = \"general\"\ngreeting = \"Thank you for writing.\"",
    );
    let nodes = Nodes::with_tenant(1, &greets).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let smtp = format!("smtp://{}", listener.local_addr().unwrap());
    let (sender, mut inbox) = mpsc::unbounded_channel();
    let server = tokio::spawn(smtp_server(listener, sender));
    let mut account = json!({"channel": "email", "email": {"address": "help@shop.example", "smtp": smtp}});
    let put = async |path: &str, body: &Value| {
        let path = format!("resources/{path}");
        nodes.admin(Method::PUT, &path, Some(body.clone())).await;
    };
    put("channel/help", &account).await;

    write_first(&nodes, json!({"text": "It is ready."})).await;
    let mail = timeout(TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    for line in ["To: kai@example.net", "Subject: Your repair", "It is ready."] {
        assert!(mail.lines().any(|sent| sent == line), "no `{line}` in {mail}");
    }

    let sticker = json!({"media_type": "application/vnd.kaiwa.rich+json", "text": r#"{"sticker": {"line": "1 2"}}"#});
    let why = failure(&nodes, &write_first(&nodes, sticker).await).await;
    assert!(why.contains("no content"), "{why}");

    // A second account, so that no sender with the earlier settings is still running.
    nodes.admin(Method::DELETE, "resources/channel/help", None).await;
    put("secret/dkim", &json!({"value": "not a key"})).await;
    account["email"]["dkim"] = json!({"domain": "shop.example", "selector": "kaiwa", "secret": "dkim"});
    put("channel/signed", &account).await;
    let why = failure(&nodes, &write_first(&nodes, json!({"text": "Signed."})).await).await;
    assert!(why.contains("`signed` is misconfigured"), "{why}");

    assert_eq!(
        inbox.try_recv().ok(),
        None,
        "neither the greeting nor a failed message is sent"
    );
    server.abort();
}
