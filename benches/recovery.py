#!/usr/bin/env python3
"""Compares two builds at adding a node, restoring and backing up, and prints a Markdown table.

    python3 benches/recovery.py --bench target/release/kaiwa-bench --dir /tmp/recovery old/kaiwa target/release/kaiwa

Each build imports the same conversations into one node, at the given size and at a tenth of it. The builds then take
turns at the steps `backup`, `restore` and `add-node` of `kaiwa-bench history`, each time on a new copy of the history.
The histories stay in `--dir`, so that a later run imports nothing. Cells show the median and the range.
The script fails if a step does.
"""

import argparse
import os
import shutil
import statistics
import sys
from collections import defaultdict
from pathlib import Path

from speed import bench, cell

# The metrics of `kaiwa-bench history`, each with its label and the factor that converts it to the label's unit.
METRICS = {
    "add_node_s": ("Until a new node votes, ms", 1000),
    "add_node_mb": ("Received until it votes, MB", 1),
    "add_node_complete_s": ("Until it has the history, s", 1),
    "add_node_index_s": ("Until a new node has a complete index, s", 1),
    "restore_s": ("Until a restored node serves, s", 1),
    "restore_index_s": ("Until a restored node has a complete index, s", 1),
    "backup_stall_ms": ("Longest stall of a message during a backup, ms", 1),
    "calm_stall_ms": ("The same in as much time without a backup, ms", 1),
    "backup_s": ("Full backup, s", 1),
}


def history(args, binary, size, steps, directory):
    """Runs steps of `kaiwa-bench history`, and returns its values."""
    options = f"--fill import --steps {steps} --agents {args.agents} --dir {directory}"
    report = bench(args, binary, f"history {size} {options} --strict" + " --skip-reindex" * args.skip_index)
    if report["verdict"] == "fail":
        raise RuntimeError(f"the run failed: {report['reasons']}")
    return report["metrics"]["sizes"][str(size)]["values"]


def measure(args, name, binary, size):
    """Fills a build's history if necessary, and returns the metrics of one run."""
    filled, directory = args.dir / f"{name}-{size}", args.dir / "run"
    shutil.rmtree(directory, ignore_errors=True)
    if not filled.exists():
        history(args, binary, size, "fill", directory)
        directory.rename(filled)
    # A backup purges the log, so a second one of the same directory would have less to do.
    shutil.copytree(filled, directory)
    os.sync()
    values = history(args, binary, size, "fill,add-node", directory)
    return {metric: values[metric] * factor for metric, (_, factor) in METRICS.items() if metric in values}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("before", help="path of the baseline's `kaiwa`")
    parser.add_argument("after", help="path of the new `kaiwa`")
    parser.add_argument("--bench", default="kaiwa-bench", help="path of `kaiwa-bench`")
    parser.add_argument("--dir", type=Path, required=True, help="directory for the histories, without spaces")
    parser.add_argument("--conversations", type=int, default=200_000, help="size of the larger history")
    parser.add_argument("--agents", type=int, default=5000, help="agents in the tenant")
    parser.add_argument("--runs", type=int, default=3, help="runs of each size and build")
    parser.add_argument("--skip-index", action="store_true", help="do not wait for search indexes, which then compete")
    args = parser.parse_args()

    sizes = (args.conversations, args.conversations // 10)
    builds = list(enumerate((("before", args.before), ("after", args.after))))
    rows, failures = defaultdict(lambda: ([], [])), 0
    for run in range(1, args.runs + 1):
        for size in sizes:
            for column, (name, binary) in builds if run % 2 else reversed(builds):
                try:
                    result = measure(args, name, binary, size)
                    for metric, value in result.items():
                        rows[metric, size][column].append(value)
                except RuntimeError as error:
                    result, failures = error, failures + 1
                print(f"run {run}, {size} conversations, {binary}: {result}", file=sys.stderr)

    print("| | Conversations | Before | After | Ratio | Runs |\n|---|--:|--:|--:|--:|--:|")
    for metric, (label, _) in METRICS.items():
        for size in (size for size in sizes if (metric, size) in rows):
            before, after = rows[metric, size]
            ratio = f"{statistics.median(after) / statistics.median(before):.2f}" if before and after else ""
            print(f"| {label} | {size:,} | {cell(before)} | {cell(after)} | {ratio} | {min(len(before), len(after))} |")
    if failures:
        sys.exit(f"{failures} runs failed")


if __name__ == "__main__":
    main()
