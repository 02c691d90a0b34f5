use encoding_rs::SHIFT_JIS;

use super::*;

fn attribute(id: u32, data: &[u8]) -> Vec<u8> {
    let checksum = data.iter().fold(0_u16, |sum, byte| sum.wrapping_add(u16::from(*byte)));
    [
        &[2][..],
        &id.to_le_bytes(),
        &(data.len() as u32).to_le_bytes(),
        data,
        &checksum.to_le_bytes(),
    ]
    .concat()
}

/// Returns an attribute with one MAPI property.
fn property(id: u32, tag: u32, value: &[u8]) -> Vec<u8> {
    let mut list = [&[1, tag, 1, value.len() as u32].map(u32::to_le_bytes).concat(), value].concat();
    list.resize(list.len().next_multiple_of(4), 0);
    attribute(id, &list)
}

fn stream(attributes: &[Vec<u8>]) -> Vec<u8> {
    [
        b"\x78\x9f\x3e\x22\x01\0".to_vec(),
        attribute(0x9007, &932_u64.to_le_bytes()),
        attributes.concat(),
    ]
    .concat()
}

fn file(name: &str) -> Vec<u8> {
    [
        attribute(0x9002, &[0; 14]),
        attribute(0x8010, &SHIFT_JIS.encode(name).0),
        attribute(0x800f, b"data"),
    ]
    .concat()
}

fn rtf(source: &str) -> Vec<u8> {
    property(0x9003, 0x1009_0102, &compressed_rtf::compress_rtf(source).unwrap())
}

fn unpack(text: &str, attributes: &[Vec<u8>]) -> Message {
    parse(multipart(
        "mixed",
        &[
            &part("text/plain", text),
            &part("application/ms-tnef", stream(attributes)),
        ],
    ))
}

#[test]
fn files_have_their_long_name_in_the_stated_code_page() {
    let long_name: Vec<u8> = "御見積書.xlsx\0".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let message = unpack(
        "Hello",
        &[
            file("表.pdf\0"),
            file("御見~1.XLS\0"),
            property(0x9005, 0x3707_001f, &long_name),
        ],
    );
    assert_eq!(
        (message.text.as_str(), names(&message)),
        ("Hello", vec!["表.pdf", "御見積書.xlsx"])
    );
    assert_eq!(message.attachments[1].content, b"data");
}

#[test]
fn the_body_is_read_from_html_or_rtf() {
    let encapsulated = rtf(r"{\rtf1\fromhtml1{\*\htmltag <b>}\htmlrtf x\htmlrtf0 Hello{\*\htmltag </b>}}");
    for body in [property(0x9003, 0x1013_0102, b"<b>Hello</b>"), encapsulated] {
        let message = unpack("Hello", &[body]);
        assert_eq!([message.text, message.html.unwrap()], ["Hello", "<b>Hello</b>"]);
    }
    let body = rtf(
        r#"{\rtf1{\fonttbl{\f1\fcharset128 Gothic;}}\f1\'82\'a0\u228?\par{\field{\*\fldinst{HYPERLINK "https://x.example"}}{\fldrslt here}}}"#,
    );
    assert_eq!(unpack("", &[body]).text, "あä\n<https://x.example> here");
}

#[test]
fn an_embedded_message_becomes_an_attached_email() {
    let embedded = stream(&[
        attribute(0x8004, b"Invoice\0"),
        attribute(0x800c, b"Inner\0"),
        file("a.pdf"),
    ]);
    let message = unpack(
        "Outer",
        &[
            file(""),
            property(0x9005, 0x3701_000d, &[vec![0; 16], embedded].concat()),
        ],
    );
    assert_eq!((message.text.as_str(), names(&message)), ("Outer", vec!["Invoice.eml"]));
    let inner = parse(&message.attachments[0].content);
    assert_eq!((inner.text.as_str(), names(&inner)), ("Inner", vec!["a.pdf"]));
}

#[test]
fn the_original_is_kept_if_anything_was_not_understood() {
    let meeting = attribute(0x8008, b"IPM.Microsoft Schedule.MtgReq\0");
    let truncated = file("b.pdf")[..30].to_vec();
    for extra in [meeting, truncated, rtf(r"{\rtf1{\pict 00}}")] {
        assert_eq!(names(&unpack("", &[file("a.pdf"), extra])), ["a.pdf", "winmail.dat"]);
    }
}
