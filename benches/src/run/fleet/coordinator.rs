//! The coordinator of a distributed run, which admits generators, controls the run and collects their results.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use local_cluster::ledger::DeliveryLedger;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::mpsc as channel;
use tokio::task::AbortHandle;

use super::clock::Clock;
use super::merge::{Merged, Part, merge};
use super::wire::{
    self, ClockOffset, Frames, FromGenerator, GREETING_WITHIN, Hello, Outcome, SILENCE_MAX, Tick, ToGenerator, Welcome,
};
use super::{Fleet, GENERATORS_MAX};
use crate::report::{Accounted, GeneratorReport};
use crate::run::live::{Control, Generator, Live, SHOWN};
use crate::run::record::{self, MEASURES};
use crate::run::world::STANDING_WAIT;
use crate::run::{SIGN_IN_WITHIN, say};
use crate::scenario::Scenario;

/// How long the coordinator waits for all generators to connect once the cluster is ready.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(300);
/// The delay between the last generator becoming ready and the start of the run.
const AHEAD: Duration = Duration::from_secs(1);
/// How far in the future an early stop is scheduled, in microseconds. The delay lets every load generator receive the
/// request and stop at the same time.
const STOP_AHEAD_US: u64 = 400_000;
/// The interval between requests for the load generators' records of sent and received messages at the end of a run.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// The timeout for load generators to send their message delivery records or final results.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(120);
/// Extra time for load generators to report that they are done, on top of the scenario's `settle` timeout for
/// outstanding responses.
const GRACE: Duration = Duration::from_secs(30);

/// The coordinator's state for one connected generator.
struct Member {
    hello: Hello,
    here: bool,
    to: channel::UnboundedSender<ToGenerator>,
    clock: Option<ClockOffset>,
    ready: bool,
    drift_us: i64,
    heard: Instant,
    /// Running totals for computing mean CPU usage, as `(generator cores, machine cores, sample count)`. The warm-up is
    /// excluded.
    cpu: (f64, f64, u32),
    mib: f64,
    outcome: Option<Outcome>,
}

type Connection = (Frames<OwnedReadHalf>, OwnedWriteHalf);

/// A conversation's record of sent and received messages, merged from all load generators, and the number of generators
/// that contributed.
#[derive(Default)]
struct TrackedConversation {
    account: DeliveryLedger,
    by: u32,
}

enum GeneratorEvent {
    Frame(FromGenerator),
    Gone(String),
}

/// The controller of a distributed run. It owns the generators' connections and any child generator processes.
pub(crate) struct Coordinator {
    fleet: Fleet,
    /// The TCP listener that accepts connections from load generators. It moves to a background task once all of them
    /// have connected.
    listener: Option<TcpListener>,
    address: SocketAddr,
    children: Vec<(String, Child)>,
    logs: tempfile::TempDir,
    clock: Clock,
    members: Vec<Member>,
    tasks: Vec<AbortHandle>,
    heard: channel::UnboundedReceiver<(usize, GeneratorEvent)>,
    event_sender: channel::UnboundedSender<(usize, GeneratorEvent)>,
}

/// The merged results of all generators in a distributed run.
pub(crate) struct FleetResult {
    pub merged: Merged,
    pub generators: Vec<GeneratorReport>,
    pub accounted: Accounted,
    pub cut_us: Option<u64>,
}

impl Coordinator {
    /// Starts listening for generators, and spawns them as child processes if `fleet.listen` is `None`.
    ///
    /// # Errors
    ///
    /// Returns an error if the generator count is out of range, the address cannot be bound, or a child process cannot
    /// be started.
    pub(crate) async fn new(fleet: Fleet) -> Result<Self> {
        ensure!(
            (1..=GENERATORS_MAX).contains(&fleet.count),
            "--generators must be from 1 to {GENERATORS_MAX}"
        );
        let address = fleet.listen.unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)));
        let listener = TcpListener::bind(address)
            .await
            .with_context(|| format!("the coordinator failed to listen on {address}"))?;
        let (event_sender, heard) = channel::unbounded_channel();
        let mut coordinator = Self {
            address: listener.local_addr()?,
            listener: Some(listener),
            tasks: Vec::new(),
            children: Vec::new(),
            logs: tempfile::tempdir()?,
            clock: Clock::new(),
            members: Vec::new(),
            heard,
            event_sender,
            fleet,
        };
        if coordinator.fleet.listen.is_none() {
            for n in 1..=coordinator.fleet.count {
                let name = n.to_string();
                let child = coordinator.child(&name)?;
                coordinator.children.push((name, child));
            }
        }
        Ok(coordinator)
    }

    /// Returns the address that the coordinator listens on.
    #[cfg(test)]
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    fn child(&self, name: &str) -> Result<Child> {
        let log = std::fs::File::create(self.logs.path().join(name))?;
        Command::new(std::env::current_exe()?)
            .arg("generate")
            .arg("--coordinator")
            .arg(self.address.to_string())
            .arg("--scenario")
            .arg(&self.fleet.scenario)
            .args(["--name", name])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("failed to start load generator {name}"))
    }

    /// Waits for all generators to connect, sends each its share of the run, and waits until all are ready.
    ///
    /// # Errors
    ///
    /// Returns an error if a generator fails or disconnects, or if the generators do not connect and become ready in
    /// time.
    pub(crate) async fn gather(&mut self, welcome: &Welcome) -> Result<()> {
        let wanted = self.fleet.count;
        if let Some(address) = self.fleet.listen {
            say(&format!(
                "waiting for {wanted} generators: kaiwa-bench generate --coordinator {address}\n"
            ))?;
        }
        let until = tokio::time::Instant::now() + CONNECT_TIMEOUT;
        while self.members.len() < wanted {
            let waiting = tokio::time::timeout_at(until, self.next_comer()).await;
            let (hello, stream) = waiting.with_context(|| {
                format!(
                    "only {} of {wanted} load generators connected in time",
                    self.members.len()
                )
            })??;
            let names: Vec<String> = self.members.iter().map(|member| member.hello.name.clone()).collect();
            let (from, to) = stream;
            if let Some(why) = wire::refusal(&hello, &self.fleet.hash, &names, wanted) {
                say(&format!("rejected generator {}: {why}\n", hello.name))?;
                refuse(to, why).await;
                continue;
            }
            let number = self.members.len();
            self.admit(hello, number, from, to)?;
            let welcome = Welcome {
                generator: number,
                of: wanted,
                ..welcome.clone()
            };
            self.send(number, ToGenerator::Welcome(Box::new(welcome)))?;
        }
        self.turn_away_others();
        self.until_ready().await
    }

    /// Accepts the next connection that sends a `Hello` frame. Other connections are closed without a response.
    async fn next_comer(&mut self) -> Result<(Hello, Connection)> {
        loop {
            let (stream, _) = loop {
                let listener = self
                    .listener
                    .as_ref()
                    .context("the coordinator no longer accepts load generators")?;
                tokio::select! {
                    accepted = listener.accept() => break accepted?,
                    () = tokio::time::sleep(Duration::from_millis(250)) => self.look_after_children()?,
                }
                // Generators that are already connected can fail during this wait.
                while let Ok((number, heard)) = self.heard.try_recv() {
                    self.take(number, heard)?;
                }
            };
            if let Some(comer) = greeting(stream).await {
                return Ok(comer);
            }
        }
    }

    fn look_after_children(&mut self) -> Result<()> {
        for n in 0..self.children.len() {
            let (name, child) = &mut self.children[n];
            if let Some(status) = child.try_wait()? {
                let name = name.clone();
                bail!(
                    "load generator {name} exited ({status}){}",
                    self.last_stderr_line(&name)
                );
            }
        }
        Ok(())
    }

    /// Returns the last non-empty line of a child generator's standard error, prefixed with `: `, or an empty string if
    /// there is none.
    fn last_stderr_line(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.logs.path().join(name)).unwrap_or_default();
        let last = text.lines().rev().find(|line| !line.trim().is_empty());
        last.map_or_else(String::new, |line| format!(": {line}"))
    }

    fn admit(
        &mut self,
        hello: Hello,
        number: usize,
        mut from: Frames<OwnedReadHalf>,
        mut to: OwnedWriteHalf,
    ) -> Result<()> {
        say(&format!(
            "load generator {} connected ({} cores)\n",
            hello.name, hello.cores
        ))?;
        let (sender, mut frames) = channel::unbounded_channel();
        let (clock, back) = (self.clock, sender.clone());
        let writing = tokio::spawn(async move {
            const ALIVE_EVERY: Duration = Duration::from_secs(1);
            loop {
                let frame = match tokio::time::timeout(ALIVE_EVERY, frames.recv()).await {
                    Ok(Some(ToGenerator::Pong { received_us, .. })) => ToGenerator::Pong {
                        received_us,
                        sent_us: clock.now_us(),
                    },
                    Ok(Some(frame)) => frame,
                    Ok(None) => return,
                    Err(_) => ToGenerator::Alive,
                };
                let written = tokio::time::timeout(SILENCE_MAX, wire::write(&mut to, &frame)).await;
                // The reading task also sees the failure and reports the cause.
                if !matches!(written, Ok(Ok(()))) {
                    return;
                }
            }
        });
        let event_sender = self.event_sender.clone();
        let reading = tokio::spawn(async move {
            loop {
                let heard = match from.next().await {
                    Ok(Some(FromGenerator::Ping)) => {
                        let pong = ToGenerator::Pong {
                            received_us: clock.now_us(),
                            sent_us: 0,
                        };
                        let _ = back.send(pong);
                        continue;
                    }
                    Ok(Some(frame)) => GeneratorEvent::Frame(frame),
                    Ok(None) => GeneratorEvent::Gone("connection closed".to_owned()),
                    Err(error) => GeneratorEvent::Gone(format!("{error:#}")),
                };
                let gone = matches!(heard, GeneratorEvent::Gone(_));
                if event_sender.send((number, heard)).is_err() || gone {
                    return;
                }
            }
        });
        self.tasks.extend([writing.abort_handle(), reading.abort_handle()]);
        self.members.push(Member {
            ready: false,
            here: hello.machine == wire::machine(),
            hello,
            to: sender,
            clock: None,
            drift_us: 0,
            heard: Instant::now(),
            cpu: (0.0, 0.0, 0),
            mib: 0.0,
            outcome: None,
        });
        Ok(())
    }

    fn send(&self, number: usize, frame: ToGenerator) -> Result<()> {
        let member = &self.members[number];
        let sent = member.to.send(frame).ok();
        sent.with_context(|| format!("load generator {} disconnected", member.hello.name))
    }

    fn broadcast(&self, frame: impl Fn() -> ToGenerator) -> Result<()> {
        (0..self.members.len()).try_for_each(|number| self.send(number, frame()))
    }

    /// Starts a background task that rejects any further generators.
    fn turn_away_others(&mut self) {
        let Some(listener) = self.listener.take() else { return };
        let (hash, wanted) = (self.fleet.hash.clone(), self.fleet.count);
        let names: Vec<String> = self.members.iter().map(|member| member.hello.name.clone()).collect();
        let turning_away = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                if let Some((hello, (_, to))) = greeting(stream).await
                    && let Some(why) = wire::refusal(&hello, &hash, &names, wanted)
                {
                    refuse(to, why).await;
                }
            }
        });
        self.tasks.push(turning_away.abort_handle());
    }

    /// Updates a generator's state from an event, and returns the frame if the caller needs to handle it. Fails if the
    /// generator failed or disconnected prematurely.
    fn take(&mut self, number: usize, heard: GeneratorEvent) -> Result<Option<FromGenerator>> {
        if let (GeneratorEvent::Gone(why), None) = (&heard, &self.members[number].outcome) {
            let name = &self.members[number].hello.name;
            bail!(
                "load generator {name} disconnected: {why}{}",
                self.last_stderr_line(name)
            );
        }
        let member = &mut self.members[number];
        let name = &member.hello.name;
        member.heard = Instant::now();
        match heard {
            // The generator has already sent its results.
            GeneratorEvent::Gone(_) => Ok(None),
            GeneratorEvent::Frame(FromGenerator::Failed { why }) => bail!("load generator {name} failed: {why}"),
            GeneratorEvent::Frame(FromGenerator::Clock(found)) => {
                member.drift_us = member.clock.map_or(0, |first| found.offset_us - first.offset_us);
                let better = |first: ClockOffset| {
                    if first.round_trip_us < found.round_trip_us {
                        first
                    } else {
                        found
                    }
                };
                member.clock = Some(member.clock.map_or(found, better));
                Ok(None)
            }
            GeneratorEvent::Frame(FromGenerator::Ready) => {
                member.ready = true;
                Ok(None)
            }
            GeneratorEvent::Frame(FromGenerator::Outcome(outcome)) => {
                member.outcome = Some(*outcome);
                Ok(None)
            }
            GeneratorEvent::Frame(frame) => Ok(Some(frame)),
        }
    }

    /// Waits up to 100 ms for a frame from any load generator, and returns it with that generator's index. Returns
    /// `None` if nothing arrived or the coordinator handled the frame itself.
    async fn next(&mut self) -> Result<Option<(usize, FromGenerator)>> {
        const MOMENT: Duration = Duration::from_millis(100);
        let heard = tokio::time::timeout(MOMENT, self.heard.recv()).await;
        for member in self.members.iter().filter(|member| member.outcome.is_none()) {
            let silent = member.heard.elapsed();
            ensure!(
                silent < SILENCE_MAX,
                "load generator {} has not responded for {} s",
                member.hello.name,
                silent.as_secs()
            );
        }
        match heard {
            Ok(Some((number, heard))) => Ok(self.take(number, heard)?.map(|frame| (number, frame))),
            _ => Ok(None),
        }
    }

    /// Returns the comma-separated names of the load generators for which `is(index)` is false. Timeout errors use this
    /// to list the generators that have not responded.
    fn without(&self, is: impl Fn(usize) -> bool) -> String {
        let names = self.members.iter().enumerate().filter(|(number, _)| !is(*number));
        names
            .map(|(_, member)| member.hello.name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    }

    async fn until_ready(&mut self) -> Result<()> {
        let until = Instant::now() + SIGN_IN_WITHIN + STANDING_WAIT;
        while self.members.iter().any(|member| !member.ready) {
            ensure!(
                Instant::now() < until,
                "timed out waiting for these load generators to become ready: {}",
                self.without(|number| self.members[number].ready)
            );
            self.next().await?;
        }
        for member in &self.members {
            let clock = member.clock.unwrap_or_default();
            let place = if member.here { "local" } else { "remote" };
            say(&format!(
                "load generator {} is ready: {place}, clock offset {:+} ± {} µs (round trip {} µs)\n",
                member.hello.name,
                clock.offset_us,
                clock.round_trip_us.div_ceil(2),
                clock.round_trip_us
            ))?;
        }
        Ok(())
    }

    /// Tells all load generators to start, tracks their progress in `live` and returns their merged results. `plans`
    /// maps each created tenant to the index of its definition in `Scenario::tenants`.
    ///
    /// # Errors
    ///
    /// Returns an error if the user aborts the run, or if a generator fails, disconnects, times out or sends invalid
    /// results.
    pub(crate) async fn run(
        &mut self,
        scenario: &Scenario,
        live: &Arc<Mutex<Live>>,
        control: &Control,
        plans: &[usize],
    ) -> Result<FleetResult> {
        let begin = Instant::now() + AHEAD;
        let at_us = self.clock.at_us(begin);
        self.broadcast(|| ToGenerator::Begin { at_us })?;
        live.lock().expect("the live statistics lock is not poisoned").started = Some(begin);
        let mut together = MergedIntervals::new(self.members.len());
        let measured_us = (scenario.warm_up_ms + scenario.length_ms) * 1_000;
        let mut until = begin + Duration::from_micros(measured_us);
        let mut stops_us = None;
        let mut settled = vec![false; self.members.len()];
        while settled.contains(&false) {
            ensure!(!control.aborted(), "the run was aborted");
            if control.stops_at().is_some() && stops_us.is_none() {
                let at_us = begin.elapsed().as_micros() as u64 + STOP_AHEAD_US;
                stops_us = Some(at_us);
                until = until.min(begin + Duration::from_micros(at_us));
                self.broadcast(|| ToGenerator::Stop { at_us })?;
            }
            let now = Instant::now();
            if now >= until {
                live.lock()
                    .expect("the live statistics lock is not poisoned")
                    .settling
                    .get_or_insert(now);
            }
            ensure!(
                now < until + Duration::from_millis(scenario.settle_ms) + GRACE,
                "timed out waiting for these load generators to finish their remaining work: {}",
                self.without(|number| settled[number])
            );
            match self.next().await? {
                Some((number, FromGenerator::Settled)) => settled[number] = true,
                Some((number, FromGenerator::Tick(tick))) => self.ticked(number, *tick, &mut together, scenario, live),
                _ => {}
            }
        }
        let patience = until + Duration::from_millis(scenario.settle_ms);
        let accounts = self.accounts(patience, control).await?;
        self.broadcast(|| ToGenerator::End)?;
        let late = Instant::now() + HANDED_OVER_WITHIN;
        while self.members.iter().any(|member| member.outcome.is_none()) {
            ensure!(
                Instant::now() < late,
                "timed out waiting for results from these load generators: {}",
                self.without(|number| self.members[number].outcome.is_some())
            );
            self.next().await?;
        }
        self.gathered(scenario, plans, accounts)
    }

    fn ticked(
        &mut self,
        number: usize,
        tick: Tick,
        together: &mut MergedIntervals,
        scenario: &Scenario,
        live: &Mutex<Live>,
    ) {
        let member = &mut self.members[number];
        if tick.at_s * 1e3 > scenario.warm_up_ms as f64 && tick.at_s > 0.0 {
            let (cpu, machine, looks) = member.cpu;
            member.cpu = (cpu + tick.cpu, machine + tick.machine_cpu, looks + 1);
        }
        member.mib = tick.mib;
        let mut live = live.lock().expect("the live statistics lock is not poisoned");
        if live.generators.is_empty() {
            live.generators = self
                .members
                .iter()
                .map(|member| Generator {
                    name: member.hello.name.clone(),
                    here: member.here,
                    ..Generator::default()
                })
                .collect();
        }
        let generator = &mut live.generators[number];
        (generator.cpu, generator.mib) = (tick.cpu, tick.mib);
        together.tick(number, tick, &mut live);
    }

    /// Collects every load generator's record of sent and received messages, and merges the records by conversation. A
    /// missing message may still be in flight, so this retries until none are missing or the deadline `patience`
    /// passes.
    async fn accounts(&mut self, patience: Instant, control: &Control) -> Result<HashMap<u32, TrackedConversation>> {
        loop {
            self.broadcast(|| ToGenerator::Account)?;
            let late = Instant::now() + HANDED_OVER_WITHIN;
            let mut whole: HashMap<u32, TrackedConversation> = HashMap::new();
            let mut complete = vec![false; self.members.len()];
            while complete.contains(&false) {
                ensure!(!control.aborted(), "the run was aborted");
                ensure!(
                    Instant::now() < late,
                    "timed out waiting for message delivery records from these load generators: {}",
                    self.without(|number| complete[number])
                );
                if let Some((number, FromGenerator::Accounts { rows, last })) = self.next().await? {
                    for (conversation, account) in rows {
                        let known = whole.entry(conversation).or_default();
                        known.account.merge(account);
                        known.by += 1;
                    }
                    complete[number] |= last;
                }
            }
            let lost: u64 = whole.values().map(|known| known.account.close().lost).sum();
            if lost == 0 || Instant::now() >= patience {
                return Ok(whole);
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    fn gathered(
        &mut self,
        scenario: &Scenario,
        plans: &[usize],
        accounts: HashMap<u32, TrackedConversation>,
    ) -> Result<FleetResult> {
        let accounted = Accounted {
            conversations: accounts.len() as u64,
            across: accounts.values().filter(|known| known.by > 1).count() as u64,
            messages: accounts.values().map(|known| known.account.acknowledgements()).sum(),
        };
        let accounts = accounts.into_values().map(|known| known.account);
        let (mut parts, mut generators) = (Vec::new(), Vec::new());
        let mut cut_us = None;
        for member in &mut self.members {
            let outcome = member.outcome.take().context("a load generator sent no results")?;
            let (cpu, machine, looks) = member.cpu;
            let clock = member.clock.unwrap_or_default();
            let part = &outcome.record;
            let p99 = |(at_s, summary): (f64, record::Summary)| (at_s, summary.p99_ms);
            generators.push(GeneratorReport {
                name: member.hello.name.clone(),
                here: member.here,
                agents: outcome.agents,
                customers: part.total(record::Count::Arrivals),
                cores: member.hello.cores,
                cpu: cpu / f64::from(looks.max(1)),
                machine_cpu: machine / f64::from(looks.max(1)),
                mib: member.mib,
                lag: part.whole(record::Measure::Lag)?,
                runtime: part.whole(record::Measure::Runtime)?,
                dropped: outcome.tally.dropped,
                clock_offset_us: clock.offset_us,
                clock_round_trip_us: clock.round_trip_us,
                clock_drift_us: member.drift_us,
                lag_over_time: part.over_time(record::Measure::Lag)?.into_iter().map(p99).collect(),
            });
            cut_us = cut_us.or(outcome.cut_us);
            parts.push(Part {
                record: outcome.record,
                tally: outcome.tally,
                event_log: outcome.event_log,
            });
        }
        Ok(FleetResult {
            merged: merge(scenario, plans, parts, accounts, cut_us)?,
            generators,
            accounted,
            cut_us,
        })
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// Reads the `Hello` frame from a new connection. Returns `None` on a timeout, an error or any other frame.
async fn greeting(stream: TcpStream) -> Option<(Hello, Connection)> {
    stream.set_nodelay(true).ok()?;
    let (from, to) = stream.into_split();
    let mut from = Frames::new(from);
    match tokio::time::timeout(GREETING_WITHIN, from.next()).await {
        Ok(Ok(Some(FromGenerator::Hello(hello)))) => Some((hello, (from, to))),
        _ => None,
    }
}

async fn refuse(mut to: OwnedWriteHalf, why: String) {
    // A failed write means that the generator has already disconnected.
    let _ = tokio::time::timeout(GREETING_WITHIN, wire::write(&mut to, &ToGenerator::Refused { why })).await;
}

/// Combines the generators' per-interval statistics for the live display.
struct MergedIntervals {
    pending: Vec<VecDeque<Tick>>,
    ticks: Vec<u64>,
    so_far: [Option<Histogram<u64>>; MEASURES.len()],
}

impl MergedIntervals {
    fn new(count: usize) -> Self {
        Self {
            pending: vec![VecDeque::new(); count],
            ticks: vec![0; count],
            so_far: std::array::from_fn(|_| None),
        }
    }

    fn tick(&mut self, number: usize, tick: Tick, live: &mut Live) {
        if tick.ticks == self.ticks[number] {
            return;
        }
        self.ticks[number] = tick.ticks;
        let lag = MEASURES[record::Measure::Lag as usize].1;
        let packed = tick.packed.get(lag).and_then(|text| record::unpack(text).ok());
        live.generators[number].lag = packed.as_ref().map(Into::into);
        self.pending[number].push_back(tick);
        while self.pending.iter().all(|pending| !pending.is_empty()) {
            let ticks: Vec<Tick> = self.pending.iter_mut().filter_map(VecDeque::pop_front).collect();
            self.show(&ticks, live);
        }
    }

    fn show(&mut self, ticks: &[Tick], live: &mut Live) {
        let sum = |of: fn(&Tick) -> u64| ticks.iter().map(of).sum::<u64>();
        live.at_s = ticks[0].at_s;
        live.interval_s = ticks[0].interval_s;
        live.arrivals = sum(|tick| tick.counts[0]);
        live.assigned = sum(|tick| tick.counts[1]);
        live.messages = sum(|tick| tick.counts[2]);
        live.acknowledged = sum(|tick| tick.counts[3]);
        (live.waiting, live.busy) = (sum(|tick| tick.waiting), sum(|tick| tick.busy));
        (live.present, live.refused) = (sum(|tick| tick.present), sum(|tick| tick.refused));
        live.totals = std::array::from_fn(|n| ticks.iter().map(|tick| tick.totals[n]).sum());
        live.faults = ticks.iter().fold(Default::default(), |mut faults, tick| {
            faults.add(&tick.faults);
            faults
        });
        for measure in SHOWN {
            let (at, name) = (measure as usize, MEASURES[measure as usize].1);
            let mut whole = record::histogram();
            for histogram in ticks
                .iter()
                .filter_map(|tick| record::unpack(tick.packed.get(name)?).ok())
            {
                // A merge error affects only the live display.
                let _ = whole.add(histogram);
            }
            live.last[at] = (!whole.is_empty()).then(|| (&whole).into());
            if live.at_s > live.from_s {
                let so_far = self.so_far[at].get_or_insert_with(record::histogram);
                let _ = so_far.add(whole);
                live.so_far[at] = (!so_far.is_empty()).then(|| (&*so_far).into());
            }
        }
        live.ticked();
    }
}
