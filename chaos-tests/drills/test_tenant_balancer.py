"""Checks that the balancer evens out a skewed load of 40 tenants on four shards, and honors the off switch and a pin.

The tenants' rates follow a Zipf distribution, and the ten busiest start on shard 1. The clients count the loads.
Parameters:

- `rate`: the messages per second of all tenants together.
- `plot`: an image file to write. Requires matplotlib.
"""

import time

from harness import note
from harness.load import Customer, create_tenant, plan, start_cluster, stop_and_verify

TENANTS, SHARDS = 40, 4
ZIPF_EXPONENT = 0.8
PINNED = "tenant-02"
# Longer than an imbalance must last before the balancer acts.
DISABLED_S = 45
SETTLED_S = 20
WINDOW_S = 4


def draw(file, history, moves_at):
    from matplotlib.figure import Figure

    figure = Figure(figsize=(9, 4.2), layout="constrained")
    axes = figure.subplots()
    axes.axvspan(0, DISABLED_S, color="0.93", label="Balancer off")
    axes.vlines(
        moves_at, 0, 1, transform=axes.get_xaxis_transform(), colors="0.6", linestyles="dotted", label="Tenant moved"
    )
    for shard in range(SHARDS):
        axes.plot([at for at, _ in history], [loads[shard] for _, loads in history], label=f"Shard {shard + 1}")
    axes.set(
        title=f"A skewed load of {TENANTS} tenants on {SHARDS} shards",
        xlabel="Seconds",
        ylabel="Acknowledged messages per second",
    )
    axes.set(xlim=(0, history[-1][0]), ylim=(0, None))
    axes.legend(loc="upper right", ncols=2)
    figure.savefig(file, dpi=110)


def skew(history):
    """Returns the load of the busiest shard divided by the mean."""
    totals = [sum(loads[shard] for _, loads in history) for shard in range(SHARDS)]
    return max(totals) * SHARDS / sum(totals)


def test_skewed_load_is_evened_out(sandbox, parameter):
    total_rate, plot = parameter("rate", 70), parameter("plot")
    cluster = start_cluster(sandbox, SHARDS)
    first = cluster.nodes[0]
    first.run("cluster", "balance", "--disable", "--move-above", str(total_rate // 10), "--throttle-above", "0")
    # Tenants are placed round-robin.
    ranks = [number % SHARDS * (TENANTS // SHARDS) + number // SHARDS + 1 for number in range(TENANTS)]
    scale = total_rate / sum(rank**-ZIPF_EXPONENT for rank in ranks)
    rates = {f"tenant-{rank:02}": scale * rank**-ZIPF_EXPONENT for rank in ranks}
    tokens = {name: create_tenant(first, name, 1 + int(rate / total_rate * TENANTS)) for name, rate in rates.items()}
    first.run("tenant", "placement", PINNED, "pinned")
    customers = [
        (name, Customer(cluster.nodes, token, rates[name] / len(own))) for name, own in tokens.items() for token in own
    ]

    start, started_at = time.monotonic(), time.time()
    history, before, busy_at = [], None, start
    while before is None or time.monotonic() < busy_at + SETTLED_S:
        # The loads are sampled once per second.
        time.sleep(1)
        planned, moves, now = plan(first), first.ask("GET", "/v1/admin/cluster/moves")["moves"], time.monotonic()
        assert now < start + 400, f"the balancer did not settle: {planned}"
        running_from = {move["name"]: move["from"] for move in moves if move["phase"] != "completed"}
        loads = [0] * SHARDS
        for name, customer in customers:
            shard = running_from.get(name, planned["tenants"][name]["shard"])
            loads[shard - 1] += sum(at > now - WINDOW_S for at, _ in customer.acks[-1000:]) / WINDOW_S
        if now > start + WINDOW_S + 1:
            history.append((now - start, loads))
        assert not any(move["error"] for move in moves), moves
        if planned["moves"] or running_from:
            busy_at = now
        if before is None and now > start + DISABLED_S:
            assert planned["moves"] and not moves, (
                f"a disabled balancer must plan, but not act: {planned['shards']}, {moves}"
            )
            before = skew(history)
            note(first.run("cluster", "balance", "--enable"))

    after = skew([point for point in history if start + point[0] > busy_at])
    note(first.run("cluster", "moves") + stop_and_verify([customer for _, customer in customers]))
    took = busy_at - start - DISABLED_S
    note(f"busiest shard / mean: {before:.2f} before, {after:.2f} after {len(moves)} moves in {took:.0f} s")
    if plot:
        draw(plot, history, [move["finished_at_ms"] / 1000 - started_at for move in moves])
    assert before > 2 and after < 1.35
    assert all(move["name"] != PINNED for move in moves)
