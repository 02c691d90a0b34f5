//! The data that conditions are evaluated on.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Write};

use serde_json::Value as Json;

use super::field::Field;
use super::text;
use crate::helpdesk::ConversationStatus;
use crate::ids::{AgentId, Channel, CustomerId, IdBuffer, QueueId};
use crate::limits::ATTRIBUTE_KEY_MAX_BYTES;
use crate::payload::Value;
use crate::trust::{AttributeTrust, Trust};

/// The conversation attribute that holds the ID of the company that the customer belonged to at the start.
pub const COMPANY: &str = "staff.contact_company";
/// The conversation attribute that holds the address of the first email's author, unless the customer's ID is that
/// address.
pub const SENDER: &str = "staff.sender_address";

/// What is known about a conversation and the event that concerns it. `None` means that the field has no value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts<'a> {
    /// See [`Field::Channel`].
    pub channel: Option<&'a Channel>,
    /// See [`Field::Contact`].
    pub customer: Option<&'a CustomerId>,
    /// See [`Field::Queue`].
    pub queue: Option<QueueId>,
    /// See [`Field::Priority`].
    pub priority: Option<u8>,
    /// See [`Field::Status`].
    pub status: Option<ConversationStatus>,
    /// See [`Field::Assignee`].
    pub assignee: Option<AgentId>,
    /// See [`Field::Team`].
    pub team: Option<&'a str>,
    /// See [`Field::Tag`].
    pub tags: Option<&'a BTreeSet<String>>,
    /// The attributes under their stored names. They include the subject, the company and the custom fields.
    pub attributes: Option<&'a BTreeMap<String, Value>>,
    /// The trust in `attributes`. Without it, [`Field::Trusted`] finds only the attributes of a token.
    pub trust: Option<&'a AttributeTrust>,
    /// See [`Field::Message`].
    pub message: Option<&'a str>,
    /// See [`Field::Rating`].
    pub rating: Option<u8>,
    /// See [`Field::BusinessHours`].
    pub within_business_hours: Option<bool>,
    /// See [`Field::Sla`].
    pub sla: Option<&'static str>,
    /// A custom event in the JSON format of CloudEvents.
    pub event: Option<&'a Json>,
}

/// One value of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact<'a> {
    /// An identifier, which is compared exactly.
    Id(&'a str),
    /// Text, which is compared without regard to case. Booleans are the texts `true` and `false`.
    Text(&'a str),
    /// An integer or a decimal number.
    Number(Value),
    /// A value that can only be tested for presence, such as a JSON object.
    Opaque,
}

impl Fact<'_> {
    fn flag(is_set: bool) -> Self {
        Self::Text(if is_set { "true" } else { "false" })
    }

    pub(super) fn equals(&self, value: &str) -> bool {
        match self {
            Self::Id(id) => *id == value,
            Self::Text(text) => text::equals(text, value),
            Self::Number(_) | Self::Opaque => self.compare(value) == Some(Ordering::Equal),
        }
    }

    /// Compares numerically. Text counts if it is a number, because shops commonly send prices as strings.
    pub(super) fn compare(&self, value: &str) -> Option<Ordering> {
        match self {
            Self::Number(number) => number.compare(&Value::number(value)?),
            Self::Text(text) => Value::number(text)?.compare(&Value::number(value)?),
            Self::Id(_) | Self::Opaque => None,
        }
    }
}

impl<'a> Facts<'a> {
    /// Calls `test` with each value of `field` until it returns `true`, and returns whether it did.
    pub fn any(&self, field: &Field, mut test: impl FnMut(Fact<'_>) -> bool) -> bool {
        let mut buffer = IdBuffer::default();
        let number = |number: u8| Fact::Number(Value::Number(number.into()));
        let fact = match field {
            Field::Channel => self.channel.map(|channel| Fact::Id(&channel.0)),
            Field::Queue => self.queue.map(|queue| Fact::Id(queue.written(&mut buffer))),
            Field::Priority => self.priority.map(number),
            Field::Status => self.status.map(|status| Fact::Id(status.as_str())),
            Field::Assignee => self.assignee.map(|agent| Fact::Id(agent.written(&mut buffer))),
            Field::Team => self.team.map(Fact::Id),
            Field::Tag => return self.tags.into_iter().flatten().any(|tag| test(Fact::Id(tag))),
            Field::Company => self.attribute(&[""], COMPANY),
            Field::Contact => self.customer.map(|customer| Fact::Id(&customer.0)),
            Field::Email => self.email(),
            Field::Subject => self.attribute(&["", "staff."], "subject"),
            Field::Message => self.message.filter(|text| !text.is_empty()).map(Fact::Text),
            Field::Rating => self.rating.map(number),
            Field::BusinessHours => {
                (self.within_business_hours).map(|open| Fact::Id(if open { "open" } else { "closed" }))
            }
            Field::Sla => self.sla.map(Fact::Id),
            Field::Custom(name) => self.attribute(&[crate::helpdesk::FIELD_ATTRIBUTES], name),
            Field::Attribute(name) => self.attribute(&ORIGINS, name),
            Field::Trusted(name) if self.trusts_staff_attribute(name) => self.attribute(&ORIGINS[..2], name),
            Field::Trusted(name) => self.attribute(&ORIGINS[1..2], name),
            Field::Event(path) => return self.event.is_some_and(|event| any_at(event, path, &mut test)),
        };
        fact.is_some_and(test)
    }

    fn trusts_staff_attribute(&self, name: &str) -> bool {
        let is_excluded = |(stored, trust): (&str, Trust)| {
            trust == Trust::Unverified && stored.strip_prefix(ORIGINS[0]) == Some(name)
        };
        self.trust.is_some_and(|all| !all.iter().any(is_excluded))
    }

    /// Returns the attribute `name` under the first of `prefixes` that has it.
    fn attribute(&self, prefixes: &[&str], name: &str) -> Option<Fact<'a>> {
        let attributes = self.attributes?;
        let value = prefixes.iter().find_map(|prefix| {
            let mut buffer = [0; 2 * ATTRIBUTE_KEY_MAX_BYTES];
            let key = buffer.get_mut(..prefix.len() + name.len())?;
            key[..prefix.len()].copy_from_slice(prefix.as_bytes());
            key[prefix.len()..].copy_from_slice(name.as_bytes());
            attributes.get(str::from_utf8(key).ok()?)
        })?;
        match value {
            Value::Text(text) => (!text.is_empty()).then_some(Fact::Text(text)),
            Value::Bool(is_set) => Some(Fact::flag(*is_set)),
            Value::Number(_) | Value::Decimal(_) => Some(Fact::Number(value.clone())),
        }
    }

    fn email(&self) -> Option<Fact<'a>> {
        let address = self
            .attribute(&[""], SENDER)
            .or_else(|| self.attribute(&ORIGINS, "email"));
        address
            .or_else(|| self.attribute(&["staff."], "recipient"))
            .or_else(|| self.customer?.email_address().map(Fact::Text))
    }
}

/// The name prefixes of attributes, from the most trusted origin to the least.
const ORIGINS: [&str; 3] = ["staff.", "token.", ""];

/// Tests the values at a dot-separated path. The JSON parser's depth limit bounds the recursion.
fn any_at(json: &Json, path: &str, test: &mut impl FnMut(Fact<'_>) -> bool) -> bool {
    match json {
        Json::Array(elements) => elements.iter().any(|element| any_at(element, path, test)),
        _ if !path.is_empty() => {
            let (key, rest) = path.split_once('.').unwrap_or((path, ""));
            json.get(key).is_some_and(|child| any_at(child, rest, test))
        }
        Json::Null => false,
        Json::Bool(is_set) => test(Fact::flag(*is_set)),
        Json::String(text) => !text.is_empty() && test(Fact::Text(text)),
        Json::Number(number) => test(exact(number).map_or(Fact::Opaque, Fact::Number)),
        Json::Object(_) => test(Fact::Opaque),
    }
}

/// Converts a JSON number by way of its shortest decimal form, so that `0.1` equals `"0.1"`.
fn exact(number: &serde_json::Number) -> Option<Value> {
    let mut buffer = [0; 64];
    let text = format_into(&mut buffer, format_args!("{number}"))?;
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return Value::number(text);
    };
    // The mantissa has one digit before its point. Move the point by padding with zeros.
    let (sign, mantissa) = mantissa.split_at(usize::from(mantissa.starts_with('-')));
    let (first, rest) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent: isize = exponent.parse().ok()?;
    // Beyond this, a number is rounded to zero or is out of range.
    let places = exponent.unsigned_abs().min(30);
    let mut plain = [0; 64];
    Value::number(match exponent < 0 {
        true => format_into(&mut plain, format_args!("{sign}0.{first:0>places$}{rest}"))?,
        false => format_into(&mut plain, format_args!("{sign}{first}{rest:0<places$}"))?,
    })
}

fn format_into<'a>(buffer: &'a mut [u8], text: std::fmt::Arguments<'_>) -> Option<&'a str> {
    let mut cursor = Cursor::new(&mut *buffer);
    cursor.write_fmt(text).ok()?;
    let length = cursor.position() as usize;
    str::from_utf8(&buffer[..length]).ok()
}
