use std::sync::Arc;

use lettre::address::Envelope;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

const HANA: &str = "hana@mail.example";
/// In a script, closes the connection instead of replying.
const HANG_UP: &str = "";

/// Replies that replace the default one, by the beginning of the command.
type Script = &'static [(&'static str, &'static str)];

fn mail(recipients: &[&str]) -> Message {
    let recipients = recipients.iter().map(|address| address.parse().unwrap()).collect();
    Message::builder()
        .envelope(Envelope::new("support@shop.example".parse().ok(), recipients).unwrap())
        .from("support@shop.example".parse().unwrap())
        .body("Hello".to_owned())
        .unwrap()
}

fn client(egress: Egress, url: &str) -> SmtpClient {
    SmtpClient {
        egress,
        server: MailServer::parse(url, true).unwrap(),
        user: "shop".to_owned(),
        credentials: CredentialSource::Password("sesame".to_owned()),
        store: None,
    }
}

/// Sends an email to a scripted server. Returns the outcome and the commands that the server received.
async fn send(recipients: &[&str], script: Script) -> (SmtpOutcome, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("smtp://{}", listener.local_addr().unwrap());
    let commands = Arc::new(Mutex::new(String::new()));
    let received = Arc::clone(&commands);
    runtime::task::spawn(async move {
        let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
        writer.write_all(b"220 ready\r\n").await.unwrap();
        let (mut lines, mut in_data) = (BufReader::new(reader).lines(), false);
        while let Ok(Some(line)) = lines.next_line().await {
            if in_data && line != "." {
                continue;
            }
            received.lock().push_str(&format!("{line}\n"));
            let defaults = [
                ("EHLO", "250-ready\r\n250 AUTH PLAIN"),
                ("DATA", "354 go"),
                ("", "250 ok"),
            ];
            let reply = script
                .iter()
                .chain(&defaults)
                .find(|(start, _)| line.starts_with(*start))
                .unwrap()
                .1;
            if reply == HANG_UP {
                return;
            }
            in_data = reply.starts_with("354");
            let _ = writer.write_all(format!("{reply}\r\n").as_bytes()).await;
        }
    });
    let outcome = client(Egress::allowing_loopback(), &url).send(&mail(recipients)).await;
    (outcome, commands.lock().clone())
}

#[tokio::test]
async fn only_a_missing_reply_to_the_final_dot_is_unknown() {
    let cases: [(Script, &str); 9] = [
        (&[], "accepted"),
        (&[("MAIL", HANG_UP)], "retried"),
        (&[("MAIL", "530 authenticate first")], "retried"),
        (&[("RCPT", HANG_UP)], "retried"),
        (&[("RCPT", "550 unknown")], "rejected"),
        (&[("DATA", HANG_UP)], "retried"),
        (&[(".", "451 later")], "retried"),
        (&[(".", "552 too large")], "rejected"),
        (&[(".", HANG_UP)], "unknown"),
    ];
    for (script, expected) in cases {
        assert_eq!(send(&[HANA], script).await.0.result.label(), expected, "{script:?}");
    }
}

#[tokio::test]
async fn refused_copies_do_not_stop_the_email() {
    let script = &[
        ("RCPT TO:<gone", "550 unknown"),
        ("RCPT TO:<typo", "450 no such domain"),
    ];
    let (outcome, _) = send(&["gone@mail.example", HANA, "typo@mial.example"], script).await;
    assert_eq!(outcome.result.label(), "accepted");
    let refused: Vec<_> = outcome.refused.iter().map(|refused| &*refused.address).collect();
    assert_eq!(refused, ["gone@mail.example", "typo@mial.example"]);

    let (outcome, commands) = send(&["typo@mial.example", HANA], script).await;
    assert_eq!(outcome.result.label(), "retried");
    assert!(!commands.contains("DATA"), "{commands}");
}

#[tokio::test]
async fn extensions_are_used_only_if_the_server_offers_them() {
    let recipients = ["hana@bücher.example", "花@mail.example"];
    let (outcome, commands) = send(&recipients, &[]).await;
    assert!(
        commands.contains("shop.example>\nRCPT TO:<hana@xn--bcher-kva.example>\nDATA"),
        "{commands}"
    );
    assert!(outcome.refused[0].reason.contains("SMTPUTF8"));

    let script = &[("EHLO", "250-ready\r\n250-SIZE 1000\r\n250-SMTPUTF8\r\n250 AUTH PLAIN")];
    let (outcome, commands) = send(&recipients, script).await;
    assert!(
        outcome.refused.is_empty() && commands.contains("> SMTPUTF8 SIZE="),
        "{commands}"
    );
}

#[tokio::test]
async fn the_reason_for_a_retry_has_neither_the_password_nor_the_recipient() {
    let cases: [(Script, &str); 2] = [
        (&[("AUTH", "450 sesame")], "SMTP authentication failed (450)"),
        (&[("RCPT", "421 hana")], "the SMTP server deferred the email (421)"),
    ];
    for (script, expected) in cases {
        let result = send(&[HANA], script).await.0.result;
        assert!(
            matches!(result, SendResult::Retry(reason, _) if reason == expected),
            "{expected}"
        );
    }
}

#[tokio::test]
async fn a_private_server_is_a_permanent_failure() {
    for url in ["smtp://localhost:25", "smtp://127.0.0.1:25", "smtps://[::1]"] {
        let result = client(Egress::default(), url).send(&mail(&[HANA])).await.result;
        assert!(
            matches!(result, SendResult::Rejected(reason) if reason.contains("egress.allow")),
            "{url}"
        );
    }
}

#[tokio::test]
async fn a_deferred_recipient_is_not_an_outage() {
    let result = send(&[HANA], &[("RCPT", "450 hana")]).await.0.result;
    let expected = "the SMTP server deferred the email (450)";
    assert!(matches!(result, SendResult::RecipientDeferred(reason) if reason == expected));
}
