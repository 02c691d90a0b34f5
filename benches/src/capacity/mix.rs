//! The operations that make up the load, and their proportions.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::slo::{self, Limit};

/// The name and the title of each latency. All but `delivery` are named after an operation.
pub(super) const MEASURES: [(&str, &str); 6] = [
    ("chat", "Chat message acknowledgment"),
    ("delivery", "Chat message delivery"),
    ("conversation", "Conversation start and close"),
    ("email", "Inbound email"),
    ("search", "Search"),
    ("reports", "Report"),
];

/// Parses a limit on one of the [`MEASURES`].
pub(super) fn parse_limit(text: &str) -> Result<Limit, String> {
    slo::parse(text, "chat", &MEASURES.map(|(name, _)| name))
}

/// A unit of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Operation {
    Chat,
    Conversation,
    Email,
    Search,
    Reports,
}

impl Operation {
    const ALL: [Self; 5] = [Self::Chat, Self::Conversation, Self::Email, Self::Search, Self::Reports];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Chat => "chat",
            Self::Conversation => "conversation",
            Self::Email => "email",
            Self::Search => "search",
            Self::Reports => "reports",
        }
    }
}

/// Each operation's share of the load. The shares are positive and add up to 1.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Mix(BTreeMap<Operation, f64>);

impl Mix {
    /// Returns the default mix.
    pub(super) fn standard(with_email: bool) -> Self {
        let weights = [90.0, 5.0, if with_email { 3.0 } else { 0.0 }, 1.5, 0.5];
        Self::normalized(Operation::ALL.into_iter().zip(weights).collect())
    }

    /// Parses relative weights such as `chat=9,search=1`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut weights = BTreeMap::new();
        for part in text.split(',') {
            let invalid = || format!("invalid weight `{part}`: expected a value such as chat=90");
            let (name, weight) = part.trim().split_once('=').ok_or_else(invalid)?;
            let Some(operation) = Operation::ALL.into_iter().find(|operation| operation.name() == name) else {
                let known = Operation::ALL.map(Operation::name).join(", ");
                return Err(format!("`{name}` is not one of {known}"));
            };
            let weight = weight
                .parse::<f64>()
                .ok()
                .filter(|weight| weight.is_finite() && *weight >= 0.0);
            if weights.insert(operation, weight.ok_or_else(invalid)?).is_some() {
                return Err(format!("`{name}` is listed twice"));
            }
        }
        let mix = Self::normalized(weights);
        if mix.0.is_empty() {
            return Err("at least one weight must be greater than 0".to_owned());
        }
        Ok(mix)
    }

    fn normalized(mut weights: BTreeMap<Operation, f64>) -> Self {
        weights.retain(|_, weight| *weight > 0.0);
        let total: f64 = weights.values().sum();
        weights.values_mut().for_each(|weight| *weight /= total);
        Self(weights)
    }

    pub(super) fn share(&self, operation: Operation) -> f64 {
        self.0.get(&operation).copied().unwrap_or(0.0)
    }

    /// Returns the operations other than chat, which are sent as separate requests.
    pub(super) fn requests(&self) -> impl Iterator<Item = Operation> {
        self.0.keys().copied().filter(|operation| *operation != Operation::Chat)
    }

    /// Returns whether the mix has the operation that `measure` times.
    pub(super) fn produces(&self, measure: &str) -> bool {
        let name = if measure == "delivery" { "chat" } else { measure };
        self.0.keys().any(|operation| operation.name() == name)
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self
            .0
            .iter()
            .map(|(operation, share)| format!("{:.1}% {}", share * 100.0, operation.name()));
        f.write_str(&parts.collect::<Vec<_>>().join(", "))
    }
}
