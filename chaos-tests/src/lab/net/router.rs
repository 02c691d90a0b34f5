//! A user-space router that injects packet loss, delay and reordering. It replaces Linux's netem, which not every
//! kernel has.
//!
//! Each host has a second network device, `tun0`, that the router's thread reads. Only links with injected faults are
//! routed through that device, so healthy links use the bridge at full speed. The thread sleeps in `ppoll` until a
//! packet arrives or is due. If a host sends faster than the thread reads, the device's queue overflows.
//! [`Router::missed`] counts those drops.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use serde_json::Value;
use tun_rs::{DeviceBuilder, SyncDevice};

use super::line::{Disturbance, LineCounters, LineState};
use super::{Host, Line, Net, command};
use crate::lab::run;

const DEVICE: &str = "tun0";
const MTU: u16 = 1500;
/// The length of each TUN device's transmit queue, in packets.
const DEVICE_QUEUE: u32 = 4096;
/// The maximum number of packets read from one device before moving on to the next.
const TURN: usize = 64;

/// A user-space packet forwarder that injects loss, delay, duplication and reordering. Dropping it stops its thread.
pub struct Router {
    shared: Arc<Shared>,
    diverted: Mutex<BTreeSet<Line>>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    seed: u64,
    state: Mutex<State>,
    /// An eventfd that other threads write to in order to wake the router's thread from `poll`.
    wake: OwnedFd,
}

#[derive(Default)]
struct State {
    ports: BTreeMap<Host, Arc<SyncDevice>>,
    lines: BTreeMap<Line, LineState>,
    /// The number of packets dropped because they were not IPv4 or had an unknown source or destination.
    strays: u64,
    ends: bool,
}

impl Router {
    /// Starts a router for all hosts of `net`, with no faults. `seed` determines the random choices on every link.
    ///
    /// # Errors
    /// Returns an error if the router's thread, its eventfd or a TUN device cannot be created.
    pub fn start(net: &Net, seed: u64) -> Result<Self> {
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK).context("cannot create an eventfd")?;
        let state = Mutex::default();
        let shared = Arc::new(Shared { seed, state, wake });
        let theirs = Arc::clone(&shared);
        let work = move || Worker::new(theirs).work();
        let thread = std::thread::Builder::new().name("router".into()).spawn(work)?;
        let router = Self {
            shared,
            diverted: Mutex::default(),
            thread: Some(thread),
        };
        for host in net.everybody() {
            router.add(net, host)?;
        }
        Ok(router)
    }

    /// Connects a host that joined the network after the router started.
    ///
    /// # Errors
    /// Returns an error if the host's TUN device cannot be created or the router's thread cannot be woken.
    pub fn add(&self, net: &Net, host: Host) -> Result<()> {
        // Without virtio headers, the kernel segments packets to the MTU and computes all checksums itself.
        let device = net.inside(host, || {
            let builder = DeviceBuilder::new().name(DEVICE).offload(false);
            let device = builder
                .mtu(MTU)
                .tx_queue_len(DEVICE_QUEUE)
                .build_sync()
                .context("cannot create a TUN device")?;
            device.set_nonblocking(true)?;
            Ok(device)
        })?;
        self.shared.state().ports.insert(host, Arc::new(device));
        self.shared.wake()
    }

    /// Injects the packet faults in `how`, such as loss or delay, into the traffic that `from` sends to `to`. They
    /// replace any previous faults on that link.
    ///
    /// # Errors
    /// Returns an error if the hosts are the same, either is not connected to the router, or the route cannot be added.
    pub fn disturb(&self, from: Host, to: Host, how: &Disturbance) -> Result<()> {
        {
            let mut state = self.shared.state();
            let known = state.ports.contains_key(&from) && state.ports.contains_key(&to) && from != to;
            ensure!(known, "the router has no link from {from} to {to}");
            state.line((from, to), self.shared.seed).disturb(how.clone());
        }
        let route = format!("route replace {}/32 dev {DEVICE} src {}", to.address(), from.address());
        routes(from, &route)?;
        self.diverted().insert((from, to));
        Ok(())
    }

    /// Injects the packet faults in `how`, such as loss or delay, into the traffic between two hosts in both
    /// directions.
    ///
    /// # Errors
    /// Returns an error if the hosts are the same, either is not connected to the router, or a route cannot be added.
    pub fn disturb_between(&self, a: Host, b: Host, how: &Disturbance) -> Result<()> {
        self.disturb(a, b, how)?;
        self.disturb(b, a, how)
    }

    /// Stops injecting packet faults into a one-way link, so that its traffic bypasses the router again. Packets in
    /// flight are still delivered on schedule.
    ///
    /// # Errors
    /// Returns an error if the route cannot be removed.
    pub fn heal(&self, from: Host, to: Host) -> Result<()> {
        if !self.diverted().remove(&(from, to)) {
            return Ok(());
        }
        routes(from, &format!("route del {}/32 dev {DEVICE}", to.address()))?;
        self.shared
            .state()
            .line((from, to), self.shared.seed)
            .disturb(Disturbance::default());
        Ok(())
    }

    /// Stops injecting packet faults, such as loss and delay, into all links.
    ///
    /// # Errors
    /// Returns an error if a route cannot be removed.
    pub fn heal_all(&self) -> Result<()> {
        let lines = self.disturbed();
        lines.into_iter().try_for_each(|(from, to)| self.heal(from, to))
    }

    /// Returns the links whose packets currently pass through the router.
    pub fn disturbed(&self) -> BTreeSet<Line> {
        self.diverted().clone()
    }

    /// Returns the packet counters of a one-way link since the router started.
    pub fn counters(&self, from: Host, to: Host) -> LineCounters {
        let state = self.shared.state();
        state
            .lines
            .get(&(from, to))
            .map(LineState::counters)
            .unwrap_or_default()
    }

    /// Returns the packet counters of every link into which the router has ever injected faults.
    pub fn all_counters(&self) -> BTreeMap<Line, LineCounters> {
        let state = self.shared.state();
        state
            .lines
            .iter()
            .map(|(line, state)| (*line, state.counters()))
            .collect()
    }

    /// Returns the number of packets dropped because they were not IPv4 or had an unknown source or destination.
    pub fn strays(&self) -> u64 {
        self.shared.state().strays
    }

    /// Returns the number of packets that the host's TUN device dropped because the router did not read them in time.
    ///
    /// # Errors
    /// Returns an error if the device's statistics cannot be read or parsed.
    pub fn missed(&self, host: Host) -> Result<u64> {
        let arguments = ["-n", &host.to_string(), "-j", "-s", "link", "show", DEVICE];
        let links: Value = serde_json::from_str(&run(command("ip", &arguments), "")?)?;
        links[0]["stats64"]["tx"]["dropped"]
            .as_u64()
            .context("the output of `ip link show` has no count of dropped packets")
    }

    fn diverted(&self) -> MutexGuard<'_, BTreeSet<Line>> {
        self.diverted.lock().expect("the mutex is not poisoned")
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        self.shared.state().ends = true;
        let woken = self.shared.wake();
        if let (Ok(()), Some(thread)) = (woken, self.thread.take()) {
            let _its_panic_was_printed = thread.join();
        }
        // Closing the file descriptors removes the TUN devices and their routes.
    }
}

fn routes(host: Host, change: &str) -> Result<()> {
    run(command("ip", &["-n", &host.to_string(), "-batch", "-"]), change).map(drop)
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }

    fn wake(&self) -> Result<()> {
        rustix::io::write(&self.wake, &1_u64.to_ne_bytes()).context("cannot wake the router's thread")?;
        Ok(())
    }
}

impl State {
    fn line(&mut self, line: Line, seed: u64) -> &mut LineState {
        self.lines.entry(line).or_insert_with(|| LineState::new(line, seed))
    }
}

/// A delayed packet that is waiting for its delivery time. Its `Ord` implementation is reversed so that a `BinaryHeap`
/// yields the earliest packet first.
struct Waiting {
    due: Instant,
    /// The arrival order, which breaks ties between packets that are due at the same time.
    order: u64,
    line: Line,
    number: u64,
    packet: Vec<u8>,
}

impl Ord for Waiting {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.due, other.order).cmp(&(self.due, self.order))
    }
}

impl PartialOrd for Waiting {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Waiting {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Waiting {}

/// The state that only the router's thread uses.
struct Worker {
    shared: Arc<Shared>,
    waiting: BinaryHeap<Waiting>,
    order: u64,
    buffer: Vec<u8>,
}

impl Worker {
    fn new(shared: Arc<Shared>) -> Self {
        let (waiting, order) = (BinaryHeap::new(), 0);
        let buffer = vec![0; usize::from(MTU)];
        Self {
            shared,
            waiting,
            order,
            buffer,
        }
    }

    fn work(mut self) {
        loop {
            let ports: Vec<_> = {
                let state = self.shared.state();
                if state.ends {
                    return;
                }
                state
                    .ports
                    .iter()
                    .map(|(host, device)| (*host, Arc::clone(device)))
                    .collect()
            };
            let readable = self.sleep(&ports);
            for ((_, device), _) in ports.iter().zip(readable).filter(|(_, readable)| *readable) {
                self.take(device);
            }
            self.deliver();
        }
    }

    /// Blocks until a packet arrives, a delayed packet is due or the thread is woken. Returns one flag per TUN device
    /// in `ports`, which is true if the device has packets to read.
    fn sleep(&self, ports: &[(Host, Arc<SyncDevice>)]) -> Vec<bool> {
        let devices = ports.iter().map(|(_, device)| PollFd::new(&**device, PollFlags::IN));
        let wake = PollFd::new(&self.shared.wake, PollFlags::IN);
        let mut all: Vec<_> = devices.chain([wake]).collect();
        let until = self
            .waiting
            .peek()
            .map(|first| first.due.saturating_duration_since(Instant::now()));
        let until = until
            .map(|time| Timespec::try_from(time.min(Duration::from_secs(60))).expect("60 seconds fit in a timespec"));
        let interrupted = poll(&mut all, until.as_ref()).is_err();
        let ready = |polled: &PollFd<'_>| !interrupted && polled.revents().contains(PollFlags::IN);
        if all.last().is_some_and(ready) {
            let mut count = [0; 8];
            let _nobody_else_reads = rustix::io::read(&self.shared.wake, &mut count);
        }
        all[..ports.len()].iter().map(ready).collect()
    }

    /// Reads and routes up to [`TURN`] packets from a device.
    fn take(&mut self, device: &SyncDevice) {
        for _ in 0..TURN {
            match device.recv(&mut self.buffer) {
                Ok(bytes) => self.route(bytes),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => return, // the device is empty or has been removed
            }
        }
    }

    /// Applies the link's faults to the packet just read into the buffer, whose length is `bytes`. The packet is
    /// dropped, sent immediately, or copied into a queue for later delivery.
    fn route(&mut self, bytes: usize) {
        let now = Instant::now();
        let mut state = self.shared.state.lock().expect("the mutex is not poisoned");
        let packet = &self.buffer[..bytes];
        let Some(line) = line_of(packet).filter(|(_, to)| state.ports.contains_key(to)) else {
            state.strays += 1;
            return;
        };
        let outcome = state.line(line, self.shared.seed).decide(now, bytes);
        let Some(due) = outcome.due else { return };
        for _ in 0..1 + u32::from(outcome.twice) {
            if due <= now {
                send(&mut state, line, outcome.number, packet);
            } else {
                self.order += 1;
                let (order, number, packet) = (self.order, outcome.number, packet.to_vec());
                self.waiting.push(Waiting {
                    due,
                    order,
                    line,
                    number,
                    packet,
                });
            }
        }
    }

    /// Sends the queued packets that are due.
    fn deliver(&mut self) {
        let now = Instant::now();
        while self.waiting.peek().is_some_and(|first| first.due <= now) {
            let Some(first) = self.waiting.pop() else { return };
            send(&mut self.shared.state(), first.line, first.number, &first.packet);
        }
    }
}

fn send(state: &mut State, line: Line, number: u64, packet: &[u8]) {
    let accepted = state
        .ports
        .get(&line.1)
        .is_some_and(|device| device.send(packet).is_ok());
    if let Some(line) = state.lines.get_mut(&line) {
        line.went_out(number, packet.len(), accepted);
    }
}

/// Returns the sending and receiving hosts of a packet, read from its IPv4 header. Returns `None` if the packet is not
/// IPv4 or an address is unknown.
fn line_of(packet: &[u8]) -> Option<Line> {
    let (version, from, to) = (packet.first()? >> 4, packet.get(12..16)?, packet.get(16..20)?);
    let host = |address: &[u8]| Host::from_address(address.try_into().ok()?);
    (version == 4).then_some(())?;
    Some((host(from)?, host(to)?))
}
