use std::collections::{BTreeMap, BTreeSet};

use routing::ids::{AgentId, QueueId};
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use text::template::Template;
use utoipa::ToSchema;

use super::redaction_rule::{compiled, wrong};
use super::{RequestEncoding, Resource, Secret, id_of};
use crate::language::{folded, is_unspaced, normalize_width};
use crate::mapping::Mapping;

/// What a bot says and does, step by step. Its messages are templates by language, in which `{{ order }}` inserts that attribute. Expressions are CEL, over
/// `attributes`, `trusted`, `channel`, `text` (what the customer has just said), `greets` (that asks nothing yet), and
/// `open` and `staffed` (of the bot's queue for people).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Flow {
    /// It begins with the first. After the last it hands over.
    #[schema(min_items = 1, max_items = 200)]
    pub steps: Vec<FlowStep>,
    /// Resources of the kind `secret`, by the names that look-ups know: `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// Sets attributes, says something, and then does at most one thing more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowStep {
    /// For steps that lead here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub name: Option<String>,
    /// An expression: unless it is true, the step below comes instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "!open")]
    pub when: Option<String>,
    /// Attributes for staff, and expressions for their values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// A message or a question, by language.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub say: BTreeMap<String, String>,
    /// Waits for an answer of a type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask: Option<FlowAsk>,
    /// Waits for one of several answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choose: Option<FlowChoose>,
    /// Sends the article that best answers what the customer has just said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub article: Option<FlowArticle>,
    /// Asks another system over HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_request: Option<FlowHttpRequest>,
    /// Hands the conversation off to human agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handoff: Option<FlowHandoff>,
    /// Closes the conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<FlowEnd>,
    /// The name of the step that follows; left out: the one below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A question whose answer is checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowAsk {
    /// The attribute that has the answer, as the customer's own word.
    #[schema(example = "order")]
    pub save_to: String,
    /// What the answer has to be.
    #[serde(default)]
    pub r#type: FlowAnswerType,
    /// A regular expression: the answer is what it finds in the message, unless that is a piece of a longer word or address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 1000, example = "[0-9]{5}")]
    pub pattern: Option<String>,
    /// It is not asked when the attribute has a fitting value already, or the first message has the email address or what `pattern` finds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_if_known: bool,
    /// Said after an answer that does not fit; left out: the question again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retry: BTreeMap<String, String>,
}

/// What an answer has to be. It may stand within a sentence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlowAnswerType {
    /// Anything.
    #[default]
    Text,
    /// An email address.
    Email,
    /// A telephone number of 7 to 15 digits.
    Tel,
    /// A whole number.
    Number,
    /// A day, year first: 2027-01-31, 2027/1/31, 2027年1月31日.
    Date,
}

/// Answers to choose among: by a click, by their words, or by their number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowChoose {
    /// The attribute that has the chosen value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub save_to: Option<String>,
    /// In this order.
    #[schema(min_items = 1, max_items = 12)]
    pub options: Vec<FlowOption>,
}

/// One answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowOption {
    /// What is kept.
    #[schema(min_length = 1, max_length = 200)]
    pub value: String,
    /// What is shown, by language; left out: the value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// Counts for or against the article that was sent last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helpful: Option<bool>,
    /// The step that follows this answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A search in the articles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowArticle {
    /// The step that follows when none is found.
    pub on_no_match: String,
}

/// A call of another system: expressions, which know `secrets` too. It may be made more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHttpRequest {
    /// Where to ask. Attributes and `text` are percent-encoded there.
    #[schema(max_length = 2048, example = "'https://shop.example/orders/' + attributes.order")]
    pub url: String,
    /// By name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// A map, sent as `encoding` says; left out: it is asked with GET.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub body: Option<String>,
    /// How the body is encoded.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// Attributes for staff, and expressions for their values, over `answer` and not over `secrets`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// The step that follows when it fails; left out: the conversation is handed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
}

/// The target of a handoff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHandoff {
    /// Defaults to the bot's `handoff_queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// Who is offered it first, if they are available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
}

/// How it ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowEnd {
    /// Reports count the customer as not helped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unresolved: bool,
    /// An expression for the customer's rating, 1 to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "int(attributes.stars)")]
    pub rating: Option<String>,
}

impl Flow {
    /// What every expression may look at.
    pub const OVER: [&str; 7] = ["attributes", "trusted", "channel", "text", "greets", "open", "staffed"];

    /// Where the step of this name is.
    pub fn step(&self, name: &str) -> Option<usize> {
        self.steps.iter().position(|step| step.name.as_deref() == Some(name))
    }

    /// Whether a bot may set an attribute of this name. A dot is not allowed, because a prefix marks the origin of an attribute.
    ///
    /// # Errors
    /// What would be right.
    pub fn may_set(name: &str) -> Result<(), String> {
        let is_plain = (1..=48).contains(&name.len()) && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        match is_plain {
            true => Ok(()),
            false => Err(format!(
                "`{name:.64}` cannot be set: an attribute's name has letters, digits and `_`, up to 48 bytes"
            )),
        }
    }

    fn check(&self, at: usize, step: &FlowStep) -> Result<(), String> {
        if step.name.as_ref().is_some_and(|name| self.step(name) != Some(at)) {
            return Err("an earlier step has the same name".to_owned());
        }
        let does = [
            step.ask.is_some(),
            step.choose.is_some(),
            step.article.is_some(),
            step.http_request.is_some(),
            step.handoff.is_some(),
            step.end.is_some(),
        ];
        if does.iter().filter(|it| **it).count() > 1 {
            return Err(
                "it has at most one of `ask`, `choose`, `article`, `http_request`, `handoff` and `end`".to_owned(),
            );
        }
        if (step.ask.is_some() || step.choose.is_some()) && step.say.is_empty() {
            return Err("the question is missing: write it in `say`".to_owned());
        }
        let options = step.choose.iter().flat_map(|choose| &choose.options);
        let mut targets = (step.next.iter())
            .chain(options.flat_map(|option| &option.next))
            .chain(step.article.iter().map(|article| &article.on_no_match))
            .chain(step.http_request.iter().flat_map(|call| &call.on_failure));
        if let Some(target) = targets.find(|name| self.step(name).is_none()) {
            let names = self.steps.iter().filter_map(|step| step.name.as_deref());
            return Err(format!(
                "there is no step `{target}`; {}",
                crate::toml_input::suggestion(target, names)
            ));
        }
        (step.set.keys())
            .chain(step.ask.iter().map(|ask| &ask.save_to))
            .chain(step.choose.iter().flat_map(|choose| &choose.save_to))
            .chain(step.http_request.iter().flat_map(|call| call.set.keys()))
            .try_for_each(|name| Self::may_set(name))?;
        if let Some(pattern) = step.ask.as_ref().and_then(|ask| ask.pattern.as_ref()) {
            compiled(pattern).map_err(|error| format!("`pattern`: {}", wrong(&error)))?;
        }
        for source in step
            .say
            .values()
            .chain(step.ask.iter().flat_map(|ask| ask.retry.values()))
        {
            Template::parse(source).map_err(|error| error.to_string())?;
        }
        let compiles = |text: &String, more: &[&str]| {
            let made = Mapping::new(text, &[&Self::OVER[..], more].concat());
            made.map(drop).map_err(|error| format!("`{text}`: {error}"))
        };
        if let Some(call) = &step.http_request {
            let mut asked = call.headers.values().chain([&call.url]).chain(&call.body);
            asked.try_for_each(|text| compiles(text, &["secrets"]))?;
            call.set.values().try_for_each(|text| compiles(text, &["answer"]))?;
        }
        let rating = step.end.iter().flat_map(|end| &end.rating);
        let mut others = step.set.values().chain(&step.when).chain(rating);
        others.try_for_each(|text| compiles(text, &[]))
    }
}

impl Resource for Flow {
    const KIND: &'static str = "flow";

    fn needs(&self) -> Vec<Needed> {
        let queues = self.steps.iter().filter_map(|step| step.handoff.as_ref()?.queue);
        let secrets = self
            .secrets
            .values()
            .map(|name| Needed::Resource(id_of::<Secret>(name)));
        let all: BTreeSet<Needed> = queues.map(Needed::Queue).chain(secrets).collect();
        all.into_iter().collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let mut steps = self.steps.iter().enumerate();
        steps.find_map(|(at, step)| Some(("steps", format!("step {}: {}", at + 1, self.check(at, step).err()?))))
    }
}

/// What a pattern finds in a text, if it is one thing, and whole: of two numbers nobody knows which is meant, and a piece of an address is
/// somebody else's.
fn only(pattern: &str, text: &str) -> Option<String> {
    let in_word = |c: char| c == '@' || (c.is_alphanumeric() && !is_unspaced(c));
    let cuts = |at| text[..at].ends_with(in_word) && text[at..].starts_with(in_word);
    let found: BTreeSet<&str> = compiled(pattern)
        .ok()?
        .find_iter(text)
        .filter(|found| !cuts(found.start()) && !cuts(found.end()))
        .map(|found| found.as_str())
        .collect();
    found.first().filter(|_| found.len() == 1).map(|one| (*one).to_owned())
}

impl FlowAsk {
    /// The answer in what a customer wrote, if there is one.
    pub fn answer(&self, said: &str) -> Option<Value> {
        let said = match &self.pattern {
            Some(pattern) => only(pattern, &normalize_width(said))?,
            None => said.trim().to_owned(),
        };
        let find = |pattern| only(pattern, &folded(&said));
        match self.r#type {
            FlowAnswerType::Text => (!said.is_empty()).then(|| json!(said)),
            FlowAnswerType::Email => find(r"[a-z0-9._%+'-]+@[a-z0-9-]+(\.[a-z0-9-]+)+").map(Value::from),
            FlowAnswerType::Tel => {
                let mut number = find(r"\+?[0-9][0-9 ()./ー−-]{5,}[0-9]")?;
                number.retain(|c| c == '+' || c.is_ascii_digit());
                (7..=15)
                    .contains(&number.trim_start_matches('+').len())
                    .then(|| json!(number))
            }
            FlowAnswerType::Number => {
                // With what would change its meaning, so that it is asked for again.
                let number =
                    find(r"-?[0-9]+(,[0-9]{3})*([.,][0-9]+)?( ?([十百千万億]|hundred|thousand|million|k\b))?")?;
                let is_grouped = number.split(',').skip(1).all(|group| group.len() == 3);
                number
                    .replace(',', "")
                    .parse::<i64>()
                    .ok()
                    .filter(|_| is_grouped)
                    .map(Value::from)
            }
            FlowAnswerType::Date => {
                let day = find("[0-9]{4}[-/.年][0-9]{1,2}[-/.月][0-9]{1,2}")?;
                let mut parts = day.split(|c: char| !c.is_ascii_digit());
                let day = jiff::civil::Date::new(
                    parts.next()?.parse().ok()?,
                    parts.next()?.parse().ok()?,
                    parts.next()?.parse().ok()?,
                );
                day.ok().map(|day| json!(day.to_string()))
            }
        }
    }
}

impl FlowChoose {
    /// The option that a customer means.
    pub fn chosen(&self, said: &str) -> Option<&FlowOption> {
        let plain = |text: &str| folded(text).trim().trim_end_matches(['.', '!', '。']).to_owned();
        let said = plain(said);
        let is_meant = |option: &&FlowOption| {
            option
                .label
                .values()
                .chain([&option.value])
                .any(|text| plain(text) == said)
        };
        let by_number = || self.options.get(said.parse::<usize>().ok()?.checked_sub(1)?);
        self.options.iter().find(is_meant).or_else(by_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_found_in_sentences_and_checked() {
        for (values, said, answer) in [
            ("email", "it's Ann@Example.org.", json!("ann@example.org")),
            ("email", "ａｎｎ＠ｅｘａｍｐｌｅ．ｊｐです", json!("ann@example.jp")),
            ("email", "ann@example", Value::Null),
            ("email", "müller@example.de", Value::Null),
            ("tel", "０９０ー１２３４ー５６７８", json!("09012345678")),
            ("tel", "12345", Value::Null),
            ("number", "about 1,200 people", json!(1200)),
            ("number", "3 or 4", Value::Null),
            ("number", "2,5", Value::Null),
            ("number", "20人です", json!(20)),
            ("number", "1万人", Value::Null),
            ("number", "2k", Value::Null),
            ("number", "2 thousand", Value::Null),
            ("date", "2027年1月31日に", json!("2027-01-31")),
            ("date", "2027-02-30", Value::Null),
            ("text", "  ", Value::Null),
        ] {
            let ask: FlowAsk = serde_json::from_value(json!({"save_to": "x", "type": values})).unwrap();
            assert_eq!(ask.answer(said).unwrap_or_default(), answer, "{said}");
        }
    }

    #[test]
    fn a_pattern_finds_no_piece_of_something_longer() {
        for (said, order) in [
            ("注文48213です", Some("48213")),
            ("#48213, by ann19850@example.org", Some("48213")),
            ("19850@example.org", None),
            ("1234567890123456", None),
        ] {
            assert_eq!(only("[0-9]{5,12}", said).as_deref(), order, "{said}");
        }
    }

    #[test]
    fn a_mistake_is_told_with_its_step() {
        for (step, told) in [
            (json!({"next": "strat"}), "`start`"),
            (json!({"name": "start"}), "same name"),
            (json!({"say": {"en": "Order {order}"}}), "write `{{ order }}`"),
            (
                json!({"say": {"en": "?"}, "ask": {"save_to": "x", "retry": {"ja": "{{ x"}}}),
                "invalid template",
            ),
            (json!({"ask": {"save_to": "x"}}), "question is missing"),
            (json!({"end": {}, "handoff": {}}), "at most one"),
            (json!({"set": {"tag.vip": "true"}}), "cannot be set"),
            (json!({"set": {"key": "secrets.token"}}), "there is no `secrets`"),
        ] {
            let flow: Flow = serde_json::from_value(json!({"steps": [{"name": "start"}, step]})).unwrap();
            let (_, why) = flow.validation_error().unwrap();
            assert!(why.starts_with("step 2: ") && why.contains(told), "{why}");
        }
    }
}
