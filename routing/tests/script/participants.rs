//! Parses the script commands for participants, snoozes, callbacks, ratings and parallel offers.

use routing::command::{Command, Explanation, Role, Schedule, ScheduleUntil};

use super::parse::{Arguments, Fallible, Names, author, body, millis, pair, parts};

fn role(text: &str) -> Fallible<Role> {
    Ok(match text {
        "consult" => Role::Consult,
        "conference" => Role::Conference,
        "monitor" => Role::Monitor,
        "whisper" => Role::Whisper,
        "barge" => Role::Barge,
        other => return Err(format!("unknown role `{other}`").into()),
    })
}

/// Parses a snooze: `at=1h` or `returns=mia@2h`, with an optional `keep_age` flag. Returns `None` if neither key is
/// given.
pub(super) fn schedule(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Option<Schedule>> {
    let keep_age = args.flag("keep_age");
    if let Some(at) = args.key("at") {
        let until = ScheduleUntil::At { at_ms: millis(at)? };
        return Ok(Some(Schedule { until, keep_age }));
    }
    let Some(text) = args.key("returns") else {
        return Ok(None);
    };
    let (agent, latest) = pair(text, "agent@latest")?;
    let until = ScheduleUntil::AgentReturns {
        agent: names.agent(agent),
        latest_ms: millis(latest)?,
    };
    Ok(Some(Schedule { until, keep_age }))
}

/// Parses one of these commands, or returns `None` for any other name:
///
/// - `offer_many c1 mia/noor`
/// - `invite c1 mia epoch=1 noor consult`, `answer c1 noor yes|no`, `join c1 sue monitor`, `leave c1 noor`
/// - `remove c1 mia epoch=1 noor`, `complete c1 mia epoch=1 noor`, `whisper c1 sue "calm down"`
/// - `schedule c1 mia epoch=1 at=1h keep_age`, `unschedule c1 customer`, `callback c1 customer "+81…"`,
///   `rate c1 5 comment=…`
pub(super) fn command(names: &mut Names, name: &str, args: &mut Arguments<'_>) -> Fallible<Option<Command>> {
    let known = [
        "offer_many",
        "invite",
        "answer",
        "join",
        "leave",
        "remove",
        "complete",
        "whisper",
        "schedule",
        "unschedule",
        "callback",
        "rate",
    ];
    if !known.contains(&name) {
        return Ok(None);
    }
    let conversation = names.conversation(args.next("conversation")?);
    Ok(Some(match name {
        "offer_many" => Command::OfferToMany {
            conversation,
            agents: parts(Some(args.next("agents")?))
                .map(|agent| names.agent(agent))
                .collect(),
            explanation: Explanation::default(),
        },
        "invite" => Command::Invite {
            conversation,
            by: names.agent(args.next("owner")?),
            epoch: args.epoch()?,
            agent: names.agent(args.next("agent")?),
            role: role(args.next("role")?)?,
        },
        "answer" => Command::AnswerInvitation {
            conversation,
            agent: names.agent(args.next("agent")?),
            accept: args.next("yes or no")? == "yes",
        },
        "join" => Command::JoinAs {
            conversation,
            agent: names.agent(args.next("agent")?),
            role: role(args.next("role")?)?,
        },
        "leave" => Command::LeaveConversation {
            conversation,
            agent: names.agent(args.next("agent")?),
        },
        "remove" => Command::RemoveParticipant {
            conversation,
            by: names.agent(args.next("owner")?),
            epoch: args.epoch()?,
            agent: names.agent(args.next("agent")?),
        },
        "complete" => Command::CompleteTransfer {
            conversation,
            by: names.agent(args.next("owner")?),
            epoch: args.epoch()?,
            to: names.agent(args.next("agent")?),
        },
        "whisper" => Command::PostWhisper {
            conversation,
            agent: names.agent(args.next("agent")?),
            body: body(args.next("text")?),
        },
        "schedule" => Command::Schedule {
            conversation,
            by: author(names, args)?,
            schedule: schedule(names, args)?.ok_or("at= or returns= is missing")?,
        },
        "unschedule" => Command::CancelSchedule {
            conversation,
            by: author(names, args)?,
        },
        "callback" => Command::RequestCallback {
            conversation,
            by: author(names, args)?,
            contact: args.next("contact")?.to_owned(),
        },
        _ => Command::Rate {
            conversation,
            rating: args.next("rating")?.parse()?,
            comment: args.key("comment").map(str::to_owned),
        },
    }))
}
