//! Tests of clock jumps and drift.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use chaos_tests::lab::clock::{AffectedClocks, Clock};

/// A Python script that prints the wall and monotonic times for each line of input.
const PRINT_CLOCKS: &str = "
import sys, time
for _ in sys.stdin: print(time.time(), time.monotonic(), flush=True)
";

struct ClockReporter {
    child: Child,
    ask: ChildStdin,
    answer: BufReader<ChildStdout>,
}

impl ClockReporter {
    fn start(clock: &mut Clock) -> Result<Self> {
        let mut python = Command::new("python3");
        python
            .args(["-c", PRINT_CLOCKS])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        clock.dress(&mut python)?;
        let mut child = python.spawn()?;
        let ask = child.stdin.take().context("the child has no stdin pipe")?;
        let answer = BufReader::new(child.stdout.take().context("the child has no stdout pipe")?);
        let mut teller = Self { child, ask, answer };
        teller.clock_offsets()?; // discard the first reading, which includes the startup time
        Ok(teller)
    }

    /// Returns how many seconds the child process's wall clock and monotonic clock are ahead of the real clocks, in
    /// that order.
    fn clock_offsets(&mut self) -> Result<(f64, f64)> {
        writeln!(self.ask)?;
        let mut line = String::new();
        self.answer.read_line(&mut line)?;
        let (wall, monotonic) = line.trim().split_once(' ').context("expected two clock readings")?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
        Ok((wall.parse::<f64>()? - now, monotonic.parse::<f64>()? - uptime()))
    }
}

impl Drop for ClockReporter {
    fn drop(&mut self) {
        self.child.kill().expect("the child is still running");
        self.child.wait().expect("the child can be reaped");
    }
}

fn uptime() -> f64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

fn near(actual: f64, expected: f64) -> bool {
    (actual - expected).abs() < 0.1
}

pub(crate) fn wall_clock_faults_do_not_affect_monotonic_clock() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut clock = Clock::make(dir.path(), AffectedClocks::Wall)?;
    let mut teller = ClockReporter::start(&mut clock)?;
    let expect = |clock: &Clock, teller: &mut ClockReporter, off: f64| {
        let (wall, monotonic) = teller.clock_offsets()?;
        println!("  wall {wall:+.4} s, monotonic {monotonic:+.4} s");
        ensure!(
            near(wall, off) && near(monotonic, 0.0),
            "wall {wall}, monotonic {monotonic}; {off} expected"
        );
        ensure!(near(wall, clock.error_ms() as f64 / 1000.0));
        anyhow::Ok(wall)
    };
    expect(&clock, &mut teller, 0.0)?;
    clock.jump(-30_000)?;
    expect(&clock, &mut teller, -30.0)?;
    clock.jump(60_250)?;
    expect(&clock, &mut teller, 30.25)?;
    clock.heal()?;
    expect(&clock, &mut teller, 0.0)?;
    let begin = Instant::now();
    clock.drift(200_000)?;
    expect(&clock, &mut teller, 0.0)?; // no jump
    std::thread::sleep(Duration::from_secs(2));
    let fast = begin.elapsed().as_secs_f64() * 0.2;
    expect(&clock, &mut teller, fast)?;
    clock.drift(0)?;
    let stays = expect(&clock, &mut teller, fast)?;
    std::thread::sleep(Duration::from_secs(1));
    expect(&clock, &mut teller, stays)?;
    clock.drift(-500_000)?;
    let begin = Instant::now();
    std::thread::sleep(Duration::from_secs(1));
    let slow = stays - begin.elapsed().as_secs_f64() * 0.5;
    expect(&clock, &mut teller, slow)?;
    let mut next = ClockReporter::start(&mut clock)?; // a restarted process inherits the accumulated offset
    let slow = stays - begin.elapsed().as_secs_f64() * 0.5;
    expect(&clock, &mut next, slow)?;
    Ok(())
}

pub(crate) fn all_clocks_drift() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut clock = Clock::make(dir.path(), AffectedClocks::All)?;
    let mut teller = ClockReporter::start(&mut clock)?;
    let (begin, before) = (Instant::now(), teller.clock_offsets()?);
    clock.drift(500_000)?;
    std::thread::sleep(Duration::from_secs(1));
    let gained = begin.elapsed().as_secs_f64() * 0.5;
    let after = teller.clock_offsets()?;
    let (wall, monotonic) = (after.0 - before.0, after.1 - before.1);
    println!("  gained: wall {wall:+.4} s, monotonic {monotonic:+.4} s");
    ensure!(near(wall, gained) && near(monotonic, gained), "{gained} expected");
    Ok(())
}
