//! Tests of the files of emails, staged uploads and attached emails.

use protocol::access::Identity;
use routing::command::{Author, Command};
use routing::conversation::files::{Blob, FileRole};
use routing::ids::{CustomerId, FileId};
use routing::limits::FILE_PART_MAX_BYTES;
use serde_json::{Value, json};
use testing::uploads::{PNG, send};
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

use super::files::bytes;
use crate::email::{EmailFile, EmailFileKind, store};

fn sender() -> Identity {
    Identity::for_customer(OWN_TENANT, CustomerId("ann".to_owned()))
}

fn attachment(conversation: &str, number: u128, content: &[u8]) -> EmailFile {
    EmailFile {
        conversation: conversation.parse().unwrap(),
        file: FileId(number),
        author: Author::Customer,
        kind: EmailFileKind::Attachment {
            name: "a.js".to_owned(),
            media_type: "text/javascript".to_owned(),
        },
        content: content.to_vec().into(),
    }
}

fn url(number: u128) -> String {
    format!("/v1/files/{}", FileId(number))
}

async fn file_entries(rig: &TestNode, conversation: &str) -> usize {
    let page = rig
        .get(&format!("/v1/conversations/{conversation}/entries"), &supervisor())
        .await
        .ok();
    page["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["content"]["kind"] == "file")
        .count()
}

async fn close(rig: &TestNode, conversation: &str) {
    rig.post(
        &format!("/v1/conversations/{conversation}/close"),
        &customer("ann"),
        json!({}),
    )
    .await
    .ok();
}

#[tokio::test]
async fn concurrent_deliveries_store_each_file_once_without_reopening() {
    let rig = super::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    close(&rig, &id).await;
    let sender = sender();
    for (number, length) in [(1, 0), (2, 5), (3, 9 * FILE_PART_MAX_BYTES + 1)] {
        let content: Vec<u8> = (b'a'..=b'w').cycle().take(length).collect();
        let deliver = || store(&rig.state, &sender, attachment(&id, number, &content));
        tokio::try_join!(deliver(), deliver()).unwrap();
        deliver().await.unwrap();
        let response = send(&rig, "GET", &url(number), &customer("ann"), &[], b"").await;
        assert_eq!(response.headers()["content-type"], "text/plain");
        assert!(bytes(response).await == content);

        assert_eq!(
            send(&rig, "DELETE", &url(number), &supervisor(), &[], b"")
                .await
                .status(),
            204
        );
        deliver().await.unwrap();
        assert_eq!(rig.get(&url(number), &supervisor()).await.status, 404);
    }
    assert_eq!(file_entries(&rig, &id).await, 3);
    let view = rig.get(&format!("/v1/conversations/{id}"), &supervisor()).await.ok();
    assert_eq!(view["status"], "resolved");
}

#[tokio::test]
async fn interrupted_upload_is_continued_only_with_the_same_content() {
    let rig = super::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let content = vec![1; FILE_PART_MAX_BYTES + 1];
    for first_part in [1_u8, 2] {
        let file = FileId(first_part.into());
        let begin = Command::BeginFile {
            file,
            conversation: id.parse().unwrap(),
            by: sender().principal(),
            name: "first-attempt".to_owned(),
            bytes: content.len() as u64,
            role: FileRole::EmailAttachment(Author::Customer),
        };
        rig.run(OWN_TENANT, begin);
        let content = Blob(vec![first_part; FILE_PART_MAX_BYTES].into());
        rig.run(
            OWN_TENANT,
            Command::AppendFile {
                file,
                offset: 0,
                content,
            },
        );
    }
    close(&rig, &id).await;
    for (number, name) in [(1, "first-attempt"), (2, "a.js")] {
        store(&rig.state, &sender(), attachment(&id, number, &content))
            .await
            .unwrap();
        let response = send(&rig, "GET", &url(number), &supervisor(), &[], b"").await;
        assert!(
            response.headers()["content-disposition"]
                .to_str()
                .unwrap()
                .ends_with(name)
        );
        assert!(bytes(response).await == content);
    }
}

#[tokio::test]
async fn content_original_and_third_party_files_are_hidden_from_the_customer() {
    let rig = super::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let body = json!({"text": "Hi", "html": "<p>Hi</p>"});
    let mut files = [1, 2, 3].map(|number| attachment(&id, number, body.to_string().as_bytes()));
    files[0].kind = EmailFileKind::Content;
    files[1].kind = EmailFileKind::Original;
    files[2].author = Author::ThirdParty {
        address: "courier@example.org".to_owned(),
    };
    for (number, file) in (1..).zip(files) {
        store(&rig.state, &sender(), file).await.unwrap();
        assert_eq!(rig.get(&url(number), &customer("ann")).await.status, 404);
        let content = rig.get(&format!("{}/email-content", url(number)), &agent("aiko")).await;
        match number {
            1 => assert_eq!(content.ok(), body),
            _ => assert_eq!(content.problem(), (404, "unknown_file")),
        }
    }
    assert_eq!(file_entries(&rig, &id).await, 2);
    let content = format!("{}/email-content", url(1));
    assert_eq!(rig.get(&content, &agent("bert")).await.status, 404);
    assert_eq!(rig.get(&content, &customer("ann")).await.status, 403);
    close(&rig, &id).await;
    rig.call("DELETE", &format!("/v1/conversations/{id}"), &supervisor(), Value::Null)
        .await
        .ok();
    assert_eq!(rig.get(&content, &supervisor()).await.status, 404);
}

#[tokio::test]
async fn staged_file_has_no_entry_and_its_uploader_can_delete_it() {
    let rig = super::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}/files?staged=true");
    assert_eq!(
        send(&rig, "POST", &path, &customer("ann"), &[], PNG).await.status(),
        403
    );
    let staged = send(&rig, "POST", &path, &agent("aiko"), &[], PNG).await;
    let file = staged.headers()["location"].to_str().unwrap();
    assert_eq!(file_entries(&rig, &id).await, 0);
    assert_eq!(rig.get(file, &customer("ann")).await.status, 404);
    for (method, status) in [("GET", 200), ("DELETE", 204), ("GET", 404)] {
        assert_eq!(
            send(&rig, method, file, &agent("aiko"), &[], b"").await.status(),
            status
        );
    }
}

#[tokio::test]
async fn attached_email_shows_its_own_sender_and_attachments() {
    let rig = super::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let email = |from: &str, media_type: &str, content: &str| {
        format!(
            "From: {from}@example.org\r\nContent-Type: multipart/mixed; boundary={from}\r\n\r\n\
             --{from}\r\nContent-Type: text/html\r\n\r\n<p onclick=x>Hi</p>\r\n\
             --{from}\r\nContent-Type: {media_type}\r\nContent-Disposition: attachment\r\n\r\n{content}\r\n--{from}--"
        )
    };
    let raw = email("outer", "message/rfc822", &email("inner", "text/csv", "1,2"));
    store(&rig.state, &sender(), attachment(&id, 1, raw.as_bytes()))
        .await
        .unwrap();
    let read = async |query: &str| rig.get(&format!("{}/email{query}", url(1)), &agent("aiko")).await;
    let outer = read("").await.ok();
    assert_eq!(outer["from"]["address"], "outer@example.org");
    assert!(!outer["html"].as_str().unwrap().contains("onclick"));
    let inner = read("?part=0").await.ok();
    assert_eq!(inner["from"]["address"], "inner@example.org");
    let link = inner["attachments"][0]["url"].as_str().unwrap();
    let download = TestNode::send(&rig.public, TestNode::request("GET", link, None, None)).await;
    assert_eq!(download.text, "1,2");
    assert!(
        download
            .header("content-disposition")
            .unwrap()
            .starts_with("attachment")
    );
    assert_eq!(read("?part=0.0").await.problem(), (422, "invalid_value"));
    assert_eq!(read("?part=1").await.problem(), (404, "unknown_file"));
}
