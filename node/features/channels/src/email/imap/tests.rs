use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

/// The state of an IMAP server.
#[derive(Default)]
struct Folder {
    /// The UIDs of old emails, each after a space. Without them, the folder has recent emails with the UIDs 1 to 3.
    old: Option<&'static str>,
    /// The beginning of the commands that the server refuses.
    refused: Option<&'static str>,
    oversized: Option<&'static str>,
    /// The UID and the flags of each `STORE` command.
    stored: Vec<String>,
}

impl Folder {
    fn respond(&mut self, line: &str) -> String {
        let (tag, command) = line.split_once(' ').unwrap();
        if self.refused.is_some_and(|refused| command.starts_with(refused)) {
            return format!("{tag} NO {command}\r\n");
        }
        let words: Vec<_> = command.splitn(5, ' ').collect();
        let data = match words[..] {
            ["SELECT", ..] => "* OK [UIDVALIDITY 1] ok\r\n".to_owned(),
            ["UID", "SEARCH", ..] if self.old.is_some() && command.contains("SINCE") => "* SEARCH\r\n".to_owned(),
            ["UID", "SEARCH", ..] => format!("* SEARCH{}\r\n", self.old.unwrap_or(" 1 2 3")),
            ["UID", "FETCH", uid, ..] => {
                let raw = format!("From: {uid}@mail.example\r\nSubject: Order {uid}\r\n\r\nHello\r\n");
                let size = if self.oversized == Some(uid) {
                    MAIL_MAX_BYTES + 1
                } else {
                    raw.len()
                };
                format!(
                    "* {uid} FETCH (UID {uid} RFC822.SIZE {size} BODY[] {{{}}}\r\n{raw})\r\n",
                    raw.len()
                )
            }
            ["UID", "STORE", uid, _, flags] => {
                self.stored.push(format!("{uid} {flags}"));
                String::new()
            }
            _ => String::new(),
        };
        format!("{data}{tag} OK done\r\n")
    }
}

async fn start() -> (TestNode, Arc<Mutex<Folder>>) {
    let (node, folder) = (crate::tests::rig().await, Arc::new(Mutex::new(Folder::default())));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("imap://{}", listener.local_addr().unwrap());
    let shared = Arc::clone(&folder);
    runtime::task::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let (reader, mut writer) = socket.into_split();
            writer.write_all(b"* OK ready\r\n").await.unwrap();
            let mut lines = BufReader::new(reader).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                let response = shared.lock().respond(&line);
                writer.write_all(response.as_bytes()).await.unwrap();
            }
        }
    });
    let settings =
        json!({"address": "support@shop.example", "smtp": "smtp://127.0.0.1", "imap": url, "password": "sesame"});
    node.admin(
        "PUT",
        &format!("/v1/admin/tenants/{OWN_TENANT}/mailboxes/support"),
        Some(settings),
    )
    .await
    .ok();
    (node, folder)
}

/// Synchronizes once, as a new leader would, and returns the account's entry in the list of channels.
async fn synchronize(node: &TestNode) -> Result<Value, MailboxError> {
    let state = &node.state;
    let mailbox = TenantMailbox::list(state, OWN_TENANT).await.unwrap().remove(0);
    let resource = state.resource(OWN_TENANT, "support").await.unwrap().unwrap();
    let account = Account::load(state, OWN_TENANT, "support", resource).await.unwrap();
    let store = MailboxStore::new(state, OWN_TENANT, "support");
    Importer::open(&mailbox, &account, &store).await?.synchronize().await?;
    let list = node
        .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/channels"), None)
        .await
        .ok();
    Ok(list["channels"][0].clone())
}

#[tokio::test]
async fn a_failing_or_oversized_email_neither_blocks_others_nor_vanishes() {
    let (node, folder) = start().await;
    folder.lock().refused = Some("UID FETCH 1");
    folder.lock().oversized = Some("2");
    let status = synchronize(&node).await.unwrap();
    assert_eq!(folder.lock().stored, ["2 (\\Seen \\Flagged)", "3 (\\Seen)"]);
    assert_eq!(status["state"], "failing");
    assert_eq!(status["mailbox"]["receiving"]["code"], "import_failed");

    *folder.lock() = Folder::default();
    let status = synchronize(&node).await.unwrap();
    assert_eq!(folder.lock().stored, ["1 (\\Seen)"]);
    assert!(
        status["state"] != "failing" && status["mailbox"]["last_received_ms"].is_u64(),
        "{status}"
    );
}

#[tokio::test]
async fn a_refused_command_is_an_error_that_skips_no_email() {
    let (node, folder) = start().await;
    for (refused, code) in [
        ("LOGIN", Code::AuthenticationFailed),
        ("SELECT", Code::FolderNotFound),
        ("UID SEARCH UNSEEN", Code::ServerError),
    ] {
        folder.lock().refused = Some(refused);
        let error = synchronize(&node).await.unwrap_err();
        assert!(error.code == code && !error.reason.contains("sesame"), "{error:?}");
    }
    folder.lock().refused = None;
    synchronize(&node).await.unwrap();
    assert_eq!(folder.lock().stored.len(), 3);
}

#[tokio::test]
async fn old_email_moved_into_an_emptied_folder_is_imported() {
    let (node, folder) = start().await;
    for old in [None, Some(""), Some(" 4")] {
        folder.lock().old = old;
        synchronize(&node).await.unwrap();
    }
    assert_eq!(folder.lock().stored[3..], ["4 (\\Seen)"]);
}

#[test]
fn a_search_begins_a_day_early() {
    assert_eq!(since(1_785_715_200), "SINCE 2-Aug-2026");
}

#[test]
fn the_envelope_is_derived_from_headers() {
    let (mailbox, tagged) = ("support@shop.example", format!("support+{:032x}@shop.example", 42));
    let raw = format!("Return-Path: <>\r\nTo: Shop <{mailbox}>, <{tagged}>\r\n\r\n");
    assert_eq!(envelope(raw.as_bytes(), mailbox), (tagged, String::new()));
    let raw = b"From: Hana <hana@mail.example>\r\nTo: undisclosed-recipients:;\r\n\r\n";
    assert_eq!(
        envelope(raw, mailbox),
        (mailbox.to_owned(), "hana@mail.example".to_owned())
    );
}
