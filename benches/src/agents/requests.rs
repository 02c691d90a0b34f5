//! What the web application and the widget send for each thing that a person does.
//!
//! The lists are recorded in a browser, and `node/web/e2e/requests.spec.ts` keeps `requests.json` equal to the
//! application. They are sorted, so they say nothing about order.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use http::Method;
use serde::Deserialize;

use super::plan::Role;
use crate::run::record::Measure;

const CURRENT: &str = include_str!("requests.json");
const RELEASE_1_0: &str = include_str!("requests-1.0.json");

/// Something that a person does, or that happens to their page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    OpenInbox,
    AcceptOffer,
    SwitchChat,
    ReceiveMessage,
    SendMessage,
    Resolve,
    Search,
    RenewSession,
    StartChat,
    OpenWallboard,
    OpenAll,
    InboxChangedConversations,
    InboxChangedSettings,
    EverySecond,
}

impl Phase {
    /// Returns the requests that define the phase. The simulation sends them itself, because others must wait for them.
    fn commands(self) -> &'static [&'static str] {
        match self {
            Self::OpenInbox => &["frame hello", "frame sign_in"],
            Self::OpenWallboard | Self::OpenAll => &["frame hello"],
            Self::StartChat => &["frame hello", "frame start"],
            Self::AcceptOffer => &["frame accept"],
            Self::SendMessage => &["frame message"],
            Self::Resolve => &["PATCH /v1/conversations/{conversation}"],
            _ => &[],
        }
    }
}

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub method: Method,
    /// The method and the path with its placeholders, such as `GET /v1/contacts/{customer}`.
    pub route: String,
    /// The path and the encoded query, with placeholders. `{text}` stands for a search term.
    pub target: String,
    pub measure: Measure,
}

impl Request {
    pub(super) fn new(method: Method, path: &str, query: &[(&str, &str)]) -> Self {
        let parameter = |(name, value): &(&str, &str)| match *name {
            "text" => format!("text={{text}}{}", if value.ends_with('*') { "*" } else { "" }),
            _ if is_placeholder(value) => format!("{name}={value}"),
            _ => format!("{name}={}", encoded(value)),
        };
        let query: Vec<String> = query.iter().map(parameter).collect();
        Self {
            route: format!("{method} {path}"),
            target: match query.is_empty() {
                true => path.to_owned(),
                false => format!("{path}?{}", query.join("&")),
            },
            measure: match path {
                "/v1/conversations" | "/v1/views" => Measure::List,
                "/v1/search" => Measure::Search,
                _ => Measure::Request,
            },
            method,
        }
    }

    /// Returns the JSON to send if the method has a body.
    pub(super) fn body(&self) -> &'static str {
        match self.route.ends_with("/visit") {
            true => r#"{"pages":[{"url":"https://shop.example/","title":"Shop"}],"time_zone":"UTC"}"#,
            false => "{}",
        }
    }
}

/// A subscription to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Watch {
    pub topic: String,
    pub params: BTreeMap<String, String>,
}

impl Watch {
    pub(super) fn measure(&self) -> Measure {
        match self.topic.as_str() {
            "conversations" | "views" => Measure::List,
            _ => Measure::Request,
        }
    }
}

/// A request or frame that accompanies a phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Http(Request),
    Watch(Watch),
    WatchInbox,
    /// Watches the visit of the open conversation. A page has one such watch at most.
    WatchVisit,
    UnwatchVisit,
    Follow,
    Read,
    Typing,
    Viewing,
}

/// The last thing that must be known before an action can be performed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Needs {
    Nothing,
    Conversation,
    Agent,
}

impl Action {
    fn parse(text: &str) -> Result<Self> {
        let (kind, rest) = text.split_once(' ').context("expected a method or `frame`")?;
        let (name, query) = rest.split_once('?').unwrap_or((rest, ""));
        let query: Vec<(&str, &str)> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        for part in name.split('/').chain(query.iter().map(|(_, value)| *value)) {
            let known = ["{conversation}", "{customer}", "{agent}", "{number}", "{tenant}"];
            ensure!(!is_placeholder(part) || known.contains(&part), "unknown placeholder");
        }
        Ok(match (kind, name) {
            ("GET", _) => Self::Http(Request::new(Method::GET, name, &query)),
            // Staff have signed tokens, which cannot be renewed. This request is about as large and as costly.
            ("POST", "/v1/session/token") => Self::Http(Request::new(Method::GET, "/v1/session", &[])),
            ("POST", "/v1/widgets/{tenant}/shop") => Self::Http(Request::new(Method::POST, name, &query)),
            ("PUT", "/v1/conversations/{conversation}/visit") => Self::Http(Request::new(Method::PUT, name, &query)),
            ("frame", "watch visit") => Self::WatchVisit,
            ("frame", "unwatch") => Self::UnwatchVisit,
            ("frame", "watch_inbox") => Self::WatchInbox,
            ("frame", "follow") => Self::Follow,
            ("frame", "read") => Self::Read,
            ("frame", "typing") => Self::Typing,
            ("frame", "viewing") => Self::Viewing,
            ("frame", _) => {
                let topic = name.strip_prefix("watch ").context("unknown frame")?.to_owned();
                ensure!(
                    !query.iter().any(|(_, value)| is_placeholder(value)),
                    "a watch must be constant"
                );
                let params = query
                    .iter()
                    .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
                Self::Watch(Watch {
                    topic,
                    params: params.collect(),
                })
            }
            _ => bail!("the request's body is unknown"),
        })
    }

    pub(super) fn needs(&self) -> Needs {
        let has = |request: &Request, names: &[&str]| names.iter().any(|name| request.target.contains(name));
        match self {
            Self::Http(request) if has(request, &["{agent}"]) => Needs::Agent,
            Self::Http(request) if has(request, &["{conversation}", "{customer}", "{number}"]) => Needs::Conversation,
            Self::Http(_) | Self::Watch(_) | Self::WatchInbox => Needs::Nothing,
            Self::Follow | Self::Read | Self::Typing | Self::Viewing | Self::WatchVisit | Self::UnwatchVisit => {
                Needs::Conversation
            }
        }
    }

    /// Returns whether the action loads a conversation list.
    pub(super) fn is_conversation_list(&self) -> bool {
        match self {
            Self::Http(request) => request.route == "GET /v1/conversations",
            Self::Watch(watch) => watch.topic == "conversations",
            _ => false,
        }
    }
}

fn is_placeholder(text: &str) -> bool {
    let name = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    name.is_some_and(|name| name.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
}

/// Percent-encodes a query parameter's value.
fn encoded(value: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    value.bytes().map(encode).collect()
}

/// The actions of each role and phase, without the phases' own commands.
#[derive(Debug)]
pub(super) struct Requests(BTreeMap<(Role, Phase), Vec<Action>>);

impl Requests {
    /// Returns the requests of the current application, or those of 1.0 for a node without watches.
    ///
    /// # Errors
    ///
    /// Fails if the list has an action that the generator cannot perform, or lacks one that the generator sends.
    pub(super) fn load(has_watches: bool) -> Result<Self> {
        Self::parse(if has_watches { CURRENT } else { RELEASE_1_0 })
    }

    fn parse(json: &str) -> Result<Self> {
        let file: BTreeMap<Role, BTreeMap<Phase, Vec<String>>> = serde_json::from_str(json)?;
        let mut all = BTreeMap::new();
        for (role, phases) in file {
            for (phase, mut texts) in phases {
                for command in phase.commands() {
                    let at = texts.iter().position(|text| text == command);
                    texts.remove(at.with_context(|| format!("{role:?}, {phase:?}: `{command}` is missing"))?);
                }
                let parse = |text: &String| {
                    Action::parse(text).with_context(|| format!("{role:?}, {phase:?}: cannot perform `{text}`"))
                };
                all.insert((role, phase), texts.iter().map(parse).collect::<Result<_>>()?);
            }
        }
        Ok(Self(all))
    }

    pub(super) fn of(&self, role: Role, phase: Phase) -> &[Action] {
        self.0.get(&(role, phase)).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns what a page of 1.0 fetches after `inbox_changed`. `screen` is the phase that opened the page.
    ///
    /// Only an agent's reaction is recorded. A supervisor fetches the same routes, as far as their screen uses them.
    pub(super) fn after_change(&self, role: Role, screen: Phase, change: Phase) -> Vec<&Request> {
        let requests = |role, phase| {
            self.of(role, phase).iter().filter_map(|action| match action {
                Action::Http(request) => Some(request),
                _ => None,
            })
        };
        let changed = requests(Role::Agent, change);
        match role {
            Role::Agent => changed.collect(),
            _ => changed
                .filter_map(|changed| requests(role, screen).find(|own| own.route == changed.route))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Phase::*;
    use super::*;

    #[test]
    fn the_generator_can_perform_every_recorded_action() {
        let agent = [
            OpenInbox,
            AcceptOffer,
            SwitchChat,
            ReceiveMessage,
            SendMessage,
            Resolve,
            Search,
        ];
        let mut always = Vec::from(agent.map(|phase| (Role::Agent, phase)));
        always.extend([ReceiveMessage, SendMessage, StartChat].map(|phase| (Role::Customer, phase)));
        always.extend([OpenWallboard, OpenAll].map(|phase| (Role::Supervisor, phase)));
        let polling = [
            (Role::Agent, InboxChangedConversations),
            (Role::Agent, InboxChangedSettings),
            (Role::Supervisor, EverySecond),
        ];
        for (has_watches, own) in [(true, &[(Role::Agent, RenewSession)][..]), (false, &polling[..])] {
            let mut expected = [&always[..], own].concat();
            let requests = Requests::load(has_watches).unwrap();
            expected.sort();
            assert_eq!(Vec::from_iter(requests.0.keys().copied()), expected);
            let opening = requests.of(Role::Agent, OpenInbox);
            let list = opening.iter().rfind(|action| action.is_conversation_list());
            assert_eq!(matches!(list.unwrap(), Action::Watch(_)), has_watches);
        }
    }

    #[test]
    fn unknown_and_missing_actions_are_errors() {
        for actions in [
            r#""search": ["frame transfer"]"#,
            r#""search": ["frame message"]"#,
            r#""search": ["DELETE /v1/views/mine"]"#,
            r#""search": ["GET /v1/queues/{queue}"]"#,
            r#""send_message": ["frame typing"]"#,
            r#""log_out": []"#,
        ] {
            assert!(
                Requests::parse(&format!(r#"{{"agent": {{{actions}}}}}"#)).is_err(),
                "{actions}"
            );
        }
    }

    #[test]
    fn queries_are_encoded_except_for_placeholders() {
        let Action::Http(request) = Action::parse(r#"GET /v1/a?b={"c":1}&number={number}&text=Ice*"#).unwrap() else {
            panic!("not a request");
        };
        assert_eq!(request.route, "GET /v1/a");
        assert_eq!(request.target, "/v1/a?b=%7B%22c%22%3A1%7D&number={number}&text={text}*");
    }

    #[test]
    fn a_supervisor_of_1_0_fetches_only_what_their_screen_shows() {
        let requests = Requests::load(false).unwrap();
        let fetched = |screen| requests.after_change(Role::Supervisor, screen, InboxChangedConversations);
        assert!(fetched(OpenWallboard).is_empty());
        let all = fetched(OpenAll);
        assert_eq!(all.len(), 2);
        assert!(!all.iter().any(|request| request.target.contains("assignee")));
    }
}
