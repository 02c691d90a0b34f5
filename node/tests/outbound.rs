//! Checks that a real node either sends the first message of an outbound conversation or reports the failure in the
//! transcript, and that emails that wait for their time survive the loss of the leader.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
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
            let mut email = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                email = email + &line + "\n";
            }
            let _ = inbox.send(email);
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
    let email = timeout(TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    for line in ["To: kai@example.net", "Subject: Your repair", "It is ready."] {
        assert!(email.lines().any(|sent| sent == line), "no `{line}` in {email}");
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

/// Sends a request that must succeed.
async fn request(nodes: &Nodes, method: Method, path: &str, token: &str, body: Value) -> Value {
    let (status, answer) = nodes.call(method, path, token, Some(&body)).await;
    assert!((200..300).contains(&status), "{path}: {answer}");
    answer
}

/// Starts a chat that a supervisor answers with `text`, and returns its path.
async fn answered_chat(nodes: &Nodes, customer: &str, attributes: Value, text: &str) -> String {
    let chat = json!({"channel": "web_chat", "attributes": attributes});
    let customer = token("k", Role::Customer, customer);
    let started = request(nodes, Method::POST, "conversations", &customer, chat).await;
    let path = format!("conversations/{}", started["receipt"]["conversation"].as_str().unwrap());
    let (boss, reply) = (token("k", Role::Supervisor, "boss"), json!({"body": {"text": text}}));
    request(nodes, Method::POST, &format!("{path}/messages"), &boss, reply).await;
    path
}

/// Kills the leader of the tenant's shard, and starts it again once another node leads, if there is one.
async fn lose_leader(nodes: &mut Nodes) {
    let (old, deadline) = (nodes.leader(1).await, Instant::now() + TIMEOUT);
    nodes.cluster.kill(old).unwrap();
    if let Some(other) = nodes.cluster.running().pop() {
        while (nodes.cluster.status(other).await.unwrap().leader(1)).is_none_or(|leader| leader == old) {
            assert!(Instant::now() < deadline, "no other node leads");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    nodes.cluster.start_node(old).unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// Starts nodes with a mailbox, and returns them with the mail server and the emails that it receives.
async fn with_mailbox(count: u64, file: &str) -> (Nodes, JoinHandle<()>, mpsc::UnboundedReceiver<String>) {
    let nodes = Nodes::with_tenant(count, file).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let smtp = format!("smtp://{}", listener.local_addr().unwrap());
    let (sender, inbox) = mpsc::unbounded_channel();
    let server = tokio::spawn(smtp_server(listener, sender));
    let account = json!({"channel": "email", "email": {"address": "help@shop.example", "smtp": smtp}});
    nodes.admin(Method::PUT, "resources/channel/help", Some(account)).await;
    (nodes, server, inbox)
}

async fn waiting_emails_are_sent_once(count: u64) {
    // A follow-up and a notification wait for a minute on the screen of a person who is present.
    let wait = 4 * TIMEOUT;
    let file = format!("{PLAIN}\n[[agent]]\nname = \"mia\"\ndisconnect_grace = \"10m\"\n");
    let (mut nodes, server, mut inbox) = with_mailbox(count, &file).await;
    let (boss, mia) = (token("k", Role::Supervisor, "boss"), token("k", Role::Agent, "mia"));
    let agents = nodes.admin(Method::GET, "agents", None).await;
    let mut agents = agents["agents"].as_array().unwrap().iter();
    let member = agents.find(|one| one["settings"]["name"] == "mia").unwrap();
    assert_eq!(member["settings"]["role"], "shared_inbox_agent", "the file gives none");
    let invitation = json!({"agent": member["id"], "email": "mia@shop.example"});
    nodes.admin(Method::POST, "invitations", Some(invitation)).await;
    let preferences = json!({"language": "en"});
    request(&nodes, Method::PATCH, "me/notification-preferences", &mia, preferences).await;
    request(&nodes, Method::POST, "me/sign-in", &mia, json!({})).await;

    // The reply without an address stays the oldest one that is held.
    let anonymous = answered_chat(&nodes, "ann", json!({"chat_widget": "site"}), "For Ann").await;
    let in_widget = json!({"chat_widget": "site", "email": "bo@example.net"});
    let chat = answered_chat(&nodes, "bo", in_widget, "For Bo").await;
    // This customer is present with a client that sends no read receipts.
    answered_chat(&nodes, "cy", json!({"email": "cy@example.net"}), "For Cy").await;
    let note = json!({"body": {"text": "For Mia"}, "mentions": [member["id"]]});
    request(&nodes, Method::POST, &format!("{chat}/notes"), &boss, note).await;
    // Sending this moves the mailbox's checkpoint past the held replies.
    let ticket = write_first(&nodes, json!({"text": "It is ready."})).await;
    let first = timeout(TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    assert!(first.contains("It is ready."), "{first}");
    let later = json!({"send_at_ms": now_ms() + 30_000, "body": {"text": "For Kai"}});
    let scheduled = format!("conversations/{ticket}/scheduled-replies");
    request(&nodes, Method::POST, &scheduled, &boss, later).await;

    lose_leader(&mut nodes).await;
    let mut emails = Vec::new();
    while emails.len() < 3 {
        let email = timeout(wait, inbox.recv()).await;
        emails.push(email.unwrap_or_else(|_| panic!("only {emails:?}")).unwrap());
    }
    let deadline = Instant::now() + TIMEOUT;
    while nodes.call(Method::GET, "me/notifications", &mia, None).await.1["notifications"][0]["email"] != "sent" {
        assert!(Instant::now() < deadline, "the notification is not recorded as sent");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    // The next leader reads the reply that was emailed again, before it releases Ann's.
    lose_leader(&mut nodes).await;
    let address = json!({"address": "ann@example.net"});
    request(&nodes, Method::PUT, &format!("{anonymous}/follow-up"), &boss, address).await;
    for text in ["For Ann", "The last one."] {
        if text != "For Ann" {
            write_first(&nodes, json!({"text": text})).await;
        }
        while !emails.iter().any(|email| email.contains(text)) {
            emails.push(timeout(wait, inbox.recv()).await.expect(text).unwrap());
        }
    }
    let counts = ["Ann", "Bo", "Cy", "Mia", "Kai"].map(|name| {
        let text = format!("For {name}");
        emails.iter().filter(|email| email.contains(&text)).count()
    });
    assert_eq!(counts, [1, 1, 0, 1, 1], "{emails:?}");
    server.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_emails_are_sent_once_after_a_restart() {
    Box::pin(waiting_emails_are_sent_once(1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_emails_are_sent_once_after_a_change_of_leader() {
    Box::pin(waiting_emails_are_sent_once(3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unread_reply_is_emailed_once_after_its_chat_has_left_memory() {
    // The chat is evicted before the email is due, as it is after a long outage.
    let file = format!("{PLAIN}\n[routing]\nevict_after = \"1s\"\n");
    let (nodes, server, mut inbox) = with_mailbox(1, &file).await;
    let boss = token("k", Role::Supervisor, "boss");
    for name in ["bo", "cy"] {
        let attributes = json!({"chat_widget": "site", "email": format!("{name}@example.net")});
        let chat = answered_chat(&nodes, name, attributes, &format!("For {name}")).await;
        request(&nodes, Method::PATCH, &chat, &boss, json!({"status": "resolved"})).await;
        let email = timeout(2 * TIMEOUT, inbox.recv()).await.expect(name).unwrap();
        assert!(email.contains(&format!("For {name}")), "{email}");
    }
    server.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follow_up_is_retried_if_the_contact_cannot_be_read() {
    let (nodes, server, mut inbox) = with_mailbox(1, PLAIN).await;
    let boss = token("k", Role::Supervisor, "boss");
    // The first read finds the email due, and the second belongs to the attempt to send it.
    let (failpoint, actions) = (
        "/v1/admin/failpoints/channels::contact",
        json!({"actions": "1*off->1*return"}),
    );
    nodes
        .cluster
        .admin(1, Method::PUT, failpoint, Some(&actions))
        .await
        .unwrap();
    let chat = answered_chat(&nodes, "bo", json!({"chat_widget": "site"}), "For Bo").await;
    let address = json!({"add_addresses": [{"channel": "email", "address": "bo@example.net"}]});
    request(&nodes, Method::PATCH, "contacts/bo", &boss, address).await;
    request(&nodes, Method::PATCH, &chat, &boss, json!({"status": "resolved"})).await;
    let email = timeout(2 * TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    assert!(
        email.contains("To: bo@example.net") && email.contains("For Bo"),
        "{email}"
    );
    server.abort();
}
