//! The rules of a rich message that its types do not express.

use std::collections::BTreeSet;

use super::schema::{RichCart, RichField, RichFieldType, RichMessage, RichOptions, RichSlots};

/// The maximum number of items in most lists.
const ITEMS_MAX: usize = 64;
/// The maximum number of slots, options or seats.
const OPTIONS_MAX: usize = 400;
const BUTTONS_MAX: usize = 4;
const LINK_MAX_BYTES: usize = 2_048;
/// The largest amount, in minor units. It is shorter than a card number, and sums stay exact in JavaScript.
const AMOUNT_MAX: i128 = 999_999_999_999;

type Checked = Result<(), String>;

/// The path of an object in a message. It is empty or ends with a dot.
struct Path(String);

impl Path {
    fn field(&self, name: &str) -> Self {
        Self(format!("{}{name}.", self.0))
    }

    fn item(&self, list: &str, index: usize) -> Self {
        Self(format!("{}{list}[{index}].", self.0))
    }

    fn require(&self, field: &str, is_met: bool, rule: &str) -> Checked {
        match is_met {
            true => Ok(()),
            false => Err(format!("`{}{field}` {rule}", self.0)),
        }
    }

    fn at_most(&self, field: &str, length: usize, max: usize) -> Checked {
        self.require(field, length <= max, &format!("must have at most {max} items"))
    }

    fn positive(&self, field: &str, number: Option<u32>, max: usize) -> Checked {
        let is_met = number.is_none_or(|number| (1..=max).contains(&(number as usize)));
        self.require(field, is_met, &format!("must be between 1 and {max}"))
    }

    fn filled(&self, field: &str, text: &str) -> Checked {
        self.require(field, !text.trim().is_empty(), "must not be empty")
    }

    fn unique<'a>(&self, field: &str, value: &'a str, seen: &mut BTreeSet<&'a str>) -> Checked {
        self.filled(field, value)?;
        self.require(field, seen.insert(value), "must be unique")
    }

    fn link(&self, field: &str, link: Option<&str>) -> Checked {
        let rule = "must be an HTTP or HTTPS URL of at most 2,048 bytes";
        self.require(field, link.is_none_or(is_web_link), rule)
    }
}

/// Returns whether `link` is an absolute HTTP or HTTPS URL of at most 2,048 bytes.
pub fn is_web_link(link: &str) -> bool {
    let Some((scheme, rest)) = link.split_once("://") else {
        return false;
    };
    (scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"))
        && rest.starts_with(|first: char| first.is_alphanumeric() || first == '[')
        && link.len() <= LINK_MAX_BYTES
        && !link.contains(char::is_control)
}

pub(super) fn check(message: &RichMessage) -> Checked {
    let root = Path(String::new());
    root.at_most("choices", message.choices.len(), ITEMS_MAX)?;
    root.at_most("sticker", message.sticker.len(), ITEMS_MAX)?;
    check_cards(&root, message)?;
    check_form(&root, &message.form)?;
    if let Some(slots) = &message.slots {
        check_slots(&root.field("slots"), slots)?;
    }
    if let Some(options) = &message.options {
        check_options(&root.field("options"), options)?;
    }
    if let Some(cart) = &message.cart {
        check_cart(&root.field("cart"), cart)?;
    }
    if let Some(template) = &message.template {
        root.at_most("template.values", template.values.len(), ITEMS_MAX)?;
        let has_preview = message.text.as_deref().is_some_and(|text| !text.trim().is_empty());
        root.require("template", has_preview, "needs its preview in `text`")?;
    }
    if let Some(answer) = &message.answer {
        root.require("answer.to", answer.to > 0, "must be a sequence number")?;
        root.at_most("answer.values", answer.values.len(), OPTIONS_MAX)?;
        root.at_most("answer.fields", answer.fields.len(), ITEMS_MAX)?;
        let has_one = answer.values.is_empty() != answer.fields.is_empty();
        root.require("answer", has_one, "must have either `values` or `fields`")?;
        let has_more = message.place.is_some()
            || message.original.is_some()
            || message.cart.is_some()
            || message.template.is_some()
            || !message.sticker.is_empty()
            || !message.cards.is_empty();
        root.require("answer", !has_more, "can only be combined with `text`")?;
    }
    check_single_question(message)
}

/// An answer names only a message, so that message must not ask several things.
fn check_single_question(message: &RichMessage) -> Checked {
    let mut buttons = message.cards.iter().flat_map(|card| &card.buttons);
    let replies = match message.choices.is_empty() {
        true => ("cards[].buttons[].value", buttons.any(|button| button.value.is_some())),
        false => ("choices", true),
    };
    let all = [
        replies,
        ("form", !message.form.is_empty()),
        ("slots", message.slots.is_some()),
        ("options", message.options.is_some()),
        ("answer", message.answer.is_some()),
    ];
    let mut present = all.into_iter().filter(|(_, is_present)| *is_present);
    match (present.next(), present.next()) {
        (Some((first, _)), Some((second, _))) => Err(format!("`{second}` cannot be combined with `{first}`")),
        _ => Ok(()),
    }
}

fn check_cards(root: &Path, message: &RichMessage) -> Checked {
    root.at_most("cards", message.cards.len(), ITEMS_MAX)?;
    let mut values: BTreeSet<&str> = message.choices.iter().map(String::as_str).collect();
    for (index, card) in message.cards.iter().enumerate() {
        let at = root.item("cards", index);
        at.link("image", card.image.as_deref())?;
        at.link("link", card.link.as_deref())?;
        at.at_most("buttons", card.buttons.len(), BUTTONS_MAX)?;
        for (index, button) in card.buttons.iter().enumerate() {
            let at = at.item("buttons", index);
            at.filled("label", &button.label)?;
            at.link("link", button.link.as_deref())?;
            let has_one = button.link.is_some() != button.value.is_some();
            at.require("value", has_one, "or `link` is required, but not both")?;
            if let Some(value) = &button.value {
                at.unique("value", value, &mut values)?;
            }
        }
    }
    Ok(())
}

fn check_form(root: &Path, form: &[RichField]) -> Checked {
    root.at_most("form", form.len(), ITEMS_MAX)?;
    let mut names = BTreeSet::new();
    for (index, field) in form.iter().enumerate() {
        let at = root.item("form", index);
        at.unique("name", &field.name, &mut names)?;
        at.filled("label", field.label())?;
        at.at_most("choices", field.choices.len(), ITEMS_MAX)?;
        let is_text = matches!(field.r#type, None | Some(RichFieldType::Text));
        at.require("choices", is_text || field.choices.is_empty(), "needs the type `text`")?;
    }
    Ok(())
}

/// Checks only the syntax of times. The node checks dates and zones, because time zone databases differ by machine.
fn check_slots(at: &Path, slots: &RichSlots) -> Checked {
    at.filled("time_zone", &slots.time_zone)?;
    at.positive("duration_minutes", slots.duration_minutes, 24 * 60)?;
    at.at_most("items", slots.items.len(), OPTIONS_MAX)?;
    let has_available = slots.items.iter().any(|slot| !slot.unavailable);
    at.require("items", has_available, "must have an available slot")?;
    let mut starts = BTreeSet::new();
    for (index, slot) in slots.items.iter().enumerate() {
        let at = at.item("items", index);
        let rule = "must be an RFC 3339 timestamp, such as 2030-05-06T09:00:00+02:00";
        at.require("start", is_timestamp(&slot.start), rule)?;
        at.unique("start", &slot.start, &mut starts)?;
    }
    Ok(())
}

fn is_timestamp(text: &str) -> bool {
    let pattern = text.replace(|character: char| character.is_ascii_digit(), "0");
    pattern.strip_prefix("0000-00-00T00:00:00").is_some_and(|rest| {
        let offset = rest
            .strip_prefix(".0")
            .map_or(rest, |rest| rest.trim_start_matches('0'));
        matches!(offset, "Z" | "+00:00" | "-00:00")
    })
}

fn check_options(at: &Path, options: &RichOptions) -> Checked {
    at.at_most("items", options.items.len(), OPTIONS_MAX)?;
    let available = options.items.iter().filter(|option| !option.unavailable).count();
    at.require("items", available > 0, "must have an available option")?;
    at.positive("min", options.min, available)?;
    at.positive("max", options.max, OPTIONS_MAX)?;
    let (min, max) = options.limits();
    at.require("max", min <= max, "must not be less than `min`")?;
    let (mut values, mut positions, is_seat_map) = (BTreeSet::new(), BTreeSet::new(), options.is_seat_map());
    for (index, option) in options.items.iter().enumerate() {
        let at = at.item("items", index);
        at.unique("value", &option.value, &mut values)?;
        at.filled("label", option.label())?;
        if is_seat_map {
            for (field, number) in [("row", option.row), ("column", option.column)] {
                at.require(field, number.is_some(), "is required in a seat map")?;
                at.positive(field, number, 100)?;
            }
            let is_free = positions.insert((option.row, option.column));
            at.require("column", is_free, "is taken by another seat in the row")?;
        }
    }
    Ok(())
}

fn check_cart(at: &Path, cart: &RichCart) -> Checked {
    let is_code = cart.currency.len() == 3 && cart.currency.bytes().all(|byte| byte.is_ascii_uppercase());
    at.require("currency", is_code, "must be an ISO 4217 code in capitals, such as EUR")?;
    at.require("items", !cart.items.is_empty(), "must not be empty")?;
    at.at_most("items", cart.items.len(), ITEMS_MAX)?;
    at.at_most("adjustments", cart.adjustments.len(), ITEMS_MAX)?;
    let too_large = "gives an amount of more than 12 digits";
    for (index, item) in cart.items.iter().enumerate() {
        let at = at.item("items", index);
        at.filled("title", &item.title)?;
        at.positive("quantity", item.quantity, 9_999)?;
        at.require("unit_amount", item.amount() <= AMOUNT_MAX, too_large)?;
        at.link("image", item.image.as_deref())?;
    }
    for (index, adjustment) in cart.adjustments.iter().enumerate() {
        let at = at.item("adjustments", index);
        at.filled("label", &adjustment.label)?;
        at.require("amount", i128::from(adjustment.amount).abs() <= AMOUNT_MAX, too_large)?;
    }
    at.require("adjustments", cart.total() >= 0, "must not make the total negative")?;
    let is_valid = cart.payment_link.as_deref().is_none_or(is_payment_link);
    at.require(
        "payment_link",
        is_valid,
        "must be an HTTPS URL without a user name or spaces",
    )
}

/// A user name would disguise the host, as in `https://bank.example@other.example`.
fn is_payment_link(link: &str) -> bool {
    let authority = link
        .strip_prefix("https://")
        .and_then(|rest| rest.split(['/', '?', '#']).next());
    is_web_link(link) && !link.contains(char::is_whitespace) && authority.is_some_and(|host| !host.contains('@'))
}
