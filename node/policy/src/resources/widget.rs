use std::collections::BTreeMap;

use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ChannelAccount, Resource, id_of};

/// A chat window on pages of yours, by one script tag. Its texts are by language: `{ en = "Ask us", ja = "お問い合わせ" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Widget {
    /// Whose pages may have it. `*`: anybody's.
    #[schema(min_items = 1, max_items = 64, example = json!(["https://shop.example"]))]
    pub origins: Vec<String>,
    /// When its button is there.
    #[serde(default)]
    pub visibility: WidgetVisibility,
    /// What is written above the chat.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub title: BTreeMap<String, String>,
    /// What is said before the first message.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub greeting: BTreeMap<String, String>,
    /// What is asked before it. Answers are attributes of the conversation: rules and agents see them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub fields: Vec<WidgetField>,
    /// It shows articles that fit while the first message is being written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub articles: bool,
    /// When it speaks first, as long as somebody is there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32)]
    pub proactive_messages: Vec<ProactiveMessage>,
    /// The colour of its button and of what customers write: `#0b5fb0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^#[0-9a-fA-F]{6}$", example = "#0b5fb0")]
    pub color: Option<String>,
    /// In which corner it is.
    #[serde(default)]
    pub position: WidgetPosition,
    /// The account (a resource of the kind `channel`, with `push`) that tells customers of answers when they have left the page, if they want it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub push_channel: Option<String>,
}

/// When a widget's button is there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WidgetVisibility {
    /// Always: who comes at night leaves a message.
    #[default]
    Always,
    /// While it is open.
    Open,
    /// While it is open, and somebody is there.
    Staffed,
}

/// In which corner a widget is; where one writes from right to left, it is the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WidgetPosition {
    /// Below, where lines end.
    #[default]
    End,
    /// Below, where lines begin.
    Start,
}

/// A question before the chat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WidgetField {
    /// The attribute that has the answer.
    #[schema(min_length = 1, max_length = 64, example = "topic")]
    pub name: String,
    /// The question; the name, if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// The input type.
    #[serde(default)]
    pub r#type: WidgetFieldType,
    /// Only these; any, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub choices: Vec<String>,
    /// There is no chat without an answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
}

/// What is typed into a widget's field; browsers help with it, and phones show the right keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WidgetFieldType {
    /// Any text.
    #[default]
    Text,
    /// An address for mail.
    Email,
    /// A telephone number.
    Tel,
    /// A number.
    Number,
}

/// Something that the widget says by itself, once in a visit, when all of this is so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProactiveMessage {
    /// What it says.
    #[schema(value_type = BTreeMap<String, String>, example = json!({"en": "Can we help you to choose?"}))]
    pub text: BTreeMap<String, String>,
    /// On pages whose path is this; `*` stands for anything.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 500, example = "/cart*")]
    pub page: String,
    /// After so many seconds on the page.
    #[serde(default)]
    #[schema(maximum = 86_400)]
    pub after_s: u32,
    /// From this visit on; a visit ends after half an hour without a page.
    #[serde(default)]
    pub visits: u32,
    /// With at least so much in the cart, in whatever the site tells its value in.
    #[serde(default)]
    pub cart: u32,
}

impl Resource for Widget {
    const KIND: &'static str = "widget";

    fn needs(&self) -> Vec<Needed> {
        let account = self.push_channel.as_deref().map(id_of::<ChannelAccount>);
        account.map(Needed::Resource).into_iter().collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_origin = |origin: &String| {
            let rest = ["https://", "http://"]
                .iter()
                .find_map(|scheme| origin.strip_prefix(scheme));
            let written = |rest: &str| !rest.is_empty() && !rest.contains(['/', '?', '#', '@', ' ']);
            origin == "*" || rest.is_some_and(written)
        };
        let wrong = self.origins.iter().find(|origin| !is_origin(origin));
        wrong.map(|wrong| {
            let right =
                format!("`{wrong}` is no origin: it is written https://HOST, and has no path and no slash at its end");
            ("origins", right)
        })
    }
}

impl Widget {
    /// Whether pages of an origin may have it.
    pub fn allows_origin(&self, origin: &str) -> bool {
        let is = |known: &String| known == "*" || known.eq_ignore_ascii_case(origin);
        self.origins.iter().any(is)
    }
}
