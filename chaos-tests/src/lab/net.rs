//! The network of a test cluster, with one namespace per node on a bridge. It supports partitions, TCP resets and
//! packet-level faults.
//!
//! ```text
//!                clients 10.77.0.254 (the lab's own namespace)
//!                   |                                 ^
//!      -------------+------------- bridge             |
//!      |eth0        |eth0        |eth0                | tun0
//!    n1 10.77.0.1  n2 10.77.0.2  n3 10.77.0.3 …       |
//!      |tun0        |tun0        |tun0                |
//!      +------------+------------+------ Router ------+
//! ```
//!
//! Partitions and resets are nftables rules on the receiving host. They match the source address regardless of the
//! route, so a partition also silently drops the packets of established connections. A link with packet loss, delay or
//! reordering bypasses the bridge. Its packets go through the user-space [`Router`], because not every kernel has
//! netem.
//!
//! Most calls run system commands and block for a few milliseconds.

mod line;
mod partition;
mod router;
mod rules;

pub use line::{Disturbance, LineCounters};
pub use partition::{Line, Partition};
pub use router::Router;
pub use rules::{Fault, PacketCounts, Resets};

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, MutexGuard};

use anyhow::{Context, Result, anyhow, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::run;

/// The maximum number of nodes in the test network. The limit leaves room in the `/24` subnet for the clients' address.
const NODES_MAX: usize = 200;

/// An endpoint of the test network, with its own network namespace and IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    /// The host that runs the harness and its simulated clients.
    Clients,
    /// The cluster node with the given number, starting at 1.
    Node(u8),
}

impl Host {
    /// Returns the host's IPv4 address in `10.77.0.0/24`.
    pub fn address(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, self.octet())
    }

    fn octet(self) -> u8 {
        match self {
            Self::Clients => 254,
            Self::Node(number) => number,
        }
    }

    fn from_address(address: [u8; 4]) -> Option<Self> {
        match address {
            [10, 77, 0, 254] => Some(Self::Clients),
            [10, 77, 0, number] if (1..=NODES_MAX).contains(&usize::from(number)) => Some(Self::Node(number)),
            _ => None,
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients => f.write_str("clients"),
            Self::Node(number) => write!(f, "n{number}"),
        }
    }
}

/// The test network, which consists of a Linux bridge, one network namespace per node and the active faults. It exists
/// until the enclosing sandbox (see [`crate::lab`]) exits.
pub struct Net {
    hosts: Mutex<Hosts>,
}

#[derive(Default)]
struct Hosts {
    nodes: Vec<Host>,
    faults: BTreeMap<Line, Fault>,
}

impl Net {
    /// Creates a test network with `nodes` nodes that can all reach each other. Call this at most once per test sandbox
    /// (see `lab::enter`).
    ///
    /// # Errors
    /// Returns an error if the process is not inside a sandbox, `nodes` exceeds 200, or configuring the network fails.
    pub fn make(nodes: u8) -> Result<Self> {
        ensure!(
            super::is_inside()?,
            "a test network can only be created inside a lab; call lab::enter() first"
        );
        let net = Self {
            hosts: Mutex::default(),
        };
        let pid = std::process::id().to_string();
        run(
            command("ip", &["netns", "attach", &Host::Clients.to_string(), &pid]),
            "",
        )?;
        settle_name_space()?;
        let bridge = "link add br0 type bridge mcast_snooping 0\n\
                      address add 10.77.0.254/24 dev br0\n\
                      link set br0 up\n";
        run(command("ip", &["-batch", "-"]), bridge)?;
        net.set_rules(Host::Clients, &rules::none())?;
        for _ in 0..nodes {
            net.add()?;
        }
        Ok(net)
    }

    /// Adds a node to the test network and returns its host. Nodes are numbered consecutively from 1.
    ///
    /// # Errors
    /// Returns an error if the network already has 200 nodes or the node's namespace cannot be set up.
    pub fn add(&self) -> Result<Host> {
        let number = self.hosts().nodes.len() + 1;
        ensure!(
            number <= NODES_MAX,
            "the test network supports at most {NODES_MAX} nodes"
        );
        let node = Host::Node(u8::try_from(number)?);
        let outside = format!(
            "netns add {node}\n\
             link add v{number} type veth peer name eth0 netns {node}\n\
             link set v{number} master br0 up\n"
        );
        run(command("ip", &["-batch", "-"]), &outside)?;
        self.inside(node, settle_name_space)?;
        let inside = format!(
            "link set lo up\naddress add {}/24 dev eth0\nlink set eth0 up\n",
            node.address()
        );
        run(command("ip", &["-n", &node.to_string(), "-batch", "-"]), &inside)?;
        self.set_rules(node, &rules::none())?;
        self.hosts().nodes.push(node);
        Ok(node)
    }

    /// Returns the hosts of all nodes in ascending order, without [`Host::Clients`].
    pub fn nodes(&self) -> Vec<Host> {
        self.hosts().nodes.clone()
    }

    /// Returns the hosts of all nodes, followed by [`Host::Clients`].
    pub fn everybody(&self) -> Vec<Host> {
        let mut everybody = self.nodes();
        everybody.push(Host::Clients);
        everybody
    }

    /// Returns a command that runs `program` in the host's network namespace. The spawned process is the program
    /// itself, not a wrapper, so signals reach it directly.
    pub fn command_in(&self, host: Host, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={}", name_space(host)))
            .arg("--")
            .arg(program);
        command
    }

    /// Runs `act` on a temporary thread in the host's network namespace. Sockets that it opens stay in that namespace.
    ///
    /// # Errors
    /// Returns an error if the namespace cannot be entered, or if `act` fails or panics.
    pub fn inside<T: Send>(&self, host: Host, act: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let path = name_space(host);
        let namespace = File::open(&path).with_context(|| format!("cannot open {path}"))?;
        let there = move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            act()
        };
        std::thread::scope(|scope| scope.spawn(there).join())
            .map_err(|_| anyhow!("a thread panicked in the namespace of {host}"))?
    }

    /// Applies a partition to all nodes, in addition to the active faults.
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn partition(&self, how: &Partition) -> Result<()> {
        self.partition_among(how, &self.nodes())
    }

    /// Applies a network partition to a subset of the nodes, as if the cluster consisted only of `nodes`. Faults on
    /// other links stay active.
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn partition_among(&self, how: &Partition, nodes: &[Host]) -> Result<()> {
        let lines = how.lines(nodes);
        self.change(|faults| faults.extend(lines.iter().map(|line| (*line, Fault::Cut))))
    }

    /// Drops all packets that `from` sends to `to`. The opposite direction is unaffected.
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn cut(&self, from: Host, to: Host) -> Result<()> {
        self.change(|faults| faults.extend([((from, to), Fault::Cut)]))
    }

    /// Makes the host `to` answer TCP segments from the host `from` with a reset, until the link is healed. `which`
    /// selects the segments to reject.
    ///
    /// The host `to` notices the broken connection only when it next sends on it. To end connections on both sides at
    /// once, use [`Net::sever`].
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn reset(&self, from: Host, to: Host, which: Resets) -> Result<()> {
        self.change(|faults| faults.extend([((from, to), Fault::Reset(which))]))
    }

    /// Kills the open TCP connections between two hosts and returns how many were killed.
    ///
    /// The sockets on the host `at` are aborted, and the host `with` receives a reset. New connections are not blocked.
    ///
    /// # Errors
    /// Returns an error if the `ss` command fails.
    pub fn sever(&self, at: Host, with: Host) -> Result<usize> {
        let mut ss = self.command_in(at, "ss");
        ss.args([
            "--kill",
            "--tcp",
            "--numeric",
            "--no-header",
            "state",
            "connected",
            "exclude",
            "time-wait",
        ]);
        let with = with.address().to_string();
        ss.args(["dst", &with]);
        Ok(run(ss, "")?.lines().filter(|line| !line.trim().is_empty()).count())
    }

    /// Removes any firewall rule that drops or resets the packets that `from` sends to `to`.
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn heal_line(&self, from: Host, to: Host) -> Result<()> {
        self.change(|faults| faults.retain(|line, _| *line != (from, to)))
    }

    /// Removes all firewall rules that drop packets or reset connections. Random loss, delay and reordering are removed
    /// separately, with [`Router::heal_all`].
    ///
    /// # Errors
    /// Returns an error if the nftables rules cannot be updated.
    pub fn heal(&self) -> Result<()> {
        self.change(BTreeMap::clear)
    }

    /// Returns the active firewall faults (dropped packets or TCP resets), by one-way link.
    pub fn faults(&self) -> BTreeMap<Line, Fault> {
        self.hosts().faults.clone()
    }

    /// Returns how many packets the firewall has dropped or rejected on each link since the network was created. Use it
    /// to confirm that an injected fault affected real traffic.
    ///
    /// # Errors
    /// Returns an error if the nftables counters cannot be read or parsed.
    pub fn met(&self) -> Result<PacketCounts> {
        let mut met = PacketCounts::default();
        for host in self.everybody() {
            let mut nft = self.command_in(host, "nft");
            nft.args(["--json", "list", "counters", "table", "inet", rules::TABLE]);
            met.read(host, &run(nft, "")?)?;
        }
        Ok(met)
    }

    /// Calls `change` to edit the set of active faults, then updates the firewall rules of the affected hosts in
    /// parallel. Each host's rules are replaced atomically.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<Line, Fault>)) -> Result<()> {
        let mut hosts = self.hosts();
        let before = hosts.faults.clone();
        change(&mut hosts.faults);
        let everybody = [Host::Clients].into_iter().chain(hosts.nodes.iter().copied());
        let rules = everybody.map(|host| (host, rules::at(host, &hosts.faults)));
        let changed: Vec<_> = rules
            .filter(|(host, rules)| *rules != rules::at(*host, &before))
            .collect();
        std::thread::scope(|scope| {
            let set = |(host, rules)| scope.spawn(move || self.set_rules(host, rules));
            let set: Vec<_> = changed
                .iter()
                .map(|(host, rules)| (*host, rules.as_str()))
                .map(set)
                .collect();
            set.into_iter().try_for_each(|thread| {
                thread
                    .join()
                    .map_err(|_| anyhow!("a thread panicked while updating nftables rules"))?
            })
        })
    }

    fn set_rules(&self, host: Host, rules: &str) -> Result<()> {
        let mut nft = self.command_in(host, "nft");
        nft.args(["-f", "-"]);
        run(nft, rules).map(drop)
    }

    fn hosts(&self) -> MutexGuard<'_, Hosts> {
        self.hosts.lock().expect("the mutex is not poisoned")
    }
}

fn name_space(host: Host) -> String {
    format!("/run/netns/{host}")
}

fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments);
    command
}

/// Configures the network namespace of the current thread.
///
/// IPv6 is disabled because it adds unwanted packets. Reverse path filtering is disabled because packets from the
/// router arrive on a different device than the replies leave on. Bridge netfilter is disabled so that firewall rules
/// do not see bridged frames.
fn settle_name_space() -> Result<()> {
    const SETTINGS: [(&str, &str); 6] = [
        ("ipv6/conf/all/disable_ipv6", "1"),
        ("ipv6/conf/default/disable_ipv6", "1"),
        ("ipv4/conf/all/rp_filter", "0"),
        ("ipv4/conf/default/rp_filter", "0"),
        ("bridge/bridge-nf-call-iptables", "0"),
        ("bridge/bridge-nf-call-arptables", "0"),
    ];
    for (name, value) in SETTINGS {
        let path = Path::new("/proc/sys/net").join(name);
        if path.exists() {
            fs::write(&path, value).with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    Ok(())
}
