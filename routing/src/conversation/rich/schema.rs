//! The types of a rich message. The OpenAPI document publishes them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The JSON in the `text` of a message with the media type `application/vnd.kaiwa.rich+json`.
///
/// A message asks at most one question: `form`, `slots`, `options`, or `choices` and the reply buttons of `cards`.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichMessage {
    /// The message text. In an answer, the server sets it to a readable form of `answer`.
    pub text: Option<String>,
    /// The text as its author wrote it, if `text` is a translation.
    pub original: Option<String>,
    /// The quick replies.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub choices: Vec<String>,
    /// A location, as `latitude,longitude` in degrees.
    pub place: Option<String>,
    /// The provider-specific IDs of a sticker, by channel name.
    #[serde(default)]
    pub sticker: BTreeMap<String, String>,
    /// The cards, such as products. Several cards form a carousel.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub cards: Vec<RichCard>,
    /// The fields of a form.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub form: Vec<RichField>,
    /// The times from which the customer picks one.
    pub slots: Option<RichSlots>,
    /// The options or seats from which the customer picks.
    pub options: Option<RichOptions>,
    /// A cart or payment request.
    pub cart: Option<RichCart>,
    /// The customer's answer to an earlier message.
    pub answer: Option<RichAnswer>,
    /// The message template that a messaging service sends instead of `text`, which is then its preview.
    pub template: Option<TemplateCall>,
}

/// A messaging service's template, with its values.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TemplateCall {
    /// The template's name.
    pub name: String,
    /// The service's language code.
    pub language: String,
    /// The values, by parameter.
    #[serde(default)]
    pub values: BTreeMap<String, String>,
}

/// A card in a rich message.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichCard {
    /// The heading.
    pub title: Option<String>,
    /// The text below the heading.
    pub text: Option<String>,
    /// The HTTP or HTTPS URL of an image.
    pub image: Option<String>,
    /// The HTTP or HTTPS URL that the card opens.
    pub link: Option<String>,
    /// The buttons below the text.
    #[serde(default)]
    #[schema(max_items = 4)]
    pub buttons: Vec<RichButton>,
}

/// A button on a card. It has either `link` or `value`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichButton {
    /// The button's text.
    pub label: String,
    /// The HTTP or HTTPS URL that the button opens.
    pub link: Option<String>,
    /// The value with which the button answers. It must be unique in the message.
    pub value: Option<String>,
}

/// A field of a form in a rich message.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichField {
    /// The field's key in the answer. It must be unique in the form.
    pub name: String,
    /// The label. Defaults to `name`.
    pub label: Option<String>,
    /// The input type. Defaults to `text`.
    pub r#type: Option<RichFieldType>,
    /// The allowed values of a `text` field. Empty allows any value.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub choices: Vec<String>,
    /// Whether the customer must fill in the field.
    #[serde(default)]
    pub required: bool,
}

impl RichField {
    /// Returns the text that the customer sees.
    pub fn label(&self) -> &str {
        self.label.as_deref().unwrap_or(&self.name)
    }
}

/// The input type of a form field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RichFieldType {
    /// One line of text.
    Text,
    /// Several lines of text.
    Textarea,
    /// An email address.
    Email,
    /// A phone number, in any notation.
    Tel,
    /// A decimal number.
    Number,
    /// A date, as `YYYY-MM-DD`.
    Date,
    /// A time of day, as `HH:MM`.
    Time,
    /// An HTTP or HTTPS URL.
    Url,
    /// A checkbox. Its value is `true` if checked, and absent otherwise.
    Checkbox,
}

/// A choice of dates and times.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichSlots {
    /// The IANA time zone of the business or venue, such as `Europe/Berlin`. The plain-text form uses it.
    pub time_zone: String,
    /// The length of each slot.
    #[schema(minimum = 1, maximum = 1440)]
    pub duration_minutes: Option<u32>,
    /// The slots. At least one must be available.
    #[schema(min_items = 1, max_items = 400)]
    pub items: Vec<RichSlot>,
}

/// A date and time that is offered.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichSlot {
    /// The start, as an RFC 3339 timestamp such as `2030-05-06T09:00:00+02:00`. An answer repeats it exactly.
    pub start: String,
    /// Whether the slot is shown but cannot be picked.
    #[serde(default)]
    pub unavailable: bool,
}

/// A choice of options. If they have rows and columns, they form a seat map.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichOptions {
    /// The options.
    #[schema(min_items = 1, max_items = 400)]
    pub items: Vec<RichOption>,
    /// The fewest options to pick. Defaults to 1.
    #[schema(minimum = 1, maximum = 400)]
    pub min: Option<u32>,
    /// The most options to pick. Defaults to `min`.
    #[schema(minimum = 1, maximum = 400)]
    pub max: Option<u32>,
}

impl RichOptions {
    /// Returns the fewest and the most options to pick.
    pub fn limits(&self) -> (usize, usize) {
        let min = self.min.unwrap_or(1);
        (min as usize, self.max.unwrap_or(min) as usize)
    }

    /// Returns whether the options have positions.
    pub fn is_seat_map(&self) -> bool {
        self.items
            .iter()
            .any(|item| item.row.is_some() || item.column.is_some())
    }
}

/// An option or a seat.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichOption {
    /// The option's value in the answer. It must be unique in the message.
    pub value: String,
    /// The label. Defaults to `value`.
    pub label: Option<String>,
    /// A detail, such as a price.
    pub description: Option<String>,
    /// Whether the option is shown but cannot be picked.
    #[serde(default)]
    pub unavailable: bool,
    /// The seat's row, from the top.
    #[schema(minimum = 1, maximum = 100)]
    pub row: Option<u32>,
    /// The seat's column, from the left. An unused column is an aisle.
    #[schema(minimum = 1, maximum = 100)]
    pub column: Option<u32>,
}

impl RichOption {
    /// Returns the text that the customer sees.
    pub fn label(&self) -> &str {
        self.label.as_deref().unwrap_or(&self.value)
    }
}

/// A cart. Amounts are integers in the currency's ISO 4217 minor unit: 1250 is 12.50 EUR, 1250 JPY or 1.250 KWD.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichCart {
    /// The ISO 4217 code, in capitals.
    #[schema(pattern = "^[A-Z]{3}$")]
    pub currency: String,
    /// The products or services.
    #[schema(min_items = 1, max_items = 64)]
    pub items: Vec<RichCartItem>,
    /// The amounts that are added to the items, such as shipping, tax and discounts.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub adjustments: Vec<RichAdjustment>,
    /// The HTTPS URL of the page on which the customer pays.
    pub payment_link: Option<String>,
}

impl RichCart {
    /// Returns the amount to pay, in minor units.
    pub fn total(&self) -> i128 {
        let adjustments = self.adjustments.iter().map(|adjustment| i128::from(adjustment.amount));
        self.items.iter().map(RichCartItem::amount).chain(adjustments).sum()
    }
}

/// A line of a cart.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichCartItem {
    /// The name of the product or service.
    pub title: String,
    /// The number of units. Defaults to 1.
    #[schema(minimum = 1, maximum = 9999)]
    pub quantity: Option<u32>,
    /// The price of one unit, in minor units.
    pub unit_amount: u64,
    /// The HTTP or HTTPS URL of an image.
    pub image: Option<String>,
}

impl RichCartItem {
    /// Returns the price of all units, in minor units.
    pub fn amount(&self) -> i128 {
        i128::from(self.unit_amount) * i128::from(self.quantity.unwrap_or(1))
    }
}

/// A charge or discount in a cart.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichAdjustment {
    /// The description, such as `Shipping`.
    pub label: String,
    /// The amount in minor units. A discount is negative.
    pub amount: i64,
}

/// A customer's answer to an interactive message. It has either `values` or `fields`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RichAnswer {
    /// The sequence number of the message that asked.
    #[schema(minimum = 1)]
    pub to: u64,
    /// The selection: a quick reply, the `value` of a button or of each option, or the `start` of a slot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// The completed fields of a form, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, String>,
}
