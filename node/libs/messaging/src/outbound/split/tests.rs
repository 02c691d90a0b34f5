use super::*;
use crate::outbound::{FileRule, LengthUnit, Markup};

fn message(text: &str) -> Message {
    Message {
        text: text.to_owned(),
        ..Message::default()
    }
}

fn limited(max: usize, length_unit: LengthUnit, markup: Markup) -> ContentSupport {
    ContentSupport {
        text_max: Some(max),
        length_unit,
        markup,
        ..ContentSupport::TEXT
    }
}

fn contents(message: &Message, support: &ContentSupport) -> Vec<PartContent> {
    let parts = message.parts(support, 0).unwrap();
    parts.into_iter().map(|part| part.content).collect()
}

fn texts(message: &Message, support: &ContentSupport) -> Vec<String> {
    let text = |content| match content {
        PartContent::Text { text, .. } => text,
        other => panic!("not text: {other:?}"),
    };
    contents(message, support).into_iter().map(text).collect()
}

fn text(text: &str, choices: &[&str]) -> PartContent {
    crate::testing::text(text, choices)
}

#[test]
fn text_is_cut_at_the_best_boundary() {
    use LengthUnit::{Bytes, Chars, Utf16};
    let cases: [(&str, usize, LengthUnit, &[&str]); 8] = [
        ("one two three", 7, Chars, &["one two", "three"]),
        ("It is here. Go on now", 17, Chars, &["It is here.", "Go on now"]),
        ("first line\n  second line", 18, Chars, &["first line", "  second line"]),
        ("納期はいつですか", 15, Bytes, &["納期はいつ", "ですか"]),
        ("😀😀😀", 5, Utf16, &["😀😀", "😀"]),
        ("ab👩‍👩‍👧c", 6, Chars, &["ab", "👩‍👩‍👧c"]),
        (
            "詳細はhttps://shop.example/1",
            23,
            Chars,
            &["詳細は", "https://shop.example/1"],
        ),
        ("a\u{301}\u{301}\u{301}", 2, Chars, &["a\u{301}", "\u{301}\u{301}"]),
    ];
    for (source, max, unit, expected) in cases {
        assert_eq!(texts(&message(source), &limited(max, unit, Markup::Plain)), expected);
    }
}

#[test]
fn every_part_fits_has_balanced_markup_and_nothing_is_lost() {
    let source = "# Größe & <more>\n\n**bold 😀 *and italic* text that goes on** `x<y`\n\n```\nlet a = 1;\n  let b = 2;\n```\n\n\
        - [the long label of a link](https://shop.example/?a=1&b=2)\n- 納期はいつですか。明日です。";
    let message = Message {
        is_markdown: true,
        ..message(source)
    };
    let letters = |text: &str| text.chars().filter(|c| !c.is_ascii()).collect::<String>();
    for markup in [Markup::Plain, Markup::Styling, Markup::Slack, Markup::TelegramHtml] {
        for unit in [LengthUnit::Chars, LengthUnit::Utf16, LengthUnit::Bytes] {
            for max in 8..120 {
                let parts = texts(&message, &limited(max, unit, markup));
                assert_eq!(letters(&parts.concat()), letters(source));
                for part in parts {
                    let count = |pattern: &str| part.matches(pattern).count();
                    assert!((1..=max).contains(&unit.measure(&part)), "{markup:?} {max}: {part}");
                    assert!(["*", "_", "`"].iter().all(|mark| count(mark) % 2 == 0), "{part}");
                    if markup == Markup::TelegramHtml {
                        assert_eq!(
                            (count("<"), count("&")),
                            (2 * count("</"), count("&amp;") + count("t;")),
                            "{part}"
                        );
                    }
                }
            }
        }
    }
}

#[test]
fn a_limit_below_one_escape_is_an_error() {
    let support = limited(3, LengthUnit::Chars, Markup::Slack);
    assert_eq!(message("&&").parts(&support, 0), Err(SplitError::LimitTooLow));
}

#[test]
fn quick_replies_are_on_the_last_part_or_in_the_text() {
    let support = ContentSupport {
        text_with_choices_max: Some(12),
        choices_max: 2,
        choice_max: 3,
        ..limited(100, LengthUnit::Chars, Markup::Plain)
    };
    let offer = |source: &str, choices: &[&str]| {
        let choices = choices.iter().map(ToString::to_string).collect();
        contents(
            &Message {
                choices,
                ..message(source)
            },
            &support,
        )
    };
    assert_eq!(
        offer("We have two sizes. Which one?", &["S", "M"]),
        [text("We have two sizes.", &[]), text("Which one?", &["S", "M"])]
    );
    assert_eq!(offer("Size?", &["S", "M", "L"]), [text("Size?\n– S\n– M\n– L", &[])]);
    assert_eq!(offer("Size?", &["Small"]), [text("Size?\n– Small", &[])]);
    assert_eq!(offer("", &["S"]), [text("– S", &["S"])]);
}

#[test]
fn a_location_keeps_its_text() {
    let support = ContentSupport {
        locations: true,
        ..ContentSupport::TEXT
    };
    let at = |source: &str, place: &str| Message {
        place: Some(place.to_owned()),
        ..message(source)
    };
    let location = |title: &str| PartContent::Location {
        latitude: 35.5,
        longitude: 139.5,
        title: title.to_owned(),
    };
    let long = "a".repeat(CAPTION_MAX_CHARS + 1);
    assert_eq!(contents(&at("Here", "35.5, 139.5"), &support), [location("Here")]);
    assert_eq!(
        contents(&at(&long, "35.5,139.5"), &support),
        [text(&long, &[]), location("")]
    );
    assert_eq!(texts(&at("Here", "95,0"), &support), ["Here\n95,0"]);
    assert_eq!(
        texts(&at("Here", "35.5,139.5"), &ContentSupport::TEXT),
        ["Here\n35.5,139.5"]
    );
}

#[test]
fn a_file_outside_the_rules_is_a_link() {
    let support = ContentSupport {
        files: FileDelivery::Content,
        file_rules: &[FileRule {
            media_type: "image/",
            max_bytes: 10,
        }],
        ..ContentSupport::TEXT
    };
    for (media_type, bytes, is_native) in [
        ("image/png", 10, true),
        ("image/png", 11, false),
        ("text/csv", 1, false),
    ] {
        let file = OutboundFile {
            name: "a".to_owned(),
            media_type: media_type.to_owned(),
            bytes,
            url: "https://files.example/a".to_owned(),
            ..OutboundFile::default()
        };
        let expected = match is_native {
            true => PartContent::File(file.clone()),
            false => text("a\nhttps://files.example/a", &[]),
        };
        let file = Some(file);
        assert_eq!(contents(&Message { file, ..message("") }, &support), [expected]);
    }
}

#[test]
fn a_sticker_alone_needs_support_and_a_template_replaces_the_text() {
    let mut message = Message {
        sticker: Some("1 2".to_owned()),
        ..message(" ")
    };
    assert_eq!(message.parts(&ContentSupport::TEXT, 0), Err(SplitError::NoContent));
    let support = ContentSupport {
        stickers: true,
        ..ContentSupport::TEXT
    };
    assert_eq!(contents(&message, &support), [PartContent::Sticker("1 2".to_owned())]);
    message.template = Some(FilledTemplate::default());
    assert_eq!(
        contents(&message, &support),
        [PartContent::Template(FilledTemplate::default())]
    );
}

#[test]
fn sms_is_cut_into_segments() {
    let support = ContentSupport {
        sms_segments: true,
        ..ContentSupport::TEXT
    };
    let letters = "a".repeat(152);
    assert_eq!(contents(&message(&format!("{letters}€{letters}")), &support).len(), 3);
    let too_long = message(&"あ".repeat(67 * 128));
    assert_eq!(too_long.parts(&support, 0), Err(SplitError::TooManySegments(128)));
}

#[test]
fn the_text_of_a_location_is_kept_where_it_cannot_be_a_title() {
    let support = ContentSupport {
        locations: true,
        location_titles: false,
        ..ContentSupport::TEXT
    };
    let message = Message {
        text: "Our shop".to_owned(),
        place: Some("35.6,139.7".to_owned()),
        ..Message::default()
    };
    let parts = message.parts(&support, 0).unwrap();
    assert!(matches!(&parts[0].content, PartContent::Text { text, .. } if text == "Our shop"));
    assert!(matches!(parts[1].content, PartContent::Location { .. }));
}
