"""The loss of the active site."""

import re
import signal
import subprocess
import time

import pytest

from drills.sites.deployment import Customer, SiteNode, eventually, start
from harness import ROOT, note, request, wait_for

pytestmark = pytest.mark.isolated

RUNBOOK = ROOT / "docs/operators/site-failover.md"


def follow(heading, node, may_fail=(), **variables):
    """Runs the commands of one section of the runbook against `node`."""
    section = RUNBOOK.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    commands = [
        line.strip() for block in re.findall(r"```sh\n(.*?)\n *```", section, re.DOTALL) for line in block.splitlines()
    ]
    assert commands, heading
    environment = node.environment | {"KAIWA": str(node.kaiwa)} | variables
    for command in commands:
        script = 'kaiwa() { "$KAIWA" "$@"; }\n' + command  # The binary under test can have any file name.
        done = subprocess.run(
            script,
            shell=True,
            env=environment,
            cwd=node.folder,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        note(f"$ {command}\n{done.stdout}")
        assert done.returncode == 0 or command in may_fail, command


def test_drill(deployment):
    """The runbook's commands alone recover from the loss of a site, bring it back and return to it."""
    customers, west = [Customer(deployment).start() for _ in range(4)], deployment.west[0]
    deployment.wan.cut("east")
    disaster = time.time()
    deployment.kill("east")
    dead = time.time() + 1
    follow("Assess", west, may_fail=["kaiwa site status"])
    follow("Promote the standby", west)
    point = deployment.recovery_point(west.sites()["last_promotion"])
    for customer in customers:
        customer.wait_for_acks()
    recovered = min(ack.acknowledged for customer in customers for ack in customer.ledger if ack.acknowledged > dead)
    total = sum(ack.acknowledged < dead for customer in customers for ack in customer.ledger)
    lost = [ack for customer in customers for ack in customer.audit(deployment.west, (point, dead))]
    follow("After the promotion", west, may_fail=["kaiwa archive status"], NEW_BACKUP_LOCATION="backup")
    deployment.repair()
    eventually("the old site is fenced", lambda: [node["role"] for node in west.sites()["nodes"]].count("fenced") == 3)
    follow("Rejoin the old site", west)
    follow("Switch back", west)
    deployment.wait_healthy("east")
    for customer in customers:
        customer.wait_for_acks()
        customer.audit(deployment.nodes)
    note(
        f"recovery point {(disaster - point) * 1000:.0f} ms, recovery time {recovered - disaster:.1f} s, "
        f"{len(lost)} of {total} acknowledged messages lost"
    )


def test_witness_stops_a_running_site(deployment):
    """A site that reaches the witness and its clients, but not the standby, stops before the standby serves.

    Restarts do not revive it.
    """
    old, new = Customer(deployment, deployment.east).start(), Customer(deployment, deployment.west).start()
    deployment.wan.cut("east", "west")
    old.wait_for_acks(30)
    stalled = len(new.ledger)
    point = deployment.promote("west")
    new.wait_for_acks()
    deployment.kill("east")
    deployment.witness.kill()
    start(deployment.processes)
    for node in deployment.east:
        node.wait_live(30)
    new.wait_for_acks(60)
    assert not any(node.get("/readyz") or node.get(old.path, old.token) for node in deployment.east)
    report = deployment.west[0].sites()["last_promotion"]
    assert report["witnessed"] and any(shard["known_lost_entries"] for shard in report["shards"]), report
    wait_for(url := f"{deployment.witness.admin_url}/metrics")
    metrics = request("GET", url).require().text
    assert all(
        part in metrics for part in ['{outcome="granted"}', '{outcome="refused"}', "kaiwa_tls_cert_not_after"]
    ), metrics
    last, first = old.ledger[-1].acknowledged, new.ledger[stalled].acknowledged
    assert last < first, "both sites acknowledged messages"
    lost = old.audit(deployment.west, (point, first))
    assert len(lost) >= 29
    note(f"the old site stopped {first - last:.1f} s before the new one began, and {len(lost)} messages were lost")
    deployment.rejoin("west")
    for customer in (old, new):
        customer.wait_for_acks()
        customer.audit(deployment.nodes)


def abort(deployment, *flags):
    customer, (coordinator, *peers) = Customer(deployment, deployment.east).start(), deployment.west
    deployment.wan.cut("east", "west")
    words = [coordinator.kaiwa, "site", "promote", "--accept-data-loss", *flags]
    deployment.sandbox.spawn("promote", *words, env=coordinator.environment)
    if deployment.witness:
        eventually("the witness refuses leases", lambda: "refusing leases" in deployment.witness.log())
    else:
        # There is no lease to wait for, so the promotion stays undecided only if it loses its majority during
        # the two-second survey.
        eventually("the survey begins", lambda: 'operation="promote"' in coordinator.log())
        time.sleep(1)
        for peer in peers:
            peer.process.send_signal(signal.SIGSTOP)
    eventually("the coordinator closes its replicas", lambda: coordinator.sites().get("role") == "promoting")
    deployment.kill("west")
    deployment.repair()
    eventually(
        "the old site sees the promotion",
        lambda: "promoting" in [node["role"] for node in deployment.east[0].sites()["nodes"]],
    )
    deployment.promote("east", *flags)
    deployment.rejoin("east")
    customer.wait_for_acks()
    customer.audit(deployment.nodes)


def test_abort_with_witness(deployment):
    """Promoting the old site aborts an interrupted promotion that has ended its lease, and loses nothing."""
    abort(deployment)


@pytest.mark.deployment(witness=False)
def test_abort_without_witness(deployment):
    """Promoting the old site, which still serves, ends the standby's interrupted promotion and loses nothing."""
    abort(deployment, "--confirm-down")


@pytest.mark.deployment(witness=False)
def test_fenced_on_first_contact(deployment):
    """Without a witness, a promotion needs a confirmation.

    The old site is fenced on contact, and its writes can be salvaged.
    """
    old, new = Customer(deployment, deployment.east), Customer(deployment, deployment.west).start()
    deployment.wan.cut("east")
    assert "site_not_confirmed_down" in deployment.west[0].attempt("site", "promote", "--accept-data-loss")
    point = deployment.promote("west", "--confirm-down")
    old.say("written after a false confirmation")
    deployment.wan.heal()
    eventually("the old site is fenced", lambda: all(node.sites()["role"] == "fenced" for node in deployment.east))
    deployment.wan.cut("east")
    deployment.kill("east")
    for node in deployment.east:
        node.start(wait=False)
        assert eventually("the node restarts", node.sites)["role"] == "fenced"
    assert "site_fenced" in deployment.east[0].attempt("site", "promote", "--accept-data-loss", "--confirm-down")
    deployment.rejoin("west")
    assert len(old.audit(deployment.nodes, (point, time.time()))) == 1
    new.wait_for_acks()
    new.audit(deployment.nodes)

    (diverged,) = deployment.east[0].sites()["diverged_directories"]
    deployment.wan.cut("third")
    salvage = SiteNode(deployment, 1, "third")
    salvage.environment["KAIWA_NODE__DATA_DIR"] = diverged
    follow("Salvage lost writes", salvage, SALVAGE_CONFIG=str(salvage.file))
    salvage.start(wait=False)
    assert old.transcript(salvage) == ["written after a false confirmation"]
