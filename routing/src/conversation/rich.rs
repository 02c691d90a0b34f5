//! The structure of rich messages, which include interactive messages and their answers. The state machine checks it,
//! so no author or path can store a malformed one.

mod rules;
mod schema;
mod shape;
#[cfg(test)]
mod tests;

use serde::de::IgnoredAny;

pub use self::rules::is_web_link;
pub use self::schema::{
    RichAdjustment, RichAnswer, RichButton, RichCard, RichCart, RichCartItem, RichField, RichFieldType, RichMessage,
    RichOption, RichOptions, RichSlot, RichSlots, TemplateCall,
};

/// The media type of a [`RichMessage`].
pub const RICH: &str = "application/vnd.kaiwa.rich+json";

impl RichMessage {
    /// Parses and validates the text of a rich message.
    ///
    /// # Errors
    /// Returns a reason that names the first invalid field, such as `cart.items[0].quantity`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let message = shape::read(text)?;
        rules::check(&message)?;
        Ok(message)
    }

    /// Returns the content of a message, or `None` if it is not a valid rich message.
    pub fn of(media_type: &str, text: &str) -> Option<Self> {
        (media_type == RICH).then(|| Self::parse(text).ok()).flatten()
    }
}

/// The origin of a message, which decides the fields that it may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// An agent, a bot or the system.
    Business,
    /// The customer, in an existing conversation. The node has checked any answer against its question.
    Customer,
    /// Any other sender outside the business, or a path on which answers are not checked.
    Outside,
}

/// Checks that only the business sends content that speaks for it, and that only the customer answers.
pub(crate) fn permit(origin: Origin, media_type: &str, text: &str) -> Result<(), String> {
    let Some(message) = RichMessage::of(media_type, text) else {
        return Ok(());
    };
    if message.answer.is_some() && origin != Origin::Customer {
        return Err("only the customer can send `answer`, in reply to a message of the conversation".to_owned());
    }
    let reserved = [
        ("template", message.template.is_some()),
        ("cart", message.cart.is_some()),
        ("cards", !message.cards.is_empty()),
        ("choices", !message.choices.is_empty()),
        ("form", !message.form.is_empty()),
        ("slots", message.slots.is_some()),
        ("options", message.options.is_some()),
    ];
    match reserved.into_iter().find(|(_, is_present)| *is_present) {
        Some((field, _)) if origin != Origin::Business => Err(format!("only staff and bots can send `{field}`")),
        _ => Ok(()),
    }
}

/// Checks that `text` has the structure that `media_type` promises.
pub(crate) fn validate(media_type: &str, text: &str) -> Result<(), String> {
    match media_type {
        "text/plain" => return Ok(()),
        RICH => return RichMessage::parse(text).map(drop),
        _ => {}
    }
    let essence = media_type.split(';').next().unwrap_or_default().trim();
    let essence = essence.to_ascii_lowercase();
    // Clients differ in how they compare media types, so only one spelling is allowed.
    if essence.contains("vnd.kaiwa") {
        return Err(format!("the media type must be exactly `{RICH}`"));
    }
    let is_json = essence.ends_with("+json") || essence.ends_with("/json");
    if is_json && serde_json::from_str::<IgnoredAny>(text).is_err() {
        return Err("`text` must contain JSON".to_owned());
    }
    Ok(())
}
