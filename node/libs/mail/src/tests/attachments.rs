use super::*;

#[test]
fn only_the_transfer_encoding_is_undone() {
    for (encoding, body, content) in [
        ("base64", "gqAN\r\nCg==", &b"\x82\xa0\r\n"[..]),
        ("base64", "YQ==\r\nYg", b"ab"),
        ("base64", "YW!\r\n Jj", b"abc"),
        ("base64", "", b""),
        ("quoted-printable", "=82=\r\n=a0\r\n", b"\x82\xa0\r\n"),
        (
            "7bit",
            "git reset --mixed\n--mixed2\r\n",
            b"git reset --mixed\n--mixed2\r\n",
        ),
        ("x-uuencode", "begin 644 a\r\n#0V%T\r\n`\r\nend", b"Cat"),
    ] {
        let file = format!(
            "Content-Type: text/plain; charset=shift_jis; name=a.txt\nContent-Transfer-Encoding: {encoding}\n\n{body}"
        );
        let message = parse(multipart("mixed", &["\nHello", &file]));
        assert_eq!(
            (message.text.as_str(), &message.attachments[0].content[..]),
            ("Hello", content),
            "{body}"
        );
    }
}

#[test]
fn files_get_usable_names() {
    for (content_type, name) in [
        ("a/b; name=x; name*1*=%BC.pdf; name*0*=utf-8'de'%C3", "ü.pdf"),
        ("a/b; name*=shift_jis''%82%A0.pdf", "あ.pdf"),
        ("a/b; name=\"=?utf-8?q?=C3?=\n =?utf-8?q?=BC.pdf?=\"", "ü.pdf"),
        ("a/b; name=my order.pdf; size=4", "my order.pdf"),
        ("a/b; name=\"a;b 1/2.pdf\"", "a;b 1_2.pdf"),
        ("a/b; name=\"C:\\TEMP\\a.pdf\"", "a.pdf"),
        ("a/b; name=../a\u{202e}.pdf", "a.pdf"),
        ("application/octet-stream", "attachment.pdf"),
        ("text/plain", "attachment.pdf"),
        ("image/jpeg", "image.jpg"),
    ] {
        assert_eq!(names(&parse(part(content_type, "%PDF-1.4"))), [name]);
    }
    let long = parse(part(&format!("a/b; name={}.pdf", "あ".repeat(100)), ""));
    assert_eq!(names(&long), ["あ".repeat(78) + ".pdf"]);
}

#[test]
fn invitations_and_resource_forks_are_attached() {
    let invitation = multipart("alternative", &["\nHello", &part("text/calendar", "BEGIN:VCALENDAR")]);
    let [fork, file] = ["applefile", "pdf"].map(|subtype| part(&format!("application/{subtype}; name=a.pdf"), "x"));
    let message = parse(multipart(
        "mixed",
        &[&invitation, &multipart("appledouble", &[&fork, &file])],
    ));
    assert_eq!(names(&message), ["invite.ics", "._a.pdf", "a.pdf"]);
}

#[test]
fn an_attached_email_is_kept_apart() {
    let inner = format!(
        "Subject: Invoice\r\n{}",
        multipart("related", &["\nInner", &part("image/png", "x")])
    );
    for attached in [
        part("message/global", &inner),
        multipart("digest", &[&format!("\n{inner}")]),
    ] {
        let message = parse(multipart("mixed", &["\nOuter", &attached]));
        assert_eq!((message.text.as_str(), names(&message)), ("Outer", vec!["Invoice.eml"]));
        assert_eq!(message.attachments[0].content, inner.as_bytes());
    }
}

#[test]
fn uuencoded_files_are_taken_out_of_the_text() {
    let message = parse("Subject: a\n\nbegin 100 days\nlater\nbegin 644 cat.txt\n#0V%T\n`\nend\nBye");
    assert_eq!(
        (message.text.as_str(), names(&message)),
        ("begin 100 days\nlater\nBye", vec!["cat.txt"])
    );
    assert_eq!(message.attachments[0].content, b"Cat");
}
