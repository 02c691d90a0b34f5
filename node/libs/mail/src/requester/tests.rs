use super::*;

const FORWARD: &str = "From: mia@shop.example\nSubject: Fwd: Invoice";
const BLOCK: &str = "From: Ida <ida@example.net>\nSubject: Invoice\n\nI need a copy.";

/// Returns the requester as `Source name address`.
fn requester(headers: &str, body: &str) -> String {
    let message = crate::parse(format!("{headers}\n\n{body}\n").as_bytes()).unwrap();
    let context = Context {
        is_own: &|address| address == "support@shop.example",
        is_from_staff: is_same_organization(&message.from.as_ref().unwrap().address, "support@shop.example"),
    };
    let Requester { mailbox, source, .. } = find(&message, &context).unwrap();
    format!(
        "{source:?} {} {}",
        mailbox.name.as_deref().unwrap_or("-"),
        mailbox.address
    )
}

#[test]
fn forms_and_lists_name_the_author() {
    for (headers, source) in [
        (
            "From: Ida <ida@example.net>\nReply-To: ben@example.net, ida@example.net",
            "From",
        ),
        ("From: Ida <ida@example.net>\nReply-To: support@shop.example", "From"),
        (
            "From: Ida <ida@example.net>\nReply-To: t@example.org\nList-Post: <mailto:t@example.org>",
            "From",
        ),
        (
            "From: Ida <ida@example.net>\nX-Original-Sender: ben@example.net",
            "From",
        ),
        ("From: support@shop.example\nReply-To: Ida <ida@example.net>", "ReplyTo"),
        (
            "From: support@shop.example\nX-Original-From: form@example.com\nReply-To: Ida <ida@example.net>",
            "ReplyTo",
        ),
        (
            "From: \"'Ida' via Support\" <support@shop.example>\nX-Original-Sender: ida@example.net",
            "List",
        ),
        (
            "From: Ida via Tea <t@example.org>\nList-Id: <t.example.org>\nCc: b@example.net, Ida <ida@example.net>",
            "List",
        ),
    ] {
        assert_eq!(
            requester(headers, "Hello"),
            format!("{source} Ida ida@example.net"),
            "{headers}"
        );
    }
}

#[test]
fn forwards_by_staff_name_the_original_sender() {
    for body in [
        "---------- Forwarded message ---------\nFrom: Ida <Ida@example.net>\nDate: Monday",
        "Begin forwarded message:\n\n> From: \"Ida\" <ida@example.net>\n> Subject: Invoice",
        "*Von:* Ida [mailto:ida@example.net]\n*Gesendet:* Montag",
        "De\u{a0}: Ida <ida@example.net<mailto:ida@example.net>>\nEnvoyé\u{a0}: lundi",
        "差出人: Ida <ida@example.net>\n送信日時: 2026年10月5日 10:00\n宛先: mia@shop.example",
        "发件人：Ida <\nida@example.net>\n主题：发票",
        "From: noreply@forms.example\nReply-To: Ida <ida@example.net>",
        &format!("From: tom@shop.example\nSubject: FW: Invoice\n\n{BLOCK}"),
    ] {
        assert_eq!(requester(FORWARD, body), "Forward Ida ida@example.net", "{body}");
    }
    let headers = format!("{FORWARD}\nContent-Type: multipart/mixed; boundary=b");
    let body = format!("--b\n\nSee this.\n--b\nContent-Type: message/rfc822\n\n{BLOCK}\n--b--");
    assert_eq!(requester(&headers, &body), "Forward Ida ida@example.net");
}

#[test]
fn other_header_blocks_keep_the_sender() {
    for (headers, body) in [
        ("From: mia@shop.example\nSubject: RE: Invoice", BLOCK),
        (FORWARD, "From: support@shop.example\nSubject: Invoice"),
        (FORWARD, "From: Tokyo\nTo: osaka@example.net"),
        (FORWARD, &format!("From: Ben Ito\nSubject: Re: Invoice\n\n{BLOCK}")),
    ] {
        assert_eq!(requester(headers, body), "From - mia@shop.example", "{body}");
    }
    assert_eq!(
        requester("From: ben@example.net\nSubject: Fwd: Invoice", BLOCK),
        "From - ben@example.net"
    );
    let group = "From: support@shop.example\nX-Original-Sender: ben@example.net\nSubject: Fwd: Invoice";
    assert_eq!(requester(group, BLOCK), "List - ben@example.net");
}

#[test]
fn a_public_provider_is_not_an_organization() {
    for (domain, expected) in [
        ("gmail.com", false),
        ("yahoo.co.jp", false),
        ("mail.shop.example", true),
    ] {
        assert_eq!(
            is_same_organization(&format!("a@{domain}"), &format!("b@{domain}")),
            expected
        );
    }
}
