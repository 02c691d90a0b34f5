"""Waiting in a queue, callbacks, and many calls at once."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import note, until
from voice.fixtures.phones import BarePhone, Gaps, Softphone
from voice.fixtures.stack import HANA, Stack, agent

CROWD = 50


class OneCallback(Stack):
    bridge_options = ["--callbacks-max=1"]


class Crowd(Stack):
    phones = ["crowd"]
    staff = Stack.staff + agent("crowd", ["crowd"], CROWD)
    routing = (
        Stack.routing
        + """
[[queue]]
name = "crowd"
auto_accept = true
[[rule]]
name = "crowd"
when = "has(attributes.dialed) && attributes.dialed == '300'"
queues = ["crowd"]
"""
    )


@pytest.mark.stack(nodes=3)
def test_waiting(stack):
    """Callers keep their places and their audio while nodes fail."""
    hana, ken, mia, cluster = stack.hana, stack.ken, stack.mia, stack.cluster
    first, second = stack.calls(hana, 100), stack.calls(ken, 100)
    assert stack.view(first)["customer"] == f"unverified:voice:{HANA}"
    for phone, sound in ((hana, "music"), (hana, "position-1"), (hana, "callback-offer"), (ken, "position-2")):
        phone.hears(sound, since=0)
    with Gaps(hana, ken) as gaps:
        killed = cluster.kill_leader()
        assert [stack.view(call, "/explanation")["position"] for call in (first, second)] == [1, 2]
        ken.hears("position-2")
        hana.hears("music")
    note(f"two waiting callers hear music and their positions, which survive a failover; {gaps}")
    for phone in (ken, hana):
        phone.press("sndcode", "1")
    hana.hears("callback-confirmed", since=0)
    hana.becomes("idle")
    assert (stack.view(first)["callback"], stack.view(second).get("callback")) == (HANA, None), (
        "only Hana's number is eligible for a callback"
    )
    until(
        "the bridge's metrics show one caller and one callback",
        lambda: (stack.metric("callers"), stack.metric("callbacks")) == (1, 1),
    )
    stack.revive(killed)
    stack.sign("in", "mia")
    mia.picks_up()
    assert HANA in mia.peer, mia.peer
    hana.picks_up()
    stack.talk(hana, mia)
    summary = stack.view(first, "/explanation")["summary"]
    note(f"a keypress requests a callback, which is served before later callers: {summary}")
    for whom in ("another node", "the leader"):
        with Gaps(hana, mia, ken) as gaps:
            killed = stack.cluster.leader() if whom == "the leader" else stack.cluster.leader() % 3 + 1
            cluster.node(killed).kill()
            assert stack.view(first)["phase"] == "assigned"
            stack.talk(hana, mia)
            ken.hears("position-1")
        note(f"killed {whom} with one call active and one waiting; {gaps}")
        stack.revive(killed)
    with Gaps(hana, mia, ken) as gaps:
        cluster.kill()
        until("the bridge reports that the nodes are unavailable", lambda: stack.metric("nodes_unavailable"))
        stack.talk(hana, mia)
        ken.hears("music")
    for node in cluster.start().nodes:
        node.wait_ready(60)
    note(f"audio continues while all nodes are down; {gaps}")
    hana.hangs_up()
    mia.becomes("idle")
    stack.wraps_up("mia", first)
    mia.picks_up()
    stack.talk(ken, mia)
    mia.hangs_up()
    ken.becomes("idle")
    stack.wraps_up("mia", second)
    stack.sign("out", "mia")
    assert stack.report("support")["voice"]["answered"] == 2
    note("the next call (PCMA) connects after wrap-up, either side can hang up, and both calls count as answered")


@pytest.mark.stack(kind=OneCallback)
def test_callback_limits(stack):
    """Callbacks are limited in number, and retried if the carrier rejects them."""
    hana, mia = stack.hana, stack.mia
    call = stack.calls(hana, 100)
    hana.hears("callback-offer", since=0)
    hana.press("sndcode", "1")
    hana.becomes("idle")
    second = Softphone(stack, "aiko", "+819011110002")
    second.dials(100)
    second.press("sndcode", "1")
    for _ in range(2):
        second.hears("position-2")
        second.hears("music")
    assert [one.get("callback") for one in stack.open()] == [HANA, None], "the limit of one callback must be enforced"
    second.hangs_up()
    stack.kill("aiko")
    stack.kill("hana")
    carrier = BarePhone(stack, "carrier", port=stack.carrier)
    stack.sign("in", "mia")
    mia.picks_up()
    carrier.rings()
    carrier.replies(503)
    stack.reaches(call, "scheduled")
    mia.becomes("idle")
    carrier.socket.close()
    hana = stack.hana = Softphone(stack, "hana", HANA, port=stack.carrier)
    stack.cluster.ask("POST", f"/v1/conversations/{call}/unsnooze", {})
    mia.picks_up()
    hana.picks_up()
    stack.talk(hana, mia)
    hana.hangs_up()
    stack.wraps_up("mia", call)
    stack.sign("out", "mia")
    note("callbacks beyond the limit are not accepted; a callback that the carrier rejects is snoozed and placed later")


@pytest.mark.stack(kind=Crowd)
def test_crowd(stack):
    """Fifty concurrent calls are answered and released."""
    cluster = stack.cluster
    phone = BarePhone(stack, "crowd")
    assert phone.registers() == 200
    phone.socket.close()
    stack.sign("in", "crowd")
    agents = stack.sipp("agent", phone.port, "-m", CROWD)
    callers = stack.sipp(
        "caller", stack.sandbox.free_port_block(), "-s", 300, "-m", CROWD, "-l", CROWD, "-r", 10, stack.address
    )
    # A connected call has two entries: the agent joined, and the call connected.
    until(
        "all calls are connected",
        lambda: [call["last_seq"] for call in stack.open()] == [2] * CROWD,
        90,
        # Frequent listing would slow down the node that is being measured.
        interval_s=0.2,
    )
    assert stack.call_count() == CROWD
    calls = stack.open()
    with ThreadPoolExecutor(10) as several:
        list(
            several.map(
                lambda call: cluster.ask(
                    "POST", f"/v1/conversations/{call['conversation']}/close", {}, stack.token("crowd")
                ),
                calls,
            )
        )
    took = [cluster.entries(call["conversation"])[1]["at_ms"] - call["started_at_ms"] for call in calls]
    assert (callers.wait(60), agents.wait(60)) == (0, 0), "SIPp reported failed calls"
    for number in range(CROWD):
        cluster.ask(
            "POST",
            "/v1/conversations",
            {"channel": "web_chat", "customer": f"chat-{number}", "attributes": {"dialed": "300"}},
        )
        # The chats arrive at the same rate as the calls.
        time.sleep(0.1)
    until("all chats are assigned", lambda: [chat["phase"] for chat in stack.open()] == ["assigned"] * CROWD)
    for chat in stack.open():
        cluster.ask(
            "POST",
            f"/v1/conversations/{chat['conversation']}/messages",
            {"body": {"text": "Hello"}},
            stack.token("crowd"),
        )
    for channel in ("voice", "web_chat"):
        row = stack.report("crowd")[channel]
        assert (row["answered"], row["abandoned"]) == (CROWD, 0), row
        note(
            f"{CROWD} concurrent {channel} conversations: "
            f"time to assignment mean {row['average_speed_of_answer_ms']} ms, max {row['wait_max_ms']} ms"
        )
    note(f"time to connect both ends of a call: mean {sum(took) // CROWD} ms, max {max(took)} ms")
    until(
        "the bridge and rtpengine have released all calls",
        lambda: stack.call_count() == 0 and (stack.rtpengine("list") or {}).get("calls") == [],
        60,
    )
