use super::*;
use crate::tenant_file::TenantFile;

/// The current time in these tests: 2026-11-21, in Unix milliseconds.
const NOW_MS: Millis = 1_795_219_200_000;

/// Lints a tenant file and returns the severity, code and subject of each finding, errors first.
fn lint_summary(text: &str) -> Vec<String> {
    let text = format!("[tenant]\nname = \"t\"\n{text}");
    let file = TenantFile::parse("t", &text, []).unwrap_or_else(|errors| panic!("{errors}"));
    let plan = file.standalone_plan();
    let findings = lint(&plan.policy, &plan.agents.into_iter().collect(), NOW_MS);
    findings
        .iter()
        .map(|one| format!("{:?} {}: {}", one.severity, one.code, one.of))
        .collect()
}

const QUEUE: &str = "[[queue]]\nname = \"q\"\n";
const FALLBACK: &str = "[fallback]\nqueues = [\"q\"]\n";

fn agent(name: &str, more: &str) -> String {
    format!("[[agent]]\nname = \"{name}\"\nchannels = {{ web_chat = {{ concurrent_max = 3 }} }}\n{more}\n")
}

#[test]
fn valid_policy_has_no_findings() {
    assert_eq!(
        lint_summary(&format!("{QUEUE}{FALLBACK}{}", agent("a", "queues = [\"q\"]"))),
        [""; 0]
    );
    assert_eq!(
        lint_summary(&format!("{QUEUE}{FALLBACK}")),
        [""; 0],
        "agent checks are skipped for a policy file"
    );
    assert_eq!(lint_summary(QUEUE), [""; 0], "a single queue needs no fallback");
}

#[test]
fn unsatisfiable_rule_is_reported() {
    let skills = "[[skill]]\nname = \"billing\"\n";
    let rule = "[[rule]]\nname = \"r\"\nwhen = \"attributes.x == 1\"\nqueues = [\"q\"]\nrequired = { billing = 5 }\n";
    let able = agent("a", "queues = [\"q\"]\nskills = { billing = 3 }");
    let base = |queue: &str| format!("{skills}{QUEUE}{queue}{rule}{FALLBACK}{able}");
    assert_eq!(lint_summary(&base("")), ["Error rule_unsatisfiable: rule `r`"]);
    let relaxed = "relaxations = [{ after = \"1m\", skill = \"billing\", lower_by = 2 }]\n";
    assert_eq!(
        lint_summary(&base(relaxed)),
        [""; 0],
        "relaxation lowers the level to the agent's"
    );
    let dropped = "relaxations = [{ after = \"1m\", drop = true }]\n";
    assert_eq!(lint_summary(&base(dropped)), [""; 0]);
    let closed = "escalations = [{ waited = \"5m\", close = \"Sorry.\" }]\n";
    assert_eq!(lint_summary(&base(closed)), ["Warning rule_needs_escalation: rule `r`"]);
    let asked = "escalations = [{ waited = \"5m\", ask = { required = { billing = 3 } } }]\n";
    assert_eq!(lint_summary(&base(asked)), ["Warning rule_needs_escalation: rule `r`"]);
    let tier = able.replace("[\"q\"]", "{ q = { tier = 1 } }");
    let in_ring = format!("{skills}{QUEUE}rings = [{{ after = \"1m\" }}]\n{rule}{FALLBACK}{tier}")
        .replace("billing = 5", "billing = 3");
    assert_eq!(lint_summary(&in_ring), ["Warning queue_without_first_tier: queue `q`"]);
}

#[test]
fn shadowed_rules_are_reported() {
    let rule = |name: &str, when: &str| format!("[[rule]]\nname = \"{name}\"\nwhen = \"{when}\"\nqueues = [\"q\"]\n");
    let text = [
        QUEUE,
        &rule("first", "attributes.x == 1"),
        &rule("again", "attributes.x == 1"),
        &rule("never", "1 == 2"),
        &rule("all", "1 + 1 == 2"),
        &rule("late", "attributes.y == 1"),
    ];
    assert_eq!(
        lint_summary(&text.concat()),
        [
            "Warning rule_shadowed: rule `again`",
            "Warning rule_never: rule `never`",
            "Warning rule_shadowed: rule `late`",
        ]
    );
    assert_eq!(
        lint_summary(&format!("{QUEUE}{}", rule("r", "attributes.x == 1"))),
        ["Warning fallback_missing: fallback"]
    );
}

#[test]
fn queue_loops_are_reported() {
    let queue = |name: &str, to: &str| {
        format!("[[queue]]\nname = \"{name}\"\nescalations = [{{ waited = \"1m\", move_to = \"{to}\" }}]\n")
    };
    let text = format!("{}{}{}{FALLBACK}", queue("q", "b"), queue("b", "c"), queue("c", "b"));
    assert_eq!(lint_summary(&text), ["Error escalation_loop: queue `b`"]);
    let calendar = "[[calendar]]\nname = \"k\"\ntime_zone = \"UTC\"\nweekly = { mon = \"09:00-10:00\" }\n\
                    [[calendar]]\nname = \"l\"\ntime_zone = \"UTC\"\nweekly = { tue = \"09:00-10:00\" }\n";
    let closed = |name: &str, to: &str, calendar: &str| {
        format!(
            "[[queue]]\nname = \"{name}\"\ncalendar = \"{calendar}\"\nwhen_closed = \"move\"\nclosed_move_to = \"{to}\"\n"
        )
    };
    let text = format!("{calendar}{}{}{FALLBACK}", closed("q", "b", "k"), closed("b", "q", "l"));
    assert_eq!(lint_summary(&text), ["Error closed_loop: queue `q`"]);
    let text = format!(
        "{calendar}{}{}calendar = \"l\"\n{FALLBACK}",
        closed("q", "b", "k"),
        queue("b", "q")
    );
    assert_eq!(lint_summary(&text), ["Warning mixed_loop: queue `q`"]);
}

#[test]
fn business_hours_problems_are_reported() {
    let calendar =
        |name: &str, more: &str| format!("[[calendar]]\nname = \"{name}\"\ntime_zone = \"Asia/Tokyo\"\n{more}\n");
    let with = "[[queue]]\nname = \"b\"\ncalendar = \"k\"\nescalations = [{ longer_than = 3, move_to = \"q\" }]\n";
    let open = "weekly = { mon-fri = \"09:00-18:00\" }\n";
    let fallback = "[fallback]\nqueues = [\"b\"]\n";
    let text = |calendars: &str| format!("{calendars}{QUEUE}{with}{fallback}");
    assert_eq!(
        lint_summary(&text(&calendar("k", open))),
        ["Warning queue_without_hours: queue `q`"]
    );
    assert_eq!(
        lint_summary(&text(
            &[
                calendar("k", "exceptions = [{ date = \"2020-01-01\", hours = \"09:00-10:00\" }]"),
                calendar("l", open)
            ]
            .concat()
        )),
        [
            "Error calendar_never_open: calendar `k`",
            "Warning calendar_holidays_end: calendar `k`",
            "Warning calendar_unused: calendar `l`",
            "Warning queue_without_hours: queue `q`",
        ]
    );
    let yearly = format!("{open}exceptions = [{{ date = \"2020-01-02\" }}, {{ date = \"12-25\" }}]");
    assert_eq!(
        lint_summary(&text(&calendar("k", &yearly))),
        ["Warning queue_without_hours: queue `q`"]
    );
    let closed = format!("{QUEUE}when_closed = \"wait\"\n{FALLBACK}");
    assert_eq!(lint_summary(&closed), ["Warning closed_without_calendar: queue `q`"]);
    let same = "[[queue]]\nname = \"q\"\ncalendar = \"k\"\nwhen_closed = \"move\"\nclosed_move_to = \"b\"\n[[queue]]\nname = \"b\"\ncalendar = \"k\"\n";
    assert_eq!(
        lint_summary(&format!("{}{same}{FALLBACK}", calendar("k", open))),
        ["Warning closed_moves_to_closed: queue `q`"]
    );
}

#[test]
fn one_minute_gaps_are_reported() {
    let lost = |weekly: &str, exception: &str| {
        let calendar = format!(
            "[[calendar]]\nname = \"k\"\ntime_zone = \"UTC\"\nweekly = {{ {weekly} }}\n\
             exceptions = [{{ date = \"12-24\", hours = {exception} }}]\n"
        );
        let text = format!("[tenant]\nname = \"t\"\n{calendar}{QUEUE}calendar = \"k\"\n{FALLBACK}");
        let file = TenantFile::parse("t", &text, []).unwrap_or_else(|errors| panic!("{errors}"));
        let found = lint(&file.standalone_plan().policy, &Agents::new(), NOW_MS);
        assert!(found.iter().all(|one| one.code == "calendar_minute_lost"), "{found:?}");
        found.into_iter().map(|one| one.message).collect::<Vec<_>>()
    };
    assert_eq!(
        lost("mon-sun = \"00:00-23:59\"", "[\"00:01-10:00\"]"),
        [
            "12-24: closed for one minute at 00:00; use \"00:00-10:00\" instead of \"00:01-10:00\"",
            "mon, tue, wed, thu, fri, sat, sun: closed for one minute at 23:59; use \"00:00-24:00\" instead of \"00:00-23:59\"",
        ]
    );
    assert_eq!(
        lost("fri = [\"12:00-17:00\", \"09:00-11:59\"]", "\"18:00-23:59\""),
        [
            "12-24: closed for one minute at 23:59; use \"18:00-24:00\" instead of \"18:00-23:59\"",
            "fri: closed for one minute at 11:59; use \"09:00-12:00\" instead of \"09:00-11:59\"",
        ]
    );
    let sound = "mon = [\"09:00-12:00\", \"12:00-17:00\"], tue = [\"00:00-09:00\", \"09:02-24:00\"]";
    assert_eq!(
        lost(sound, "[]"),
        [""; 0],
        "adjacent ranges and two-minute gaps are allowed"
    );
}

#[test]
fn starvation_is_reported() {
    let rule = "[[rule]]\nname = \"r\"\nwhen = \"attributes.x == 1\"\nqueues = [\"q\"]\npriority = 9\n";
    let of = |queue: &str| lint_summary(&format!("{QUEUE}{queue}\n{rule}{FALLBACK}"));
    let starves = ["Warning priority_may_starve: queue `q`"];
    let strict = "order = \"strict_priority\"\n";
    assert_eq!(of(strict), starves);
    assert_eq!(of("order = \"linear_aging\"\naging_step = \"30s\""), [""; 0]);
    let raised = |to: u8| format!("{strict}escalations = [{{ waited = \"2m\", raise_priority = {to} }}]");
    assert_eq!(of(&raised(8)), starves, "9 still goes first");
    assert_eq!(of(&raised(9)), [""; 0]);
    assert_eq!(
        lint_summary(&format!("{QUEUE}{strict}{FALLBACK}")),
        [""; 0],
        "all conversations have the same priority"
    );
    let long = "escalations = [{ longer_than = 9, raise_priority = 7 }]\n";
    assert_eq!(lint_summary(&format!("{QUEUE}{strict}{long}{FALLBACK}")), starves);
    // The higher priority can also arrive by a move from another queue.
    let other = "[[queue]]\nname = \"b\"\nescalations = [{ waited = \"1m\", move_to = \"q\" }]\n";
    let moved = format!("{QUEUE}{strict}{other}{}{FALLBACK}", rule.replace("\"q\"", "\"b\""));
    assert_eq!(lint_summary(&moved), starves);

    let ranked =
        format!("[routing]\ncross_queue = \"strict_rank\"\n{QUEUE}rank = 2\n[[queue]]\nname = \"b\"\nrank = 1\n");
    let fallback = "[fallback]\nqueues = [\"q\", \"b\"]\n";
    let both = agent("a", "queues = [\"q\", \"b\"]");
    assert_eq!(
        lint_summary(&format!("{ranked}{fallback}{both}")),
        ["Warning rank_may_starve: queue `q`"]
    );
    let own = agent("c", "queues = [\"q\"]");
    assert_eq!(lint_summary(&format!("{ranked}{fallback}{both}{own}")), [""; 0]);

    // The default cross-queue policy serves the higher priority first.
    let two = format!(
        "{QUEUE}[[queue]]\nname = \"b\"\n{}{FALLBACK}{both}",
        rule.replace("\"q\"", "\"b\"")
    );
    assert_eq!(lint_summary(&two), starves);
    assert_eq!(lint_summary(&format!("{two}{own}")), [""; 0]);
    assert_eq!(
        lint_summary(&format!("[routing]\ncross_queue = \"longest_wait\"\n{two}")),
        [""; 0]
    );
}

#[test]
fn conflicting_timeouts_and_steps_are_reported() {
    let queue = "[[queue]]\nname = \"q\"\noffer_timeout = \"40s\"\nshort_abandon = \"1m\"\nsilent_abandon = \"10m\"\nidle_pause = \"5m\"\n\
                 wait_max = \"20s\"\nparallel_offers = 3\nrings = [{ after = \"3m\" }, { after = \"20s\" }]\n\
                 order = \"accumulating_priority\"\ncredit = { 1 = 3 }\n\
                 relaxations = [{ after = \"2m\", drop = true }]\nweight = 2\n\
                 escalations = [{ waited = \"2m\", close = \"Sorry.\" }, { waited = \"3m\", raise_priority = 9 }]\n";
    let rule = "[[rule]]\nname = \"r\"\nwhen = \"attributes.x == 1\"\nparts = [\n{ weight = 0, queues = [\"q\"] },\n\
                { weight = 1, queues = [\"q\"], preferred_agent = { agent = \"a\", wait = \"5m\" } },\n]\n";
    let people = [
        agent("a", "queues = { q = { tier = 1 } }"),
        agent("b", "queues = { q = { tier = 3 } }"),
        agent("c", ""),
    ];
    assert_eq!(
        lint_summary(&format!("{queue}{rule}{FALLBACK}{}", people.concat())),
        [
            "Warning queue_without_first_tier: queue `q`",
            "Warning priority_without_credit: queue `q`",
            "Warning step_never_reached: queue `q`",
            "Warning offer_timeout_beyond_target: queue `q`",
            "Warning offers_beyond_agents: queue `q`",
            "Warning step_never_reached: queue `q`",
            "Warning return_wait_beyond_wait_max: queue `q`",
            "Warning step_never_reached: queue `q`",
            "Warning ring_without_members: queue `q`",
            "Warning short_abandon_beyond_target: queue `q`",
            "Warning silent_abandon_after_idle_pause: queue `q`",
            "Warning terms_not_asked_for: queue `q`",
            "Warning tier_without_ring: agent `b`",
            "Warning agent_without_queues: agent `c`",
            "Warning split_part_never: rule `r`, part 1",
            "Warning preference_beyond_target: rule `r`, part 2",
        ]
    );
}

#[test]
fn agent_problems_and_unknown_references_are_reported() {
    let skills = "[[skill]]\nname = \"cooking\"\n[[skill]]\nname = \"art\"\n";
    let rule = "[[rule]]\nname = \"r\"\nwhen = \"attributes.x == 1\"\nqueues = [\"q\"]\npreferred = { art = 3 }\n";
    let full = "[[agent]]\nname = \"a\"\ncapacity = 2\nqueues = [\"q\"]\nchannels = { voice = { concurrent_max = 1, cost = 3 } }\n";
    assert_eq!(
        lint_summary(&format!(
            "[routing]\ncross_queue = \"fixed_queue_ratio\"\n{skills}{QUEUE}ratio = 0\n[[queue]]\nname = \"alone\"\nratio = 0\n{rule}{FALLBACK}{full}"
        )),
        [
            "Error weights_all_zero: routing",
            "Error channel_never_fits: agent `a`",
            "Warning skill_unasked: skill `cooking`",
            "Warning queue_unreached: queue `alone`",
            "Warning queue_without_agents: queue `alone`",
            "Warning preferred_skill_unknown_to_all: rule `r`",
        ]
    );
    // Dangling references can only come from the API, because the file parser rejects them.
    let mut policy = Policy::default();
    let mut queue = QueueSettings::named("q");
    queue.calendar = Some(CalendarId(9));
    queue.when_closed = routing::settings::WhenClosed::MoveQueue(QueueId(8));
    policy.queues.insert(QueueId(1), queue);
    policy.fallback = Some(routing::settings::Classification {
        queues: vec![QueueId(7)],
        required: vec![Requirement {
            skill: SkillName("x".to_owned()),
            level: 3,
        }],
        ..Default::default()
    });
    let findings = lint(&policy, &Agents::new(), NOW_MS);
    let codes: Vec<(&str, String)> = findings.iter().map(|one| (one.code, one.spot.pointer())).collect();
    let queue = format!("/queues/{}", QueueId(1));
    assert_eq!(
        codes,
        [
            ("unknown_calendar", format!("{queue}/calendar")),
            ("unknown_queue", format!("{queue}/when_closed")),
            ("unknown_queue", "/fallback/queues".to_owned()),
            ("unknown_skill", "/fallback/required".to_owned()),
            ("queue_unreached", queue),
        ]
    );
    assert!(refused(&findings));
}

#[test]
fn findings_include_line_numbers() {
    let text = format!("[tenant]\nname = \"t\"\n{QUEUE}offer_timeout = \"40s\"\n{FALLBACK}");
    let file = TenantFile::parse("t", &text, []).unwrap();
    let plan = file.standalone_plan();
    let findings = lint(&plan.policy, &plan.agents.into_iter().collect(), NOW_MS);
    let shown: Vec<String> = findings
        .iter()
        .map(|one| one.to_body_with_line(&file.places).to_string())
        .collect();
    assert_eq!(
        shown,
        [
            "line 5: warning[offer_timeout_beyond_target]: queue `q`: the offer timeout (40s) exceeds the SLA threshold (30s)"
        ]
    );
}

#[test]
fn example_policy_has_no_findings() {
    let text = include_str!("../../../../../ops/policy-contact-centre.toml");
    let file = TenantFile::parse("policy-contact-centre.toml", text, []).unwrap_or_else(|errors| panic!("{errors}"));
    let plan = file.standalone_plan();
    let findings = lint(&plan.policy, &plan.agents.into_iter().collect(), NOW_MS);
    let shown: Vec<String> = findings
        .iter()
        .map(|one| one.to_body_with_line(&file.places).to_string())
        .collect();
    assert_eq!(shown, [""; 0]);
    assert_eq!((plan.policy.queues.len(), file.agents.len()), (9, 60));
}

#[test]
fn channel_without_agents_is_reported() {
    let mailbox = "[[channel]]\nname = \"inbox\"\nchannel = \"email\"\nemail = { address = \"a@b.example\", smtp = \"smtp://127.0.0.1\" }\n";
    let warnings = |agents: &str| -> Vec<String> {
        let text = format!("[tenant]\nname = \"t\"\n{mailbox}{QUEUE}[[queue]]\nname = \"other\"\n{FALLBACK}{agents}");
        let file = TenantFile::parse("t", &text, []).unwrap_or_else(|errors| panic!("{errors}"));
        let plan = file.standalone_plan();
        let accounts = plan.channel_accounts();
        let findings = lint_channels(&plan.policy, &plan.agents.into_iter().collect(), &accounts);
        findings
            .iter()
            .map(|one| one.to_body_with_line(&file.places).to_string())
            .collect()
    };
    let chat_only = agent("a", "queues = [\"q\"]");
    let elsewhere = format!("{chat_only}[[agent]]\nname = \"b\"\nqueues = [\"other\"]\n");
    for agents in [&chat_only, &elsewhere] {
        let found = warnings(agents);
        let start =
            "line 5: warning[channel_without_agents]: channel `inbox`: no agent of queue `q` takes the channel `email`";
        assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
    }
    for agents in [
        "[[agent]]\nname = \"a\"\nqueues = [\"q\"]\n",
        "[[agent]]\nname = \"a\"\nqueues = [\"q\"]\ncapacity = 5\n",
        &format!("{chat_only}other_channels = true\n"),
    ] {
        assert_eq!(warnings(agents), [""; 0], "{agents}");
    }
}

#[test]
fn sla_policies_that_cannot_work_are_reported() {
    let general = "[[sla]]\nname = \"all\"\nfirst_response = \"4h\"\n";
    let specific = "[[sla]]\nname = \"some\"\nfirst_response = \"1h\"\n\
                    conditions.all = [{ field = \"queue\", operator = \"is\", values = [\"q\"] }]\n";
    assert_eq!(lint_summary(&format!("{QUEUE}{specific}{general}")), [""; 0]);
    assert_eq!(
        lint_summary(&format!("{QUEUE}{general}resolution = \"1h\"\n{specific}")),
        [
            "Warning sla_resolution_before_response: SLA policy `all`",
            "Warning sla_unreachable: SLA policy `some`"
        ]
    );
    assert_eq!(
        lint_summary(&format!("{QUEUE}order = \"nearest_sla_breach\"\n")),
        ["Warning sla_missing: queue `q`"]
    );
}
