//! Checks of a flow that its schema cannot express.

use std::collections::{BTreeMap, BTreeSet};

use protocol::attribute::reserved::{self, Writer};
use protocol::json_pointer;
use routing::command::STAFF_ATTRIBUTES;
use text::template::Template;

use super::{Flow, FlowChoose, FlowHttpRequest, FlowInput, FlowStep};
use crate::language::pick;
use crate::mapping::Mapping;
use crate::resources::redaction_rule::{compiled, wrong};
use crate::toml_input::suggestion;

/// An error in one step of a flow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowProblem {
    /// The index of the step.
    pub step: usize,
    /// A JSON pointer into the step, such as `/choose/options/0/next`. Empty for the step as a whole.
    pub field: String,
    /// A stable code, such as `unknown_step`.
    pub code: &'static str,
    /// A description in English.
    pub detail: String,
}

impl Flow {
    /// Returns all errors, in the order of the steps. A flow can be saved only if there are none.
    pub fn problems(&self) -> Vec<FlowProblem> {
        let problems = self.steps.iter().enumerate().flat_map(|(index, step)| {
            let mut checker = Checker {
                flow: self,
                index,
                problems: Vec::new(),
            };
            checker.structure(step);
            checker.contents(step);
            checker.voice(step);
            checker.problems
        });
        problems.collect()
    }

    /// Returns the indexes of the steps that no path from the first step leads to.
    pub fn unreachable_steps(&self) -> Vec<usize> {
        let reached = self.reachable(vec![0]);
        (0..self.steps.len()).filter(|index| !reached.contains(index)).collect()
    }

    fn reachable(&self, mut pending: Vec<usize>) -> BTreeSet<usize> {
        let mut reached = BTreeSet::new();
        while let Some(index) = pending.pop() {
            if reached.insert(index) {
                pending.extend(self.successors(index));
            }
        }
        reached
    }

    /// Returns the indexes of the steps that can run directly after a step. An index past the end is the final handoff.
    fn successors(&self, index: usize) -> Vec<usize> {
        let Some(step) = self.steps.get(index) else {
            return Vec::new();
        };
        let is_final =
            step.handoff.is_some() || step.end.is_some() || step.voicemail.is_some() || step.callback.is_some();
        let options_jump =
            (step.choose.as_ref()).is_some_and(|choose| choose.options.iter().all(|option| option.next.is_some()));
        let falls_through = step.when.is_some() || !(is_final || options_jump || step.next.is_some());
        let targets = jumps(step)
            .into_iter()
            .filter(|(field, _)| !is_final || field != "/next");
        let targets = targets.filter_map(|(_, name)| self.step(name));
        targets.chain(falls_through.then_some(index + 1)).collect()
    }

    /// Returns whether a step leads back to itself through steps that have no condition and no action.
    fn loops_forever(&self, start: usize) -> bool {
        let mut index = start;
        for _ in &self.steps {
            let plain = self
                .steps
                .get(index)
                .filter(|step| step.when.is_none() && action_count(step) == 0);
            match plain.and_then(|_| self.successors(index).pop()) {
                Some(next) if next == start => return true,
                Some(next) => index = next,
                None => break,
            }
        }
        false
    }
}

fn action_count(step: &FlowStep) -> usize {
    let actions = [
        step.ask.is_some(),
        step.choose.is_some(),
        step.article.is_some(),
        step.http_request.is_some(),
        !step.branch.is_empty(),
        step.handoff.is_some(),
        step.end.is_some(),
        step.check_queue.is_some(),
        step.callback.is_some(),
        step.voicemail.is_some(),
        step.send_message.is_some(),
    ];
    actions.into_iter().filter(|is_set| *is_set).count()
}

/// Returns the step names that `step` refers to, each after the pointer of its field.
fn jumps(step: &FlowStep) -> Vec<(String, &String)> {
    let single = [
        ("/next", step.next.as_ref()),
        (
            "/input/on_no_input",
            step.input.as_ref().and_then(|input| input.on_no_input.as_ref()),
        ),
        (
            "/input/on_invalid",
            step.input.as_ref().and_then(|input| input.on_invalid.as_ref()),
        ),
        (
            "/check_queue/on_closed",
            step.check_queue.as_ref().and_then(|check| check.on_closed.as_ref()),
        ),
        (
            "/callback/on_failure",
            step.callback.as_ref().and_then(|callback| callback.on_failure.as_ref()),
        ),
        (
            "/send_message/on_failure",
            step.send_message
                .as_ref()
                .and_then(|message| message.on_failure.as_ref()),
        ),
        (
            "/choose/on_other",
            step.choose.as_ref().and_then(|choose| choose.on_other.as_ref()),
        ),
        (
            "/article/on_no_match",
            step.article.as_ref().and_then(|article| article.on_no_match.as_ref()),
        ),
        (
            "/http_request/on_failure",
            step.http_request
                .as_ref()
                .and_then(|request| request.on_failure.as_ref()),
        ),
    ];
    let options = step.choose.iter().flat_map(|choose| &choose.options).enumerate();
    let branches = step.branch.iter().enumerate();
    (single
        .into_iter()
        .filter_map(|(field, name)| Some((field.to_owned(), name?))))
    .chain(options.filter_map(|(index, option)| Some((format!("/choose/options/{index}/next"), option.next.as_ref()?))))
    .chain(branches.map(|(index, branch)| (format!("/branch/{index}/next"), &branch.next)))
    .collect()
}

/// Appends a map key to a JSON pointer (RFC 6901).
fn child(field: &str, key: &str) -> String {
    format!("{field}/{}", json_pointer::escape(key))
}

/// Collects the problems of the step at `index`.
struct Checker<'a> {
    flow: &'a Flow,
    index: usize,
    problems: Vec<FlowProblem>,
}

impl Checker<'_> {
    fn report(&mut self, field: &str, code: &'static str, detail: impl Into<String>) {
        self.problems.push(FlowProblem {
            step: self.index,
            field: field.to_owned(),
            code,
            detail: detail.into(),
        });
    }

    fn structure(&mut self, step: &FlowStep) {
        let flow = self.flow;
        if step
            .name
            .as_ref()
            .is_some_and(|name| flow.step(name) != Some(self.index))
        {
            self.report(
                "/name",
                "duplicate_name",
                "an earlier step has the same name; step names must be unique",
            );
        }
        if action_count(step) > 1 {
            let detail = "a step can have at most one action, such as `ask`, `choose`, `branch`, `handoff` or `end`";
            self.report("", "multiple_actions", detail);
        }
        if (step.ask.is_some() || step.choose.is_some()) && step.say.is_empty() && step.play.is_empty() {
            self.report(
                "/say",
                "missing_message",
                "the question is missing; `ask` and `choose` require `say` or `play`",
            );
        }
        for (field, target) in jumps(step) {
            if flow.step(target).is_none() {
                let hint = suggestion(target, flow.steps.iter().filter_map(|step| step.name.as_deref()));
                self.report(&field, "unknown_step", format!("unknown step `{target}`; {hint}"));
            }
        }
        if step.next.is_some() && flow.loops_forever(self.index) {
            self.report(
                "/next",
                "endless_loop",
                "the flow returns to this step without waiting for the customer",
            );
        }
    }

    fn contents(&mut self, step: &FlowStep) {
        self.expression("/when", step.when.as_ref(), &[]);
        self.assignments("/set", &step.set, &[]);
        self.message("/say", &step.say);
        if let Some(ask) = &step.ask {
            self.attribute("/ask/save_to", &ask.save_to);
            self.message("/ask/retry", &ask.retry);
            if let Some(Err(error)) = ask.pattern.as_deref().map(compiled) {
                self.report(
                    "/ask/pattern",
                    "invalid_pattern",
                    format!("`pattern`: {}", wrong(&error)),
                );
            }
        }
        if let Some(choose) = &step.choose {
            self.choice(choose);
        }
        if let Some(request) = &step.http_request {
            self.request(request);
        }
        for (index, branch) in step.branch.iter().enumerate() {
            self.expression(&format!("/branch/{index}/when"), Some(&branch.when), &[]);
        }
        self.expression(
            "/end/rating",
            step.end.as_ref().and_then(|end| end.rating.as_ref()),
            &[],
        );
    }

    fn voice(&mut self, step: &FlowStep) {
        if step.requires_call() && !self.flow.voice {
            let detail = "this step works only in phone calls; set the flow's `voice` to true";
            self.report("", "invalid_value", detail);
        }
        if step.article.is_some() && self.flow.voice {
            self.report("/article", "invalid_value", "an IVR flow cannot send articles");
        }
        for (language, _) in step.play.iter().filter(|(_, name)| name.is_empty()) {
            self.report(
                &child("/play", language),
                "missing_message",
                "the recording's name is empty",
            );
        }
        if let Some(input) = &step.input {
            self.input(step, input);
        }
        if let Some(choose) = &step.choose {
            let mut used = BTreeSet::new();
            for (index, (option, key)) in choose.options.iter().zip(choose.keys()).enumerate() {
                let field = format!("/choose/options/{index}/key");
                if option.key.as_ref().is_some_and(|key| key.len() != 1) || !matches!(key, '0'..='9' | '*' | '#') {
                    self.report(&field, "invalid_value", "the key must be one digit, `*` or `#`");
                } else if !used.insert(key) {
                    self.report(
                        &field,
                        "duplicate_option",
                        format!("an earlier option also has the key {key}"),
                    );
                }
            }
        }
        if let Some(callback) = &step.callback {
            self.expression("/callback/number", callback.number.as_ref(), &[]);
        }
        if let Some(message) = &step.send_message {
            self.message("/send_message/text", &message.text);
            if message.text.is_empty() {
                self.report("/send_message/text", "missing_message", "the message is empty");
            }
            let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
            if !(message.prefixes.iter()).all(|prefix| prefix.strip_prefix('+').is_some_and(is_digits)) {
                let detail = "a prefix must be `+` followed by digits, such as +8190";
                self.report("/send_message/prefixes", "invalid_value", detail);
            }
        }
    }

    fn input(&mut self, step: &FlowStep, input: &FlowInput) {
        let checks = [
            (
                step.ask.is_none() && step.choose.is_none(),
                "/input",
                "`input` requires `ask` or `choose`",
            ),
            (
                input.min_digits > input.max_digits,
                "/input/min_digits",
                "`min_digits` must not exceed `max_digits`",
            ),
            (
                !matches!(input.terminator.as_str(), "" | "#" | "*"),
                "/input/terminator",
                "the terminator must be `#`, `*` or empty",
            ),
            (
                input.sensitive && step.ask.as_ref().is_none_or(|ask| ask.skip_if_known),
                "/input/sensitive",
                "`sensitive` requires `ask` without `skip_if_known`",
            ),
            (
                input.sensitive && input.speech,
                "/input/speech",
                "sensitive digits cannot be spoken, because the audio would go to the speech provider",
            ),
        ];
        for (_, field, detail) in checks.into_iter().filter(|(is_wrong, ..)| *is_wrong) {
            self.report(field, "invalid_value", detail);
        }
    }

    fn choice(&mut self, choose: &FlowChoose) {
        if let Some(name) = &choose.save_to {
            self.attribute("/choose/save_to", name);
        }
        let languages = choose.options.iter().flat_map(|option| option.label.keys());
        let languages: BTreeSet<&str> = languages.map(String::as_str).chain(["en"]).collect();
        let mut shown = BTreeSet::new();
        for (index, option) in choose.options.iter().enumerate() {
            let field = format!("/choose/options/{index}/label");
            for language in &languages {
                let label = pick(&option.label, language).unwrap_or(&option.value).trim();
                if label.is_empty() {
                    self.report(&field, "missing_message", "the option's label is empty");
                    break;
                }
                if !shown.insert((language, label)) {
                    self.report(
                        &field,
                        "duplicate_option",
                        format!("an earlier option is also labeled `{label}`"),
                    );
                    break;
                }
            }
        }
    }

    fn request(&mut self, request: &FlowHttpRequest) {
        self.expression("/http_request/url", Some(&request.url), &["secrets", "sensitive"]);
        self.expression("/http_request/body", request.body.as_ref(), &["secrets", "sensitive"]);
        for (name, source) in &request.headers {
            self.expression(
                &child("/http_request/headers", name),
                Some(source),
                &["secrets", "sensitive"],
            );
        }
        self.assignments("/http_request/set", &request.set, &["answer"]);
    }

    fn message(&mut self, field: &str, translations: &BTreeMap<String, String>) {
        for (language, source) in translations {
            if source.trim().is_empty() {
                self.report(&child(field, language), "missing_message", "the message is empty");
            } else if let Err(error) = Template::parse(source) {
                self.report(&child(field, language), "invalid_template", error.to_string());
            }
        }
    }

    fn assignments(&mut self, field: &str, assignments: &BTreeMap<String, String>, variables: &[&str]) {
        for (name, source) in assignments {
            self.attribute(&child(field, name), name);
            if let Err(error) = reserved::check(Writer::Bot, &format!("{STAFF_ATTRIBUTES}{name}")) {
                self.report(&child(field, name), "reserved_attribute", error.to_string());
            }
            self.expression(&child(field, name), Some(source), variables);
        }
    }

    fn attribute(&mut self, field: &str, name: &str) {
        if let Err(detail) = Flow::may_set(name) {
            self.report(field, "invalid_attribute", detail);
        }
    }

    /// Checks an expression that can use `variables` in addition to [`Flow::VARIABLES`].
    fn expression(&mut self, field: &str, source: Option<&String>, variables: &[&str]) {
        if let Some(source) = source
            && let Err(error) = Mapping::new(source, &[&Flow::VARIABLES[..], variables].concat())
        {
            self.report(field, "invalid_expression", format!("`{source}`: {error}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::resources::Resource;

    fn flow(steps: Value) -> Flow {
        serde_json::from_value(json!({ "voice": true, "steps": steps })).unwrap()
    }

    #[test]
    fn an_error_names_the_step_and_the_field() {
        let same_labels =
            json!([{"value": "a", "label": {"ja": "同"}}, {"value": "b", "label": {"en": "B", "ja": "同"}}]);
        for (step, field, detail) in [
            (json!({"next": "strat"}), "/next", "`start`"),
            (json!({"next": "start"}), "/next", "without waiting"),
            (json!({"name": "start"}), "/name", "same name"),
            (
                json!({"say": {"en": "Order {order}"}}),
                "/say/en",
                "write `{{ order }}`",
            ),
            (json!({"say": {"en": " "}}), "/say/en", "empty"),
            (
                json!({"say": {"en": "?"}, "ask": {"save_to": "x", "retry": {"ja": "{{ x"}}}),
                "/ask/retry/ja",
                "invalid template",
            ),
            (
                json!({"say": {"en": "?"}, "choose": {"options": same_labels}}),
                "/choose/options/1/label",
                "also labeled",
            ),
            (json!({"ask": {"save_to": "x"}}), "/say", "question is missing"),
            (json!({"end": {}, "handoff": {}}), "", "at most one"),
            (
                json!({"callback": {"on_failure": "strat"}}),
                "/callback/on_failure",
                "`start`",
            ),
            (
                json!({"set": {"pin": "sensitive.pin"}}),
                "/set/pin",
                "unknown variable `sensitive`",
            ),
            (
                json!({"play": {"en": "pin"}, "ask": {"save_to": "pin"}, "input": {"sensitive": true, "speech": true}}),
                "/input/speech",
                "cannot be spoken",
            ),
            (
                json!({"play": {"en": "menu"}, "choose": {"options": [{"value": "a"}, {"value": "b", "key": "1"}]}}),
                "/choose/options/1/key",
                "also has the key 1",
            ),
            (json!({"set": {"tag.vip": "true"}}), "/set/tag.vip", "cannot be set"),
            (
                json!({"set": {"transcript_of": "1"}}),
                "/set/transcript_of",
                "is reserved",
            ),
            (
                json!({"set": {"key": "secrets.token"}}),
                "/set/key",
                "unknown variable `secrets`",
            ),
        ] {
            let (path, message) = flow(json!([{"name": "start"}, step])).nested_error().unwrap();
            assert_eq!(path, format!("steps/1{field}"));
            assert!(message.starts_with("step 2: ") && message.contains(detail), "{message}");
        }
    }

    #[test]
    fn only_a_voice_flow_can_use_the_steps_for_calls() {
        let mut flow = flow(json!([{"voicemail": {}}]));
        assert_eq!(flow.problems(), []);
        flow.voice = false;
        assert!(flow.problems()[0].detail.contains("only in phone calls"));
    }

    #[test]
    fn all_problems_are_listed() {
        let flow = flow(json!([{"branch": [{"when": "nope", "next": "x"}]}, {"ask": {"save_to": "", "pattern": "("}}]));
        let found: Vec<_> = flow
            .problems()
            .iter()
            .map(|problem| (problem.step, problem.code))
            .collect();
        let expected = [
            (0, "unknown_step"),
            (0, "invalid_expression"),
            (1, "missing_message"),
            (1, "invalid_attribute"),
            (1, "invalid_pattern"),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn steps_that_nothing_leads_to_are_unreachable() {
        let flow = flow(json!([
            {"when": "open", "handoff": {}},
            {"branch": [{"when": "staffed", "next": "last"}]},
            {"end": {}},
            {"say": {"en": "Never sent"}},
            {"name": "last"},
        ]));
        assert_eq!(flow.unreachable_steps(), [3]);
    }
}
