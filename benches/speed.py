#!/usr/bin/env python3
"""Compares the throughput, conversation starts, CPU time and failover of two builds, and prints a Markdown table.

    python3 benches/speed.py --bench target/release/kaiwa-bench old/kaiwa target/release/kaiwa

One load generator drives both builds in alternating runs. The script fails if a run ends without a report, falls
behind its schedule, loses a connection unexpectedly, or has a fault in its ledger, such as a lost message. Runs in
which the generator may have been the bottleneck still count, and are listed below the table.

The tests `saturation`, `sockets` and `starts` are closed loops, which need no rate. Their latency is mostly queueing.
Nodes defer most indexing and all archiving until a conversation closes. `saturation` therefore also reports its rate
until the conversations are closed, indexed and sealed, and `starts` until they are indexed. The other rows leave the
deferred work out.

The failover time includes a build's backlog. If its latency before the kill is high, lower `--failover-rate`.
"""

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections import defaultdict

THROUGHPUT = "Messages per second at saturation"
SUSTAINED = "Messages per second until indexed and sealed"


def bench(args, binary, command):
    """Runs `kaiwa-bench` and returns its report."""
    done = subprocess.run([args.bench, *command.split(), "--binary", binary, "--json"], capture_output=True, text=True)
    try:
        return json.loads(done.stdout)
    except ValueError:
        raise RuntimeError(f"no report: {done.stderr[-500:]}") from None


def mode(args, binary, command):
    """Returns the metrics of a subcommand that has a verdict."""
    report = bench(args, binary, command)
    if report["verdict"] == "fail":
        raise RuntimeError(f"the run failed: {report['reasons']}")
    args.doubts += [f"{binary}, {command}: {reason}" for reason in report["reasons"]]
    return report["metrics"]


def messages(args, binary, options):
    """Returns a run of `kaiwa-bench messages`, the nodes' CPU time per message in microseconds, and the closing."""
    report = bench(args, binary, f"messages --seconds {args.seconds} --warm-up 2 {options}")
    run = report["runs"][0]
    names = ("lost", "duplicated", "misordered", "unanswered", "gaps", "refused", "connections_lost", "broken_off")
    if faults := {name: run[name] for name in names if run[name]}:
        raise RuntimeError(f"the run has faults: {faults}")
    if run["invalid"]:
        args.doubts.append(f"{binary}, messages {options}: {run['invalid']}")
    return run, 1e6 * sum(run["cpu_s"]["nodes"]) / (run["throughput"] * run["measured_s"]), report["closing"]


def saturation(args, binary, _seed):
    options = f"--saturate --close --conversations {args.conversations} --per-customer 32 --per-agent 32"
    run, cpu, closing = messages(args, binary, options)
    return {
        THROUGHPUT: run["throughput"],
        SUSTAINED: closing["throughput"],
        "CPU per message at saturation, µs": cpu,
        "CPU per message for closing, indexing and archiving, µs": 1e6 * closing["cpu_s"] / run["acknowledged"],
        # Acknowledgments pace the loop, so this shows whether the deliveries kept up with them.
        "Delivery at saturation, p99, ms": run["delivery"]["p99_ms"],
        "Busy cores at saturation": run["cpu_s"]["machine"] / run["measured_s"],
    }


def sockets(args, binary, _seed):
    options = f"--saturate --conversations {args.conversations} --per-customer 1 --per-agent 3"
    run, _, _ = messages(args, binary, options)
    return {
        "Messages per second with one socket per person": run["throughput"],
        "Delivery with one socket per person, p99, ms": run["delivery"]["p99_ms"],
    }


def starts(args, binary, _seed):
    metrics = mode(args, binary, f"starts --in-flight {args.in_flight} --for {args.seconds}s")
    return {
        "Conversations started, offered and accepted per second": metrics["per_s"],
        "Conversations per second until indexed": metrics["indexed_per_s"],
        "Busy cores while starting conversations": metrics["cpu"]["machine_cpu"],
    }


def steady(args, binary, seed):
    run, cpu, _ = messages(args, binary, f"--rate 1000 --conversations 99 --seed {seed}")
    latencies = {f"Delivery at 1,000/s, {name}, ms": run["delivery"][f"{name}_ms"] for name in ("p50", "p99")}
    return {"CPU per message at 1,000/s, µs": cpu, **latencies}


def idle(args, binary, _seed):
    report = bench(args, binary, "idle-cpu")
    return {
        "CPU of an idle cluster, ms per second": report["cpu_ms_per_s"],
        "Thread sleeps per second of an idle cluster": report["sleeps_per_s"],
    }


def failover(args, binary, seed):
    load = f"--rate {args.failover_rate} --tenants 1 --conversations {args.failover_conversations} --seed {seed}"
    medians = mode(args, binary, f"fault --kind kill --times 1 --calm 2s --down 1s {load}")["medians"]
    name = f"From `kill -9` at {args.failover_rate:,}/s to the next acknowledgment, ms"
    return {
        name: medians["next_ack_ms"] or float("inf"),
        "Acknowledgment before the kill, p99, ms": medians["p99_before_ms"],
    }


def cell(values):
    if not values:
        return "failed"
    digits = 1 if statistics.median(values) < 30 else 0
    median, low, high = (f"{of(values):,.{digits}f}" for of in (statistics.median, min, max))
    return f"{median} ({low}–{high})"


def main():
    tests = {test.__name__: test for test in (saturation, sockets, starts, steady, idle, failover)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("before", help="path of the baseline's `kaiwa`")
    parser.add_argument("after", help="path of the new `kaiwa`")
    parser.add_argument("--bench", default="kaiwa-bench", help="path of the load generator")
    parser.add_argument("--runs", type=int, default=5, help="runs of each test and build")
    parser.add_argument("--seconds", type=int, default=10, help="measured time of each run, except idle and failover")
    parser.add_argument("--tests", nargs="+", choices=tests, default=list(tests), help="the tests to run")
    parser.add_argument("--conversations", type=int, default=2048, help="conversations at saturation")
    parser.add_argument("--failover-rate", type=int, default=5000, help="messages per second that both builds sustain")
    parser.add_argument("--failover-conversations", type=int, default=600, help="conversations that carry that rate")
    parser.add_argument("--in-flight", type=int, default=192, help="conversations that start at a time")
    parser.add_argument("--peer", help="shell command that measures another system and prints its messages per second")
    parser.add_argument("--max-seconds", type=float, default=float("inf"), help="start no round that would end later")
    args = parser.parse_args(namespace=argparse.Namespace(doubts=[]))

    rows, peer, failures = defaultdict(lambda: ([], [])), [], 0
    started = time.monotonic()
    for seed in range(1, args.runs + 1):
        if args.peer:
            try:
                peer.append(float(subprocess.check_output(args.peer, shell=True)))
            except (subprocess.CalledProcessError, ValueError) as error:
                failures += 1
                print(f"run {seed}, the peer: {error}", file=sys.stderr)
        builds = list(enumerate((args.before, args.after)))
        for test in args.tests:
            for column, binary in builds if seed % 2 else reversed(builds):
                try:
                    result = tests[test](args, binary, seed)
                    for name, value in result.items():
                        rows[name][column].append(value)
                except RuntimeError as error:
                    result, failures = error, failures + 1
                print(f"{time.monotonic() - started:.0f} s, run {seed}, {test}, {binary}: {result}", file=sys.stderr)
        if (time.monotonic() - started) * (seed + 1) / seed > args.max_seconds:
            break

    if peer:
        for name in (THROUGHPUT, SUSTAINED):
            rows[f"{name}: the peer (left) and the new build (right)"] = (peer, rows[name][1])
    print("| | Before | After | Ratio | Runs |\n|---|--:|--:|--:|--:|")
    for name, (before, after) in rows.items():
        ratio = (
            f"{statistics.median(after) / statistics.median(before):.2f}"
            if before and after and statistics.median(before)
            else ""
        )
        print(f"| {name} | {cell(before)} | {cell(after)} | {ratio} | {min(len(before), len(after))} |")
    for doubt in args.doubts:
        print(f"\nInvalid: {doubt}")
    if failures:
        sys.exit(f"{failures} runs failed")


if __name__ == "__main__":
    main()
