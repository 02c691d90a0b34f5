//! The tables of a report, which have a column for each run.

use std::collections::BTreeSet;

use crate::agents::plan::Role;
use crate::agents::recorder::Traffic;
use crate::agents::results::{Measurement, Run, counted};
use crate::agents::usage::{COUNTERS, Per};
use crate::run::record::Measure;

const LATENCIES: [(Measure, &str); 10] = [
    (Measure::MessageAck, "Acknowledgment"),
    (Measure::MessageDelivery, "Delivery"),
    (Measure::StartOffer, "Offer"),
    (Measure::List, "List"),
    (Measure::ListUpdate, "Message to watched list"),
    (Measure::StartAck, "Start of a chat"),
    (Measure::Search, "Search"),
    (Measure::Request, "Other request"),
    (Measure::Reconnect, "Reconnect and reload"),
    (Measure::Lag, "Generator's lag"),
];

type TrafficPart = fn(Traffic) -> u64;
type Column<'a> = (&'a Run, &'a Measurement);

pub(super) struct Table {
    pub head: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

struct Builder<'a> {
    columns: &'a [Column<'a>],
    table: Table,
}

impl<'a> Builder<'a> {
    fn new(corner: &str, columns: &'a [Column<'a>]) -> Self {
        let titles = columns.iter().map(|(run, _)| title(run));
        let head = [corner.to_owned()].into_iter().chain(titles).collect();
        let table = Table { head, rows: Vec::new() };
        Self { columns, table }
    }

    /// Adds a row, unless no run has a value.
    fn text(&mut self, name: &str, cell: impl Fn(&Run, &Measurement) -> Option<String>) {
        let cells: Vec<_> = self
            .columns
            .iter()
            .map(|(run, measurement)| cell(run, measurement))
            .collect();
        if cells.iter().any(Option::is_some) {
            let cells = cells.into_iter().map(|cell| cell.unwrap_or_else(|| "–".to_owned()));
            self.table
                .rows
                .push([name.to_owned()].into_iter().chain(cells).collect());
        }
    }

    fn number(&mut self, name: &str, value: impl Fn(&Run, &Measurement) -> Option<f64>) {
        self.text(name, |run, measurement| {
            value(run, measurement).filter(|value| value.is_finite()).map(number)
        });
    }
}

/// Names a run in a column's head.
pub(super) fn title(run: &Run) -> String {
    let (agents, nodes) = (counted(run.agents, "agent"), counted(run.nodes, "node"));
    format!("{}: {agents}, {nodes}", run.label)
}

/// Formats a number with about three significant digits.
fn number(value: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].iter().take_while(|limit| value < **limit).count();
    format!("{value:.decimals$}")
}

/// Returns the CPU time of all nodes per agent, in microseconds per second.
pub(super) fn cpu_per_agent(measurement: &Measurement) -> f64 {
    1e6 / measurement.agents_per_core
}

/// Returns the CPU time of the busiest node per agent, in microseconds per second.
pub(super) fn busiest_per_agent(run: &Run, measurement: &Measurement) -> f64 {
    measurement
        .usage
        .nodes
        .iter()
        .map(|node| node.cores)
        .fold(0.0, f64::max)
        * 1e6
        / run.agents as f64
}

/// Returns the tables of one period that have rows.
pub(super) fn all(columns: &[Column<'_>]) -> Vec<Table> {
    let tables = [summary(columns), latencies(columns), traffic(columns), errors(columns)];
    tables.into_iter().filter(|table| !table.rows.is_empty()).collect()
}

fn summary(columns: &[Column<'_>]) -> Table {
    let mut rows = Builder::new("Result", columns);
    rows.text("Verdict", |_, m| Some(m.verdict.word().to_owned()));
    rows.number("Served again after, ms", |_, m| m.recovery_ms);
    rows.text("Lost / undelivered / duplicated", |run, _| {
        Some(format!(
            "{} / {} / {}",
            run.faults.lost, run.undelivered, run.faults.duplicated
        ))
    });
    rows.number("Agents per core", |_, m| Some(m.agents_per_core));
    rows.number("CPU time per agent, µs/s", |_, m| Some(cpu_per_agent(m)));
    rows.number("… on the busiest node", |run, m| Some(busiest_per_agent(run, m)));
    rows.number("Bytes per agent, B/s", |_, m| Some(m.bytes_per_agent_s));
    rows.number("Messages/s", |_, m| Some(m.messages_per_s));
    rows.number("Resolved chats/s", |_, m| Some(m.chats_per_s));
    rows.number("Webhook deliveries/s", |_, m| Some(m.usage.webhooks_per_s));
    rows.text("Cores of each node", |_, m| {
        Some(Vec::from_iter(m.usage.nodes.iter().map(|node| format!("{:.2}", node.cores))).join(" + "))
    });
    rows.number("Cores of the generator", |_, m| Some(m.usage.generator_cores));
    rows.number("Cores of the machine", |_, m| Some(m.usage.machine_cores));
    rows.text("Memory of each node, MiB", |_, m| {
        Some(Vec::from_iter(m.usage.nodes.iter().map(|node| format!("{:.0}", node.memory_mib))).join(" + "))
    });
    rows.number("Memory of the generator, MiB", |_, m| {
        Some(m.usage.generator_memory_mib)
    });
    for (title, _, _, per) in COUNTERS {
        rows.number(&format!("{title}, all nodes"), |_, m| {
            let work = match per {
                Per::Message => m.messages_per_s,
                Per::Chat => m.chats_per_s,
            };
            Some(m.usage.counters.get(*title)? / work)
        });
    }
    rows.table
}

fn latencies(columns: &[Column<'_>]) -> Table {
    let mut rows = Builder::new("p50 / p99 in ms (samples)", columns);
    for (measure, name) in LATENCIES {
        rows.text(name, |_, m| {
            let summary = m.latency(measure)?;
            Some(format!(
                "{:.1} / {:.1} ({})",
                summary.p50_ms, summary.p99_ms, summary.count
            ))
        });
    }
    rows.table
}

fn traffic(columns: &[Column<'_>]) -> Table {
    let mut rows = Builder::new("Traffic", columns);
    let bytes = |m: &Measurement, role| m.tally.bytes.get(&role).copied().unwrap_or_default();
    let total = |traffic: Traffic| (traffic.socket.total() + traffic.http.total()) as f64;
    let per_second = |run: &Run, m: &Measurement, count: u64| count as f64 / run.agents as f64 / m.seconds;
    rows.number("Agent receives by WebSocket, B/s", |run, m| {
        Some(per_second(run, m, bytes(m, Role::Agent).socket.received))
    });
    let kinds = columns.iter().flat_map(|(_, m)| m.tally.frame_bytes.keys());
    for kind in kinds.collect::<BTreeSet<_>>() {
        rows.number(&format!("… {kind}"), |run, m| {
            Some(per_second(run, m, *m.tally.frame_bytes.get(kind)?))
        });
    }
    let parts: [(&str, TrafficPart); 3] = [
        ("Agent sends by WebSocket, B/s", |traffic| traffic.socket.sent),
        ("Agent receives by HTTP, B/s", |traffic| traffic.http.received),
        ("Agent sends by HTTP, B/s", |traffic| traffic.http.sent),
    ];
    for (name, part) in parts {
        rows.number(name, |run, m| Some(per_second(run, m, part(bytes(m, Role::Agent)))));
    }
    rows.number("Customers, B/s per agent", |run, m| {
        Some(total(bytes(m, Role::Customer)) / run.agents as f64 / m.seconds)
    });
    rows.number("Supervisors, B/s per supervisor", |run, m| {
        Some(total(bytes(m, Role::Supervisor)) / run.supervisors as f64 / m.seconds)
    });
    let per_minute = |run: &Run, m: &Measurement, count: u64| 60.0 * per_second(run, m, count);
    for (role, name) in [
        (Role::Supervisor, "supervisors"),
        (Role::Customer, "customers"),
        (Role::Agent, "agents"),
    ] {
        rows.number(&format!("Requests of {name}, per agent and minute"), |run, m| {
            Some(per_minute(run, m, m.tally.requests.get(&role)?.values().sum()))
        });
    }
    let routes = columns.iter().filter_map(|(_, m)| m.tally.requests.get(&Role::Agent));
    for route in routes.flat_map(|routes| routes.keys()).collect::<BTreeSet<_>>() {
        rows.number(&format!("… {route}"), |run, m| {
            Some(per_minute(run, m, *m.tally.requests.get(&Role::Agent)?.get(route)?))
        });
    }
    rows.table
}

fn errors(columns: &[Column<'_>]) -> Table {
    let mut rows = Builder::new("Errors, including those before a retry", columns);
    for code in columns
        .iter()
        .flat_map(|(_, m)| m.tally.errors.keys())
        .collect::<BTreeSet<_>>()
    {
        rows.text(code, |_, m| m.tally.errors.get(code).map(u64::to_string));
    }
    rows.table
}

/// Returns a table with a row for each run.
pub(super) fn environments(runs: &[Run]) -> Table {
    let head = [
        "Run",
        "Date",
        "Requests",
        "Node binary",
        "Generator",
        "Machine",
        "Setup",
    ];
    let row = |run: &Run| {
        let environment = &run.environment;
        vec![
            title(run),
            environment.at.clone(),
            (if run.has_watches { "current" } else { "1.0" }).to_owned(),
            environment.binary.clone(),
            format!("{} × {}, {}", run.generators, environment.build, environment.commit),
            format!(
                "{}, {} cores, {}",
                environment.machine, environment.cores, environment.file_system
            ),
            format!("{:.0} s", run.setup_s),
        ]
    };
    Table {
        head: head.map(str::to_owned).into(),
        rows: runs.iter().map(row).collect(),
    }
}
