use routing::ids::{AgentId, CalendarId, QueueId};
use routing::settings::{
    AbsentAssignee, AssignmentMethod, CrossQueue, EscalateAction, EscalateWhen, Membership, Order, ReturnWhenFull,
    WhenFull, WrapUp,
};

use super::*;

const SAMPLE: &str = include_str!("../../../../../ops/sample-tenant.toml");
const NONE: [(String, String); 0] = [];

fn demo() -> TenantFile {
    TenantFile::parse("ops/sample-tenant.toml", SAMPLE, NONE).unwrap_or_else(|errors| panic!("{errors}"))
}

fn error_text(text: &str) -> String {
    TenantFile::parse("t", text, NONE)
        .expect_err("the file must be rejected")
        .to_string()
}

#[test]
fn the_sample_file_is_read() {
    let file = demo();
    assert_eq!(
        (
            file.skills.len(),
            file.queues.len(),
            file.agents.len(),
            file.rules.len()
        ),
        (6, 4, 9, 8)
    );
    assert_eq!(file.queues[1].order, Order::LinearAging { step_ms: 30_000 });
    assert_eq!(file.queues[1].assignment_method, AssignmentMethod::MostSkilled);
    assert_eq!(file.queues[1].wrap_up, WrapUp::Manual { longest_ms: 120_000 });
    assert_eq!(file.queues[0].escalations[0].when, EscalateWhen::WaitedMs(45_000));
    assert!(matches!(file.queues[2].when_full, WhenFull::Offline { .. }));
    assert_eq!(file.agents[1].skills[&SkillName("language.ja".to_owned())], 10);
    assert_eq!(file.agents[5].capacity.total, 3);
    assert_eq!(
        file.rules[7]
            .parts
            .iter()
            .map(|(weight, _)| *weight)
            .collect::<Vec<_>>(),
        [80, 20]
    );
    assert_eq!(file.agents[8].role, "supervisor");
}

#[test]
fn renamed_objects_keep_their_ids() {
    let text = "[tenant]\nname = \"t\"\n\
                [[queue]]\nname = \"help\"\nwas = \"support\"\ncalendar = \"desk\"\n\
                [[calendar]]\nname = \"desk\"\ntime_zone = \"UTC\"\nwas = \"office\"\n\
                [[agent]]\nname = \"hana\"\nwas = \"hanna\"\nqueues = [\"help\"]\n\
                channels = { web_chat = { concurrent_max = 1 } }\n";
    let file = TenantFile::parse("t", text, NONE).unwrap();
    let known = |queue: &str| Existing {
        queues: BTreeMap::from([(queue.to_owned(), QueueId(77)), ("other".to_owned(), QueueId(78))]),
        agents: BTreeMap::from([("hanna".to_owned(), AgentId(88))]),
        calendars: BTreeMap::from([("office".to_owned(), CalendarId(99))]),
    };
    let before = known("support");
    let renames = [
        ("queue", "support", "help"),
        ("agent", "hanna", "hana"),
        ("calendar", "office", "desk"),
    ];
    assert_eq!(file.renames(&before), renames);
    let plan = file.plan(&before).unwrap();
    assert_eq!(plan.policy.queues[&QueueId(77)].name, "help");
    assert_eq!(plan.policy.queues[&QueueId(77)].calendar, Some(CalendarId(99)));
    assert_eq!(plan.agents[0].0, AgentId(88));
    // `was` has no effect once the rename has been applied.
    assert_eq!(file.renames(&known("help")), renames[1..]);
    assert!(
        file.plan(&known("help"))
            .unwrap()
            .policy
            .queues
            .contains_key(&QueueId(77))
    );

    let queue = |name: &str, was: &str| format!("[[queue]]\nname = \"{name}\"\nwas = \"{was}\"\n");
    let twice = format!(
        "[tenant]\nname = \"t\"\n{}{}{}",
        queue("a", "old"),
        queue("b", "old"),
        queue("c", "a")
    );
    let errors = error_text(&twice);
    assert!(
        errors.contains("another queue already has the previous name \"old\""),
        "{errors}"
    );
    assert!(
        errors.contains("queue \"a\" is still declared in this file"),
        "{errors}"
    );
}

#[test]
fn plan_keeps_existing_ids_and_resolves_all_references() {
    let file = demo();
    let existing = Existing {
        queues: BTreeMap::from([("support".to_owned(), QueueId(77))]),
        agents: BTreeMap::from([("hana".to_owned(), AgentId(88))]),
        ..Existing::default()
    };
    let Plan {
        name, policy, agents, ..
    } = file.plan(&existing).unwrap();
    assert_eq!(
        (&*name, policy.queues.len(), agents.len(), policy.skills.len()),
        ("Demo shop", 4, 9, 6)
    );
    for (queue, settings) in &policy.queues {
        for step in &settings.escalations {
            if let EscalateAction::MoveQueue(to) = step.action {
                assert!(
                    policy.queues.contains_key(&to),
                    "{} moves to an unknown queue",
                    settings.name
                );
            }
        }
        assert_eq!(settings.name == "support", *queue == QueueId(77));
    }
    for (agent, settings) in &agents {
        assert!(settings.queues.keys().all(|queue| policy.queues.contains_key(queue)));
        assert!(settings.skills.keys().all(|skill| policy.skills.contains_key(skill)));
        assert_eq!(settings.name == "hana", *agent == AgentId(88));
    }
    let parts = policy
        .rules
        .iter()
        .flat_map(|rule| rule.parts.iter().map(|(_, part)| part))
        .chain(&policy.fallback);
    for part in parts {
        assert!(part.queues.iter().all(|queue| policy.queues.contains_key(queue)));
        let mut preferred = part.preferred_agent.iter();
        assert!(preferred.all(|preference| agents.iter().any(|(agent, _)| *agent == preference.agent)));
    }
}

#[test]
fn policy_file_can_prefer_existing_agents() {
    let text = "[tenant]\nname = \"t\"\n[[queue]]\nname = \"q\"\n[[rule]]\nname = \"r\"\nwhen = \"true\"\nqueues = [\"q\"]\n\
                preferred_agent = { agent = \"hana\" }\n";
    let file = TenantFile::parse("t", text, NONE).unwrap();
    assert_eq!(file.plan(&Existing::default()), Err(PlanError("hana".to_owned())));
    let existing = Existing {
        agents: BTreeMap::from([("hana".to_owned(), AgentId(88))]),
        ..Existing::default()
    };
    let plan = file.plan(&existing).unwrap();
    let preferred = plan.policy.rules[0].parts[0].1.preferred_agent.as_ref();
    assert_eq!(preferred.map(|preference| preference.agent), Some(AgentId(88)));
    let with_agent = format!("{text}[[agent]]\nname = \"ken\"\nchannels = {{}}\n");
    assert!(error_text(&with_agent).contains("agent \"hana\" is not declared in this file"));
}

/// A tenant file that covers the routing settings, for round-trip tests.
const WHOLE: &str = include_str!("whole.toml");

#[test]
fn full_tenant_file_round_trips() {
    let file = TenantFile::parse("whole.toml", WHOLE, NONE).unwrap_or_else(|errors| panic!("{errors}"));
    let queue = |name: &str| file.queues.iter().find(|queue| queue.name == name).unwrap();
    let main = queue("main");
    assert_eq!(
        main.order,
        Order::AccumulatingPriority {
            rates: [1, 1, 1, 1, 1, 1, 1, 1, 4, 8]
        }
    );
    assert_eq!(
        (main.assignment_method, main.parallel_offers),
        (AssignmentMethod::FixedOrder, 3)
    );
    assert_eq!(
        (main.relaxations.len(), main.rings.len(), main.escalations.len()),
        (3, 5, 4)
    );
    assert_eq!((main.idle_pause_ms, main.silent_abandon_ms), (600_000, 300_000));
    assert_eq!(
        (
            main.cross_queue.weight,
            main.cross_queue.rank,
            main.cross_queue.ratio,
            main.cross_queue.cost
        ),
        (3, 1, 2, 5)
    );
    assert_eq!(queue("bots").return_when_full, ReturnWhenFull::StayPaused);
    let mia = &file.agents[0];
    assert_eq!(
        mia.queues[&QueueId(1)],
        Membership {
            tier: 1,
            position: 2,
            weight: 3
        }
    );
    assert_eq!(
        (
            mia.rate.unwrap().max,
            mia.warm_up_ms,
            mia.capacity.total,
            mia.capacity.interruptible
        ),
        (3, 900_000, 4, 6)
    );
    let office = &file.calendars[0];
    assert_eq!((office.weekly.len(), office.exceptions.len()), (5 + 2, 3));
    assert_eq!(
        (file.routing.cross_queue, file.routing.batch_max),
        (CrossQueue::GeneralizedCmu, 16)
    );

    let plan = file.standalone_plan();
    let agents: BTreeMap<AgentId, AgentSettings> = plan.agents.iter().cloned().collect();
    let written = Named {
        tenant: &plan.name,
        policy: &plan.policy,
        agents: &agents,
        with_agents: true,
        resources: &plan.resources,
    }
    .write();
    let again = TenantFile::parse("written", &written, NONE).unwrap_or_else(|errors| panic!("{errors}\n{written}"));
    assert_eq!(again.standalone_plan(), plan, "{written}");
    assert_eq!(
        file.places.line("queue[0].rings[4].while_estimate_above"),
        Some(line_of("while_estimate_above"))
    );
    assert_eq!(
        file.places.line("queue[0].calendar.nothing[3]"),
        Some(line_of("calendar = \"office\""))
    );
}

fn line_of(text: &str) -> usize {
    WHOLE.lines().position(|line| line.contains(text)).unwrap() + 1
}

/// Parses `text` as a tenant file and asserts that the error output contains each of the `expected` strings.
fn assert_errors(text: &str, expected: &[&str]) {
    let all = error_text(text);
    for one in expected {
        assert!(all.contains(one), "missing: {one}\nin:\n{all}");
    }
}

#[test]
fn calendar_and_queue_errors_have_line_numbers() {
    let text = "\
[tenant]
name = \"t\"
[routing]
cross_queue = \"wieghted\"
time_zone = \"Asia/Tokio\"
[[calendar]]
name = \"office\"
time_zone = \"Asia/Tokyo\"
weekly = { mon-fri = \"9-18\", tue = \"10:00-11:00\" , son = \"10:00-11:00\" }
exceptions = [
  { date = \"2026-02-30\" },
  { date = 2026-12-24, hours = \"22:00-02:00\" },
]
[[queue]]
name = \"q\"
order = \"accumulating_priority\"
credit = { 0 = 4, 9 = 1, 10 = 2 }
aging_step = \"1s\"
relaxations = [{ after = \"2m\", drop = true }, { after = \"1m\", lower_by = 1, prefer = true }]
rings = [{ after = \"1m\", while_length_above = 3 }]
calendar = \"offcie\"
when_closed = \"offline\"
parallel_offers = 9
weight = 0
escalations = [{ waited = \"1m\", close = \"\" }]
return_when_full = \"any_agent\"
return_wait = \"3s\"
[[agent]]
name = \"a\"
queues = { q = { tier = 8 }, r = {} }
rate = { max = 0, window = \"1m\" }
channels = { voice = { concurrent_max = 1, exclusive = true, interruptible = true } }
";
    let expected = [
        "line 4: `routing.cross_queue`: unknown value \"wieghted\"; did you mean `weighted`?",
        "line 5: `routing.time_zone`: unknown time zone \"Asia/Tokio\"",
        "line 9: `calendar[0].weekly.mon-fri`: the string \"9-18\" is not a valid time range",
        "line 9: `calendar[0].weekly.son`: invalid weekday",
        "line 11: `calendar[0].exceptions[0].date`: \"2026-02-30\" is not a valid date",
        "line 12: `calendar[0].exceptions[1].hours`: the string \"22:00-02:00\" is not a valid time range",
        "line 17: `queue[0].credit.10`: invalid priority",
        "line 18: `queue[0].aging_step`: this setting does not apply to the selected option \"accumulating_priority\"",
        "line 19: `queue[0].relaxations[1].lower_by`: exactly one option must be set; expected one of `lower_by`, `prefer`, `drop`",
        "line 20: `queue[0].rings[0].after`: exactly one option must be set",
        "line 21: `queue[0].calendar`: calendar \"offcie\" is not declared in this file; declare it as [[calendar]]; did you mean `office`?",
        "line 22: `queue[0].when_closed`: \"offline\" requires additional settings",
        "line 23: `queue[0].parallel_offers`: the number 9 is out of range; expected an integer from 1 to 8",
        "line 24: `queue[0].weight`: the number 0 is out of range",
        "line 25: `queue[0].escalations[0].close`: empty",
        "line 27: `queue[0].return_wait`: this setting does not apply to the selected option \"any_agent\"",
        "line 30: `agent[0].queues.q.tier`: the number 8 is out of range",
        "queue \"r\" is not declared in this file",
        "line 31: `agent[0].rate.max`: the number 0 is out of range",
    ];
    assert_errors(text, &expected);
}

#[test]
fn inconsistent_settings_are_rejected() {
    let queue = |more: &str| format!("[tenant]\nname = \"t\"\n[[queue]]\nname = \"q\"\n{more}\n");
    let cases = [
        (
            "credit = { 0 = 4, 9 = 1 }",
            "`queue[0].credit`: each priority's accumulation rate must be at least that of the priority below it",
        ),
        (
            "relaxations = [{ after = \"2m\", drop = true }, { after = \"1m\", drop = true }]",
            "`queue[0].relaxations`: skill relaxation steps must be ordered by their delay, shortest first",
        ),
        (
            "offer_timeout = \"0s\"",
            "`queue[0].offer_timeout`: must be greater than 0 unless `auto_accept` is enabled",
        ),
        (
            "auto_accept = true\nparallel_offers = 2",
            "`queue[0].parallel_offers`: must be 1 when `auto_accept` is enabled",
        ),
        (
            "when_closed = \"move\"\nclosed_move_to = \"q\"",
            "`queue[0].when_closed`: a queue cannot move conversations to itself",
        ),
        (
            "[[agent]]\nname = \"a\"\nchannels = { voice = { concurrent_max = 1, exclusive = true, interruptible = true } }",
            "`agent[0].channels.voice.interruptible`: a channel cannot be both exclusive and interruptible",
        ),
    ];
    for (more, expected) in cases {
        assert_errors(&queue(more), &[expected]);
    }
}

#[test]
fn shorthand_equals_long_form() {
    let read = |more: &str| {
        let text = format!("[tenant]\nname = \"t\"\n[[queue]]\nname = \"q\"\n{more}\n");
        let file = TenantFile::parse("t", &text, NONE).unwrap_or_else(|errors| panic!("{errors}"));
        file.queues[0].clone()
    };
    for (short, long) in [
        ("aging_step = \"30s\"", "order = { linear_aging = { step = \"30s\" } }"),
        (
            "order = \"linear_aging\"\naging_step = \"30s\"",
            "order = { linear_aging = { step_ms = 30000 } }",
        ),
        (
            "when_full = \"offline\"\noffline_text = \"Later.\"",
            "when_full = { offline = { text = \"Later.\" } }",
        ),
        (
            "escalations = [{ waited = \"1m\", raise_priority = 8 }]",
            "escalations = [{ when = { waited_ms = 60000 }, action = { raise_priority = 8 } }]",
        ),
        (
            "rings = [{ while_length_above = 5 }]",
            "rings = [{ opens = { while = { length_above = 5 } } }]",
        ),
        (
            "wrap_up = { timed = \"10s\" }",
            "wrap_up = { timed = { length = \"10s\" } }",
        ),
        (
            "closing = \"snooze\"\nclosing_text = \"Bye.\"",
            "at_closing = { then = \"snooze\", text = \"Bye.\" }",
        ),
    ] {
        assert_eq!(read(short), read(long), "{short}");
    }
}

#[test]
fn all_errors_are_reported_with_line_numbers() {
    let text = "\
[tenant]
name = \"\"
[[skill]]
name = \"billing\"
[[skill]]
name = \"billing\"
[[queue]]
name = \"sales\"
order = \"agin\"
offer_timeout = \"20 s\"
assignment_method = \"longest_idel\"
wrap_up = { timed = \"10s\", manual_longest = \"1m\" }
escalations = [{ waited = \"1m\" }, { waited = \"1m\", move_to = \"sale\" }]
lenght_max = 3
[[agent]]
name = \"ann\"
skills = { biling = 5, billing = 11 }
queues = [\"sales\", \"spport\"]
[[rule]]
name = \"r\"
when = \"atributes.x == 1\"
queues = [\"sales\"]
priority = 10
[[rule]]
name = \"r\"
when = \"true\"
[fallback]
queues = [\"nowhere\"]
[[key]]
kid = \"k\"
algorithm = \"RS256\"
secret = \"short\"
[[kee]]
";
    let expected = [
        "line 2: `tenant.name`: empty",
        "line 6: `skill[1].name`: duplicate skill name \"billing\"",
        "line 9: `queue[0].order`: unknown value \"agin\"; expected one of: strict_priority, nearest_sla_breach, linear_aging,",
        "line 10: `queue[0].offer_timeout`: the string \"20 s\" is not a valid duration; use a duration such as \"20s\"",
        "line 11: `queue[0].assignment_method`: unknown value \"longest_idel\"; did you mean `longest_idle`?",
        "line 12: `queue[0].wrap_up`: exactly one option must be set; expected one of `none`, `timed`, `manual`",
        "line 13: `queue[0].escalations[0].action`: missing",
        "line 13: `queue[0].escalations[1].move_to`: queue \"sale\" is not declared in this file; declare it as [[queue]]; did you mean `sales`?",
        "line 14: `queue[0].lenght_max`: unknown field `lenght_max`; did you mean `length_max`?",
        "skill \"biling\" is not declared in this file; declare it as [[skill]]; did you mean `billing`?",
        "line 17: `agent[0].skills.billing`: the number 11 is out of range; expected an integer from 1 to 10",
        "line 18: `agent[0].queues[1]`: queue \"spport\" is not declared in this file",
        "line 21: `rule[0].when`: line 1, column 1: unknown variable `atributes`; did you mean `attributes`?",
        "line 23: `rule[0].priority`: the number 10 is out of range; expected an integer from 0 to 9",
        "line 25: `rule[1].name`: duplicate rule name \"r\"",
        "line 24: `rule[1].queues`: missing",
        "line 28: `fallback.queues[0]`: queue \"nowhere\" is not declared in this file",
        "line 31: `key[0].algorithm`: unknown value \"RS256\"",
        "line 33: `kee`: unknown field `kee`; did you mean `key`?",
    ];
    assert_errors(text, &expected);
    assert!(!error_text(text).contains("short"));
}

#[test]
fn an_unquoted_dot_is_explained() {
    let text = "[tenant]\nname = \"t\"\n[[skill]]\nname = \"language.ja\"\n[[agent]]\nname = \"a\"\n\
                channels = { web_chat = { concurrent_max = 1 } }\nskills = { language.ja = 5 }\n";
    assert!(
        error_text(text).contains("a name that contains a dot must be quoted"),
        "{}",
        error_text(text)
    );
}

#[test]
fn keys_come_from_the_file_or_a_variable() {
    let text = "[tenant]\nname = \"t\"\n[[key]]\nkid = \"k\"\nalgorithm = \"HS256\"\nsecret_env = \"S\"\n";
    let environment = [("S".to_owned(), "0123456789abcdef0123456789abcdef".to_owned())];
    let file = TenantFile::parse("t", text, environment).unwrap();
    assert_eq!(file.keys[0].material.len(), 32);
    assert!(!format!("{file:?}").contains("0123456789abcdef"));
    assert!(error_text(text).contains("the environment variable S is not set"));
    let short = text.replace("secret_env = \"S\"", "secret = \"sesame\"");
    assert!(error_text(&short).contains("at least 32 bytes") && !error_text(&short).contains("sesame"));
}

#[test]
fn roles_and_teams_must_be_declared() {
    let parse = |more: &str| {
        let file = format!(
            "tenant = {{ name = \"t\" }}\nqueue = [{{ name = \"billing\" }}]\n\
             agent = [{{ name = \"mia\", role = \"auditor\", teams = [\"tokyo\"] }}]\n{more}"
        );
        TenantFile::parse("test.toml", &file, []).map_err(|errors| errors.to_string())
    };
    let errors = parse("role = [{ name = \"owner\", permissions = [] }]").expect_err("nothing is declared");
    for expected in ["unknown role", "unknown team", "is a built-in role"] {
        assert!(errors.contains(expected), "{errors}");
    }
    let declared = "role = [{ name = \"auditor\", permissions = [\"audit:read\"] }]\n\
                    team = [{ name = \"tokyo\", queues = [\"billing\"] }]";
    let plan = parse(declared).expect("the file is valid").standalone_plan();
    assert_eq!(plan.resources[1].1["queues"][0], QueueId(1).to_string());
}

#[test]
fn the_absent_assignee_rule_is_read_as_documented() {
    for (value, rule) in [
        (r#""keep""#, AbsentAssignee::Keep),
        (r#""requeue_on_reply""#, AbsentAssignee::RequeueOnReply),
        (
            r#"{ requeue_after = "3d" }"#,
            AbsentAssignee::RequeueAfterMs(3 * 86_400_000),
        ),
    ] {
        let text = format!("[tenant]\nname = \"t\"\n[[queue]]\nname = \"q\"\nabsent_assignee = {value}\n");
        let file = TenantFile::parse("t", &text, NONE).unwrap();
        assert_eq!(file.queues[0].absent_assignee, rule);
    }
}

#[test]
fn a_conversation_field_name_has_at_most_52_bytes() {
    let text = |bytes: usize| {
        let name = "x".repeat(bytes);
        format!("[tenant]\nname = \"t\"\n[[queue]]\nname = \"q\"\n[[conversation_field]]\nname = \"{name}\"\n")
    };
    TenantFile::parse("t", &text(52), NONE).unwrap();
    assert!(error_text(&text(53)).contains("use at most 52 bytes"));
}

#[test]
fn conditions_use_names_and_survive_an_export() {
    let text = r#"
        [tenant]
        name = "acme"
        [[queue]]
        name = "billing"
        [[rule]]
        name = "refunds"
        conditions.all = [{ field = "subject", operator = "contains", values = ["refund"] }]
        queues = ["billing"]
        [[automation_rule]]
        name = "urgent"
        title = "Urgent"
        trigger = { type = "conversation_created" }
        conditions.any = [{ field = "queue", operator = "is", values = ["billing"] }]
        actions = [{ type = "set_priority", priority = 9 }]
    "#;
    let plan_of = |text: &str| TenantFile::parse("t", text, NONE).unwrap().standalone_plan();
    let plan = plan_of(text);
    assert_eq!(
        plan.policy.rules[0].conditions.to_string(),
        r#"subject contains ["refund"]"#
    );
    assert_eq!(
        plan.resources[0].1["conditions"]["any"][0]["values"][0],
        QueueId(1).to_string()
    );
    let named = Named {
        tenant: &plan.name,
        policy: &plan.policy,
        agents: &Default::default(),
        with_agents: true,
        resources: &plan.resources,
    };
    assert_eq!(plan_of(&named.write()), plan);
    let error = error_text(&text.replace("subject", "status"));
    assert!(
        error.contains("line 8") && error.contains("a routing rule cannot test `status`"),
        "{error}"
    );
}

#[test]
fn display_names_survive_an_export() {
    let text = r#"
        [tenant]
        name = "acme"
        [[tag]]
        name = "vip"
        [[display_name]]
        name = "tag/vip"
        text = "大切なお客様"
    "#;
    let plan_of = |text: &str| TenantFile::parse("t", text, NONE).unwrap().standalone_plan();
    let plan = plan_of(text);
    assert_eq!(plan.resources[1].1["text"], "大切なお客様");
    let named = Named {
        tenant: &plan.name,
        policy: &plan.policy,
        agents: &Default::default(),
        with_agents: true,
        resources: &plan.resources,
    };
    assert_eq!(plan_of(&named.write()), plan);
    let error = error_text(&text.replace("tag/vip", "queue/vip"));
    assert!(error.contains("`queue` cannot have a display name"), "{error}");
}
