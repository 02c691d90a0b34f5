//! The plain-text form of interactive messages. It adds no words of its own, so it suits every language.

use jiff::{SignedDuration, Timestamp};
use routing::conversation::rich::{RichCard, RichCart, RichField, RichMessage, RichSlots};

/// The most slots or options that become quick replies. More are listed in the text.
const QUICK_REPLIES_MAX: usize = 64;

/// Something that the customer can pick.
pub(super) struct Choice<'a> {
    pub(super) value: &'a str,
    pub(super) label: String,
}

/// Returns the available choices of a message, in order.
pub(super) fn choices(message: &RichMessage) -> Vec<Choice<'_>> {
    let mut all: Vec<(&str, String)> = Vec::new();
    for card in &message.cards {
        for button in &card.buttons {
            // The cards of a carousel usually have the same buttons.
            let label = match &card.title {
                Some(title) => format!("{}: {title}", button.label),
                None => button.label.clone(),
            };
            all.extend(button.value.as_deref().map(|value| (value, label)));
        }
    }
    all.extend(message.choices.iter().map(|choice| (choice.as_str(), choice.clone())));
    if let Some(slots) = &message.slots {
        for slot in slots.items.iter().filter(|slot| !slot.unavailable) {
            let label = slot_label(slots, &slot.start).unwrap_or_else(|| slot.start.clone());
            all.push((slot.start.as_str(), label));
        }
    }
    if let Some(options) = &message.options {
        let available = options.items.iter().filter(|option| !option.unavailable);
        all.extend(available.map(|option| (option.value.as_str(), option.label().to_owned())));
    }
    all.into_iter().map(|(value, label)| Choice { value, label }).collect()
}

fn slot_label(slots: &RichSlots, start: &str) -> Option<String> {
    let start = start.parse::<Timestamp>().ok()?.in_tz(&slots.time_zone).ok()?;
    let mut label = start.strftime("%Y-%m-%d %H:%M").to_string();
    if let Some(minutes) = slots.duration_minutes {
        let end = start.checked_add(SignedDuration::from_mins(i64::from(minutes))).ok()?;
        label += &end.strftime("-%H:%M").to_string();
    }
    // An hour occurs twice when daylight saving time ends.
    if start
        .time_zone()
        .to_ambiguous_timestamp(start.datetime())
        .is_ambiguous()
    {
        label += &start.strftime(" UTC%:z").to_string();
    }
    Some(label)
}

/// Returns a message's text, and the labels that a channel offers as buttons or as a list.
pub(crate) fn text_and_choices(message: &RichMessage) -> (String, Vec<String>) {
    let mut blocks: Vec<String> = message.text.iter().cloned().collect();
    blocks.extend(message.cards.iter().map(card_text));
    blocks.extend(message.cart.iter().map(cart_text));
    blocks.push(Vec::from_iter(message.form.iter().map(field_text)).join("\n"));
    blocks.extend(message.slots.iter().map(|slots| format!("({})", slots.time_zone)));
    let mut labels: Vec<String> = choices(message).into_iter().map(|choice| choice.label).collect();
    if let Some(options) = &message.options {
        // A button sends one label at once, so it cannot pick several.
        let is_listed = options.limits().1 > 1 || options.is_seat_map() || labels.len() > QUICK_REPLIES_MAX;
        let available = options.items.iter().filter(|option| !option.unavailable);
        let lines = available.filter_map(|option| match &option.description {
            Some(description) => Some(format!("{} ({description})", option.label())),
            None => is_listed.then(|| option.label().to_owned()),
        });
        blocks.push(Vec::from_iter(lines).join(if options.is_seat_map() { ", " } else { "\n" }));
        if is_listed {
            labels.clear();
        }
    } else if labels.len() > QUICK_REPLIES_MAX {
        blocks.push(std::mem::take(&mut labels).join("\n"));
    }
    blocks.retain(|block| !block.is_empty());
    (blocks.join("\n\n"), labels)
}

fn card_text(card: &RichCard) -> String {
    let parts = [&card.title, &card.text, &card.link].into_iter().flatten().cloned();
    let links = card
        .buttons
        .iter()
        .filter_map(|button| Some(format!("{}: {}", button.label, button.link.as_ref()?)));
    Vec::from_iter(parts.chain(links)).join("\n")
}

fn field_text(field: &RichField) -> String {
    match field.choices.is_empty() {
        true => format!("- {}", field.label()),
        false => format!("- {} ({})", field.label(), field.choices.join(" / ")),
    }
}

fn cart_text(cart: &RichCart) -> String {
    let mut lines = Vec::new();
    for item in &cart.items {
        let line = format!("{}: {}", item.title, money(item.amount(), &cart.currency));
        lines.push(match item.quantity {
            Some(quantity @ 2..) => format!("{quantity} x {line}"),
            _ => line,
        });
    }
    for adjustment in &cart.adjustments {
        lines.push(format!(
            "{}: {}",
            adjustment.label,
            money(i128::from(adjustment.amount), &cart.currency)
        ));
    }
    if lines.len() > 1 {
        lines.push(format!("= {}", money(cart.total(), &cart.currency)));
    }
    lines.extend(cart.payment_link.clone());
    lines.join("\n")
}

/// Formats an amount in minor units. The exponents are those of ISO 4217, as in `node/web/sdk/rich-format.ts`.
pub(super) fn money(amount: i128, currency: &str) -> String {
    let digits: usize = match currency {
        "BIF" | "CLP" | "DJF" | "GNF" | "ISK" | "JPY" | "KMF" | "KRW" | "PYG" | "RWF" | "UGX" | "UYI" | "VND"
        | "VUV" | "XAF" | "XOF" | "XPF" => return format!("{amount} {currency}"),
        "BHD" | "IQD" | "JOD" | "KWD" | "LYD" | "OMR" | "TND" => 3,
        "CLF" | "UYW" => 4,
        _ => 2,
    };
    let (sign, unit) = (if amount < 0 { "-" } else { "" }, 10_i128.pow(digits as u32));
    let (whole, fraction) = (amount.abs() / unit, amount.abs() % unit);
    format!("{sign}{whole}.{fraction:0digits$} {currency}")
}
