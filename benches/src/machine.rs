//! Reads CPU time, memory use and system load from Linux's `/proc` file system.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

/// The number of clock ticks per second (`USER_HZ`) in the CPU times that `/proc` reports.
const TICKS_PER_SECOND: f64 = 100.0;
const PAGE_KIB: f64 = 4.0;

/// Cumulative CPU times, in seconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct CpuTimes {
    /// The busy time of all cores, including time used by unrelated processes.
    pub machine: f64,
    /// The CPU time of each process, in the order of the requested PIDs.
    pub processes: Vec<f64>,
    /// For each process, the CPU time by thread name. Threads with the same name are summed.
    pub threads: Vec<BTreeMap<String, f64>>,
}

impl CpuTimes {
    /// Reads the current CPU times of the machine and of the given processes.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` cannot be read or one of the processes has exited.
    pub(crate) fn now(pids: &[u32]) -> Result<Self> {
        let mut times = Self {
            machine: machine_busy(&fs::read_to_string("/proc/stat")?).context("failed to parse /proc/stat")?,
            ..Self::default()
        };
        for pid in pids {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("a monitored process has exited")?;
            times.processes.push(name_and_time(&stat).map_or(0.0, |(_, time)| time));
            let mut threads = BTreeMap::new();
            for thread in fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
                // The thread may have exited since the directory was listed.
                let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
                if let Some((name, time)) = name_and_time(&stat) {
                    *threads.entry(name).or_default() += time;
                }
            }
            times.threads.push(threads);
        }
        Ok(times)
    }

    /// Returns the CPU time used between `earlier` and this sample.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        let threads = |(now, before): (&BTreeMap<String, f64>, &BTreeMap<String, f64>)| {
            let used = |(name, time): (&String, &f64)| (name.clone(), time - before.get(name).copied().unwrap_or(0.0));
            now.iter().map(used).collect()
        };
        Self {
            machine: self.machine - earlier.machine,
            processes: self
                .processes
                .iter()
                .zip(&earlier.processes)
                .map(|(now, before)| now - before)
                .collect(),
            threads: self.threads.iter().zip(&earlier.threads).map(threads).collect(),
        }
    }
}

/// Returns the machine's busy time in seconds: the sum of user, nice, system, irq, softirq and steal time in
/// `/proc/stat`.
fn machine_busy(stat: &str) -> Option<f64> {
    let mut ticks = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
    let mut next = || ticks.next()?.parse::<f64>().ok();
    let (user, nice, system, _idle, _wait) = (next()?, next()?, next()?, next()?, next()?);
    let (irq, softirq, steal) = (next()?, next()?, next()?);
    Some((user + nice + system + irq + softirq + steal) / TICKS_PER_SECOND)
}

/// Parses the name and the CPU time in seconds from the `stat` file of a process or thread. The name is in parentheses
/// and may contain any character.
fn name_and_time(stat: &str) -> Option<(String, f64)> {
    let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
    let mut fields = rest.split_whitespace().skip(11);
    let mut next = || fields.next()?.parse::<f64>().ok();
    let (user, system) = (next()?, next()?);
    Some((name.to_owned(), (user + system) / TICKS_PER_SECOND))
}

/// What the scheduler has counted for some threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// The CPU time, in nanoseconds.
    pub cpu_ns: u64,
    /// The number of voluntary context switches.
    pub sleeps: u64,
}

/// The cumulative [`Usage`] of each thread of some processes. Unlike [`CpuTimes`], it is not rounded to clock ticks.
pub(crate) struct ThreadUsage(BTreeMap<PathBuf, Usage>);

impl ThreadUsage {
    /// Reads the current usage of all threads of the given processes.
    ///
    /// # Errors
    ///
    /// Fails if a process has exited, or the kernel has no `schedstat` files.
    pub(crate) fn now(pids: &[u32]) -> Result<Self> {
        let mut threads = BTreeMap::new();
        for pid in pids {
            let entries = fs::read_dir(format!("/proc/{pid}/task")).context("a monitored process has exited")?;
            // A thread may have exited since the directory was listed.
            let usage = |thread: PathBuf| usage_of(&thread).map(|usage| (thread, usage));
            threads.extend(entries.flatten().map(|entry| entry.path()).filter_map(usage));
        }
        ensure!(!threads.is_empty(), "failed to read /proc/PID/task/*/schedstat");
        Ok(Self(threads))
    }

    /// Returns the total usage between `earlier` and this sample. It leaves out threads that exited in between.
    pub(crate) fn since(&self, earlier: &Self) -> Usage {
        let mut total = Usage::default();
        for (thread, now) in &self.0 {
            let before = earlier.0.get(thread).copied().unwrap_or_default();
            total.cpu_ns += now.cpu_ns.saturating_sub(before.cpu_ns);
            total.sleeps += now.sleeps.saturating_sub(before.sleeps);
        }
        total
    }
}

/// Reads the usage of the thread whose directory in `/proc` is `thread`.
fn usage_of(thread: &Path) -> Option<Usage> {
    let read = |file: &str| fs::read_to_string(thread.join(file)).ok();
    let (schedstat, status) = (read("schedstat")?, read("status")?);
    let sleeps = status
        .lines()
        .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
    Some(Usage {
        cpu_ns: schedstat.split(' ').next()?.parse().ok()?,
        sleeps: sleeps.trim().parse().ok()?,
    })
}

/// The memory use of a process, in KiB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Memory {
    /// The resident set size (RSS).
    pub rss_kib: f64,
    /// The proportional set size (PSS), which divides shared pages among the processes that share them.
    pub pss_kib: f64,
    /// Memory that is not backed by a file, such as the heap and stacks.
    pub anonymous_kib: f64,
}

/// Returns the value in KiB of a `/proc` line such as `Rss: 1780 kB`.
fn field_kib(text: &str, name: &str) -> Option<f64> {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.split_whitespace().next()?.parse().ok()
}

impl Memory {
    /// Reads the current memory use of a process.
    ///
    /// # Errors
    ///
    /// Fails if `/proc/PID/smaps_rollup` cannot be read, for example because the process has exited.
    pub(crate) fn of(pid: u32) -> Result<Self> {
        let file = format!("/proc/{pid}/smaps_rollup");
        let text = fs::read_to_string(&file).context(file)?;
        let field = |name| field_kib(&text, name).unwrap_or(0.0);
        Ok(Self {
            rss_kib: field("Rss"),
            pss_kib: field("Pss"),
            anonymous_kib: field("Anonymous"),
        })
    }

    /// Returns the total memory use of several processes.
    pub(crate) fn sum(all: impl IntoIterator<Item = Self>) -> Self {
        all.into_iter().fold(Self::default(), |sum, one| Self {
            rss_kib: sum.rss_kib + one.rss_kib,
            pss_kib: sum.pss_kib + one.pss_kib,
            anonymous_kib: sum.anonymous_kib + one.anonymous_kib,
        })
    }
}

/// Machine-wide kernel memory use and TCP statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct KernelMemory {
    /// The number of TCP sockets in use.
    pub tcp_sockets: f64,
    /// The memory used by TCP socket buffers, in KiB.
    pub tcp_buffers_kib: f64,
    /// The memory used by kernel objects, including sockets, in KiB.
    pub slab_kib: f64,
    /// The part of `slab_kib` that the kernel cannot reclaim, in KiB.
    pub unreclaimable_kib: f64,
    /// The cumulative number of connections that arrived while a listener's accept queue was full.
    pub listen_overflows: f64,
}

/// Returns a `TcpExt` counter from `/proc/net/netstat`, which has a line of names followed by a line of values.
fn event(events: &str, name: &str) -> Option<f64> {
    let mut lines = events.lines().filter_map(|line| line.strip_prefix("TcpExt:"));
    let at = lines.next()?.split_whitespace().position(|known| known == name)?;
    lines.next()?.split_whitespace().nth(at)?.parse().ok()
}

impl KernelMemory {
    /// Reads the current kernel statistics.
    ///
    /// # Errors
    ///
    /// Fails if a file in `/proc` cannot be read.
    pub(crate) fn now() -> Result<Self> {
        let sockets = fs::read_to_string("/proc/net/sockstat").context("failed to read /proc/net/sockstat")?;
        let memory = fs::read_to_string("/proc/meminfo").context("failed to read /proc/meminfo")?;
        let events = fs::read_to_string("/proc/net/netstat").context("failed to read /proc/net/netstat")?;
        Ok(Self::parse(&sockets, &memory, &events))
    }

    fn parse(sockets: &str, memory: &str, events: &str) -> Self {
        let tcp = sockets
            .lines()
            .find_map(|line| line.strip_prefix("TCP:"))
            .unwrap_or_default();
        let mut words = tcp.split_whitespace();
        let mut after = |name| -> Option<f64> {
            words.by_ref().find(|word| *word == name)?;
            words.next()?.parse().ok()
        };
        Self {
            tcp_sockets: after("inuse").unwrap_or(0.0),
            tcp_buffers_kib: after("mem").unwrap_or(0.0) * PAGE_KIB,
            slab_kib: field_kib(memory, "Slab").unwrap_or(0.0),
            unreclaimable_kib: field_kib(memory, "SUnreclaim").unwrap_or(0.0),
            listen_overflows: event(events, "ListenOverflows").unwrap_or(0.0),
        }
    }
}

/// Returns the 1-, 5- and 15-minute load averages, separated by spaces.
pub(crate) fn load_average() -> String {
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    load.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}

/// Returns the type of the file system that contains `path`, or `unknown`.
pub(crate) fn file_system(path: &Path) -> String {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let of_path = mounts.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let (_, mount, kind) = (fields.next()?, fields.next()?, fields.next()?);
        path.starts_with(mount).then_some((mount.len(), kind))
    });
    of_path.max().map_or("unknown", |(_, kind)| kind).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_that_exit_do_not_reduce_the_usage() {
        let thread = |name: &str, cpu_ns, sleeps| (PathBuf::from(name), Usage { cpu_ns, sleeps });
        let before = ThreadUsage([thread("stays", 10, 1), thread("exits", 500, 50)].into());
        let after = ThreadUsage([thread("stays", 30, 3), thread("starts", 5, 1)].into());
        assert_eq!(after.since(&before), Usage { cpu_ns: 25, sleeps: 3 });
    }

    #[test]
    fn proc_files_are_parsed() {
        let stat = "7 (tokio (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 250 150 0 0 20 0 4 0 100 1000 10";
        assert_eq!(name_and_time(stat), Some(("tokio (a) b".to_owned(), 4.0)));
        let stat = "cpu  100 200 300 4000 50 6 7 8 0 0\ncpu0 1 2 3 4 5 6 7 8 9 9\n";
        assert_eq!(machine_busy(stat), Some(6.21));
        let this = CpuTimes::now(&[std::process::id()]).unwrap();
        assert_eq!((this.processes.len(), this.threads.len()), (1, 1));
        assert!(!this.threads[0].is_empty());
        let memory = Memory::of(std::process::id()).unwrap();
        assert!(
            memory.rss_kib >= memory.pss_kib && memory.anonymous_kib > 0.0,
            "{memory:?}"
        );
        let sockets = "sockets: used 10\nTCP: inuse 7 orphan 0 tw 700 alloc 9 mem 3\nUDP: inuse 1 mem 5\n";
        let kernel = KernelMemory::parse(
            sockets,
            "MemTotal: 100 kB\nSlab:   434460 kB\nSUnreclaim:  55148 kB\n",
            "TcpExt: SyncookiesSent ListenOverflows ListenDrops\nTcpExt: 1 22 333\nIpExt: A\nIpExt: 5\n",
        );
        let expected = KernelMemory {
            tcp_sockets: 7.0,
            tcp_buffers_kib: 12.0,
            slab_kib: 434_460.0,
            unreclaimable_kib: 55_148.0,
            listen_overflows: 22.0,
        };
        assert_eq!(kernel, expected);
    }
}
