//! Parses the script commands that configure queues, agents, calendars and tenant-wide routing.

use routing::command::Command;
use routing::ids::{Channel, SkillName};
use routing::limits::PRIORITIES;
use routing::settings::*;

use super::parse::{Arguments, Fallible, Names, millis, pair, parts, requirements, value};

/// Parses `priority@value` pairs such as `0@1/9@4` into `slots`, which is indexed by priority. Each value also applies
/// to the higher priorities, up to the next one listed.
fn fill<T: Copy>(text: &str, slots: &mut [T], read: impl Fn(&str) -> Fallible<T>) -> Fallible<()> {
    for part in parts(Some(text)) {
        let (priority, is) = pair(part, "priority@value")?;
        let from: usize = priority.parse()?;
        slots.get_mut(from..).ok_or("no such priority")?.fill(read(is)?);
    }
    Ok(())
}

/// Parses a step that relaxes a skill requirement after a wait, such as `30s@billing-2`, `1m@billing-prefer` or
/// `2m@all-drop`.
fn relaxation(text: &str) -> Fallible<Relaxation> {
    let (after, what) = pair(text, "after@skill-change")?;
    let (skill, change) = what.rsplit_once('-').ok_or("skill-change is missing")?;
    Ok(Relaxation {
        after_ms: millis(after)?,
        skill: (skill != "all").then(|| SkillName(skill.to_owned())),
        change: match change {
            "prefer" => SkillChange::Prefer,
            "drop" => SkillChange::Drop,
            by => SkillChange::LowerBy(by.parse()?),
        },
    })
}

/// Parses the condition under which a queue's backup agents become eligible, such as `20s`, `wait-30s`, `length-5`,
/// `level-80` or `estimate-30s`.
fn ring_opens(text: &str) -> Fallible<RingOpens> {
    let Some((rule, value)) = text.split_once('-') else {
        return Ok(RingOpens::AfterMs(millis(text)?));
    };
    Ok(RingOpens::While(match rule {
        "wait" => ShareRule::LongestWaitAboveMs(millis(value)?),
        "length" => ShareRule::LengthAbove(value.parse()?),
        "level" => ShareRule::ServiceLevelBelow(value.parse()?),
        "estimate" => ShareRule::EstimatedWaitAboveMs(millis(value)?),
        other => return Err(format!("unknown ring rule `{other}`").into()),
    }))
}

/// Parses a queue membership of the form `queue[:tier[:position[:weight]]]`.
fn membership(names: &mut Names, text: &str) -> Fallible<(routing::ids::QueueId, Membership)> {
    let mut words = text.split(':');
    let queue = names.queue(words.next().unwrap_or_default());
    let mut membership = Membership::default();
    if let Some(tier) = words.next() {
        membership.tier = tier.parse()?;
    }
    if let Some(position) = words.next() {
        membership.position = position.parse()?;
    }
    if let Some(weight) = words.next() {
        membership.weight = weight.parse()?;
    }
    Ok((queue, membership))
}

/// Parses the tenant-wide routing settings, such as
/// `routing cross=weighted batch=16 zone=Asia/Tokyo days=0/24h repeat=7d`.
pub(super) fn routing(args: &mut Arguments<'_>) -> Fallible<Command> {
    let cross_queue = match args.key("cross") {
        None | Some("priority_then_age") => CrossQueue::PriorityThenAge,
        Some("strict_rank") => CrossQueue::StrictRank,
        Some("weighted") => CrossQueue::Weighted,
        Some("longest_wait") => CrossQueue::LongestWait,
        Some("deadline") => CrossQueue::EarliestDeadline,
        Some("ratio") => CrossQueue::FixedQueueRatio,
        Some("cmu") => CrossQueue::GeneralizedCmu,
        Some(other) => return Err(format!("unknown cross-queue strategy `{other}`").into()),
    };
    let settings = RoutingSettings {
        cross_queue,
        batch_max: args.number("batch", 0)?,
        time_zone: args.key("zone").unwrap_or_default().to_owned(),
        day_starts_ms: parts(args.key("days")).map(millis).collect::<Fallible<_>>()?,
        fcr_window_ms: args.duration("repeat", 0)?,
        open_per_channel: args.number("open", 0)?,
        ..RoutingSettings::default()
    };
    Ok(Command::PutRouting { settings })
}

/// Parses opening hours such as `9h-17h/33h-41h`, measured from the start of the script.
fn hours(text: Option<&str>) -> Fallible<Vec<OpenHours>> {
    parts(text)
        .map(|part| {
            let (from, to) = part.split_once('-').ok_or("from-to is missing")?;
            Ok(OpenHours {
                from_ms: millis(from)?,
                to_ms: millis(to)?,
            })
        })
        .collect()
}

/// Parses a business hours calendar, such as `calendar office hours=9h-17h/33h-41h until=48h zone=UTC`.
pub(super) fn calendar(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let name = args.next("calendar")?;
    let given = Calendar {
        settings: CalendarSettings {
            name: name.to_owned(),
            time_zone: args.key("zone").unwrap_or("UTC").to_owned(),
            weekly: Vec::new(),
            exceptions: Vec::new(),
        },
        hours: hours(args.key("hours"))?,
        covered_until_ms: args.duration("until", 0)?,
        ..Calendar::default()
    };
    Ok(Command::PutCalendar {
        calendar: names.calendar(name),
        given,
    })
}

/// Parses a command that appends opening hours to a calendar, such as
/// `extend_calendar office version=3 hours=57h-65h until=72h`.
pub(super) fn extend_calendar(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    Ok(Command::ExtendCalendar {
        calendar: names.calendar(args.next("calendar")?),
        version: args.number("version", 0)?,
        hours: hours(args.key("hours"))?,
        covered_until_ms: args.duration("until", 0)?,
    })
}

/// Parses `share_ring support 1 on why=…`, which makes a group of backup agents eligible for a queue. Without `on`, the
/// command makes them ineligible again.
pub(super) fn share_ring(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    Ok(Command::ShareRing {
        queue: names.queue(args.next("queue")?),
        ring: args.next("ring")?.parse()?,
        shared: args.flag("on"),
        why: args.key("why").unwrap_or("by hand").to_owned(),
    })
}

/// Parses an escalation step, such as `30s@priority-8`, `longer-5@overflow`, `60s@close-sorry` or `60s@ask-billing:3`.
fn escalation(names: &mut Names, text: &str) -> Fallible<Escalation> {
    let (when, action) = pair(text, "when@action")?;
    let when = match when.strip_prefix("longer-") {
        Some(length) => EscalateWhen::LongerThan(length.parse()?),
        None => EscalateWhen::WaitedMs(millis(when)?),
    };
    let action = match action.split_once('-') {
        Some(("priority", priority)) => EscalateAction::RaisePriority(priority.parse()?),
        Some(("close", text)) => EscalateAction::Close { text: text.to_owned() },
        Some(("ask", skill)) => EscalateAction::Reclassify {
            required: requirements(Some(&skill.replace(':', "@")))?,
            preferred: Vec::new(),
        },
        _ => EscalateAction::MoveQueue(names.queue(action)),
    };
    Ok(Escalation { when, action })
}

pub(super) fn queue(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let name = args.next("queue")?;
    let queue = names.queue(name);
    let mut s = QueueSettings::named(args.key("name").unwrap_or(name));
    s.order = Order::StrictPriority;
    if let Some(step) = args.key("ageing") {
        s.order = Order::LinearAging { step_ms: millis(step)? };
    }
    if let Some(rates) = args.key("credit") {
        let mut by_priority = [0; PRIORITIES];
        fill(rates, &mut by_priority, |rate| Ok(rate.parse()?))?;
        s.order = Order::AccumulatingPriority { rates: by_priority };
    }
    if let Some(targets) = args.key("targets") {
        let mut targets_ms = [0; PRIORITIES];
        fill(targets, &mut targets_ms, millis)?;
        s.order = Order::EarliestDeadline { targets_ms };
    }
    if args.flag("nearest_breach") {
        s.order = Order::NearestSlaBreach;
    }
    s.assignment_method = match args.key("choice") {
        None | Some("longest_idle") => AssignmentMethod::LongestIdle,
        Some("least_loaded") => AssignmentMethod::LeastLoaded,
        Some("most_skilled") => AssignmentMethod::MostSkilled,
        Some("least_skilled") => AssignmentMethod::LeastSkilled,
        Some("round_robin") => AssignmentMethod::RoundRobin,
        Some("fixed_order") => AssignmentMethod::FixedOrder,
        Some("weighted_random") => AssignmentMethod::WeightedRandom,
        Some("fewest_today") => AssignmentMethod::FewestHandledToday,
        Some("least_slowdown") => AssignmentMethod::LeastSlowdown,
        Some(other) => return Err(format!("unknown assignment method `{other}`").into()),
    };
    s.offer_timeout_ms = args.duration("offer", s.offer_timeout_ms)?;
    s.auto_accept = args.flag("auto_accept");
    s.reoffer_delay_ms = args.duration("exclude", s.reoffer_delay_ms)?;
    s.auto_away_after_timeouts = args.number("timeouts", s.auto_away_after_timeouts)?;
    s.length_max = args.number("length_max", 0)?;
    s.wait_max_ms = args.duration("wait_max", 0)?;
    if let Some(text) = args.key("offline") {
        s.when_full = WhenFull::Offline { text: text.to_owned() };
    }
    if let Some(no_reply) = args.key("no_reply") {
        let (after, exclude) = pair(no_reply, "after@exclude")?;
        s.no_reply = Some(NoReply {
            after_ms: millis(after)?,
            exclude_ms: millis(exclude)?,
        });
    }
    for step in parts(args.key("escalate")) {
        s.escalations.push(escalation(names, step)?);
    }
    if let Some(length) = args.key("wrap_up") {
        s.wrap_up = WrapUp::Timed {
            length_ms: millis(length)?,
            extension_max_ms: args.duration("extension_max", 0)?,
        };
    }
    if let Some(longest) = args.key("manual_wrap_up") {
        s.wrap_up = WrapUp::Manual {
            longest_ms: millis(longest)?,
        };
    }
    s.abandon_hold_ms = args.duration("abandon_hold", s.abandon_hold_ms)?;
    s.short_abandon_ms = args.duration("short_abandon", s.short_abandon_ms)?;
    s.reopen_window_ms = args.duration("reopen", s.reopen_window_ms)?;
    s.sla_threshold_ms = args.duration("target", s.sla_threshold_ms)?;
    s.parallel_offers = args.number("at_once", 1)?;
    for step in parts(args.key("relax")) {
        s.relaxations.push(relaxation(step)?);
    }
    for opens in parts(args.key("rings")) {
        s.rings.push(Ring {
            opens: ring_opens(opens)?,
        });
    }
    s.return_when_full = match args.key("full") {
        None => s.return_when_full,
        Some("anybody") => ReturnWhenFull::AnyAgent,
        Some("stay") => ReturnWhenFull::StayPaused,
        Some(wait) => ReturnWhenFull::WaitForAssigneeMs(millis(wait)?),
    };
    s.idle_pause_ms = args.duration("idle_pause", 0)?;
    s.greeting = args.key("greeting").unwrap_or_default().to_owned();
    s.silent_abandon_ms = args.duration("silent", 0)?;
    s.calendar = args.key("calendar").map(|name| names.calendar(name));
    s.when_closed = match args.key("closed") {
        None | Some("refuse") => WhenClosed::Reject,
        Some("wait") => WhenClosed::Wait,
        Some(text) => match text.strip_prefix("move@") {
            Some(other) => WhenClosed::MoveQueue(names.queue(other)),
            None => WhenClosed::Offline { text: text.to_owned() },
        },
    };
    s.at_closing = AtClosing {
        then: match args.key("closing") {
            None | Some("serve") => ClosingAction::Serve,
            Some("later") => ClosingAction::Snooze,
            Some(other) => ClosingAction::MoveQueue(names.queue(other)),
        },
        text: args.key("closing_text").unwrap_or_default().to_owned(),
    };
    s.pick_only = args.flag("pick_only");
    s.absent_assignee = match args.key("absent") {
        None => AbsentAssignee::Keep,
        Some("reply") => AbsentAssignee::RequeueOnReply,
        Some(after) => AbsentAssignee::RequeueAfterMs(millis(after)?),
    };
    s.close_when_offline = args.flag("close_when_offline");
    s.handoff_queue = args.key("people").map(|name| names.queue(name));
    s.cross_queue = CrossQueueTerms {
        weight: args.number("weight", 1)?,
        rank: args.number("rank", 0)?,
        ratio: args.number("ratio", 1)?,
        cost: args.number("cost", 1)?,
    };
    Ok(Command::PutQueue { queue, settings: s })
}

/// Parses
/// `agent mia queues=support skills=billing@7 total=4 chat=3 voice=1x4-alone hold=30s can_self_assign supervisor`.
///
/// The keys `chat`, `email` and `voice` take `CONCURRENT[xCOST]`, followed by `-soft` for interruptible or `-alone` for
/// exclusive work. An agent with none of these keys takes three chats.
pub(super) fn agent(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let name = args.next("agent")?;
    let agent = names.agent(name);
    let mut capacity = Capacity {
        total: args.number("total", u32::MAX)?,
        interruptible: args.number("interruptible", 0)?,
        other_channels: args.flag("other_channels"),
        ..Capacity::default()
    };
    for channel in ["chat", "email", "voice"] {
        let Some(text) = args.key(channel) else { continue };
        let (exclusive, text) = (text.ends_with("-alone"), text.trim_end_matches("-alone"));
        let (interruptible, text) = (text.ends_with("-soft"), text.trim_end_matches("-soft"));
        let (concurrent, cost) = text.split_once('x').unwrap_or((text, "1"));
        let limits = ChannelCapacity {
            concurrent_max: concurrent.parse()?,
            cost: cost.parse()?,
            exclusive,
            interruptible,
        };
        capacity.channels.insert(Channel(channel.to_owned()), limits);
    }
    if capacity.channels.is_empty() {
        let chat = ChannelCapacity {
            concurrent_max: 3,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        capacity.channels.insert(Channel("chat".to_owned()), chat);
    }
    let skills = requirements(args.key("skills"))?
        .into_iter()
        .map(|r| (r.skill, r.level))
        .collect();
    let settings = AgentSettings {
        name: args.key("name").unwrap_or(name).to_owned(),
        skills,
        queues: parts(args.key("queues"))
            .map(|text| membership(names, text))
            .collect::<Fallible<_>>()?,
        capacity,
        can_self_assign: args.flag("can_self_assign"),
        role: args.key("role").unwrap_or("agent").to_owned(),
        teams: parts(args.key("teams")).map(str::to_owned).collect(),
        disconnect_grace_ms: args.duration("hold", 30_000)?,
        rate: match args.key("rate") {
            Some(text) => {
                let (max, window) = pair(text, "max@window")?;
                Some(AssignmentRate {
                    max: max.parse()?,
                    window_ms: millis(window)?,
                })
            }
            None => None,
        },
        warm_up_ms: args.duration("warm_up", 0)?,
        attributes: args
            .prefixed("attr.")
            .into_iter()
            .map(|(key, is)| (key.to_owned(), value(is)))
            .collect(),
    };
    Ok(Command::PutAgent { agent, settings })
}
