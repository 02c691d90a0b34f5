#!/usr/bin/env python3
"""Compares the throughput, conversation starts, CPU time and failover of two builds, and prints a Markdown table.

    python3 benches/speed.py --bench target/release/kaiwa-bench old/kaiwa target/release/kaiwa

One load generator drives both builds in alternating runs. The script fails if a run ends without a report, or if its
ledger has a fault, such as a lost message. It ignores the verdict `invalid`, because three of the loads exceed the
capacity on purpose.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

THROUGHPUT = "Messages per second at saturation"


def bench(args, binary, command):
    """Runs `kaiwa-bench` and returns its report."""
    with tempfile.TemporaryDirectory() as out:
        to_file = command.startswith("run ")
        output = ["--out", out] if to_file else ["--json"]
        done = subprocess.run(
            [args.bench, *command.split(), "--binary", binary, *output], capture_output=True, text=True
        )
        try:
            return json.loads(Path(out, "report.json").read_text() if to_file else done.stdout)
        except (OSError, ValueError):
            raise RuntimeError(f"no report: {done.stderr[-500:]}") from None


def check(faults):
    if any(faults.values()):
        raise RuntimeError(f"the ledger has faults: {faults}")


def messages(args, binary, options):
    """Returns the report of a run of `kaiwa-bench messages`, and the nodes' CPU time per message in microseconds."""
    run = bench(args, binary, f"messages --seconds {args.seconds} --warm-up 2 {options}")["runs"][0]
    check({name: run[name] for name in ("lost", "duplicated", "misordered", "unanswered", "gaps", "refused")})
    return run, 1e6 * sum(run["cpu_s"]["nodes"]) / (run["throughput"] * run["measured_s"])


def saturation(args, binary, seed):
    options = f"--rate {args.rate} --conversations {args.conversations} --per-customer 32 --per-agent 32 --seed {seed}"
    run, cpu = messages(args, binary, options)
    return {THROUGHPUT: run["throughput"], "CPU per message at saturation, µs": cpu}


def sockets(args, binary, seed):
    options = f"--rate {args.rate} --conversations {args.conversations} --per-customer 1 --per-agent 3 --seed {seed}"
    run, _ = messages(args, binary, options)
    return {"Messages per second with one socket per person": run["throughput"]}


def starts(args, binary, seed):
    report = bench(args, binary, f"run rush --scale {args.scale} --for 4s --warm-up 3s --seed {seed}")
    unanswered = report["faults"].pop("unanswered")
    check(report["faults"])
    return {
        "Conversations started, offered and accepted per second": report["counts"]["assigned"] / report["length_s"],
        "Requests unanswered at the end of that overload": unanswered,
    }


def steady(args, binary, seed):
    run, cpu = messages(args, binary, f"--rate 1000 --conversations 99 --seed {seed}")
    latencies = {f"Delivery at 1,000/s, {name}, ms": run["delivery"][f"{name}_ms"] for name in ("p50", "p99")}
    return {"CPU per message at 1,000/s, µs": cpu, **latencies}


def idle(args, binary, _seed):
    report = bench(args, binary, "idle-cpu")
    return {
        "CPU of an idle cluster, ms per second": report["cpu_ms_per_s"],
        "Thread sleeps per second of an idle cluster": report["sleeps_per_s"],
    }


def failover(args, binary, seed):
    options = (
        f"--kind kill --times 1 --rate {args.failover_rate} --conversations 1200 --calm 1s --down 1s --seed {seed}"
    )
    report = bench(args, binary, f"fault {options}")
    check(report["faults"])
    name = f"From `kill -9` at {args.failover_rate:,}/s to the next acknowledgment, ms"
    return {name: report["metrics"]["medians"]["next_ack_ms"] or float("inf")}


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
    parser.add_argument("--seconds", type=int, default=10, help="measured time of each run with messages")
    parser.add_argument("--tests", nargs="+", choices=tests, default=list(tests))
    parser.add_argument("--rate", type=int, default=40000, help="messages per second that saturate both builds")
    parser.add_argument("--conversations", type=int, default=2048, help="conversations at saturation")
    parser.add_argument("--failover-rate", type=int, default=5000, help="messages per second that both builds sustain")
    parser.add_argument("--scale", type=float, default=3, help="scale of `rush` that saturates both builds")
    parser.add_argument("--peer", help="shell command that measures another system and prints its messages per second")
    parser.add_argument("--max-seconds", type=float, default=float("inf"), help="start no round that would end later")
    args = parser.parse_args()

    rows, peer, failures = defaultdict(lambda: ([], [])), [], 0
    started = time.monotonic()
    for seed in range(1, args.runs + 1):
        if args.peer:
            peer.append(float(subprocess.check_output(args.peer, shell=True)))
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
        rows["Messages per second: the peer (left) and the new build (right)"] = (peer, rows[THROUGHPUT][1])
    print("| | Before | After | Ratio | Runs |\n|---|--:|--:|--:|--:|")
    for name, (before, after) in rows.items():
        ratio = (
            f"{statistics.median(after) / statistics.median(before):.2f}"
            if before and after and statistics.median(before)
            else ""
        )
        print(f"| {name} | {cell(before)} | {cell(after)} | {ratio} | {min(len(before), len(after))} |")
    if failures:
        sys.exit(f"{failures} runs failed")


if __name__ == "__main__":
    main()
