//! The fields that conditions can test, and their names.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A property of a conversation or an event. In JSON and TOML it is a name, such as `subject` or `field.plan`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Field {
    /// The channel's name, such as `email`.
    Channel,
    /// The queue's ID.
    Queue,
    /// The priority, from 0 to 9.
    Priority,
    /// `open`, `pending`, `snoozed` or `resolved`.
    Status,
    /// The assignee's ID.
    Assignee,
    /// The name of the team that the conversation was assigned to.
    Team,
    /// Each of the tags.
    Tag,
    /// The ID of the customer's company.
    Company,
    /// The customer's ID.
    Contact,
    /// The customer's email address, which may be unverified.
    Email,
    /// The subject.
    Subject,
    /// The text of the message that starts the conversation or triggers the rule.
    Message,
    /// The customer satisfaction rating, from 1 to 5.
    Rating,
    /// `open` or `closed`, according to the calendar of the conversation's queue.
    BusinessHours,
    /// `on_track`, `at_risk` or `breached`.
    Sla,
    /// `field.NAME`: a custom conversation field.
    Custom(String),
    /// `attribute.NAME`: an attribute set by staff, a signed token or the customer, in that order of precedence.
    Attribute(String),
    /// `trusted.NAME`: an attribute from staff or a signed token that does not derive from a customer's input.
    Trusted(String),
    /// `event.PATH`: a value in a custom event, such as `event.data.total`. In an array, every element is tested.
    Event(String),
}

static BUILT_IN: [(&str, Field); 15] = [
    ("channel", Field::Channel),
    ("queue", Field::Queue),
    ("priority", Field::Priority),
    ("status", Field::Status),
    ("assignee", Field::Assignee),
    ("team", Field::Team),
    ("tag", Field::Tag),
    ("company", Field::Company),
    ("contact", Field::Contact),
    ("email", Field::Email),
    ("subject", Field::Subject),
    ("message", Field::Message),
    ("rating", Field::Rating),
    ("business_hours", Field::BusinessHours),
    ("sla", Field::Sla),
];

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Custom(name) => write!(f, "field.{name}"),
            Self::Attribute(name) => write!(f, "attribute.{name}"),
            Self::Trusted(name) => write!(f, "trusted.{name}"),
            Self::Event(path) => write!(f, "event.{path}"),
            _ => {
                let known = BUILT_IN.iter().find(|(_, field)| field == self);
                f.write_str(known.map_or("", |(name, _)| name))
            }
        }
    }
}

impl Serialize for Field {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match to.is_human_readable() {
            true => to.collect_str(self),
            // This is the inherent function that `remote = "Self"` derives.
            false => Self::serialize(self, to),
        }
    }
}

impl<'de> Deserialize<'de> for Field {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        match from.is_human_readable() {
            true => String::deserialize(from)?.try_into().map_err(de::Error::custom),
            false => Self::deserialize(from),
        }
    }
}

impl TryFrom<String> for Field {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Ok(match name.split_once('.') {
            Some(("field", name)) => Self::Custom(name.to_owned()),
            Some(("attribute", name)) => Self::Attribute(name.to_owned()),
            Some(("trusted", name)) => Self::Trusted(name.to_owned()),
            Some(("event", path)) => Self::Event(path.to_owned()),
            _ => match BUILT_IN.iter().find(|(known, _)| *known == name) {
                Some((_, field)) => field.clone(),
                None => {
                    let known = BUILT_IN.each_ref().map(|(known, _)| *known).join(", ");
                    return Err(format!(
                        "a condition cannot test `{name:.64}`; use {known}, field.NAME, attribute.NAME, trusted.NAME \
                         or event.PATH"
                    ));
                }
            },
        })
    }
}
