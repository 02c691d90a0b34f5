//! Benchmarks routing decisions with 10,000 agents and up to 100,000 waiting conversations. Latency percentiles and
//! memory use are printed first, followed by Criterion's results.
//!
//! The agents fall into 1,000 profiles (groups with the same queues and skills). The conversations fall into 1,000
//! classes (groups with the same queue and required skills).
//!
//! Every agent is busy and the queues are long. Each cycle ends one conversation and lets the queue manager assign
//! another in its place. It then feeds the resulting events back and enqueues a new conversation. Each benchmark times
//! only the step that it names.
//!
//! `cargo bench -p kaiwa-bench --bench routing_core -- sweep` measures the cost of a decision against the number of
//! agents, profiles, classes and waiting conversations, and plots it in `benches/plots/decision_cost.svg`.

#![allow(unsafe_code)] // Needed for the counting allocator and `clock_gettime`.
#![allow(clippy::print_stdout)] // The benchmark prints its results.

#[path = "routing_core/shop.rs"]
mod shop;
#[path = "routing_core/sweep.rs"]
mod sweep;
#[path = "routing_core/whole.rs"]
mod whole;

use std::alloc::{GlobalAlloc, Layout, System};
use std::hint::black_box;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::time::{Duration, Instant};

use criterion::{Criterion, Throughput};
use hdrhistogram::Histogram;
use shop::{ContactCenter, Policies, Size};
use whole::FullStack;

struct CountingAllocator;

static LIVE_BYTES: AtomicIsize = AtomicIsize::new(0);

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LIVE_BYTES.fetch_add(layout.size() as isize, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        LIVE_BYTES.fetch_sub(layout.size() as isize, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract of `GlobalAlloc::dealloc`.
        unsafe { System.dealloc(at, layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        LIVE_BYTES.fetch_add(size as isize - layout.size() as isize, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract of `GlobalAlloc::realloc`.
        unsafe { System.realloc(at, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Returns this thread's CPU time, which excludes other load on the machine. Falls back to wall-clock time outside
/// Linux.
///
/// This makes a system call, so use it to time batches rather than single decisions.
fn cpu_time() -> Duration {
    #[cfg(target_os = "linux")]
    {
        #[repr(C)]
        struct Timespec {
            seconds: i64,
            nanos: i64,
        }
        unsafe extern "C" {
            fn clock_gettime(clock: i32, time: *mut Timespec) -> i32;
        }
        const THREAD_CPU_TIME: i32 = 3;
        let mut time = Timespec { seconds: 0, nanos: 0 };
        // SAFETY: `time` has the layout of `struct timespec` on 64-bit Linux and outlives the call.
        let failed = unsafe { clock_gettime(THREAD_CPU_TIME, &mut time) };
        assert_eq!(failed, 0, "failed to read the thread's CPU clock");
        Duration::new(time.seconds as u64, time.nanos as u32)
    }
    #[cfg(not(target_os = "linux"))]
    {
        use std::sync::OnceLock;
        static START: OnceLock<Instant> = OnceLock::new();
        START.get_or_init(Instant::now).elapsed()
    }
}

const FEW: usize = 1_000;
const MANY: usize = 100_000;
/// The batch size of the batched benchmarks. Each iteration ends up to this many conversations, then times the routing
/// decisions that replace them.
const BATCH: usize = 1_000;

/// Returns the CPU time that the queue manager needs to make `decisions` decisions in batches.
fn batched(shop: &mut ContactCenter, decisions: u64, explained: bool) -> Duration {
    let (mut spent, mut made) = (Duration::ZERO, 0);
    while made < decisions {
        shop.free(BATCH);
        let from = cpu_time();
        let taken = black_box(shop.decide(BATCH, explained));
        spent += cpu_time() - from;
        made += taken.len() as u64;
        shop.land(taken);
    }
    spent.mul_f64(decisions as f64 / made as f64)
}

/// Repeatedly frees capacity for one conversation and times the routing decision that fills it. Returns a histogram of
/// the wall-clock time per decision, in nanoseconds.
fn singly(shop: &mut ContactCenter, decisions: usize, explained: bool) -> Histogram<u64> {
    let mut nanos =
        Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the histogram bounds and precision are valid");
    // An earlier batch may have left free capacity, because parallel offers release the unused slots. Fill it first.
    shop.exhaust();
    while nanos.len() < decisions as u64 {
        shop.free(1);
        let from = Instant::now();
        let taken = black_box(shop.decide(1, explained));
        let spent = from.elapsed();
        if !taken.is_empty() {
            nanos.saturating_record(spent.as_nanos() as u64);
        }
        shop.land(taken);
    }
    nanos
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Prints the results that Criterion does not provide: latency percentiles of single decisions, their growth with the
/// backlog, and memory use.
fn print_measurements() {
    for (name, policies) in [
        ("longest idle, linear aging", Policies::Plain),
        ("four assignment methods and two queue orders", Policies::Mixed),
        ("all features enabled", Policies::Everything),
    ] {
        println!("\n== {name}: 10,000 agents, 1,000 profiles, 1,000 classes, {MANY} waiting");
        let (mut few, mut many) = (
            ContactCenter::new(Size::of(FEW), policies),
            ContactCenter::new(Size::of(MANY), policies),
        );
        for (what, explained) in [("decision only", false), ("decision with explanation", true)] {
            batched(&mut many, 20_000, explained);
            let rates = (0..5)
                .map(|_| 50_000.0 / batched(&mut many, 50_000, explained).as_secs_f64())
                .collect();
            // Alternate between the two sizes so that background load affects both equally.
            let rounds: Vec<_> = (0..7)
                .map(|_| {
                    (
                        singly(&mut few, 20_000, explained),
                        singly(&mut many, 20_000, explained),
                    )
                })
                .collect();
            let of = |quantile: f64| {
                let at = |h: &Histogram<u64>| h.value_at_quantile(quantile) as f64;
                (
                    median(rounds.iter().map(|r| at(&r.0)).collect()),
                    median(rounds.iter().map(|r| at(&r.1)).collect()),
                )
            };
            let ((few_50, many_50), (few_99, many_99)) = (of(0.5), of(0.99));
            let ratio = median(
                rounds
                    .iter()
                    .map(|r| r.1.value_at_quantile(0.99) as f64 / r.0.value_at_quantile(0.99) as f64)
                    .collect(),
            );
            println!(
                "{what}: {:.0} decisions per second per core, in batches of {BATCH}; single: p50 {many_50:.0} ns, p99 {many_99:.0} ns \
                 (with {FEW} waiting: p50 {few_50:.0} ns, p99 {few_99:.0} ns); p99 ratio {ratio:.2}",
                median(rates)
            );
        }
    }
    memory();
    let mut whole = FullStack::new(MANY);
    whole.circle(5_000);
    let rates: Vec<f64> = (0..5).map(|_| 10_000.0 / whole.circle(10_000).as_secs_f64()).collect();
    println!(
        "\nwith apply (decide, State::apply, observe, settle): {:.0} decisions per second per core",
        median(rates)
    );
}

fn memory() {
    let live = || LIVE_BYTES.load(Ordering::Relaxed);
    let mut before = live();
    let empty = ContactCenter::new(Size::of(0), Policies::Plain).into_manager();
    let without = live() - before;
    before = live();
    let full = ContactCenter::new(Size::of(MANY), Policies::Plain).into_manager();
    let with = live() - before;
    black_box((&empty, &full));
    println!(
        "\nqueue manager memory: {} bytes per waiting conversation ({MANY} waiting), {} KiB with empty queues",
        (with - without) / MANY as isize,
        without / 1024
    );
}

fn criteria(criterion: &mut Criterion) {
    for waiting in [FEW, MANY] {
        let mut group = criterion.benchmark_group(format!("routing_core/{waiting}_waiting"));
        group
            .throughput(Throughput::Elements(1))
            .sample_size(20)
            .measurement_time(Duration::from_secs(3));
        let mut shop = ContactCenter::new(Size::of(waiting), Policies::Plain);
        group.bench_function("choice", |b| b.iter_custom(|n| batched(&mut shop, n, false)));
        group.bench_function("choice_with_explanation", |b| {
            b.iter_custom(|n| batched(&mut shop, n, true))
        });
        drop(shop);
        let mut whole = FullStack::new(waiting);
        group.bench_function("choice_with_apply", |b| b.iter_custom(|n| whole.circle(n)));
        group.finish();
    }
}

fn main() {
    // `--test` only checks that the benchmarks run, so it skips the slow measurements.
    let asked = |word: &str| std::env::args().any(|argument| argument == word);
    let trial = asked("--test");
    if asked("sweep") {
        sweep::run();
        return;
    }
    if !trial {
        print_measurements();
    }
    let mut criterion = Criterion::default().configure_from_args();
    criteria(&mut criterion);
    criterion.final_summary();
}
