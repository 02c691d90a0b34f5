"""The failure table in docs/operators/voice-failover.md. `test_restarts.py` covers one bridge and Kamailio."""

import signal
import time

import pytest

from harness import note, until
from voice.fixtures.edge import Edge
from voice.fixtures.phones import Gaps, Softphone
from voice.fixtures.stack import HANA, KEN, Stack


class TwoBridges(Stack):
    """Starts with one of two bridges, so that a test knows which one has its first calls."""

    site = "#!define BRIDGES 2\n"
    bridge_options = ("--drain-seconds=600",)

    def add_bridge(self):
        self.start_bridge(self.cluster.leader(), 1)

    def owner(self, call):
        return self.view(call)["attributes"]["token.voice_bridge"]

    def answered_call(self):
        self.sign("in", "mia")
        call = self.calls(self.hana, 100)
        self.mia.picks_up()
        self.talk(self.hana, self.mia)
        return call

    def reconnects(self, agent):
        agent.picks_up()
        self.hana.picks_up()
        self.talk(self.hana, agent)


@pytest.mark.stack(kind=TwoBridges)
def test_bridge_killed_while_callers_wait(stack):
    """The second bridge takes new calls within five seconds. A caller who was cut off is called back ahead of them."""
    hana, ken = stack.hana, stack.ken
    newcomer = Softphone(stack, "noa", "+819033330003")
    first, not_dialable = stack.calls(hana, 100), stack.calls(ken, 100)
    stack.add_bridge()
    stack.kill("bridge")
    killed = time.monotonic()
    newcomer.dials(100)
    answered = time.monotonic() - killed
    assert answered < 5, answered
    hana.hangs_up()
    until("the caller awaits a callback", lambda: stack.view(first).get("callback") == HANA)
    note(
        f"after the kill, a new call had audio in {answered:.1f} s, "
        f"and old calls were recovered in {time.monotonic() - killed:.1f} s"
    )
    stack.reaches(not_dialable, "closed")
    assert "cut off" in str(stack.cluster.entries(not_dialable))
    newcomer.hears("position-2")
    stack.has_problems("bridge_down")
    stack.sign("in", "mia")
    stack.reconnects(stack.mia)
    assert stack.view(first)["phase"] == "assigned"
    stack.start_bridge(stack.cluster.leader())
    stack.has_problems()
    stack.talk(hana, stack.mia)


@pytest.mark.stack(kind=TwoBridges, nodes=3)
def test_bridge_and_leader_killed_during_a_call(stack):
    """The same agent is reconnected to a caller who was on hold. A caller who is still busy is dialed again."""
    call, hana, mia = stack.answered_call(), stack.hana, stack.mia
    epoch = stack.view(call)["epoch"]
    stack.cluster.ask(
        "PATCH", f"/v1/conversations/{call}/attributes", {"attributes": {"on_hold": epoch}}, stack.token("mia")
    )
    hana.hears("music")
    stack.add_bridge()
    stack.kill("bridge")
    stack.cluster.kill_leader()
    hana.hangs_up()
    mia.hangs_up()
    mia.picks_up()
    hana.becomes("ringing")
    assert stack.view(call)["epoch"] == epoch
    hana.hangs_up()  # 486 Busy Here
    stack.reaches(call, "scheduled")
    mia.becomes("idle")
    stack.reconnects(mia)
    assert stack.view(call)["phase"] == "assigned"


@pytest.mark.stack(kind=TwoBridges, nodes=3)
def test_isolated_bridge_is_fenced(stack):
    """A bridge without a node keeps its audio but loses its calls. When it returns, it hangs up and changes nothing."""
    only = next(node.number for node in stack.cluster.nodes if node.number != stack.cluster.leader())
    stack.kill("bridge")
    stack.start_bridge(only, node_count=1)
    call, other = stack.calls(stack.hana, 100), stack.calls(stack.ken, 100)
    stack.add_bridge()
    stack.cluster.node(only).kill()
    until("the caller awaits a callback", lambda: stack.view(call).get("callback") == HANA)
    stack.reaches(other, "closed")
    stack.hana.hears("music")
    # Without fencing, the report of this hang-up would close the conversation.
    stack.hana.hangs_up()
    stack.revive(only)
    stack.ken.becomes("idle")
    until("the first bridge has given up its calls", lambda: stack.call_count() == 0)
    stack.has_problems()
    stack.sign("in", "mia")
    stack.reconnects(stack.mia)


@pytest.mark.stack(kind=TwoBridges)
def test_cluster_outage_moves_no_call(stack):
    """A call outlives an outage that is longer than the lease, even if the other bridge returns first."""
    call, ken = stack.answered_call(), stack.ken
    stack.add_bridge()
    owner = stack.owner(call)
    with Gaps(stack.hana, stack.mia) as gaps:
        node = stack.cluster.kill_leader()
        lease_ends = time.monotonic() + 12
        ken.dials(100)
        ken.hears("music")
        while time.monotonic() < lease_ends:
            stack.talk(stack.hana, stack.mia)
    note(f"audio continued without a cluster ({gaps})")
    stack.processes["bridge"].send_signal(signal.SIGSTOP)
    stack.revive(node)
    stack.has_problems("bridge_down")
    stack.processes["bridge"].send_signal(signal.SIGCONT)
    ken.hears("position-1")
    stack.has_problems()
    stack.talk(stack.hana, stack.mia)
    assert stack.owner(call) == owner


@pytest.mark.stack(kind=TwoBridges)
def test_bridge_drains(stack):
    """After SIGTERM, a bridge finishes its call while new calls go to the other one."""
    call = stack.answered_call()
    stack.add_bridge()
    stack.processes["bridge"].terminate()
    until(
        "the bridge drains",
        lambda: [one["state"] for one in stack.line_api("health")["bridges"]] == ["draining", "ready"],
    )
    assert stack.owner(stack.calls(stack.ken, 100)) != stack.owner(call)
    stack.talk(stack.hana, stack.mia)
    stack.hana.hangs_up()
    assert stack.processes["bridge"].wait(30) == 0
    stack.reaches(call, "wrap_up")
    stack.ken.hears("position-1")
    assert len(stack.line_api("health")["bridges"]) == 1


@pytest.mark.stack(kind=TwoBridges)
def test_rtpengine_killed(stack):
    """The bridge hangs up calls that have lost their audio, and reconnects them when rtpengine is back."""
    call = stack.answered_call()
    stack.kill("rtpengine")
    stack.hana.becomes("idle")
    stack.mia.becomes("idle")
    stack.has_problems("no_bridge", "rtpengine_unreachable")
    stack.start_rtpengine()
    stack.reconnects(stack.mia)
    assert stack.view(call)["phase"] == "assigned"


@pytest.mark.stack(kind=TwoBridges)
def test_voice_machine_lost(stack):
    """A second machine, with its own Kamailio and rtpengine, calls back the first one's caller and takes new calls."""
    call = stack.calls(stack.hana, 100)
    second = Edge(stack.sandbox.child(), stack.cluster)
    second.phones, second.carrier = stack.phones, stack.carrier
    second.start()
    second.start_bridge(stack.cluster.leader())
    stack.mia = Softphone(second, "mia")
    for name in ("bridge", "kamailio", "rtpengine"):
        stack.kill(name)
    stack.hana.hangs_up()
    stack.sign("in", "mia")
    stack.reconnects(stack.mia)
    assert stack.view(call)["phase"] == "assigned"
    ken = Softphone(second, "ken", KEN)
    stack.calls(ken, 100)
    ken.hears("position-1")
