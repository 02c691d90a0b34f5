//! Parses the lines of a script into commands.

use std::collections::BTreeMap;
use std::error::Error;

use goldenscript::{Argument, Command as Line};
use routing::command::{Author, Body, Explanation, Override, PresenceChange, Principal, Timer, TransferTarget, Value};
use routing::command::{Command, Reader};
use routing::conversation::files::{Blob, StoredFile};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, Epoch, FileId, QueueId, SkillName};
use routing::platform::keys::RuleNumber;
use routing::settings::resources::{CheckpointSlot, Needed, ResourceChange, ResourceContent, ResourceId};
use routing::settings::*;

use super::{chat, customers, participants, settings, triage};
use participants::schedule;

pub(super) type Fallible<T> = Result<T, Box<dyn Error>>;

/// Maps the names used in a test script to IDs. Each kind of ID is numbered from 1 in order of first appearance.
#[derive(Default)]
pub(super) struct Names {
    pub conversations: Vec<String>,
    pub agents: Vec<String>,
    pub queues: Vec<String>,
    pub calendars: Vec<String>,
}

fn number(names: &mut Vec<String>, name: &str) -> u128 {
    let at = names.iter().position(|known| known == name).unwrap_or_else(|| {
        names.push(name.to_owned());
        names.len() - 1
    });
    at as u128 + 1
}

fn word(names: &[String], id: u128) -> &str {
    id.checked_sub(1)
        .and_then(|at| names.get(at as usize))
        .map_or("?", String::as_str)
}

impl Names {
    pub(super) fn conversation(&mut self, name: &str) -> ConversationId {
        ConversationId(number(&mut self.conversations, name))
    }
    pub(super) fn agent(&mut self, name: &str) -> AgentId {
        AgentId(number(&mut self.agents, name))
    }
    pub(super) fn queue(&mut self, name: &str) -> QueueId {
        QueueId(number(&mut self.queues, name))
    }
    pub(super) fn calendar(&mut self, name: &str) -> CalendarId {
        CalendarId(number(&mut self.calendars, name))
    }
    pub(super) fn k(&self, id: CalendarId) -> &str {
        word(&self.calendars, id.0)
    }
    pub(super) fn c(&self, id: ConversationId) -> &str {
        word(&self.conversations, id.0)
    }
    pub(super) fn a(&self, id: AgentId) -> &str {
        word(&self.agents, id.0)
    }
    pub(super) fn q(&self, id: QueueId) -> &str {
        word(&self.queues, id.0)
    }
}

/// The positional and `key=value` arguments of a line. Reading an argument consumes it, and `end` rejects any
/// leftovers.
pub(super) struct Arguments<'a> {
    positions: std::collections::VecDeque<&'a str>,
    keys: BTreeMap<&'a str, &'a str>,
}

impl<'a> Arguments<'a> {
    pub(super) fn of(line: &'a Line) -> Self {
        let (mut positions, mut keys) = (std::collections::VecDeque::new(), BTreeMap::new());
        for argument in &line.args {
            match argument {
                Argument::Positional(word) => positions.push_back(word.as_str()),
                Argument::KeyValue(key, value) => _ = keys.insert(key.as_str(), value.as_str()),
                other => panic!("an argument of a new kind: {other:?}"),
            }
        }
        Self { positions, keys }
    }

    pub(super) fn next(&mut self, what: &str) -> Fallible<&'a str> {
        self.positions
            .pop_front()
            .ok_or_else(|| format!("{what} is missing").into())
    }

    pub(super) fn more(&mut self) -> Option<&'a str> {
        self.positions.pop_front()
    }

    pub(super) fn key(&mut self, key: &str) -> Option<&'a str> {
        self.keys.remove(key)
    }

    /// Consumes the positional argument `flag` and returns whether it was present.
    pub(super) fn flag(&mut self, flag: &str) -> bool {
        let at = self.positions.iter().position(|word| *word == flag);
        at.map(|at| self.positions.remove(at)).is_some()
    }

    pub(super) fn number<T: std::str::FromStr>(&mut self, key: &str, default: T) -> Fallible<T> {
        self.key(key).map_or(Ok(default), |n| {
            n.parse().map_err(|_| format!("{key}={n} is not a valid number").into())
        })
    }

    pub(super) fn duration(&mut self, key: &str, default: u64) -> Fallible<u64> {
        self.key(key).map_or(Ok(default), millis)
    }

    pub(super) fn epoch(&mut self) -> Fallible<Epoch> {
        Ok(Epoch(self.number("epoch", 1)?))
    }

    /// Consumes and returns the `key=value` arguments whose key starts with `prefix`, with the prefix removed.
    pub(super) fn prefixed(&mut self, prefix: &str) -> Vec<(&'a str, &'a str)> {
        let of = |key: &&'a str| key.starts_with(prefix);
        let found: Vec<_> = self.keys.keys().filter(|key| of(key)).copied().collect();
        found
            .into_iter()
            .map(|key| (&key[prefix.len()..], self.keys.remove(key).unwrap_or("")))
            .collect()
    }

    pub(super) fn end(self) -> Fallible<()> {
        match (self.positions.front(), self.keys.first_key_value()) {
            (None, None) => Ok(()),
            (Some(word), _) => Err(format!("unexpected `{word}`").into()),
            (None, Some((key, _))) => Err(format!("unexpected `{key}=`").into()),
        }
    }
}

/// Parses a duration such as `250`, `2s`, `3m`, `1h` or `2d` into milliseconds. A bare number is in milliseconds.
pub(super) fn millis(text: &str) -> Fallible<u64> {
    let units = [
        ("ms", 1),
        ("s", 1_000),
        ("m", 60_000),
        ("h", 3_600_000),
        ("d", 86_400_000),
    ];
    for (unit, factor) in units {
        if let Some(Ok(n)) = text.strip_suffix(unit).map(str::parse::<u64>) {
            return Ok(n * factor);
        }
    }
    text.parse()
        .map_err(|_| format!("`{text}` is not a valid duration").into())
}

pub(super) fn parts(text: Option<&str>) -> impl Iterator<Item = &str> {
    text.unwrap_or("").split([',', '/']).filter(|part| !part.is_empty())
}

pub(super) fn pair<'a>(text: &'a str, what: &str) -> Fallible<(&'a str, &'a str)> {
    text.split_once(['@', '>'])
        .ok_or_else(|| format!("`{text}` does not have the form {what}").into())
}

/// Parses a list of skills and levels, such as `billing@5/language.ja@3`.
pub(super) fn requirements(text: Option<&str>) -> Fallible<Vec<Requirement>> {
    parts(text)
        .map(|part| {
            let (skill, level) = pair(part, "skill@level")?;
            Ok(Requirement {
                skill: SkillName(skill.to_owned()),
                level: level.parse()?,
            })
        })
        .collect()
}

pub(super) fn principal(names: &mut Names, text: &str) -> Principal {
    match text.split_once('@') {
        Some(("admin", name)) => Principal::Admin(name.to_owned()),
        Some(("customer", name)) => Principal::Customer(CustomerId(name.to_owned())),
        _ => Principal::Agent(names.agent(text)),
    }
}

/// Parses `customer`, `system`, `supervisor@mia`, `supervisor@admin@root`, `participant@noor`, or an agent's name with
/// an optional `epoch=`.
pub(super) fn author(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Author> {
    Ok(match args.next("author")? {
        "customer" => Author::Customer,
        "system" => Author::System,
        text => match (text.strip_prefix("supervisor@"), text.strip_prefix("participant@")) {
            (Some(who), _) => Author::Supervisor(principal(names, who)),
            (None, Some(agent)) => Author::Participant {
                agent: names.agent(agent),
            },
            (None, None) => Author::Agent {
                agent: names.agent(text),
                epoch: args.epoch()?,
            },
        },
    })
}

pub(super) fn body(text: &str) -> Body {
    Body {
        media_type: "text/plain".to_owned(),
        text: text.to_owned(),
    }
}

pub(super) fn attributes(args: &mut Arguments<'_>) -> BTreeMap<String, Value> {
    let given = args.prefixed("attr.").into_iter();
    given.map(|(name, text)| (name.to_owned(), value(text))).collect()
}

pub(super) fn value(text: &str) -> Value {
    match text {
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ => Value::number(text).unwrap_or_else(|| Value::Text(text.to_owned())),
    }
}

fn presence(text: Option<&str>) -> PresenceChange {
    match text {
        None | Some("available") => PresenceChange::Available,
        Some("draining") => PresenceChange::Draining,
        Some(reason) => PresenceChange::Away(reason.strip_prefix("away@").unwrap_or(reason).to_owned()),
    }
}

pub(super) fn classification(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Classification> {
    let preferred_agent = match args.key("prefer") {
        Some(text) => {
            let (agent, wait) = pair(text, "agent@wait")?;
            Some(Preference {
                agent: names.agent(agent),
                wait_ms: millis(wait)?,
            })
        }
        None => None,
    };
    Ok(Classification {
        queues: parts(args.key("queues")).map(|queue| names.queue(queue)).collect(),
        priority: args.number("priority", 5)?,
        required: requirements(args.key("required"))?,
        preferred: requirements(args.key("wished"))?,
        preferred_agent,
        rule: args.key("rule").map(str::to_owned),
        selectors: parts(args.key("where")).map(selector).collect::<Fallible<_>>()?,
    })
}

/// Parses an attribute selector, such as `site:eq:osaka`, `years:lt:5` or `team:in:a|b`. The tests are `eq`, `ne`,
/// `lt`, `le`, `gt`, `ge`, `in` and `not`.
fn selector(text: &str) -> Fallible<Selector> {
    let mut words = text.splitn(3, ':');
    let (Some(attribute), Some(test), Some(is)) = (words.next(), words.next(), words.next()) else {
        return Err(format!("`{text}` does not have the form attribute:test:value").into());
    };
    let values = || is.split('|').map(value).collect();
    let test = match test {
        "eq" => SelectorTest::Equals(value(is)),
        "ne" => SelectorTest::NotEquals(value(is)),
        "lt" => SelectorTest::Below(is.parse()?),
        "le" => SelectorTest::AtMost(is.parse()?),
        "gt" => SelectorTest::Above(is.parse()?),
        "ge" => SelectorTest::AtLeast(is.parse()?),
        "in" => SelectorTest::In(values()),
        "not" => SelectorTest::NotIn(values()),
        other => return Err(format!("unknown selector test `{other}`").into()),
    };
    Ok(Selector {
        attribute: attribute.to_owned(),
        test,
    })
}

fn start(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let name = args.next("conversation")?;
    Ok(Command::StartConversation {
        conversation: names.conversation(name),
        channel: Channel(args.key("channel").unwrap_or("chat").to_owned()),
        customer: CustomerId(
            args.key("customer")
                .map_or_else(|| format!("customer-of-{name}"), str::to_owned),
        ),
        message: args.key("message").map(body),
        attributes: attributes(args),
        tags: Default::default(),
        classification: classification(names, args)?,
        schedule: schedule(names, args)?,
        callback: args.key("callback").map(str::to_owned),
    })
}

fn timer(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Timer> {
    let kind = args.next("timer")?;
    match kind {
        "forget_windows" => return Ok(Timer::ExpireIdempotency),
        "quarter_hour" => return Ok(Timer::QuarterHour),
        _ => {}
    }
    let who = args.next("timer target")?;
    if kind == "lease_end" {
        return Ok(Timer::LeaseEnd {
            agent: names.agent(who),
        });
    }
    if kind == "let_in" {
        return Ok(Timer::AdmitDeferred {
            queue: names.queue(who),
        });
    }
    if kind == "calendar_edge" {
        return Ok(Timer::CalendarEdge {
            calendar: names.calendar(who),
        });
    }
    let conversation = names.conversation(who);
    Ok(match kind {
        "offer_deadline" => Timer::OfferDeadline {
            conversation,
            epoch: args.epoch()?,
        },
        "wrap_up_end" => Timer::WrapUpEnd {
            conversation,
            epoch: args.epoch()?,
        },
        "escalation" => Timer::Escalation {
            conversation,
            step: args.number("step", 0)?,
        },
        "no_reply" => Timer::NoReply {
            conversation,
            epoch: args.epoch()?,
        },
        "abandon_hold" => Timer::AbandonHold { conversation },
        "preference_end" => Timer::PreferenceEnd { conversation },
        "exclusion_end" => Timer::ExclusionEnd { conversation },
        "sla" => Timer::Sla { conversation },
        "archive" => Timer::Archive { conversation },
        "delivery_deadline" => Timer::DeliveryDeadline { conversation },
        "relaxation" => Timer::Relaxation {
            conversation,
            step: args.number("step", 0)?,
        },
        "ring_opens" => Timer::RingOpens {
            conversation,
            ring: args.number("ring", 1)?,
        },
        "idle_pause" => Timer::IdlePause {
            conversation,
            epoch: args.epoch()?,
        },
        "silent_abandon" => Timer::SilentAbandon {
            conversation,
            epoch: args.epoch()?,
        },
        "scheduled" => Timer::Scheduled { conversation },
        "invitation_end" => Timer::InvitationEnd {
            conversation,
            agent: names.agent(args.next("agent")?),
        },
        other => return Err(format!("unknown timer `{other}`").into()),
    })
}

fn rules(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let mut rules = Vec::new();
    for (name, expression) in args.prefixed("rule.") {
        let (when, queue) = pair(expression, "when@queue")?;
        let given = Classification {
            queues: vec![names.queue(queue)],
            priority: 5,
            ..Classification::default()
        };
        rules.push(Rule {
            name: name.to_owned(),
            conditions: Default::default(),
            when: when.to_owned(),
            parts: vec![(1, given)],
        });
    }
    let fallback = args.key("fallback").map(|queue| names.queue(queue));
    let fallback = fallback.map(|queue| Classification {
        queues: vec![queue],
        ..Classification::default()
    });
    Ok(Command::PutRules { rules, fallback })
}

/// Parses a script command that changes configuration resources, such as
/// `resources put=tag@vip,macro@hello remove=macro@bye needs=tag@vip,queue@support expected=3 by=mia`.
fn resources(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let resource = |text| {
        let (kind, name) = pair(text, "kind@name")?;
        Fallible::Ok(ResourceId {
            kind: kind.to_owned(),
            name: name.to_owned(),
        })
    };
    let needed = |text| {
        Fallible::Ok(match pair(text, "kind@name")? {
            ("queue", queue) => Needed::Queue(names.queue(queue)),
            _ => Needed::Resource(resource(text)?),
        })
    };
    let needs = parts(args.key("needs")).map(needed).collect::<Fallible<Vec<_>>>()?;
    let by = principal(names, args.key("by").unwrap_or("admin@root"));
    let expected = args.key("expected").map(str::parse).transpose()?;
    let content = ResourceContent {
        body: "{}".into(),
        needs,
    };
    let put = parts(args.key("put")).map(|text| (text, Some(content.clone())));
    let removed = parts(args.key("remove")).map(|text| (text, None));
    let change = |(text, content)| {
        Fallible::Ok(ResourceChange {
            resource: resource(text)?,
            expected,
            content,
        })
    };
    Ok(Command::ChangeResources {
        changes: put.chain(removed).map(change).collect::<Fallible<_>>()?,
        by,
        note: String::new(),
    })
}

/// Parses one step of a file upload: `upload 1 begin c1 bytes=70000 [by=mia]`, `upload 1 part at=0 bytes=65536`,
/// `upload 1 finish`, `upload 1 remove` to cancel it, or `upload 1 delete c1 bytes=70000` for a finished file.
fn upload(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let file = FileId(args.next("file")?.parse()?);
    let did = args.next("begin, part, finish, remove or delete")?;
    let conversation = matches!(did, "begin" | "delete")
        .then(|| args.next("conversation"))
        .transpose()?;
    let by = principal(names, args.key("by").unwrap_or("admin@root"));
    let mut number = |key| Fallible::Ok(args.key(key).map_or(Ok(0), str::parse)?);
    let (bytes, offset) = (number("bytes")?, number("at")?);
    Ok(match (did, conversation) {
        ("begin", Some(conversation)) => Command::BeginFile {
            file,
            conversation: names.conversation(conversation),
            by,
            name: "a.png".to_owned(),
            bytes,
            role: routing::conversation::files::FileRole::Message,
        },
        ("part", _) => Command::AppendFile {
            file,
            offset,
            content: Blob(vec![7; usize::try_from(bytes)?].into()),
        },
        ("finish", _) => Command::FinishFile {
            file,
            media_type: "image/png".to_owned(),
            sha256: [0; 32],
            elsewhere: false,
        },
        ("delete", Some(conversation)) => Command::DeleteFile {
            file: StoredFile {
                conversation: names.conversation(conversation),
                file,
                bytes,
                by_visitor: false,
            },
            by,
        },
        _ => Command::RemoveFile { file },
    })
}

/// Parses the script command `name`. Returns `None` if the name is not a state machine command.
pub(super) fn command(names: &mut Names, name: &str, args: &mut Arguments<'_>) -> Fallible<Option<Command>> {
    if let Some(of_conversation) = conversation_command(names, name, args)? {
        return Ok(Some(of_conversation));
    }
    if let Some(of_participants) = participants::command(names, name, args)? {
        return Ok(Some(of_participants));
    }
    Ok(Some(match name {
        "tenant" => Command::PutTenant {
            name: args.next("name")?.to_owned(),
        },
        "queue" => settings::queue(names, args)?,
        "remove_queue" => Command::RemoveQueue {
            queue: names.queue(args.next("queue")?),
        },
        "skill" => Command::PutSkill {
            skill: SkillName(args.next("skill")?.to_owned()),
            description: String::new(),
        },
        "remove_skill" => Command::RemoveSkill {
            skill: SkillName(args.next("skill")?.to_owned()),
        },
        "agent" => settings::agent(names, args)?,
        "routing" => settings::routing(args)?,
        "calendar" => settings::calendar(names, args)?,
        "remove_calendar" => Command::RemoveCalendar {
            calendar: names.calendar(args.next("calendar")?),
        },
        "extend_calendar" => settings::extend_calendar(names, args)?,
        "extend_days" => Command::ExtendDays {
            starts_ms: parts(Some(args.next("days")?)).map(millis).collect::<Fallible<_>>()?,
        },
        "share_ring" => settings::share_ring(names, args)?,
        "remove_agent" => Command::RemoveAgent {
            agent: names.agent(args.next("agent")?),
        },
        "rules" => rules(names, args)?,
        "resources" => resources(names, args)?,
        "checkpoint" => {
            let (kind, name) = pair(args.next("resource")?, "kind@name")?;
            Command::Checkpoint {
                slot: CheckpointSlot::Progress,
                resource: ResourceId {
                    kind: kind.to_owned(),
                    name: name.to_owned(),
                },
                expected: args.next("revision")?.parse()?,
                content: args.next("content")?.into(),
            }
        }
        "customer" => customers::customer(names, args)?,
        "identify" => Command::Identify {
            visitor: CustomerId(args.next("visitor")?.to_owned()),
            customer: CustomerId(args.next("customer")?.to_owned()),
        },
        "update" => triage::update(names, args)?,
        "merge" => triage::merge(names, args)?,
        "upload" => upload(names, args)?,
        "keys" => Command::InitializeKeys { seed: [7; 16] },
        "forget" => Command::Erase {
            conversations: parts(args.key("said")).map(|c| names.conversation(c)).collect(),
            customers: parts(args.key("known")).map(|c| CustomerId(c.to_owned())).collect(),
            by: principal(names, args.key("by").unwrap_or("admin@root")),
        },
        "look" => Command::RecordView {
            conversation: names.conversation(args.next("conversation")?),
            by: principal(names, args.next("principal")?),
        },
        "mention" => Command::Mention {
            conversation: names.conversation(args.next("conversation")?),
            agent: names.agent(args.next("agent")?),
            recipients: parts(args.key("whom")).map(|agent| names.agent(agent)).collect(),
            body: body(args.next("text")?),
        },
        "receive" => customers::receive(names, args)?,
        "chat_event" => chat::event(names, args)?,
        "download" => chat::download(names, args)?,
        "turn" => customers::turn(names, args)?,
        "delivery" => customers::delivery_status(names, args)?,
        "accounts" => customers::accounts(args),
        "write_first" => customers::write_first(names, args)?,
        "start_outbound" => customers::start_outbound(names, args)?,
        "external" => customers::external_participant(names, args)?,
        "reroute" => Command::Reroute {
            conversation: names.conversation(args.next("conversation")?),
            classification: Some(classification(names, args)?).filter(|given| !given.queues.is_empty()),
        },
        "want_person" => Command::RequestHuman {
            conversation: names.conversation(args.next("conversation")?),
        },
        "see_mentions" => Command::MarkMentionsSeen {
            agent: names.agent(args.next("agent")?),
            until: args.next("until")?.parse()?,
        },
        "forget_before" => Command::PurgeBefore {
            rule: RuleNumber::default(),
            before_ms: args.next("time in ms")?.parse()?,
        },
        "sign_in" => {
            let agent = names.agent(args.next("agent")?);
            Command::SignIn {
                agent,
                presence: presence(args.more()),
            }
        }
        "sign_out" => Command::SignOut {
            agent: names.agent(args.next("agent")?),
        },
        "presence" => {
            let agent = names.agent(args.next("agent")?);
            Command::SetPresence {
                agent,
                presence: presence(Some(args.next("presence")?)),
            }
        }
        "lost" => Command::ConnectionsLost {
            agent: names.agent(args.next("agent")?),
        },
        "back" => Command::ConnectionsBack {
            agent: names.agent(args.next("agent")?),
        },
        "fire" => Command::Fire {
            timer: timer(names, args)?,
        },
        _ => return Ok(None),
    }))
}

fn conversation_command(names: &mut Names, name: &str, args: &mut Arguments<'_>) -> Fallible<Option<Command>> {
    if name == "start" {
        return start(names, args).map(Some);
    }
    let known = [
        "say",
        "note",
        "read",
        "set",
        "pause",
        "resume",
        "close",
        "reopen",
        "left",
        "returned",
        "override",
        "transfer",
        "pull",
        "assign",
        "accept",
        "decline",
        "finish",
        "extend",
        "offer",
        "send_email",
        "record_email",
    ];
    if !known.contains(&name) {
        return Ok(None);
    }
    let conversation = names.conversation(args.next("conversation")?);
    Ok(Some(match name {
        "send_email" => super::send_email::send(names, conversation, args)?,
        "record_email" => super::send_email::record(conversation, args)?,
        "say" => {
            let author = author(names, args)?;
            Command::PostMessage {
                conversation,
                author,
                body: body(args.next("text")?),
            }
        }
        "read" => {
            let who = args.next("reader")?;
            let reader = if who == "customer" {
                Reader::Customer
            } else {
                Reader::Agent(names.agent(who))
            };
            Command::MarkRead {
                conversation,
                reader,
                seq: args.next("seq")?.parse()?,
            }
        }
        "set" => {
            let given = args.prefixed("");
            let changes = given
                .into_iter()
                .map(|(k, v)| (k.to_owned(), (!v.is_empty()).then(|| value(v))));
            Command::SetAttributes {
                conversation,
                attributes: changes.collect(),
            }
        }
        "resume" => Command::Resume {
            conversation,
            by: author(names, args)?,
        },
        "close" => {
            let by = author(names, args)?;
            Command::Close {
                conversation,
                by,
                disposition: args.key("disposition").map(str::to_owned),
                resolved: None,
            }
        }
        "reopen" => Command::Reopen {
            conversation,
            by: author(names, args)?,
        },
        "left" => Command::CustomerLeft { conversation },
        "returned" => Command::CustomerReturned { conversation },
        "override" => {
            let by = principal(names, args.key("by").unwrap_or("admin@root"));
            Command::OverrideConversation {
                conversation,
                by,
                change: change(names, args)?,
            }
        }
        _ => agents_command(names, name, conversation, args)?,
    }))
}

fn change(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Override> {
    if let Some(required) = args.key("required") {
        return Ok(Override::Skills {
            required: requirements(Some(required))?,
            preferred: requirements(args.key("wished"))?,
        });
    }
    Ok(match (args.flag("expedite"), args.key("priority"), args.key("move")) {
        (true, None, None) => Override::Expedite,
        (false, Some(priority), None) => Override::Priority(priority.parse()?),
        (false, None, Some(queue)) => Override::Move(names.queue(queue)),
        _ => return Err("expected one of expedite, priority=, move=, required=".into()),
    })
}

/// Parses a command whose first two arguments are a conversation and an agent.
fn agents_command(
    names: &mut Names,
    name: &str,
    conversation: ConversationId,
    args: &mut Arguments<'_>,
) -> Fallible<Command> {
    let agent = names.agent(args.next("agent")?);
    Ok(match name {
        "note" => Command::PostNote {
            conversation,
            by: Principal::Agent(agent),
            body: body(args.next("text")?),
        },
        "pause" => Command::Pause {
            conversation,
            agent,
            epoch: args.epoch()?,
        },
        "transfer" => {
            let target = match (args.key("agent"), args.key("queue")) {
                (Some(to), None) => TransferTarget::Agent {
                    agent: names.agent(to),
                    wait_ms: args.duration("wait", 20_000)?,
                },
                (None, Some(to)) => TransferTarget::Queue(names.queue(to)),
                _ => return Err("expected one of agent=, queue=".into()),
            };
            Command::Transfer {
                conversation,
                by: agent,
                epoch: args.epoch()?,
                target,
                supervising: args.flag("supervising"),
            }
        }
        "pull" => Command::Pull {
            conversation,
            agent,
            supervising: args.flag("supervising"),
        },
        "assign" => {
            let by = principal(names, args.key("by").unwrap_or("admin@root"));
            Command::AssignManually {
                conversation,
                agent,
                by,
            }
        }
        "accept" => Command::AcceptOffer {
            conversation,
            agent,
            epoch: args.epoch()?,
        },
        "decline" => {
            let reason = args.key("reason").unwrap_or("busy").to_owned();
            Command::DeclineOffer {
                conversation,
                agent,
                epoch: args.epoch()?,
                reason,
            }
        }
        "finish" => {
            let disposition = args.key("disposition").map(str::to_owned);
            Command::FinishWrapUp {
                conversation,
                agent,
                epoch: args.epoch()?,
                disposition,
            }
        }
        "extend" => Command::ExtendWrapUp {
            conversation,
            agent,
            epoch: args.epoch()?,
            by_ms: args.duration("by", 0)?,
        },
        _ => Command::Offer {
            conversation,
            agent,
            explanation: Explanation::default(),
        },
    })
}
