use encoding_rs::{EUC_KR, SHIFT_JIS, UTF_8, WINDOWS_1251, WINDOWS_1252};

use super::*;
use crate::{ParseError, decode_text};

#[test]
fn wrong_and_rare_charset_labels_are_handled() {
    for (text, encoding, label) in [
        ("Grüße", UTF_8, "iso-8859-1"),
        ("Viele Grüße aus München", WINDOWS_1252, "utf-8"),
        ("ご注文の納期について", SHIFT_JIS, "us-ascii"),
        ("髙", SHIFT_JIS, "cp932"),
        ("주문", EUC_KR, "ks_c_5601-1987"),
        ("Здравствуйте, где мой заказ?", WINDOWS_1251, "iso-8859-1"),
    ] {
        assert_eq!(decode_text(&encoding.encode(text).0, Some(label)), text);
    }
    assert_eq!(decode_text(b"Fr+APY-sche", Some("UTF-7")), "Frösche");
    assert_eq!(decode_text(b"\x1b$)C\x0e0!\x0f!", Some("ISO-2022-KR")), "가!");
    assert_eq!(
        parse(part("text/html", b"<meta charset=iso-8859-15>5 \xa4")).text,
        "5 €"
    );
}

#[test]
fn flowed_text_is_unwrapped() {
    let flowed = part(
        "text/plain; format=flowed",
        "> one \r\n> two \r\nthree \r\nfour\r\n-- \r\nAnn",
    );
    assert_eq!(parse(flowed).text, "> one two \nthree four\n-- \nAnn");
    assert_eq!(
        parse(part("text/plain; format=Flowed; DelSp=Yes", "納 \r\n期")).text,
        "納期"
    );
}

#[test]
fn text_survives_broken_mime() {
    let text = "Total: x = 5";
    let whole = multipart("mixed", &[&part("text/plain", text)]);
    for raw in [
        whole.replace("--mixed--\r\n", ""),
        whole.replace("boundary=mixed", "boundary=other"),
        whole.replace("; boundary", ";\r\nboundary"),
        format!("Content-Type: text/plain\r\n{whole}"),
        multipart("mixed", &[&whole]),
        multipart("mixed", &[text]),
        format!("Content-Type: multipart/mixed; boundary=b\n\n{text}"),
        format!("Content-Type: text\nContent-Transfer-Encoding: base64\n\n{text}"),
        "Content-Transfer-Encoding: Quoted-Printable;\n\nTo= \ntal:=20x = 5".to_owned(),
    ] {
        let message = parse(&raw);
        assert_eq!((message.text.as_str(), message.attachments.len()), (text, 0), "{raw}");
    }
    assert_eq!(
        parse(part("text/plain", "Hello") + "\n\nList footer").text,
        "Hello\nList footer"
    );
}

#[test]
fn the_plain_alternative_is_used_only_if_it_is_complete() {
    let html = part("text/html", "Cancel <a href='https://x.example/7'>this order</a>");
    let text = |plain| parse(multipart("alternative", &[&part("text/plain", plain), &html])).text;
    for plain in ["", " \n", "This email needs an HTML viewer.", "Cancel this order"] {
        assert_eq!(text(plain), "Cancel this order <https://x.example/7>");
    }
    let complete = "*Cancel* this order (https://x.example/7)";
    assert_eq!(text(complete), complete);
    assert_eq!(text("Call me"), "Call me\n\nCancel this order <https://x.example/7>");
    let message = parse(multipart("alternative", &["\nHello", &part("text/html", "<p> </p>")]));
    assert_eq!((message.text.as_str(), message.html), ("Hello", None));
}

#[test]
fn a_body_that_is_split_around_an_image_is_joined() {
    let image = part("image/png\nContent-Disposition: inline; filename=pot.png", "PNG");
    let split = |kind| {
        parse(multipart(
            "mixed",
            &[&part(kind, "Look:"), &image, &part(kind, "Broken.")],
        ))
    };
    let (plain, rich) = (split("text/plain"), split("text/html"));
    assert_eq!([plain.text, rich.text], ["Look:\nBroken."; 2]);
    assert!(!plain.attachments[0].is_inline && rich.attachments[0].is_inline);
    assert!(
        rich.html
            .unwrap()
            .starts_with("Look:<div><img src=\"cid:part0@inline.invalid\"")
    );
}

#[test]
fn related_images_are_found_by_id_or_location() {
    let html = part(
        "text/html\nContent-Location: https://x.example/",
        "<img src='CID:a%40x'><img src=b.png>",
    );
    let [a, b, unused] = ["ID: <a@x>", "Location: https://x.example/b.png", "ID: <c@x>"]
        .map(|header| part(&format!("image/png\nContent-{header}"), "PNG"));
    let message = parse(multipart("related", &[&html, &a, &b, &unused]));
    assert_eq!(
        message.html.unwrap(),
        r#"<img src="cid:a@x"><img src="cid:part1@inline.invalid">"#
    );
    assert!(
        message
            .attachments
            .iter()
            .map(|file| file.is_inline)
            .eq([true, true, false])
    );
}

#[test]
fn signed_email_is_shown_and_encrypted_email_is_attached() {
    let pgp = parse(multipart(
        "signed",
        &["\nHello", &part("application/pgp-signature", "x")],
    ));
    assert_eq!((pgp.text.as_str(), names(&pgp)), ("Hello", vec!["signature.asc"]));
    // Indefinite lengths and chunked content, as `openssl cms -stream` writes them.
    let ber = |tag: u8, values: &[&[u8]]| [&[tag, 0x80][..], &values.concat(), &[0, 0]].concat();
    let oid = |last: u8| [&b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07"[..], &[last]].concat();
    let content = ber(
        0x30,
        &[&oid(1), &ber(0xa0, &[&ber(0x24, &[b"\x04\x04\r\nHe\x04\x03llo"])])],
    );
    let data = ber(0xa0, &[&ber(0x30, &[b"\x02\x01\x01\x31\x00", &content, b"\x31\x00"])]);
    let [signed, encrypted] = [2, 3].map(|kind| ber(0x30, &[&oid(kind), &data]));
    let message = parse(part("application/x-pkcs7-mime", &signed));
    assert!(message.text == "Hello" && message.has_opaque_parts && message.attachments.is_empty());
    assert_eq!(names(&parse(part("application/pkcs7-mime", encrypted))), ["smime.p7m"]);
    let document = part("application/pkcs7-mime; name=invoice.xml.p7m", &signed);
    assert_eq!(parse(multipart("mixed", &[&document])).attachments[0].content, signed);
}

#[test]
fn email_beyond_the_limits_is_an_error() {
    let nested = |levels| {
        (0..levels).fold("\nHello".to_owned(), |inner, level| {
            multipart(&format!("x{level}"), &[&inner])
        })
    };
    assert_eq!(parse(nested(32)).text, "Hello");
    for raw in [nested(33), multipart("mixed", &["\nHello"; 2000])] {
        assert_eq!(crate::parse(raw.as_bytes()), Err(ParseError::TooComplex));
    }
    assert_eq!(crate::parse(b"\r\n"), Err(ParseError::Empty));
}

#[test]
fn the_charset_of_a_file_is_detected() {
    for encoding in [encoding_rs::UTF_8, encoding_rs::SHIFT_JIS, encoding_rs::ISO_2022_JP] {
        let content = encoding.encode("品名,数量\nお茶の詰め合わせ,2\n").0;
        assert_eq!(crate::detect_charset(&content), encoding.name());
    }
}
