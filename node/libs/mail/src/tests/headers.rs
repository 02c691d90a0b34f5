use encoding_rs::{ISO_2022_JP, KOI8_R, SHIFT_JIS, WINDOWS_1252};

use super::*;
use crate::{decode_header, parse_mailboxes};

fn word(charset: &str, bytes: &[u8]) -> String {
    format!("=?{charset}?B?{}?=", STANDARD.encode(bytes))
}

#[test]
fn iso_2022_jp_with_vendor_extensions_is_decoded() {
    let text = "\x1b$B|b66\x1b(B \x1b$B-j\x1b(B \x1b$B-!\x1b(B \x1b(IC=D\x1b(B";
    let name = word("ISO-2022-JP", text.as_bytes());
    let body = part("text/plain; charset=ISO-2022-JP", text);
    let message = parse(format!("From: {name} <a@b.example>\nSubject: {text}\n{body}"));
    assert_eq!(
        [message.text, message.subject, message.from.unwrap().name.unwrap()],
        ["髙橋 ㈱ ① ﾃｽﾄ"; 3]
    );
}

#[test]
fn encoded_words_are_joined_and_malformed_ones_are_kept() {
    let (start, end) = "高橋はな子".as_bytes().split_at(7);
    let split = [start, end].map(|bytes| word("utf-8", bytes)).join("\r\n ");
    let shifted = ["ご注文の", "納期", "A7"]
        .map(|text| word("ISO-2022-JP", &ISO_2022_JP.encode(text).0))
        .join(" ");
    for (header, expected) in [
        (split.as_str(), "高橋はな子"),
        (&shifted, "ご注文の納期A7"),
        (
            "=?iso-8859-1?Q?Gr=FC=DFe_aus?= Bern =?nonsense?= 100 =?",
            "Grüße aus Bern =?nonsense?= 100 =?",
        ),
        ("=?utf-8*fr?q?=C3=A7a va??=", "ça va?"),
        ("=?utf-8?q?one=0Atwo?=", "one two"),
    ] {
        assert_eq!(decode_header(header.as_bytes()), expected);
    }
}

#[test]
fn raw_headers_use_the_charset_of_the_body_or_a_detected_one() {
    for (subject, encoding, label) in [
        ("Rückgabe für Müller", WINDOWS_1252, "iso-8859-1"),
        ("Rückgabe für Müller", WINDOWS_1252, "utf-8"),
        ("да", KOI8_R, "koi8-r"),
        ("納期の件", SHIFT_JIS, ""),
        ("納期", SHIFT_JIS, "iso-2022-jp"),
    ] {
        let body = multipart("mixed", &[&part(&format!("text/plain; charset={label}"), "Hello")]);
        assert_eq!(
            parse([b"Subject: ", &*encoding.encode(subject).0, b"\n", body.as_bytes()].concat()).subject,
            subject
        );
    }
}

#[test]
fn address_lists_are_parsed() {
    for (header, expected) in [
        (
            "Lee, Ann <Ann@X.example>, b@x.example (Ben)",
            "Lee, Ann|ann@x.example Ben|b@x.example",
        ),
        ("Team: a@x.example, b@x.example;", "|a@x.example |b@x.example"),
        (
            "a@x.example; b@x.example c@x.example",
            "|a@x.example |b@x.example |c@x.example",
        ),
        ("undisclosed-recipients:;", ""),
        ("Mail System <>", ""),
        ("MAILER-DAEMON", "|mailer-daemon"),
        ("\"taro..\"@x.example", "|taro..@x.example"),
        ("\"a b\"@x.example", "|\"a b\"@x.example"),
        ("\"Ann <a@x.example>", "Ann|a@x.example"),
        ("\"<b@x.example>\" <a@x.example>", "<b@x.example>|a@x.example"),
        (
            "=?utf-8?q?=3Cb=40x.example=3E?= <a@x.example>",
            "<b@x.example>|a@x.example",
        ),
    ] {
        let found = parse_mailboxes(header).into_iter();
        let found = found.map(|mailbox| mailbox.name.unwrap_or_default() + "|" + &mailbox.address);
        assert_eq!(found.collect::<Vec<_>>().join(" "), expected, "{header}");
    }
}

#[test]
fn malformed_header_sections_lose_nothing() {
    let message = parse(
        "From ann Mon Oct 5 10:00:00 2026\nSubject: A long \nsubject\nMessage-ID: 3@x\nReferences: <1@x>,<2\n @x>\n\
         Date : Thu, 1 Jan 1970 09:00:01 +0900\nHello there\nOrder: 7",
    );
    assert_eq!(
        [message.subject, message.text],
        ["A long subject", "Hello there\nOrder: 7"]
    );
    assert_eq!(
        (message.message_id.as_deref(), message.date_ms),
        (Some("<3@x>"), Some(1000))
    );
    assert_eq!(message.references, ["<1@x>", "<2@x>"]);
}
