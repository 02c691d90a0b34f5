//! The trust in the attributes that a flow sets.
//!
//! A value is as trusted as the weakest variable that its expression names. That needs no conversation, so the linter
//! predicts what the interpreter records.

use routing::trust::Trust;

use super::{Flow, FlowHttpRequest, FlowStep};
use crate::mapping::Mapping;

/// Returns the weakest trust among the variables in `source`, given the trust in `trusted` and in `answer`.
fn weakest(source: &str, trusted: Trust, answer: Trust) -> Trust {
    let variables = [&Flow::VARIABLES[..], &["secrets", "sensitive", "answer"][..]].concat();
    let Ok(expression) = Mapping::new(source, &variables) else {
        return Trust::Unverified;
    };
    let used = variables.into_iter().filter(|name| expression.uses(name));
    let levels = used.map(|name| match name {
        "channel" | "open" | "staffed" | "call" | "secrets" => Trust::Verified,
        "trusted" => trusted,
        "answer" => answer,
        // A new variable is unverified until it is listed above.
        _ => Trust::Unverified,
    });
    levels.min().unwrap_or(Trust::Verified)
}

impl FlowStep {
    /// Returns the trust in `source`, an expression in `set`. `trusted` is the weakest trust in that variable.
    pub fn trust_in(&self, source: &str, trusted: Trust) -> Trust {
        match self.vouch {
            true => Trust::Verified,
            false => weakest(source, trusted, Trust::Unverified),
        }
    }
}

impl FlowHttpRequest {
    /// Returns the trust in the response, which is that of the weakest value in the request. `trusted` is the weakest
    /// trust in that variable.
    pub fn trust_in_answer(&self, trusted: Trust) -> Trust {
        let sources = self.headers.values().chain(&self.body).chain([&self.url]);
        let levels = sources.map(|source| weakest(source, trusted, Trust::Unverified));
        levels.min().unwrap_or(Trust::Verified)
    }

    /// Returns the trust in `source`, an expression in `set`. `answer` comes from [`Self::trust_in_answer`].
    pub fn trust_in(&self, source: &str, trusted: Trust, answer: Trust) -> Trust {
        match self.vouch {
            true => Trust::Verified,
            false => weakest(source, trusted, answer),
        }
    }
}

impl Flow {
    /// Returns the attributes that the flow sets from a customer's input without vouching for them. Each comes as the
    /// index of the step, the field that sets it (`set` or `http_request/set`) and the name.
    pub fn unverified_attributes(&self) -> Vec<(usize, &'static str, &str)> {
        let mut found = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            for (name, source) in &step.set {
                if step.trust_in(source, Trust::Verified) == Trust::Unverified {
                    found.push((index, "set", name.as_str()));
                }
            }
            let Some(request) = &step.http_request else { continue };
            let answer = request.trust_in_answer(Trust::Verified);
            for (name, source) in &request.set {
                if request.trust_in(source, Trust::Verified, answer) == Trust::Unverified {
                    found.push((index, "http_request/set", name.as_str()));
                }
            }
        }
        found
    }

    /// Returns whether the flow reads the attribute `name` from the variable `trusted`.
    pub fn reads_trusted(&self, name: &str) -> bool {
        serde_json::to_string(&self.steps).is_ok_and(|steps| crate::rules::reads_trusted(&steps, name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_is_as_trusted_as_the_weakest_variable_that_it_reads() {
        let flow: Flow = serde_json::from_value(json!({ "steps": [
            { "set": { "constant": "'gold'", "signed": "trusted.plan", "typed": "text", "chosen": "attributes.a ? 1 : 2" } },
            { "set": { "checked": "attributes.account" }, "vouch": true },
            { "http_request": { "url": "'https://a.example/' + trusted.id", "set": { "by_id": "answer.tier" } } },
            { "http_request": {
                "url": "'https://a.example'",
                "headers": { "X-Phone": "attributes.phone" },
                "set": { "by_phone": "answer.tier", "asked": "true" },
            } },
            { "http_request": { "url": "'https://a.example/' + sensitive.pin", "set": { "by_pin": "answer.tier" }, "vouch": true } },
        ] }))
        .unwrap();
        let expected = [
            (0, "set", "chosen"),
            (0, "set", "typed"),
            (3, "http_request/set", "by_phone"),
        ];
        assert_eq!(flow.unverified_attributes(), expected);
        assert_eq!(flow.steps[0].trust_in("trusted.plan", Trust::Unstated), Trust::Unstated);
        assert!(flow.reads_trusted("plan") && !flow.reads_trusted("pla"));
    }
}
