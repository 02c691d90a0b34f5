//! Validation shared by several commands. A failed check returns a `Rejection` that describes the problem.

use std::collections::BTreeMap;

use super::draft::Draft;
use super::rows::conversation::{Conversation, Stage};
use crate::command::{Author, Body, Explanation, Principal, Value};
use crate::conversation::rich::{Origin, RichMessage};
use crate::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, Epoch, QueueId, SkillName};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{ALL_QUEUES, Classification, Requirement, Selector, SelectorTest};
use crate::util::known_bugs;

/// Existence checks for the skills, queues and calendars referenced by settings.
pub(crate) trait KnownIds {
    fn skill(&self, skill: &SkillName) -> Result<(), Rejection>;
    fn queue(&self, queue: QueueId) -> Result<(), Rejection>;
    fn calendar(&self, calendar: CalendarId) -> Result<(), Rejection>;
}

impl KnownIds for Draft<'_> {
    fn skill(&self, skill: &SkillName) -> Result<(), Rejection> {
        match self.skills().contains_key(skill) {
            true => Ok(()),
            false => Err(Rejection::UnknownSkill(skill.0.clone())),
        }
    }

    fn queue(&self, queue: QueueId) -> Result<(), Rejection> {
        Draft::queue(self, queue).map(drop)
    }

    fn calendar(&self, calendar: CalendarId) -> Result<(), Rejection> {
        Draft::calendar(self, calendar).map(drop)
    }
}

/// A [`KnownIds`] implementation that accepts every reference, for validating settings without a tenant.
pub(crate) struct AnyIds;

impl KnownIds for AnyIds {
    fn skill(&self, _: &SkillName) -> Result<(), Rejection> {
        Ok(())
    }

    fn queue(&self, _: QueueId) -> Result<(), Rejection> {
        Ok(())
    }

    fn calendar(&self, _: CalendarId) -> Result<(), Rejection> {
        Ok(())
    }
}

pub(crate) fn invalid(what: &str, why: impl Into<String>) -> Rejection {
    Rejection::Invalid {
        what: what.to_owned(),
        why: why.into(),
    }
}

pub(crate) fn wrong_state(row: &Conversation, needs: &str) -> Rejection {
    Rejection::WrongState {
        is: row.stage.as_str().to_owned(),
        needs: needs.to_owned(),
    }
}

pub(crate) fn not_yours() -> Rejection {
    Rejection::NotPermitted {
        why: "the caller is not assigned to this conversation".to_owned(),
    }
}

/// Checks that the conversation can be edited, which requires it to be open or in wrap-up.
pub(crate) fn editable(row: &Conversation) -> Result<(), Rejection> {
    match row.stage.phase() {
        crate::event::Phase::Closed => Err(wrong_state(row, "open")),
        _ => Ok(()),
    }
}

/// Checks that the conversation's tags and attributes can be changed. Once it is closed, its customer no longer can.
pub(crate) fn classifiable(d: &Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    match d.by() {
        Some(Principal::Customer(_)) => editable(row),
        _ => Ok(()),
    }
}

/// Checks that a size or a count does not exceed `max`. `what` names the value in the rejection.
pub(crate) fn at_most(what: &str, is: usize, max: usize) -> Result<(), Rejection> {
    within(what, is as u64, max as u64)
}

pub(crate) fn within(what: &str, is: u64, max: u64) -> Result<(), Rejection> {
    if is <= max {
        return Ok(());
    }
    Err(Rejection::TooLarge {
        what: what.to_owned(),
        is,
        max,
    })
}

/// Checks that a string of `bytes` bytes is at most `max` bytes long. `what` names the string in the rejection.
pub(crate) fn length(what: &str, bytes: usize, max: usize) -> Result<(), Rejection> {
    if bytes <= max {
        return Ok(());
    }
    at_most(&format!("{what} length in bytes"), bytes, max)
}

/// Checks that a name is not empty and is at most [`limits::NAME_MAX_BYTES`] bytes long.
pub(crate) fn name(what: &str, text: &str) -> Result<(), Rejection> {
    if text.is_empty() {
        return Err(invalid(what, "must not be empty"));
    }
    self::text(what, text)
}

/// Checks that a name is valid for a tag. Commas separate the tags in a filter, so a tag with one could not be found.
pub(crate) fn tag(tag: &str) -> Result<(), Rejection> {
    name("tag", tag)?;
    if tag.contains(|character: char| character == ',' || character.is_control()) {
        let why = format!("{tag:?} must not contain commas or control characters");
        return Err(invalid("tag", why));
    }
    Ok(())
}

/// Checks that a string, which may be empty, is at most [`limits::NAME_MAX_BYTES`] bytes long.
pub(crate) fn text(what: &str, text: &str) -> Result<(), Rejection> {
    length(what, text.len(), limits::NAME_MAX_BYTES)
}

pub(crate) fn duration(what: &str, ms: u64) -> Result<(), Rejection> {
    within(what, ms, limits::DURATION_MAX_MS)
}

pub(crate) fn priority(priority: u8) -> Result<(), Rejection> {
    at_most("priority", usize::from(priority), usize::from(limits::PRIORITY_MAX))
}

pub(crate) fn level(level: u8) -> Result<(), Rejection> {
    if limits::SKILL_LEVELS.contains(&level) {
        return Ok(());
    }
    Err(invalid("level", format!("skill level {level} is not between 1 and 10")))
}

pub(crate) fn customer(customer: &CustomerId) -> Result<(), Rejection> {
    if customer.is_company() {
        return Err(invalid("customer", "this is the ID of a company, not of a customer"));
    }
    contact_or_company(customer)
}

pub(crate) fn contact_or_company(customer: &CustomerId) -> Result<(), Rejection> {
    if customer.0.is_empty() {
        return Err(invalid("customer", "the customer ID must not be empty"));
    }
    length("customer ID", customer.0.len(), limits::CUSTOMER_MAX_BYTES)
}

pub(crate) fn channel(channel: &Channel) -> Result<(), Rejection> {
    name("channel", &channel.0)
}

pub(crate) fn body(body: &Body) -> Result<(), Rejection> {
    name("media type", &body.media_type)?;
    at_most("message size in bytes", body.text.len(), limits::BODY_MAX_BYTES)?;
    crate::conversation::rich::validate(&body.media_type, &body.text).map_err(Rejection::InvalidRichMessage)
}

/// Like [`body`], and also checks that `author` may send this content. For example, a customer cannot send a cart.
pub(crate) fn message(author: &Author, message: &Body) -> Result<(), Rejection> {
    let origin = match author {
        Author::Customer => Origin::Customer,
        Author::External { .. } | Author::ThirdParty { .. } => Origin::Outside,
        _ => Origin::Business,
    };
    message_from(origin, message)
}

/// Like [`message`], for a customer's first message or a message from a channel. Neither can be an answer.
pub(crate) fn incoming(message: &Body) -> Result<(), Rejection> {
    message_from(Origin::Outside, message)
}

/// Like [`message`], for the first message of a conversation that has no channel address, and so takes no template.
pub(crate) fn first_message(d: &Draft<'_>, message: &Body) -> Result<(), Rejection> {
    if matches!(d.by(), None | Some(Principal::Customer(_))) {
        return incoming(message);
    }
    message_from(Origin::Business, message)?;
    if RichMessage::of(&message.media_type, &message.text).is_some_and(|rich| rich.template.is_some()) {
        let reason = "`template` needs a recipient on a messaging channel".to_owned();
        return Err(Rejection::InvalidRichMessage(reason));
    }
    Ok(())
}

fn message_from(origin: Origin, message: &Body) -> Result<(), Rejection> {
    body(message)?;
    crate::conversation::rich::permit(origin, &message.media_type, &message.text).map_err(Rejection::InvalidRichMessage)
}

/// Checks the limits on the number and size of a conversation's attributes, regardless of their source.
pub(crate) fn attributes(attributes: &BTreeMap<String, Value>) -> Result<(), Rejection> {
    at_most("number of attributes", attributes.len(), limits::ALL_ATTRIBUTES_MAX)?;
    attributes
        .iter()
        .try_for_each(|(key, value)| attribute(key, Some(value)))?;
    let bytes: usize = attributes.iter().map(attribute_bytes).sum();
    at_most(
        "size of all attributes in bytes",
        bytes,
        limits::ALL_ATTRIBUTES_MAX_BYTES,
    )
}

/// Validates a change to a conversation's attributes that may come from a customer. Both the overall limits and the
/// limits on customer-writable attributes apply.
///
/// The customer-writable attributes may already exceed their limits, because bots and the server can also write them. A
/// change is then still accepted if it adds no keys and does not increase their size.
pub(crate) fn supplied_attributes(
    before: &BTreeMap<String, Value>,
    after: &BTreeMap<String, Value>,
) -> Result<(), Rejection> {
    if customer_attributes(after).any(|(key, _)| !before.contains_key(key)) {
        let count = customer_attributes(after).count();
        at_most("number of attributes", count, limits::ATTRIBUTES_MAX)?;
    }
    attributes(after)?;
    let bytes_before: usize = customer_attributes(before).map(attribute_bytes).sum();
    let bytes: usize = customer_attributes(after).map(attribute_bytes).sum();
    let bytes_max = limits::CUSTOMER_ATTRIBUTES_MAX_BYTES.max(bytes_before);
    at_most("size of the customer's attributes in bytes", bytes, bytes_max)
}

fn customer_attributes(all: &BTreeMap<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
    all.iter()
        .filter(|(key, _)| !key.starts_with(crate::command::STAFF_ATTRIBUTES))
}

fn attribute_bytes((key, value): (&String, &Value)) -> usize {
    match value {
        Value::Text(text) => key.len() + text.len(),
        _ => key.len(),
    }
}

pub(crate) fn explanation(why: &Explanation) -> Result<(), Rejection> {
    at_most(
        "number of candidates in the routing explanation",
        why.best.len(),
        limits::EXPLAINED_CANDIDATES,
    )?;
    at_most(
        "number of predicates in the routing explanation",
        why.removed.len(),
        limits::EXPLAINED_PREDICATES,
    )?;
    for (predicate, _) in &why.removed {
        length("predicate name", predicate.len(), 2 * limits::NAME_MAX_BYTES)?;
    }
    length(
        "tie-break description",
        why.tie_break.len(),
        limits::EXPLANATION_TEXT_MAX_BYTES,
    )
}

/// Validates the queues, priority and agent requirements selected for a conversation. The caller must check that the
/// queues exist.
pub(crate) fn classification(d: &Draft<'_>, given: &Classification) -> Result<(), Rejection> {
    if given.queues.is_empty() {
        return Err(invalid("queues", "at least one queue is required"));
    }
    at_most("number of queues", given.queues.len(), limits::ADMISSION_QUEUES_MAX)?;
    priority(given.priority)?;
    at_most(
        "number of requested skills",
        given.required.len() + given.preferred.len(),
        limits::REQUIREMENTS_MAX,
    )?;
    requirements(d, &given.required)?;
    requirements(d, &given.preferred)?;
    given
        .preferred_agent
        .as_ref()
        .map(|p| duration("wait_ms", p.wait_ms))
        .transpose()?;
    given.rule.as_deref().map(|rule| text("rule", rule)).transpose()?;
    selectors(&given.selectors)?;
    Ok(())
}

/// Checks the size limits on selectors (conditions on agent attributes): their number, and the size of their attribute
/// names and values.
fn selectors(given: &[Selector]) -> Result<(), Rejection> {
    at_most(
        "number of agent attribute selectors",
        given.len(),
        limits::SELECTORS_MAX,
    )?;
    for selector in given {
        let values = match &selector.test {
            SelectorTest::Equals(value) | SelectorTest::NotEquals(value) => std::slice::from_ref(value),
            SelectorTest::In(values) | SelectorTest::NotIn(values) => values.as_slice(),
            SelectorTest::Below(_) | SelectorTest::AtMost(_) | SelectorTest::Above(_) | SelectorTest::AtLeast(_) => &[],
            SelectorTest::Limit(_, limit) => {
                attribute(&selector.attribute, Some(&Value::Decimal(*limit)))?;
                &[]
            }
        };
        at_most("number of values in a selector", values.len(), limits::SELECTORS_MAX)?;
        attribute(&selector.attribute, None)?;
        values
            .iter()
            .try_for_each(|value| attribute(&selector.attribute, Some(value)))?;
    }
    Ok(())
}

pub(crate) fn attribute(key: &str, value: Option<&Value>) -> Result<(), Rejection> {
    if key.is_empty() {
        return Err(invalid("attribute key", "must not be empty"));
    }
    length("attribute key", key.len(), limits::ATTRIBUTE_KEY_MAX_BYTES)?;
    match value {
        Some(Value::Text(text)) => length("attribute value", text.len(), limits::ATTRIBUTE_VALUE_MAX_BYTES),
        Some(Value::Decimal(decimal)) if !decimal.is_normal() => Err(invalid(
            "attribute value",
            "the decimal is not normalized: it has trailing zeros or an unsupported number of decimal places",
        )),
        _ => Ok(()),
    }
}

/// Checks the number and size of an agent's attributes. From log version 2, [`ALL_QUEUES`] does not count, because any
/// agent must be able to get it when they leave their last team.
pub(crate) fn agent_attributes(attributes: &BTreeMap<String, Value>, version: u16) -> Result<(), Rejection> {
    let count = attributes.len() - usize::from(version >= 2 && attributes.contains_key(ALL_QUEUES));
    at_most("number of attributes", count, limits::AGENT_ATTRIBUTES_MAX)?;
    attributes
        .iter()
        .try_for_each(|(key, value)| attribute(key, Some(value)))
}

/// Checks that the required and preferred skills exist, have valid levels, are not repeated within a list, and are not
/// too many.
pub(crate) fn skill_requirements(
    d: &impl KnownIds,
    required: &[Requirement],
    preferred: &[Requirement],
) -> Result<(), Rejection> {
    let number = required.len() + preferred.len();
    at_most("number of requested skills", number, limits::REQUIREMENTS_MAX)?;
    requirements(d, required)?;
    requirements(d, preferred)
}

pub(crate) fn requirements(d: &impl KnownIds, asked: &[Requirement]) -> Result<(), Rejection> {
    for (at, one) in asked.iter().enumerate() {
        level(one.level)?;
        d.skill(&one.skill)?;
        if asked[..at].iter().any(|earlier| earlier.skill == one.skill) {
            return Err(invalid(
                "requested skill",
                format!("skill `{}` is listed more than once", one.skill.0),
            ));
        }
    }
    Ok(())
}

/// Checks that `by` is an existing agent or an administrator. The service layer has checked their permissions.
pub(crate) fn staff(d: &Draft<'_>, by: &Principal) -> Result<(), Rejection> {
    match by {
        Principal::Admin(_) => Ok(()),
        Principal::Agent(agent) => d.agent(*agent).map(drop),
        Principal::Customer(_) => Err(Rejection::NotPermitted {
            why: "customers cannot perform this action".to_owned(),
        }),
    }
}

/// Rejects a stale command by checking that `epoch` matches the conversation's current epoch (fencing token).
pub(crate) fn current(row: &Conversation, epoch: Epoch) -> Result<(), Rejection> {
    // Injected bug, used to verify the tests.
    if epoch == row.epoch || known_bugs::is_injected("routing::epoch_unchecked") {
        return Ok(());
    }
    Err(Rejection::StaleEpoch {
        given: epoch,
        current: row.epoch,
    })
}

/// Checks that `agent` is the conversation's assignee and that `epoch` is its current fencing token. Returns the
/// conversation's lifecycle stage, which is assigned or paused.
pub(crate) fn owner(d: &Draft<'_>, id: ConversationId, agent: AgentId, epoch: Epoch) -> Result<Stage, Rejection> {
    d.agent(agent)?;
    let row = d.conversation(id)?;
    current(row, epoch)?;
    match row.stage {
        Stage::Assigned { agent: owner, .. } | Stage::Paused { agent: owner, .. } if owner == agent => Ok(row.stage),
        Stage::Assigned { .. } | Stage::Paused { .. } => Err(not_yours()),
        _ => Err(wrong_state(row, "assigned")),
    }
}
