use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::{ISO_2022_JP, SHIFT_JIS};
use policy::resources::ChannelAccount;

use super::*;

const MAILBOX: &str = "support@shop.example";

fn parse_message(raw: &[u8]) -> InboundMessage {
    match read(raw, "hana@mail.example", (MAILBOX, None)) {
        Some(ParsedEmail::Message(came)) => *came,
        other => panic!("{other:?}"),
    }
}

fn text_of(inbound: &InboundMessage, name: &str) -> Option<String> {
    match inbound.attributes.get(name) {
        Some(Attribute::Text(text)) => Some(text.clone()),
        _ => None,
    }
}

#[test]
fn iso_2022_jp_email_is_decoded() {
    // ISO-2022-JP with vendor extensions that are nonstandard but widely used.
    let text = b"\x1b$B|b66\x1b(B \x1b$B-j\x1b(B \x1b$B-!\x1b(B \x1b(IC=D\x1b(B";
    let word = format!("=?ISO-2022-JP?B?{}?=", STANDARD.encode(text));
    let head = format!(
        "From: {word} <Hana@mail.example>\r\nSubject: Re: {word}\r\nMessage-ID: <1@mail.example>\r\nContent-Type: text/plain; charset=ISO-2022-JP\r\n\r\n"
    );
    let inbound = parse_message(&[head.as_bytes(), text, b"\r\n"].concat());
    let right = "髙橋 ㈱ ① ﾃｽﾄ";
    assert_eq!(inbound.text.trim(), right);
    assert_eq!(inbound.name.as_deref(), Some(right));
    assert_eq!(text_of(&inbound, SUBJECT).as_deref(), Some(right));
    assert_eq!(inbound.from, "hana@mail.example");
    // The original bytes are stored as an attachment.
    let (name, original) = inbound.files.last().unwrap();
    assert_eq!(name, "mail.eml");
    assert!(original.ends_with(&[text, &b"\r\n"[..]].concat()));
}

#[test]
fn raw_and_split_headers_are_decoded() {
    let raw = [b"Subject: ".to_vec(), SHIFT_JIS.encode("納期の件").0.into_owned()].concat();
    let raw = [&raw[..], b"\r\n\r\nhello"].concat();
    assert_eq!(header_of(&raw, "subject").as_deref(), Some("納期の件"));
    let raw = [&b"Subject: "[..], b"\x1b$B|b66\x1b(B", b"\r\n\r\nhello"].concat();
    assert_eq!(header_of(&raw, "subject").as_deref(), Some("髙橋"));
    let name = "高橋はな子".as_bytes();
    let (one, other) = name.split_at(7);
    let words = [one, other].map(|part| format!("=?utf-8?B?{}?=", STANDARD.encode(part)));
    let raw = format!("From: {}\r\n {} <a@b.example>\r\n\r\n", words[0], words[1]);
    let from = header_of(raw.as_bytes(), "from").unwrap();
    assert_eq!(display_name(&from).as_deref(), Some("高橋はな子"));
    let raw = b"Subject: =?iso-8859-1?Q?Gr=FC=DFe_aus?= Bern =?nonsense?= 100 =?\r\n\r\n";
    assert_eq!(
        header_of(raw, "subject").as_deref(),
        Some("Grüße aus Bern =?nonsense?= 100 =?")
    );
}

#[test]
fn reply_prefixes_are_stripped_from_subject() {
    for subject in [
        "Order 7",
        "Re: Order 7",
        "AW: RE: Order 7",
        "返信：Order 7",
        "Fwd: Re: Order 7",
    ] {
        assert_eq!(strip_reply_prefixes(subject), "Order 7");
    }
    assert_eq!(strip_reply_prefixes("Order: 7"), "Order: 7");
}

#[test]
fn reply_is_matched_to_its_conversation() {
    let id = ConversationId(0x0193_0000_0000_7000_8000_0000_0000_002a);
    let known = message_id(id, 7, "shop.example");
    let raw = format!("From: a@b.example\r\nReferences: <other@b.example>\r\n {known}\r\n\r\nyes");
    assert_eq!(parse_message(raw.as_bytes()).thread, Some(id));
    // Non-ASCII text before the host is not mistaken for a generated message ID.
    let raw = "From: a@b.example\r\nIn-Reply-To: <\u{e9}@shop.example>\r\n\r\nyes";
    assert_eq!(parse_message(raw.as_bytes()).thread, None);
    let tagged = format!("Support+{:032x}@Shop.example", { id.0 });
    assert_eq!(split_plus_address(&tagged), (MAILBOX.to_owned(), Some(id)));
    assert_eq!(
        split_plus_address("support+news@shop.example"),
        (MAILBOX.to_owned(), None)
    );
}

#[test]
fn reply_to_is_not_the_sender() {
    let raw =
        format!("From: Shop <{MAILBOX}>\r\nReply-To: Hana <hana@mail.example>\r\nSubject: A question\r\n\r\nhello");
    let inbound = parse_message(raw.as_bytes());
    assert_eq!(
        (&*inbound.from, inbound.reply_to.as_deref(), inbound.name.as_deref()),
        (MAILBOX, Some("hana@mail.example"), Some("Hana"))
    );
}

#[test]
fn automatic_email_is_detected() {
    let why = |head: &str, sender: &str| {
        let raw = format!("From: a@b.example\r\n{head}\r\n\r\nhello");
        match read(raw.as_bytes(), sender, (MAILBOX, None)) {
            Some(ParsedEmail::Message(came)) => text_of(&came, AUTOMATIC),
            other => panic!("{other:?}"),
        }
    };
    let from = "a@b.example";
    assert_eq!(why("Subject: hello", from), None);
    assert_eq!(why("Auto-Submitted: no", from), None);
    assert_eq!(
        why("Auto-Submitted: auto-replied (vacation)", from).as_deref(),
        Some("auto-reply")
    );
    assert_eq!(why("List-Id: <news.b.example>", from).as_deref(), Some("list"));
    assert_eq!(why("Precedence: bulk", from).as_deref(), Some("bulk"));
    assert_eq!(why("Subject: hello", "").as_deref(), Some("bounce"));
    let ours = format!("From: Shop <{MAILBOX}>\r\n\r\nhello");
    assert!(matches!(
        read(ours.as_bytes(), from, (MAILBOX, None)),
        Some(ParsedEmail::Ignored)
    ));
}

#[test]
fn bounce_is_detected() {
    let id = ConversationId(42);
    let raw = format!(
        "From: MAILER-DAEMON@mx.example\r\nContent-Type: multipart/report; report-type=delivery-status; boundary=B\r\n\r\n\
         --B\r\n\r\nI'm sorry\r\n--B\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mx.example\r\n\r\n\
         Final-Recipient: rfc822; a@b.example\r\nAction: failed\r\nStatus: 5.1.1\r\nDiagnostic-Code: smtp; 550 5.1.1 no such user\r\n\r\n\
         --B\r\nContent-Type: text/rfc822-headers\r\n\r\nSubject: Re: hello\r\nMessage-ID: {}\r\n\r\n--B--\r\n",
        message_id(id, 3, "shop.example")
    );
    match read(raw.as_bytes(), "", (MAILBOX, None)) {
        Some(ParsedEmail::Bounce(conversation, seq, why)) => {
            assert_eq!((conversation, seq, &*why), (id, 3, "550 5.1.1 no such user"));
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn html_becomes_text_and_attachments_become_files() {
    let raw = b"From: a@b.example\r\nContent-Type: multipart/mixed; boundary=B\r\n\r\n--B\r\nContent-Type: text/html; charset=utf-8\r\n\r\n\
        <p>Where is <b>it</b>?</p><script>steal()</script>\r\n--B\r\nContent-Type: text/csv\r\nContent-Disposition: attachment; filename=\"order.csv\"\r\n\r\n1,2\r\n--B--\r\n";
    let inbound = parse_message(raw);
    assert_eq!(inbound.text.trim(), "Where is it?");
    assert_eq!(inbound.files[0], ("order.csv".to_owned(), Bytes::from_static(b"1,2")));
}

fn mailer() -> EmailChannel {
    let mail = EmailService {
        address: "Support@shop.example".to_owned(),
        name: "山田商店".to_owned(),
        smtp: "smtp://127.0.0.1:25".to_owned(),
        imap: None,
        user: None,
        password: None,
        authserv_id: None,
        dkim: None,
        email_continuity: false,
    };
    let said = ChannelAccount {
        channel: "email".to_owned(),
        http: None,
        email: Some(mail.clone()),
        push: None,
        driver: None,
        paused: false,
    };
    let account = Account {
        secret_hosts: Default::default(),
        name: "mail".to_owned(),
        settings: said,
        secrets: Default::default(),
        egress: Default::default(),
    };
    EmailChannel::new(&mail, &account).unwrap()
}

fn going(to: &str) -> OutboundMessage {
    OutboundMessage::example(to, "明日です。")
}

#[tokio::test]
async fn outbound_reply_has_threading_headers() {
    let about = (Some("納期".to_owned()), Some("<1@mail.example>".to_owned()));
    let mail = mailer().write(&going("hana@mail.example"), about).unwrap();
    let raw = mail.formatted();
    let header = |name: &str| header_of(&raw, name);
    assert_eq!(header("subject").as_deref(), Some("Re: 納期"));
    assert_eq!(header("in-reply-to").as_deref(), Some("<1@mail.example>"));
    assert_eq!(header("auto-submitted"), None);
    let back = format!("support+{:032x}@shop.example", 42);
    assert!(header("reply-to").unwrap().contains(&back));
    assert_eq!(mail.envelope().from().unwrap().to_string(), back);
    let answer = format!(
        "From: hana@mail.example\r\nIn-Reply-To: {}\r\n\r\nthanks",
        header("message-id").unwrap()
    );
    assert_eq!(parse_message(answer.as_bytes()).thread, Some(ConversationId(42)));
}

#[tokio::test]
async fn nonstandard_carrier_address_is_quoted() {
    let mail = mailer()
        .write(&going("taro..yamada.@docomo.ne.jp"), (None, None))
        .unwrap();
    let to: Vec<String> = mail.envelope().to().iter().map(ToString::to_string).collect();
    assert_eq!(to, ["\"taro..yamada.\"@docomo.ne.jp"]);
    assert!(mailer().write(&going("no address"), (None, None)).is_err());
}

#[test]
fn adjacent_iso_2022_jp_words_are_joined() {
    let word = |text: &str| format!("=?ISO-2022-JP?B?{}?=", STANDARD.encode(ISO_2022_JP.encode(text).0));
    let raw = format!(
        "Subject: {}\r\n {}\r\n {}\r\n\r\n",
        word("ご注文の"),
        word("納期について"),
        word("A7")
    );
    assert_eq!(header_of(raw.as_bytes(), "subject").unwrap(), "ご注文の納期についてA7");
}

#[test]
fn text_after_inline_image_is_included() {
    let raw = b"From: a@b.example\r\nContent-Type: multipart/mixed; boundary=B\r\n\r\n--B\r\nContent-Type: text/plain\r\n\r\nLook:\r\n\
        --B\r\nContent-Type: image/png\r\nContent-Disposition: inline; filename=pot.png\r\n\r\nPNG\r\n\
        --B\r\nContent-Type: text/plain\r\n\r\nCan I have another?\r\n--B--\r\n";
    let inbound = parse_message(raw);
    assert_eq!(inbound.text, "Look:\nCan I have another?");
    assert_eq!(inbound.files[0].0, "pot.png");
}

#[tokio::test]
async fn formatted_reply_has_text_and_html_alternatives() {
    let message = OutboundMessage {
        html: Some("<p><strong>明日</strong>です。</p>".to_owned()),
        ..going("hana@mail.example")
    };
    let raw = mailer().write(&message, (None, None)).unwrap().formatted();
    let parsed = mail_parser::MessageParser::new().parse(&raw).unwrap();
    assert_eq!(parsed.body_text(0).unwrap().trim(), message.text);
    assert_eq!(parsed.body_html(0).as_deref(), message.html.as_deref());
}
