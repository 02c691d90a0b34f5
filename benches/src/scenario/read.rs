//! Parses and validates the sections of a scenario file.

use std::path::Path;

use policy::toml_input::{InputErrors, InputLocation, RawValue, Reader, suggestion};

use super::arrivals::{self, share};
use super::distribution::{self, Distribution, Unit};
use super::{AgentPlan, ArrivalPattern, CustomerPlan, Disconnects, QueuePlan, Scenario, SkillPlan, TenantPlan};

const DAY_MS: u64 = 24 * 3_600_000;
const PEOPLE_MAX: u64 = 1_000_000;

pub(super) fn scenario(root: &mut Reader<'_>, text: &str, dir: &Path, errors: &mut InputErrors) -> Scenario {
    let mut scenario = Scenario {
        name: String::new(),
        about: String::new(),
        seed: 1,
        warm_up_ms: 5_000,
        length_ms: 30_000,
        settle_ms: 30_000,
        service_level_ms: 20_000,
        tenants: Vec::new(),
        queues: Vec::new(),
        skills: Vec::new(),
        agents: Vec::new(),
        customers: Vec::new(),
        disconnects: Vec::new(),
        text: text.to_owned(),
    };
    match root.table("scenario", errors) {
        Some(head) => read_head(&mut scenario, head, errors),
        None => root.wrong(
            "scenario",
            errors,
            "missing",
            "add a [scenario] table with `name` and `length`",
        ),
    }
    for mut reader in root.tables("tenant", errors) {
        let name = name_of(
            &mut reader,
            scenario.tenants.iter().map(|tenant| tenant.name.as_str()),
            errors,
        );
        let count = reader.integer("count", 1..=100_000, errors).unwrap_or(1) as usize;
        scenario.tenants.push(TenantPlan { name, count });
        reader.finish(errors);
    }
    if scenario.tenants.is_empty() {
        let name = "bench".to_owned();
        scenario.tenants.push(TenantPlan { name, count: 1 });
    }
    for mut reader in root.tables("skill", errors) {
        let tenant = tenant(&mut reader, &scenario, errors);
        let same = scenario.skills.iter().filter(|skill| skill.tenant == tenant);
        let name = name_of(&mut reader, same.map(|skill| skill.name.as_str()), errors);
        scenario.skills.push(SkillPlan { name, tenant });
        reader.finish(errors);
    }
    for reader in root.tables("queue", errors) {
        let queue = read_queue(reader, &scenario, errors);
        scenario.queues.push(queue);
    }
    for reader in root.tables("agents", errors) {
        let agents = read_agents(reader, &scenario, errors);
        scenario.agents.push(agents);
    }
    for reader in root.tables("customers", errors) {
        let customers = read_customers(reader, &scenario, dir, errors);
        scenario.customers.push(customers);
    }
    for reader in root.tables("disconnect", errors) {
        scenario.disconnects.push(read_disconnects(reader, errors));
    }
    check_whole(&scenario, errors);
    scenario
}

fn read_head(scenario: &mut Scenario, mut head: Reader<'_>, errors: &mut InputErrors) {
    scenario.name = head.required_text("name", errors).unwrap_or_default().to_owned();
    scenario.about = head.text("about", errors).unwrap_or_default().to_owned();
    let mut set = |key, value: &mut u64| {
        if let Some(ms) = head.duration_ms(key, DAY_MS, errors) {
            *value = ms;
        }
    };
    set("warm_up", &mut scenario.warm_up_ms);
    set("length", &mut scenario.length_ms);
    set("settle", &mut scenario.settle_ms);
    set("service_level", &mut scenario.service_level_ms);
    if let Some(seed) = head.integer("seed", 0..=u64::MAX >> 1, errors) {
        scenario.seed = seed;
    }
    if scenario.length_ms < 1_000 {
        head.wrong("length", errors, "too short", "expected at least \"1s\"");
    }
    head.finish(errors);
}

fn check_whole(scenario: &Scenario, errors: &mut InputErrors) {
    let mut needs = |there: bool, path: &str, right: &str| {
        if !there {
            errors.add(InputLocation::File, path, "missing", right);
        }
    };
    needs(
        !scenario.queues.is_empty(),
        "queue",
        "at least one [[queue]] is required",
    );
    needs(
        !scenario.agents.is_empty(),
        "agents",
        "at least one [[agents]] is required",
    );
    needs(
        !scenario.customers.is_empty(),
        "customers",
        "at least one [[customers]] is required",
    );
    for (at, tenant) in scenario.tenants.iter().enumerate() {
        let queues = scenario.queues.iter().any(|queue| queue.tenant == at);
        needs(
            queues || scenario.queues.is_empty(),
            "queue",
            &format!("tenant {} needs at least one [[queue]]", tenant.name),
        );
    }
}

/// Reads the required `name` key, and checks that it uses only allowed characters and is not among the existing names
/// in `others`.
fn name_of<'a>(reader: &mut Reader<'_>, others: impl Iterator<Item = &'a str>, errors: &mut InputErrors) -> String {
    let name = reader.required_text("name", errors).unwrap_or_default();
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !name.chars().all(plain) {
        reader.wrong(
            "name",
            errors,
            format!("{name:?} contains invalid characters"),
            "use only ASCII letters, digits, `-`, `_` and `.`",
        );
    }
    if others.into_iter().any(|other| other == name) {
        reader.wrong(
            "name",
            errors,
            format!("{name:?} is already defined"),
            "names must be unique",
        );
    }
    name.to_owned()
}

fn tenant(reader: &mut Reader<'_>, scenario: &Scenario, errors: &mut InputErrors) -> usize {
    let names = scenario.tenants.iter().map(|tenant| tenant.name.as_str());
    match reader.text("tenant", errors) {
        Some(wanted) => names.clone().position(|name| name == wanted).unwrap_or_else(|| {
            reader.wrong(
                "tenant",
                errors,
                format!("unknown tenant {wanted:?}"),
                suggestion(wanted, names),
            );
            0
        }),
        None => {
            if scenario.tenants.len() > 1 {
                reader.wrong("tenant", errors, "missing", "required when several tenants are defined");
            }
            0
        }
    }
}

fn queue_named(
    wanted: &str,
    tenant: usize,
    at: (InputLocation, String),
    scenario: &Scenario,
    errors: &mut InputErrors,
) -> Option<usize> {
    let of_tenant = |queue: &&QueuePlan| queue.tenant == tenant;
    let found = scenario
        .queues
        .iter()
        .position(|queue| queue.name == wanted && of_tenant(&queue));
    if found.is_none() {
        let names = scenario
            .queues
            .iter()
            .filter(of_tenant)
            .map(|queue| queue.name.as_str());
        errors.add(
            at.0,
            &at.1,
            format!("unknown queue {wanted:?}"),
            suggestion(wanted, names),
        );
    }
    found
}

fn read_queue(mut reader: Reader<'_>, scenario: &Scenario, errors: &mut InputErrors) -> QueuePlan {
    let tenant = tenant(&mut reader, scenario, errors);
    let same = scenario.queues.iter().filter(|queue| queue.tenant == tenant);
    let queue = QueuePlan {
        name: name_of(&mut reader, same.map(|queue| queue.name.as_str()), errors),
        tenant,
        auto_accept: reader.flag("auto_accept", errors).unwrap_or(false),
        order: reader.text("order", errors).map(str::to_owned),
        assignment_method: reader.text("assignment_method", errors).map(str::to_owned),
        offer_timeout: reader.text("offer_timeout", errors).map(str::to_owned),
    };
    reader.finish(errors);
    queue
}

/// Reads a table such as `skills = { de = 5 }` and returns each skill's name and level.
fn skills(reader: &mut Reader<'_>, tenant: usize, scenario: &Scenario, errors: &mut InputErrors) -> Vec<(String, u64)> {
    let path = reader.path_of("skills");
    let Some(mut table) = reader.table("skills", errors) else {
        return Vec::new();
    };
    let names = scenario
        .skills
        .iter()
        .filter(|skill| skill.tenant == tenant)
        .map(|skill| skill.name.as_str());
    let mut skills = Vec::new();
    for (name, line, item) in table.entries() {
        let place = InputLocation::Line(line);
        if !names.clone().any(|known| known == name) {
            errors.add(
                place,
                &path,
                format!("unknown skill {name:?}"),
                suggestion(name, names.clone()),
            );
            continue;
        }
        match item.value {
            RawValue::Integer(level @ 1..=10) => skills.push((name.to_owned(), level as u64)),
            _ => errors.add(
                place,
                &path,
                format!("{} is not a valid skill level", item.value.describe()),
                "expected an integer from 1 to 10",
            ),
        }
    }
    skills
}

/// Reads the distribution at `key`. If the key is missing, returns a constant distribution with the value of `absent`.
fn drawn(
    reader: &mut Reader<'_>,
    key: &'static str,
    unit: Unit,
    absent: f64,
    errors: &mut InputErrors,
) -> Distribution {
    distribution::read(reader, key, unit, errors).unwrap_or(Distribution::Constant(absent))
}

fn bytes(reader: &mut Reader<'_>, errors: &mut InputErrors) -> Distribution {
    let bytes = drawn(reader, "bytes", Unit::Number, 100.0, errors);
    if bytes.mean() > routing::limits::BODY_MAX_BYTES as f64 {
        reader.wrong("bytes", errors, "too large", "a message is limited to 32 KiB");
    }
    bytes
}

fn read_agents(mut reader: Reader<'_>, scenario: &Scenario, errors: &mut InputErrors) -> AgentPlan {
    let tenant = tenant(&mut reader, scenario, errors);
    let path = reader.path_of("queues");
    let mut queues = Vec::new();
    match reader.texts("queues", errors) {
        Some(names) => {
            for (line, name) in names {
                queues.extend(queue_named(
                    name,
                    tenant,
                    (InputLocation::Line(line), path.clone()),
                    scenario,
                    errors,
                ));
            }
        }
        None => reader.wrong(
            "queues",
            errors,
            "missing",
            "list the queues that these agents serve, such as [\"general\"]",
        ),
    }
    let same = scenario.agents.iter().filter(|agents| agents.tenant == tenant);
    let name = name_of(&mut reader, same.map(|agents| agents.name.as_str()), errors);
    let handle = distribution::read(&mut reader, "handle", Unit::Time, errors);
    if handle.is_none() && reader.line_of("handle") == reader.line() {
        reader.wrong(
            "handle",
            errors,
            "missing",
            "set the time from assignment to close, such as { exponential = \"3m\" }",
        );
    }
    let mut transfer_share = 0.0;
    let mut transfer_to = None;
    if let Some(mut transfer) = reader.table("transfer", errors) {
        transfer_share = share(&mut transfer, "percent", errors);
        let line = transfer.line_of("queue");
        let path = transfer.path_of("queue");
        if let Some(name) = transfer.required_text("queue", errors) {
            transfer_to = queue_named(name, tenant, (InputLocation::Line(line), path), scenario, errors);
        }
        transfer.finish(errors);
    }
    let agents = AgentPlan {
        name,
        tenant,
        count: reader.integer("count", 1..=PEOPLE_MAX, errors).unwrap_or(1) as usize,
        queues,
        skills: skills(&mut reader, tenant, scenario, errors),
        supervisor: reader.flag("supervisor", errors).unwrap_or(false),
        concurrency: reader.integer("concurrency", 1..=1_000, errors).unwrap_or(1) as usize,
        accept: drawn(&mut reader, "accept", Unit::Time, 0.0, errors),
        handle: handle.unwrap_or(Distribution::Constant(0.0)),
        wrap_up: distribution::read(&mut reader, "wrap_up", Unit::Time, errors),
        messages: drawn(&mut reader, "messages", Unit::Number, 0.0, errors),
        think: drawn(&mut reader, "think", Unit::Time, 10_000.0, errors),
        bytes: bytes(&mut reader, errors),
        duty_ms: None,
        break_every: distribution::read(&mut reader, "break_every", Unit::Time, errors),
        break_length: drawn(&mut reader, "break_length", Unit::Time, 60_000.0, errors),
        reconnect_every: distribution::read(&mut reader, "reconnect_every", Unit::Time, errors),
        transfer_share,
        transfer_to,
    };
    reader.finish(errors);
    agents
}

fn read_customers(mut reader: Reader<'_>, scenario: &Scenario, dir: &Path, errors: &mut InputErrors) -> CustomerPlan {
    let tenant = tenant(&mut reader, scenario, errors);
    let at = (InputLocation::Line(reader.line_of("queue")), reader.path_of("queue"));
    let queue = reader.required_text("queue", errors).map(str::to_owned);
    let queue = queue.and_then(|name| queue_named(&name, tenant, at, scenario, errors));
    let same = scenario.customers.iter().filter(|customers| customers.tenant == tenant);
    let name = name_of(&mut reader, same.map(|customers| customers.name.as_str()), errors);
    let standing = reader.integer("standing", 1..=PEOPLE_MAX, errors);
    let arriving = arrivals::read(&mut reader, "arrivals", dir, errors);
    let talk = arrivals::read(&mut reader, "talk", dir, errors);
    let arrival = match (standing, arriving) {
        (Some(count), None) => ArrivalPattern::Standing {
            count: count as usize,
            talk,
        },
        (None, Some(arrivals)) => {
            if talk.is_some() {
                reader.wrong(
                    "talk",
                    errors,
                    "allowed only with `standing`",
                    "use `messages` and `think` for arriving customers",
                );
            }
            ArrivalPattern::Arriving(arrivals)
        }
        (standing, _) => {
            if standing.is_some() || reader.line_of("arrivals") == reader.line() {
                let wrong = if standing.is_some() {
                    "cannot be combined with `standing`"
                } else {
                    "missing"
                };
                reader.wrong(
                    "arrivals",
                    errors,
                    wrong,
                    "set exactly one of `arrivals = { kind = … }` and `standing = …`",
                );
            }
            ArrivalPattern::Standing { count: 0, talk }
        }
    };
    let customers = CustomerPlan {
        name,
        tenant,
        queue: queue.unwrap_or(0),
        skills: skills(&mut reader, tenant, scenario, errors),
        arrival,
        patience: distribution::read(&mut reader, "patience", Unit::Time, errors),
        messages: drawn(&mut reader, "messages", Unit::Number, 0.0, errors),
        think: drawn(&mut reader, "think", Unit::Time, 10_000.0, errors),
        bytes: bytes(&mut reader, errors),
        connect_ahead_ms: reader.duration_ms("connect_ahead", 60_000, errors).unwrap_or(1_000),
        reconnect_every: distribution::read(&mut reader, "reconnect_every", Unit::Time, errors),
    };
    reader.finish(errors);
    customers
}

fn read_disconnects(mut reader: Reader<'_>, errors: &mut InputErrors) -> Disconnects {
    const WHOM: [&str; 3] = ["agents", "customers", "everybody"];
    let whom = reader.required_text("whom", errors).unwrap_or("everybody");
    if !WHOM.contains(&whom) {
        reader.wrong(
            "whom",
            errors,
            format!("unknown value {whom:?}"),
            suggestion(whom, WHOM),
        );
    }
    let disconnects = Disconnects {
        at_ms: distribution::needed(&mut reader, "at", Unit::Time, errors) as u64,
        share: share(&mut reader, "percent", errors),
        agents: whom != "customers",
        customers: whom != "agents",
    };
    reader.finish(errors);
    disconnects
}
