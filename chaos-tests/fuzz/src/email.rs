//! The targets and seeds for inbound email.

use mail::{authentication, automatic, report, requester, spam, subject};

pub(crate) const MESSAGES: [&[u8]; 5] = [
    b"From: =?utf-8?Q?H=C3=A4na?= <hana@mail.example>\nTo: Team: \"a b\"@shop.example (c);\n\
      Subject: Re: =?ISO-2022-JP?B?GyRCRzwbKEI=?=\nDate: Mon, 5 Oct 2026 10:00:00 +0900\nReferences: <1@shop.example>\n\
      Content-Type: multipart/alternative; boundary=B\n\n--B\nContent-Type: text/plain; format=flowed\n\
      Content-Transfer-Encoding: quoted-printable\n\n> caf=E9 \n> ok\n--B\nContent-Type: text/html\n\n<img src=cid:a>\n\
      --B\nContent-ID: <a>\nContent-Type: image/png; name*0*=utf-8''%C3; name*1*=%A4\n\
      Content-Transfer-Encoding: base64\n\nUE5H\n--B--\n",
    b"From: MAILER-DAEMON@mx.example\nContent-Type: multipart/report; boundary=B\n\n--B\n\nDelivery failed\n\
      --B\nContent-Type: message/delivery-status\n\nFinal-Recipient: rfc822; a@mail.example\nAction: failed\n\
      Diagnostic-Code: smtp; 550 5.1.1 unknown\n--B\nContent-Type: message/rfc822\n\nMessage-ID: <1@shop.example>\n--B--\n",
    b"Authentication-Results: mx; dkim=pass header.d=shop.example\nFrom: mia@shop.example\nSubject: Fwd: Order\n\
      X-Spam-Status: No, score=1.5\nAuto-Submitted: no\nList-Id: <a.shop.example>\n\n\
      ---------- Forwarded message ---------\nFrom: Ida <ida@mail.example>\nSubject: Order\n\nHello",
    b"Subject: File\n\nbegin 644 cat.txt\n#0V%T\n`\nend\n",
    b"Content-Type: application/pkcs7-mime\n\n\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0\x80\x30\x80\
      \x02\x01\x01\x31\0\x30\x80\x06\x01\0\xa0\x80\x24\x80\x04\x03\nHi\0\0\0\0\0\0\0\0\0\0\0\0",
];

pub(crate) const HTML: &str = "<base href='https://shop.example/'><style>@media (max-width:9px){p{color:rgb(1,2,3)}}</style>\
    <body bgcolor=red><table><tr><td style='background:url(a.png)'>1<sup>2</sup><td><a href=b><img src=cid:c alt=d></a>\
    </table><ol start=2><li><input value=e></ol><pre>f\ng</pre><p>On 5 May, Ann wrote:<blockquote type=cite>h</blockquote>\
    From: Ann<br>Subject: i";

pub(crate) fn tnef_seed() -> Vec<u8> {
    let sized = |data: &[u8]| [&(data.len() as u32).to_le_bytes(), data].concat();
    let attribute = |id: u32, data: &[u8]| [&[2][..], &id.to_le_bytes(), &sized(data), &[0, 0]].concat();
    let property = |tag: u32, value: &[u8]| [[1, tag, 1].map(u32::to_le_bytes).concat(), sized(value)].concat();
    let rtf = b"\0\0\0\0\0\0\0\0MELA\0\0\0\0{\\rtf1\\ansicpg932\\fromhtml1{\\*\\htmltag <p>}\\'82\\'a0\\u228?\\par}";
    let message = [
        b"\x78\x9f\x3e\x22\0\0".to_vec(),
        attribute(0x9003, &property(0x1009_0102, rtf)),
    ]
    .concat();
    let embedded = property(0x3701_000d, &[&[0; 16], &message[..]].concat());
    let start = attribute(0x9002, b"");
    [
        message,
        start.clone(),
        attribute(0x800f, b"file"),
        start,
        attribute(0x9005, &embedded),
    ]
    .concat()
}

pub(crate) fn message(bytes: &[u8]) {
    let _ = (mail::parse(bytes), mail::parse_headers(bytes));
}

pub(crate) fn html(bytes: &[u8]) {
    let sanitized = mail::html::sanitize(&String::from_utf8_lossy(bytes));
    assert!(!sanitized.contains("<script"), "{sanitized}");
    mail::html::to_text(&sanitized);
}

pub(crate) fn tnef(bytes: &[u8]) {
    let _ = mail::parse(&[b"Content-Type: application/ms-tnef\n\n", bytes].concat());
}

pub(crate) fn classification(bytes: &[u8]) {
    let Ok(message) = mail::parse(bytes) else { return };
    for (sender, to_bounce_address) in [(None, false), (Some(""), true)] {
        report::detect(
            &message,
            report::Envelope {
                sender,
                to_bounce_address,
            },
        );
        automatic::detect(&message, sender);
    }
    let context = requester::Context {
        is_own: &|address| address == "support@shop.example",
        is_from_staff: true,
    };
    if let Some(requester) = requester::find(&message, &context) {
        automatic::may_acknowledge(&message, None, &requester);
        authentication::check(bytes, Some("mx"), &requester.mailbox.address);
    }
    spam::verdict(&message);
    subject::strip_prefixes(&message.subject);
}
