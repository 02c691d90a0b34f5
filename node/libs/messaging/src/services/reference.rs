//! Generates `docs/reference/messaging-services.md` from the services' declarations.

use std::path::Path;

use super::ALL;
use crate::outbound::{ContentSupport, FileDelivery, LengthUnit, Markup};
use crate::{InboundKind, Service};

const INTRODUCTION: &str = "# Messaging services

<!-- Generated from node/libs/messaging/src/services/. Run the tests of kaiwa-messaging with KAIWA_UPDATE=1 to update it. -->

What each adapter can receive and send. [Messaging apps](../administrators/messaging.md) explains the behavior, and links to the setup guides.
";

type Column = (&'static str, fn(&Service) -> String);

fn table(title: &str, note: &str, columns: &[Column]) -> String {
    let row = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let headings = ["Service"]
        .into_iter()
        .chain(columns.iter().map(|(heading, _)| *heading));
    let mut text = format!(
        "\n## {title}\n\n{note}\n\n{}",
        row(headings.map(str::to_owned).collect())
    );
    text += &format!("|{}\n", "---|".repeat(columns.len() + 1));
    for service in ALL {
        let cells = columns.iter().map(|(_, cell)| cell(service));
        text += &row([service.title.to_owned()].into_iter().chain(cells).collect());
    }
    text
}

fn yes(is_supported: bool) -> String {
    if is_supported { "Yes" } else { "–" }.to_owned()
}

fn size(bytes: u64) -> String {
    match bytes {
        0 => yes(false),
        1..1_000_000 => format!("{} kB", bytes / 1_000),
        _ if bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}

fn receives(service: &Service, kind: InboundKind) -> String {
    yes(service.capabilities.receives.contains(&kind))
}

fn length(sends: &ContentSupport) -> String {
    let unit = match sends.length_unit {
        LengthUnit::Chars => "characters",
        LengthUnit::Utf16 => "UTF-16 units",
        LengthUnit::Bytes => "bytes",
    };
    match sends.text_max {
        _ if sends.sms_segments => "One SMS segment".to_owned(),
        Some(max) => format!("{max} {unit}"),
        None => "Unlimited".to_owned(),
    }
}

fn files(sends: &ContentSupport) -> String {
    let rules = sends.file_rules.iter().filter(|rule| rule.max_bytes > 0);
    let largest = rules.map(|rule| rule.max_bytes).max();
    let is_any = sends.file_rules.iter().any(|rule| rule.media_type.is_empty());
    match largest.filter(|_| sends.files != FileDelivery::LinkInText) {
        Some(u64::MAX) => if is_any { "Any type" } else { "Some types" }.to_owned(),
        Some(bytes) => format!(
            "{}, up to {}",
            if is_any { "Any type" } else { "Some types" },
            size(bytes)
        ),
        None => yes(false),
    }
}

fn document() -> String {
    use InboundKind as Kind;
    let inbound: &[Column] = &[
        ("Files up to", |service| size(service.capabilities.media_max_bytes)),
        ("Locations", |service| receives(service, Kind::Location)),
        ("Contacts", |service| receives(service, Kind::Contact)),
        ("Orders", |service| receives(service, Kind::Order)),
        ("Forms", |service| receives(service, Kind::Form)),
        ("Buttons", |service| receives(service, Kind::Button)),
        ("Reactions", |service| receives(service, Kind::Reaction)),
        ("Edits", |service| receives(service, Kind::Edit)),
        ("Deletions", |service| receives(service, Kind::Deletion)),
        ("Quotes", |service| receives(service, Kind::Quote)),
        ("Referrals", |service| receives(service, Kind::Referral)),
        ("Echoes", |service| receives(service, Kind::Echo)),
        ("Receipts", |service| receives(service, Kind::Status)),
        ("Groups", |service| receives(service, Kind::Group)),
    ];
    let outbound: &[Column] = &[
        ("Length of a part", |service| length(&service.capabilities.sends)),
        ("Formatting", |service| {
            yes(service.capabilities.sends.markup != Markup::Plain)
        }),
        ("Quick replies", |service| {
            match service.capabilities.sends.choices_max {
                0 => yes(false),
                count => count.to_string(),
            }
        }),
        ("Files", |service| files(&service.capabilities.sends)),
        ("Locations", |service| yes(service.capabilities.sends.locations)),
        ("Stickers", |service| yes(service.capabilities.sends.stickers)),
        ("Templates", |service| yes(service.capabilities.templates)),
        ("Reply window", |service| {
            match service.capabilities.reply_window_hours {
                Some(hours) => format!("{hours} hours"),
                None => "Unlimited".to_owned(),
            }
        }),
        ("Deduplicates", |service| yes(service.capabilities.idempotent)),
    ];
    let setup: &[Column] = &[
        ("Driver", |service| format!("`{}`", service.id)),
        ("Options", |service| keys(service, false)),
        ("Secrets", |service| keys(service, true)),
        ("Events arrive by", |service| {
            let source = match (
                service.capabilities.uses_connection,
                service.capabilities.registers_webhook,
            ) {
                (true, _) => "Connection",
                (false, true) => "Webhook, which kaiwa can register",
                (false, false) => "Webhook, which you enter at the service",
            };
            source.to_owned()
        }),
    ];
    [
        INTRODUCTION.to_owned(),
        table("Receiving", "Every service receives text. An echo is a message that the business sent outside kaiwa. kaiwa stores files of up to 128 MiB.", inbound),
        table(
            "Sending",
            "Longer texts are split, and unsupported content is sent as text. A file's size limit can be lower for some types.",
            outbound,
        ),
        table("Settings", "Required settings are bold.", setup),
    ]
    .concat()
}

fn keys(service: &Service, is_secret: bool) -> String {
    let fields = service
        .fields
        .iter()
        .filter(|field| field.kind.is_secret() == is_secret);
    let keys = fields.map(|field| match field.is_required {
        true => format!("**`{}`**", field.key),
        false => format!("`{}`", field.key),
    });
    keys.collect::<Vec<_>>().join(", ")
}

#[test]
fn the_table_of_capabilities_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/messaging-services.md");
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        std::fs::write(&path, document()).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap_or_default() == document(),
        "docs/reference/messaging-services.md is out of date: run the test with KAIWA_UPDATE=1"
    );
}
