//! What customers do on messaging services, and the message templates that some services require.
//!
//! These types are the same for every service. The `messaging` crate translates each service's payloads into them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::details::{ChannelEventEntry, ChatDetails};

mod details;
mod plain_text;

/// Something that happened in a chat on a messaging service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ChatAction {
    /// The customer sent a message. Only this action starts or reopens a conversation.
    Message {
        /// The message.
        message: ChatMessage,
    },
    /// The business sent a message outside kaiwa, for example from the service's own app.
    Echo {
        /// The message.
        message: ChatMessage,
    },
    /// The author changed an earlier message.
    Edit {
        /// The service's ID of the earlier message.
        target: String,
        /// The new content.
        message: ChatMessage,
    },
    /// The author deleted an earlier message.
    Deletion {
        /// The service's ID of the deleted message.
        target: String,
    },
    /// The customer changed their reaction to a message.
    Reaction {
        /// The service's ID of the message.
        target: String,
        /// The customer's current reaction, usually one emoji. Absent if they removed it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        emoji: Option<String>,
    },
    /// The customer opened the chat from an ad or a link, without writing.
    Referral {
        /// Where they came from.
        referral: Referral,
    },
    /// The service reported something that needs no reply.
    Notice {
        /// What happened.
        kind: NoticeKind,
        /// The particulars, such as a member's name. For `other`, the service's name for the event and its values.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
    },
}

/// The kind of a service notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NoticeKind {
    /// The customer followed or unblocked the account, or opted in to its messages.
    Subscribed,
    /// The customer unfollowed or blocked the account, or opted out of its messages.
    Unsubscribed,
    /// A member joined the group.
    MemberJoined,
    /// A member left the group.
    MemberLeft,
    /// The customer's phone number or user ID changed.
    AddressChanged,
    /// The customer called, or a call ended.
    Call,
    /// Any other notice.
    Other,
}

/// The content of a message on a messaging service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ChatMessage {
    /// The text or caption, without the service's markup. It may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The structured content, such as locations and orders.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<ChatItem>,
    /// The files, which are downloaded after the message is stored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub media: Vec<ChatMedia>,
    /// The message that this one replies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quote: Option<Quote>,
    /// The ad or link that led to this message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub referral: Option<Referral>,
    /// Whether the sender forwarded the message from another chat.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_forwarded: bool,
    /// The position of this text in a long SMS whose segments arrived separately. Once all have arrived, another
    /// message has the whole text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub segment: Option<ChatSegment>,
}

/// The position of a segment in a concatenated SMS (3GPP TS 23.040, 9.2.3.24.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChatSegment {
    /// The number that the segments of one message share.
    pub reference: u16,
    /// The number of this segment, from 1.
    pub number: u8,
    /// The number of segments in the message.
    pub count: u8,
}

impl ChatSegment {
    /// Returns the prefix of the segment's text.
    pub fn label(self) -> String {
        format!("[Part {} of {}] ", self.number, self.count)
    }
}

impl ChatMessage {
    /// Creates a message that has only text.
    pub fn text(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            ..Self::default()
        }
    }

    /// Creates a message that has only one item.
    pub fn item(item: ChatItem) -> Self {
        Self {
            items: vec![item],
            ..Self::default()
        }
    }

    /// Returns whether the message has no text, items or media.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty() && self.items.is_empty() && self.media.is_empty()
    }
}

/// Structured content in a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ChatItem {
    /// A place on a map.
    Location {
        /// The latitude, in decimal degrees.
        latitude: String,
        /// The longitude, in decimal degrees.
        longitude: String,
        /// The name of the place.
        name: Option<String>,
        /// The street address.
        address: Option<String>,
    },
    /// A contact card.
    Contact {
        /// The person's name.
        name: Option<String>,
        /// The phone numbers, as the sender wrote them.
        phones: Vec<String>,
        /// The email addresses.
        emails: Vec<String>,
        /// The other details, such as the company or a postal address.
        fields: Vec<LabeledValue>,
    },
    /// An order from a catalog, or a payment.
    Order {
        /// The ID of the order, payment or catalog.
        reference: Option<String>,
        /// The products.
        lines: Vec<OrderLine>,
        /// The total as a decimal amount and a currency, such as `38.00 EUR`, if the service states one.
        total: Option<String>,
    },
    /// The answers to a form, or other named values such as a picked date or a poll's options.
    Form {
        /// The name of the form, or the poll's question.
        title: Option<String>,
        /// The answers.
        fields: Vec<LabeledValue>,
    },
    /// A button or list entry that the customer selected.
    Button {
        /// The label that the customer saw, if the service reports it.
        label: Option<String>,
        /// The value that the business attached to the button.
        payload: Option<String>,
    },
    /// A shared link, post, story or product.
    Link {
        /// The title.
        title: Option<String>,
        /// The URL, as the service reports it. Clients must check its scheme.
        url: Option<String>,
        /// The description.
        description: Option<String>,
    },
    /// A sticker whose image is not available.
    Sticker {
        /// The sticker's emoji, keywords or ID.
        description: String,
    },
    /// Content of a kind that kaiwa does not know, or that the service withholds.
    Unsupported {
        /// The service's name for the kind.
        kind: String,
        /// The event as the service sent it, usually JSON. It is truncated if it is very large.
        payload: String,
    },
}

/// A value with a label, such as one answer of a form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LabeledValue {
    /// The label, or the service's name for the field. It may be empty.
    pub label: String,
    /// The value.
    pub value: String,
}

/// One product of an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OrderLine {
    /// The product's name or the merchant's ID for it.
    pub product: String,
    /// The number of units.
    pub quantity: Option<String>,
    /// The price of one unit as a decimal amount and a currency, such as `19 EUR`.
    pub price: Option<String>,
}

/// A file that is stored at the messaging service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ChatMedia {
    /// The kind of file.
    pub kind: MediaKind,
    /// The service's ID or URL for the file. It never contains the account's credentials.
    pub source: String,
    /// The file name, if the service gives one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The media type that the service declares, such as `audio/ogg`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
}

/// The kind of a file in a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MediaKind {
    /// A photo or other image.
    Image,
    /// A video or animation.
    Video,
    /// A voice message or other audio.
    Audio,
    /// A sticker.
    Sticker,
    /// Any other file.
    #[default]
    Document,
}

/// The message that a reply refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Quote {
    /// The service's ID of the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The quoted text, if the service includes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// The ad, post, link or QR code from which a customer opened the chat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Referral {
    /// The service's name for the kind of source, such as `ad` or `shortlink`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The ID of the ad or post.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The headline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The text of the ad or post.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The URL of the ad or post. Clients must check its scheme.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The parameter that the business put in the link, or the ID of the click.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// A message template that the business registered with the service. Only templates can be sent outside the reply
/// window.
///
/// Its texts contain placeholders such as `{{1}}` or `{{first_name}}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MessageTemplate {
    /// The template's name. Its translations have the same name.
    pub name: String,
    /// The service's language code, such as `en_US`.
    pub language: String,
    /// The service's category in lowercase, such as `utility` or `marketing`.
    pub category: String,
    /// The service's review status in lowercase. Only `approved` templates can be sent.
    pub status: String,
    /// The text above the body.
    pub header: Option<String>,
    /// The main text.
    pub body: String,
    /// The text below the body.
    pub footer: Option<String>,
    /// The labels of the buttons.
    pub buttons: Vec<String>,
    /// The values that the sender must supply.
    pub parameters: Vec<TemplateParameter>,
    /// The service's name for a component that kaiwa cannot fill in, such as `carousel`. If it is set, the template
    /// cannot be sent.
    pub unsupported: Option<String>,
}

/// A value that a [`MessageTemplate`] needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TemplateParameter {
    /// The key in [`FilledTemplate::values`]:
    ///
    /// - `header.NAME` and `body.NAME` replace the placeholder `{{NAME}}` in that text.
    /// - `media.image`, `media.video` and `media.document` are the HTTPS URL of the header's file.
    /// - `button.INDEX.url` ends a button's URL, and `button.INDEX.code` is the code that a button copies. `INDEX`
    ///   starts at 0.
    pub key: String,
    /// The sample value that was submitted for review.
    pub example: Option<String>,
}

/// A [`MessageTemplate`] with a value for each parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FilledTemplate {
    /// The template's name.
    pub name: String,
    /// The template's language code.
    pub language: String,
    /// The values, by [`TemplateParameter::key`].
    #[serde(default)]
    pub values: BTreeMap<String, String>,
}
