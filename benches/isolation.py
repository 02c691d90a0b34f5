"""Measures a node's memory, and one tenant's latency, under the most expensive requests of others.

    PYTHONPATH=node/acceptance python3 benches/isolation.py target/release/kaiwa

Quiet and loaded phases alternate. The exit status is 1 if the memory exceeds its bound or the p99 more than doubles.
"""

import argparse
import sys
from pathlib import Path

from harness import Sandbox
from security.overload import MIB, Attack, Victim, memory_bound_bytes, memory_bytes, p99, wait_until_idle
from security.server import Server

RATIO_MAX = 2


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kaiwa", type=Path, help="the binary to measure")
    parser.add_argument("--rounds", type=int, default=3, help="the number of quiet and of loaded phases")
    parser.add_argument("--seconds", type=float, default=30, help="the length of a phase")
    parser.add_argument("--rate", type=float, default=40, help="the victim's requests per second, at most 100")
    options = parser.parse_args()
    with Sandbox(options.kaiwa.resolve()) as sandbox:
        server = Server(sandbox, "default")
        attack, victim, node = Attack(server), Victim(server), server.node
        victim.measure(2, options.rate)
        idle_bytes, quiet, loaded = memory_bytes(node, "VmRSS"), [], []
        for number in range(1, options.rounds + 1):
            wait_until_idle(node)
            before = victim.measure(options.seconds, options.rate)
            with attack.running():
                during = victim.measure(options.seconds, options.rate)
            print(f"round {number}: p99 {p99(before) * 1000:.1f} ms quiet, {p99(during) * 1000:.1f} ms loaded")
            quiet += before
            loaded += during
        peak_bytes, bound_bytes = memory_bytes(node, "VmHWM"), idle_bytes + memory_bound_bytes(len(attack.attempts))
    for name in sorted({name for name, _ in attack.outcomes}):
        counts = (f"{count} x {outcome}" for (kind, outcome), count in attack.outcomes.items() if kind == name)
        print(f"  {name}: {', '.join(sorted(counts))}")
    ratio = p99(loaded) / p99(quiet)
    print(f"resident memory in MiB: {idle_bytes // MIB} idle, {peak_bytes // MIB} peak, {bound_bytes // MIB} allowed")
    print(f"p99 in ms: {p99(quiet) * 1000:.1f} quiet, {p99(loaded) * 1000:.1f} loaded, ratio {ratio:.2f}")
    return int(peak_bytes > bound_bytes or ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
