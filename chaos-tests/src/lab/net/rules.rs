//! Generates the nftables rules that drop packets or reset TCP connections on the receiving host, and parses their
//! packet counters.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::{Context, Result};
use serde_json::Value;

use super::{Host, Line};

/// The name of the nftables table that holds the fault injection rules in each network namespace.
pub(super) const TABLE: &str = "lab";

/// A fault that a firewall rule applies to a one-way link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// All packets are silently dropped.
    Cut,
    /// The selected TCP segments are rejected with a reset. Other packets pass.
    Reset(Resets),
}

/// Specifies which TCP segments the firewall rejects with a reset. Segments with the RST flag always pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resets {
    /// Reject every segment, which also prevents new connections.
    Every,
    /// Reject the given number of segments, then let the rest pass.
    First(u32),
    /// Reject one in every `n` segments, where `n` is the given number. Connections can be established but then break
    /// mid-stream.
    OneIn(u32),
}

/// The number of packets that firewall faults have matched, by one-way link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PacketCounts {
    /// The number of packets that the firewall silently dropped, by one-way link.
    pub cut: BTreeMap<Line, u64>,
    /// The number of TCP segments rejected with a reset on each link.
    pub reset: BTreeMap<Line, u64>,
}

impl PacketCounts {
    /// Returns the number of dropped and rejected packets on all links.
    pub fn total(&self) -> u64 {
        self.cut.values().chain(self.reset.values()).sum()
    }

    /// Returns how much each packet counter has increased since the snapshot `earlier` was taken.
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            cut: less(&self.cut, &earlier.cut),
            reset: less(&self.reset, &earlier.reset),
        }
    }

    /// Adds the counters from the output of `nft --json list counters` on the host `to`.
    pub(super) fn read(&mut self, to: Host, printed: &str) -> Result<()> {
        let printed: Value = serde_json::from_str(printed).context("the output of nft is not valid JSON")?;
        let all = printed["nftables"]
            .as_array()
            .context("the output of nft has no list of counters")?;
        for counter in all
            .iter()
            .map(|item| &item["counter"])
            .filter(|counter| counter.is_object())
        {
            let name = counter["name"].as_str().context("an nftables counter has no name")?;
            let packets = counter["packets"]
                .as_u64()
                .context("an nftables counter has no packet count")?;
            let (kind, octet) = name
                .split_once('_')
                .context("an nftables counter has an unexpected name")?;
            let from = Host::from_address([10, 77, 0, octet.parse()?])
                .context("an nftables counter refers to an unknown host")?;
            let lines = if kind == "cut" { &mut self.cut } else { &mut self.reset };
            lines.insert((from, to), packets);
        }
        Ok(())
    }
}

fn less(now: &BTreeMap<Line, u64>, earlier: &BTreeMap<Line, u64>) -> BTreeMap<Line, u64> {
    let since = |line: &Line, packets: &u64| packets - earlier.get(line).unwrap_or(&0);
    now.iter()
        .map(|(line, packets)| (*line, since(line, packets)))
        .collect()
}

/// Returns an nftables script that removes all fault injection rules from a host. The script creates the table if
/// necessary and preserves existing packet counters.
pub(super) fn none() -> String {
    format!(
        "add table inet {TABLE}\n\
         add chain inet {TABLE} faults {{ type filter hook input priority 0; policy accept; }}\n\
         flush chain inet {TABLE} faults\n"
    )
}

/// Returns an nftables script that atomically replaces the rules of the host `to`.
pub(super) fn at(to: Host, faults: &BTreeMap<Line, Fault>) -> String {
    let mut script = none();
    for ((from, _), fault) in faults.iter().filter(|((_, end), _)| *end == to) {
        let (kind, what) = match fault {
            Fault::Cut => ("cut", String::new()),
            Fault::Reset(which) => ("reset", format!("tcp flags & rst == 0 {}", only(*which))),
        };
        let verdict = if kind == "cut" { "drop" } else { "reject with tcp reset" };
        let (address, octet) = (from.address(), from.octet());
        let _infallible = writeln!(
            script,
            "add counter inet {TABLE} {kind}_{octet}\n\
             add rule inet {TABLE} faults ip saddr {address} {what} counter name {kind}_{octet} {verdict}"
        );
    }
    script
}

fn only(which: Resets) -> String {
    match which {
        Resets::Every => String::new(),
        // The burst is the number of segments to reject, and must be at least 1. The refill rate is negligible during a
        // run.
        Resets::First(count) => format!("limit rate 1/week burst {} packets", count.max(1)),
        Resets::OneIn(count) => format!("numgen inc mod {0} {1}", count.max(1), count.max(1) - 1),
    }
}
