//! Tests of who sees an email's headers and files, and of their redaction.

use files::email::{EmailFile, EmailFileKind};
use protocol::access::Identity;
use protocol::frames::Text;
use routing::command::{Author, Command};
use routing::conversation::channels::ChannelAddress;
use routing::conversation::email::{Attachment, Email, Mailbox, SenderClaim};
use routing::ids::{Channel, ConversationId, CustomerId, FileId};
use routing::settings::Classification;
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, customer, supervisor};

use super::{MARKER, everything, redact, tenant_text};

const BCC: &str = "auditor@example.net";

/// The texts of a long email.
#[derive(Default)]
struct Texts<'a> {
    subject: &'a str,
    /// The part of the body that is in the message entry.
    start: &'a str,
    /// The part of the body that is only in the content file.
    rest: &'a str,
    file_name: &'a str,
}

/// Adds an email from Ann to a conversation, and returns the sequence number of its message. The email entry and the
/// attachment follow it.
async fn receive(rig: &TestNode, id: &str, texts: Texts<'_>) -> u64 {
    let (conversation, ann) = (id.parse().unwrap(), CustomerId("ann".to_owned()));
    let [content, attached, original] = [(); 3].map(|()| FileId(runtime::clock::new_id()));
    let (name, media_type) = (texts.file_name.to_owned(), "text/plain".to_owned());
    let email = Email {
        subject: texts.subject.to_owned(),
        bcc: vec![Mailbox {
            name: None,
            address: BCC.to_owned(),
        }],
        truncated: true,
        content: Some(content),
        original: Some(original),
        attachments: vec![Attachment {
            file: attached,
            name: name.clone(),
            media_type: media_type.clone(),
            bytes: 0,
            content_id: None,
            inline: false,
        }],
        ..Email::default()
    };
    let command = Command::ReceiveMessage {
        chat: None,
        from: ChannelAddress {
            account: "mail".into(),
            address: "ann@example.org".into(),
        },
        claim: Some(Box::new(SenderClaim {
            email: email.fit(),
            owner: None,
            is_shared: false,
            quarantine: None,
        })),
        provider: original.0 as u64,
        thread: Some(conversation),
        continues_recent: false,
        is_opt_out: false,
        conversation: ConversationId(runtime::clock::new_id()),
        channel: Channel("email".to_owned()),
        customer: ann.clone(),
        attributes: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        body: Text::plain(format!("Hello {}", texts.start)).into(),
    };
    let seq = rig.run(OWN_TENANT, command).seq.unwrap();
    let text = format!("Hello {} {}", texts.start, texts.rest);
    let sender = Identity::for_customer(OWN_TENANT, ann);
    for (file, kind, content) in [
        (
            content,
            EmailFileKind::Content,
            json!({"text": text, "html": format!("<p>{text}</p>")}).to_string(),
        ),
        (attached, EmailFileKind::Attachment { name, media_type }, String::new()),
        (
            original,
            EmailFileKind::Original,
            format!("{} {text} {}", texts.subject, texts.file_name),
        ),
    ] {
        let file = EmailFile {
            conversation,
            file,
            author: Author::Customer,
            kind,
            content: content.into(),
        };
        files::email::store(&rig.state, &sender, file).await.unwrap();
    }
    seq
}

async fn exported_files(rig: &TestNode) -> Vec<Value> {
    let export = rig.get("/v1/contacts/ann/export", &supervisor()).await.ok();
    export["conversations"][0]["files"].as_array().unwrap().clone()
}

/// Redacts an entry and checks that the marker is gone, also from the earlier files. Returns everything that remains.
async fn redact_marker(rig: &TestNode, id: &str, seq: u64, request: Value) -> String {
    let path = format!("/v1/conversations/{id}");
    let before = exported_files(rig).await;
    assert!(everything(rig, &path).await.contains(MARKER));
    redact(rig, &path, seq, request).await.ok();
    let mut all = everything(rig, &path).await;
    for file in before.into_iter().chain(exported_files(rig).await) {
        all += &rig.get(file["url"].as_str().unwrap(), &supervisor()).await.text;
    }
    assert!(!all.contains(MARKER), "{all}");
    all
}

#[tokio::test]
async fn headers_are_searchable_and_exported_for_staff_only() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    receive(
        &rig,
        &id,
        Texts {
            subject: MARKER,
            ..Texts::default()
        },
    )
    .await;
    for read in ["entries", "export", "export?format=text", "export?format=vcon"] {
        let path = format!("/v1/conversations/{id}/{read}");
        assert!(rig.get(&path, &supervisor()).await.text.contains(BCC), "{read}");
        let shown = rig.get(&path, &customer("ann")).await.text;
        assert!(shown.contains("Hello") && !shown.contains(BCC), "{shown}");
    }
    for text in [BCC, MARKER] {
        let found = rig.get(&format!("/v1/search?text={text}"), &supervisor()).await.text;
        assert!(found.contains(&id), "{found}");
    }
    assert!(tenant_text(&rig, "feed").await.contains("conversation.email"));
}

#[tokio::test]
async fn redacting_a_message_cleans_its_email_and_the_emails_that_quote_it() {
    for (request, keeps_rest) in [(json!({}), false), (json!({"substrings": [MARKER]}), true)] {
        let rig = crate::tests::rig().await;
        let id = rig.waiting_conversation().await;
        let seq = receive(
            &rig,
            &id,
            Texts {
                subject: MARKER,
                start: MARKER,
                rest: "postscript",
                file_name: "",
            },
        )
        .await;
        for rest in [&format!("> Hello {MARKER}")[..], "unrelated"] {
            receive(
                &rig,
                &id,
                Texts {
                    rest,
                    ..Texts::default()
                },
            )
            .await;
        }
        let remaining = redact_marker(&rig, &id, seq, request).await;
        assert_eq!(remaining.contains("postscript"), keeps_rest);
        assert!(remaining.contains("unrelated</p>") && remaining.contains(BCC));
    }
}

#[tokio::test]
async fn subject_and_attachment_can_be_redacted_alone() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let seq = receive(
        &rig,
        &id,
        Texts {
            subject: MARKER,
            ..Texts::default()
        },
    )
    .await;
    receive(
        &rig,
        &id,
        Texts {
            subject: &format!("Re: {MARKER}"),
            ..Texts::default()
        },
    )
    .await;
    assert!(
        redact_marker(&rig, &id, seq + 1, json!({}))
            .await
            .contains("Re: [redacted]")
    );
    let seq = receive(
        &rig,
        &id,
        Texts {
            file_name: MARKER,
            rest: "kept",
            ..Texts::default()
        },
    )
    .await;
    assert!(redact_marker(&rig, &id, seq + 2, json!({})).await.contains("kept</p>"));
}
