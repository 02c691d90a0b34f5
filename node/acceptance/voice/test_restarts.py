"""Restarts of the bridge and of Kamailio."""

from harness import note, until
from voice.fixtures.phones import Gaps, Softphone
from voice.fixtures.stack import HANA


def test_component_restarts(stack):
    """Callers are called back after a bridge restart, and audio continues without Kamailio."""
    hana, ken, mia = stack.hana, stack.ken, stack.mia
    call = stack.calls(hana, 100)
    stack.kill("bridge")
    stack.start_bridge(stack.cluster.leader())
    until("a callback is registered for the caller", lambda: stack.view(call).get("callback") == HANA)
    hana.hangs_up()
    stack.sign("in", "mia")
    mia.picks_up()
    hana.picks_up()
    stack.talk(hana, mia)
    note("a waiting caller whose call was dropped by a bridge restart is called back")
    waits = stack.calls(ken, 100)
    with Gaps(hana, mia, ken) as gaps:
        stack.kill("kamailio")
        stack.talk(hana, mia)
        ken.hears("position-1")
        stack.has_problems("no_bridge", "kamailio_unreachable")
    hana.hangs_up()
    stack.start_kamailio()
    mia.becomes("idle")
    note(
        f"speech and music continue while Kamailio is down ({gaps}), "
        "and a hang-up during the outage arrives after the restart"
    )
    declined = stack.report("support")["voice"]["offers_declined"]
    stack.wraps_up("mia", call)
    until(
        "the bridge calls Mia's phone",
        lambda: stack.report("support")["voice"]["offers_declined"] > declined or mia.state == "ringing",
    )
    if mia.state != "ringing":  # the phone would take up to a minute to register again
        stack.kill("mia")
        mia = Softphone(stack, "mia")
    mia.picks_up()
    stack.talk(ken, mia)
    assert stack.view(waits)["phase"] == "assigned"
    note("a caller who waited through the outage is answered once a phone has registered again")
    stack.processes["bridge"].terminate()
    for phone in (ken, mia):
        phone.becomes("idle")
    assert stack.processes["bridge"].wait(30) == 0
    note("the bridge hangs up its calls on SIGTERM")
