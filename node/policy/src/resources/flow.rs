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

/// A bot's scripted dialog, as a sequence of steps.
///
/// Messages are templates keyed by language code, in which `{{ order }}` inserts the attribute `order`. Expressions use
/// CEL, with the variables `attributes`, `trusted`, `channel`, `text` (the customer's latest message), `greets`
/// (whether that message is only a greeting), and `open` and `staffed` (the status of the bot's handoff queue).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Flow {
    /// The steps, starting with the first. After the last step, the conversation is handed off to human agents.
    #[schema(min_items = 1, max_items = 200)]
    pub steps: Vec<FlowStep>,
    /// A map from aliases to the names of `secret` resources. For example, `http_request` expressions read the secret
    /// with the alias `token` as `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// A step of a bot flow. It sets attributes, sends a message, and then performs at most one action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowStep {
    /// A unique name that other steps use to jump to this step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub name: Option<String>,
    /// A condition, as a CEL expression. The step is skipped unless it is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "!open")]
    pub when: Option<String>,
    /// The conversation attributes to set, as a map from attribute name to CEL expression. They are visible only to
    /// staff.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// The message or question to send, by language code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub say: BTreeMap<String, String>,
    /// Waits for a free-form answer and validates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask: Option<FlowAsk>,
    /// Waits for the customer to select one of several options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choose: Option<FlowChoose>,
    /// Sends the knowledge base article that best matches the customer's latest message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub article: Option<FlowArticle>,
    /// Sends an HTTP request to an external system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_request: Option<FlowHttpRequest>,
    /// Hands the conversation off to human agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handoff: Option<FlowHandoff>,
    /// Closes the conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<FlowEnd>,
    /// The name of the next step. Defaults to the following step in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Settings for validating and storing a customer's answer to a bot's question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowAsk {
    /// The attribute that stores the answer. The value counts as customer-supplied and is not trusted.
    #[schema(example = "order")]
    pub save_to: String,
    /// The expected type of the answer.
    #[serde(default)]
    pub r#type: FlowAnswerType,
    /// A regular expression that extracts the answer from the message. Matches inside a longer word or email address
    /// are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 1000, example = "[0-9]{5}")]
    pub pattern: Option<String>,
    /// Whether to skip the question if the answer is already known. It is known if the `save_to` attribute has a valid
    /// value, or if the customer's first message contains the requested email address or matches `pattern`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_if_known: bool,
    /// The message to send after an invalid answer, by language code. Defaults to repeating the question.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retry: BTreeMap<String, String>,
}

/// The expected type of an answer to a bot's question. The value can appear anywhere in the customer's message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlowAnswerType {
    /// Any non-empty text.
    #[default]
    Text,
    /// An email address.
    Email,
    /// A phone number of 7 to 15 digits.
    Tel,
    /// An integer.
    Number,
    /// A date with the year first, such as 2027-01-31, 2027/1/31 or 2027年1月31日.
    Date,
}

/// A multiple-choice question. The customer clicks an option, or types its text or number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowChoose {
    /// The attribute that stores the selected option's value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub save_to: Option<String>,
    /// The options, in display order.
    #[schema(min_items = 1, max_items = 12)]
    pub options: Vec<FlowOption>,
}

/// An option of a bot's multiple-choice question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowOption {
    /// The value that is stored when the customer selects this option.
    #[schema(min_length = 1, max_length = 200)]
    pub value: String,
    /// The text shown to the customer, by language code. Defaults to `value`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// If set, selecting this option rates the most recently sent article as helpful (`true`) or unhelpful (`false`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helpful: Option<bool>,
    /// The name of the step to run when the customer selects this option.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Settings for a flow step that searches the knowledge base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowArticle {
    /// The name of the step to run if no article matches.
    pub on_no_match: String,
}

/// An HTTP request from a flow to an external system. Its URL, headers and body are CEL expressions that can also use
/// `secrets`. The request may be sent more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHttpRequest {
    /// An expression for the request URL. Attributes and `text` are percent-encoded.
    #[schema(max_length = 2048, example = "'https://shop.example/orders/' + attributes.order")]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body, which must return a map. If omitted, a GET request is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub body: Option<String>,
    /// The encoding of the request body.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// The conversation attributes to set from the response, as a map from attribute name to expression. They are
    /// visible only to staff. The expressions can use `answer` (the response) but not `secrets`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// The name of the step to run if the request fails. If omitted, the conversation is handed off to human agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
}

/// The destination of a handoff from a bot to human agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHandoff {
    /// The queue that receives the conversation. Defaults to the bot's `handoff_queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// The agent who is offered the conversation first, if available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
}

/// The outcome that a flow records when it closes a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowEnd {
    /// Whether reports count the conversation as unresolved.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unresolved: bool,
    /// An expression for the customer's rating, 1 to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "int(attributes.stars)")]
    pub rating: Option<String>,
}

impl Flow {
    /// The variables available to every CEL expression in a flow.
    pub const OVER: [&str; 7] = ["attributes", "trusted", "channel", "text", "greets", "open", "staffed"];

    /// Returns the index of the step with the given name, if there is one.
    pub fn step(&self, name: &str) -> Option<usize> {
        self.steps.iter().position(|step| step.name.as_deref() == Some(name))
    }

    /// Checks that a bot may set the attribute `name`. Dots are not allowed, because prefixes such as `staff.` are
    /// reserved for recording who set an attribute.
    ///
    /// # Errors
    /// Returns a message unless the name is 1 to 48 bytes of letters, digits and underscores.
    pub fn may_set(name: &str) -> Result<(), String> {
        let is_plain = (1..=48).contains(&name.len()) && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        match is_plain {
            true => Ok(()),
            false => Err(format!(
                "attribute `{name:.64}` cannot be set: the name must be 1 to 48 bytes of letters, digits and `_`"
            )),
        }
    }

    fn check(&self, at: usize, step: &FlowStep) -> Result<(), String> {
        if step.name.as_ref().is_some_and(|name| self.step(name) != Some(at)) {
            return Err("an earlier step has the same name; step names must be unique".to_owned());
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
                "a step can have at most one of `ask`, `choose`, `article`, `http_request`, `handoff` and `end`"
                    .to_owned(),
            );
        }
        if (step.ask.is_some() || step.choose.is_some()) && step.say.is_empty() {
            return Err("the question is missing; `ask` and `choose` require `say`".to_owned());
        }
        let options = step.choose.iter().flat_map(|choose| &choose.options);
        let mut targets = (step.next.iter())
            .chain(options.flat_map(|option| &option.next))
            .chain(step.article.iter().map(|article| &article.on_no_match))
            .chain(step.http_request.iter().flat_map(|call| &call.on_failure));
        if let Some(target) = targets.find(|name| self.step(name).is_none()) {
            let names = self.steps.iter().filter_map(|step| step.name.as_deref());
            return Err(format!(
                "unknown step `{target}`; {}",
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

    fn nested_error(&self) -> Option<(String, String)> {
        self.steps.iter().enumerate().find_map(|(index, step)| {
            let message = self.check(index, step).err()?;
            Some((format!("steps/{index}"), format!("step {}: {message}", index + 1)))
        })
    }
}

/// Returns the match of `pattern` in `text`, or `None` if there is no match or there are several different ones.
/// Matches inside a longer word or email address are ignored.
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
    /// Extracts an answer of the expected type from a customer's message. Returns `None` if the answer is missing,
    /// invalid or ambiguous.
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
                // Also match fractions and multipliers such as "2k", so that parsing fails and the question is
                // repeated.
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
    /// Returns the option that a customer's message selects by label, value or 1-based number. Case is ignored.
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
    fn answers_are_extracted_and_validated() {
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
    fn pattern_ignores_partial_matches() {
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
    fn validation_error_names_the_step() {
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
            (json!({"set": {"key": "secrets.token"}}), "unknown variable `secrets`"),
        ] {
            let flow: Flow = serde_json::from_value(json!({"steps": [{"name": "start"}, step]})).unwrap();
            let (path, why) = flow.nested_error().unwrap();
            assert_eq!(path, "steps/1");
            assert!(why.starts_with("step 2: ") && why.contains(told), "{why}");
        }
    }
}
