use super::*;

const DAEMON: &str = "From: MAILER-DAEMON@mx.example";
const RETURNED: Envelope<'_> = Envelope {
    sender: Some(""),
    to_bounce_address: true,
};

fn read(headers: &str, body: &str, envelope: Envelope<'_>) -> Option<Report> {
    detect(
        &crate::parse(format!("{headers}\n\n{body}\n").as_bytes()).unwrap(),
        envelope,
    )
}

fn standard(kind: &str, fields: &str) -> Report {
    let body = format!(
        "--b\n\nAn explanation.\n--b\nContent-Type: message/{kind}\n\n{fields}\n\n\
         --b\nContent-Type: text/rfc822-headers\n\nMessage-ID:\n <1@shop.example>\n\n--b--"
    );
    read(
        "From: ann@example.net\nContent-Type: multipart/report; boundary=b",
        &body,
        Envelope::default(),
    )
    .unwrap()
}

#[test]
fn a_status_notification_names_the_failed_recipients_and_the_whole_reason() {
    let fields = "Final-Recipient: rfc822; ben@example.net\nAction: delayed\nDiagnostic-Code: smtp; 451 later\n\n\
                  Original-Recipient: utf-8; \\x{82B1}@Example.net\nFinal-Recipient: rfc822; hana@example.org\n\
                  Action: failed\nDiagnostic-Code: smtp; 554 Unavailable; host\n    blocked";
    let expected = Report {
        kind: ReportKind::Failed,
        recipients: vec!["花@example.net".into()],
        reason: "554 Unavailable; host blocked".into(),
        original_message_id: Some("<1@shop.example>".into()),
    };
    assert_eq!(standard("delivery-status", fields), expected);
    assert_eq!(standard("global-delivery-status", fields), expected);
}

#[test]
fn fields_decide_the_kind() {
    let (status, disposition) = ("delivery-status", "disposition-notification");
    for (kind, fields, expected) in [
        (status, "Action: delayed\nStatus: 5.1.1", ReportKind::Delayed),
        (status, "Action: failed\nStatus: 4.4.7", ReportKind::Failed),
        (status, "Action: relayed", ReportKind::Delivered),
        (
            disposition,
            "Disposition: automatic-action/MDN-sent-automatically; deleted",
            ReportKind::Failed,
        ),
        (
            disposition,
            "Disposition: manual-action/MDN-sent-manually; deleted",
            ReportKind::Delivered,
        ),
        (
            disposition,
            "Disposition: manual-action/MDN-sent-manually; displayed",
            ReportKind::Read,
        ),
        ("feedback-report", "Feedback-Type: abuse", ReportKind::Complaint),
    ] {
        let report = standard(kind, fields);
        assert_eq!(
            (report.kind, &*report.reason),
            (expected, "An explanation."),
            "{fields}"
        );
    }
}

#[test]
fn a_plain_text_bounce_is_read_without_the_returned_email() {
    let body = "Sorry.\n\n<yan@example.net>:\n550 no such user\n\n--- Copy of the message ---\n\n\
                Message-ID: <1@shop.example>\n\nYour parcel has been delayed. Ask ben@example.net.";
    let expected = Report {
        kind: ReportKind::Failed,
        recipients: vec!["yan@example.net".into()],
        reason: "<yan@example.net>: 550 no such user".into(),
        original_message_id: Some("<1@shop.example>".into()),
    };
    for from in [DAEMON, "From: MAILER-DAEMON <>"] {
        assert_eq!(read(from, body, Envelope::default()).as_ref(), Some(&expected));
    }
}

#[test]
fn a_server_that_writes_to_the_bounce_address_reports_in_any_language() {
    for (body, expected) in [
        ("Ujumbe haukufika.", ReportKind::Failed),
        (
            "Subject: Your order has been delayed\n\nUnknown user.",
            ReportKind::Failed,
        ),
        ("It could not be delivered, and will be\nretried.", ReportKind::Delayed),
        ("It was successfully delivered.", ReportKind::Delivered),
    ] {
        assert_eq!(read(DAEMON, body, RETURNED).unwrap().kind, expected, "{body}");
    }
}

#[test]
fn people_and_autoresponders_do_not_report() {
    let bounce = "It could not be delivered: 550 5.1.1 user unknown\n\nMessage-ID: <1@shop.example>";
    let away = "I am away.\n550 Main Street\n\n> Your parcel could not be delivered.";
    let direct = Envelope::default();
    for (from, subject, body, envelope) in [
        ("ann", "Undeliverable: Lid", bounce, direct),
        (
            "ann",
            "Fwd: Undeliverable: Lid",
            bounce,
            Envelope {
                sender: Some("ann@example.net"),
                ..RETURNED
            },
        ),
        ("ann", "Re: Delivery failed", away, RETURNED),
        ("postmaster", "Automatic reply: Delivery failed", away, RETURNED),
        ("postmaster", "My order", "It was not delivered.", direct),
        (
            "noreply",
            "Delivery failed",
            "Your parcel could not be delivered.",
            direct,
        ),
    ] {
        assert_eq!(
            read(&format!("From: {from}@example.net\nSubject: {subject}"), body, envelope),
            None,
            "{subject}"
        );
    }
}

#[test]
fn wording_alone_does_not_make_a_report_of_a_personal_email() {
    let headers = "From: ann@example.net\nSubject: Undeliverable: parcel";
    let body = "My parcel could not be delivered";
    for sender in [Some("ann@example.net"), None] {
        let envelope = Envelope { sender, ..RETURNED };
        assert_eq!(read(headers, body, envelope), None);
        assert_eq!(read(headers, &format!("{body} to 550 Main Street"), envelope), None);
        assert!(read(headers, &format!("{body}\n\nReceived: by mx.example"), envelope).is_some());
        assert!(read(&format!("{headers}\nAuto-Submitted: auto-generated"), body, envelope).is_some());
    }
    assert!(read(headers, body, RETURNED).is_some());
}
