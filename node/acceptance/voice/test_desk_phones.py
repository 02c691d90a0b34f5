"""Handling calls with SIP phones."""

import pytest

from harness import note, until
from voice.fixtures.phones import BarePhone
from voice.fixtures.stack import Stack, agent

REFUSALS = (480, 486, 600, 603)


class RefusingPhones(Stack):
    phones = (*Stack.phones, *(f"no{status}" for status in REFUSALS))
    staff = Stack.staff + "".join(agent(f"no{status}", ["sales"]) for status in REFUSALS)


@pytest.mark.stack(kind=RefusingPhones)
def test_refusals(stack):
    """Requests from untrusted addresses are rejected, and a phone that declines leaves the others ringing."""
    ken, noa = stack.ken, stack.noa
    assert BarePhone(stack, "mia").registers("a guess") == 401
    assert BarePhone(stack, "untrusted", "127.0.0.9").asks("INVITE").startswith("SIP/2.0 403")
    made_up = BarePhone(stack, "untrusted", "127.0.0.9").asks(
        "INVITE", f"Route: <sip:{stack.address};lr;proof=0>\r\n", ";tag=2"
    )
    assert made_up.startswith("SIP/2.0 481 No Such Call"), made_up
    ken.dials(999)
    ken.hears("closed", since=0)
    ken.becomes("idle")
    phones = {status: BarePhone(stack, f"no{status}") for status in REFUSALS}
    names = ["noa", *(phone.name for phone in phones.values())]
    assert all(phone.registers() == 200 for phone in phones.values())
    stack.sign("in", *names)
    call = stack.calls(ken, 200)
    for phone in phones.values():
        phone.rings()
    noa.becomes("ringing")
    for status, phone in phones.items():
        phone.replies(status)
    until("four offers are declined", lambda: stack.report("sales")["voice"]["offers_declined"] == 4)
    noa.picks_up()
    for _ in range(4):  # longer than the queue's idle timeouts for chats
        stack.talk(ken, noa)
    assert stack.view(call)["phase"] == "assigned"
    ken.hangs_up()
    stack.reaches(call, "closed")
    noa.becomes("idle")
    call = stack.calls(ken, 200)
    noa.becomes("ringing")
    stack.does("noa", call, "offer/decline", reason="no")
    noa.becomes("idle")
    ken.hears("music")
    ken.hangs_up()
    stack.reaches(call, "closed")
    stack.sign("out", *names)
    note(
        f"five phones ring, four decline with {REFUSALS} and the fifth answers; "
        "declining in the agent workspace stops the ringing"
    )


def test_handling(stack):
    """Hold, supervision, conferences and transfers connect the right people."""
    hana, mia, noa, sue, cluster = stack.hana, stack.mia, stack.noa, stack.sue, stack.cluster
    stack.sign("in", "mia", "noa", "sue")
    call = stack.calls(hana, 100)
    noa.becomes("ringing")
    stack.does("mia", call, "offer/accept")
    noa.becomes("idle")
    mia.picks_up()
    stack.talk(hana, mia)
    for on_hold, hana_hears, mia_hears in ((stack.view(call)["epoch"], "music", []), (None, "mia", ["hana"])):
        cluster.ask(
            "PATCH", f"/v1/conversations/{call}/attributes", {"attributes": {"on_hold": on_hold}}, stack.token("mia")
        )
        hana.hears(hana_hears)
        mia.hears(*mia_hears)
    note("a call is accepted and put on hold from the agent workspace")
    for role, mia_hears in (("monitor", ["hana"]), ("whisper", ["hana", "sue"])):
        cluster.ask("POST", f"/v1/conversations/{call}/join", {"role": role})
        if role == "monitor":
            sue.picks_up()
        sue.hears("hana", "mia")
        mia.hears(*mia_hears)
        hana.hears("mia")
    sue.hangs_up()
    stack.does("mia", call, "invitations", agent=stack.agent_id("noa"), role="conference")
    noa.picks_up()
    stack.talk(hana, mia, noa)
    noa.hangs_up()
    until("the other participants have left", lambda: not stack.view(call).get("participants"))
    stack.does("mia", call, "invitations", agent=stack.agent_id("noa"), role="consult")
    noa.picks_up()
    stack.talk(mia, noa)
    hana.hears("music")
    mia.hangs_up()
    stack.talk(hana, noa)
    assert stack.view(call)["agent"] == stack.agent_id("noa")
    note("monitoring, whispering, a three-way conference, a consultation and a warm transfer by hanging up all work")
    noa.press("transfer", f"sip:mia@{stack.address}")
    mia.becomes("ringing")
    mia.press("hangup")
    until("the transfer is declined", lambda: stack.report("support")["voice"]["offers_declined"])
    stack.sign("out", "mia")
    hana.hears("music")
    noa.picks_up()
    stack.talk(hana, noa)
    stack.sign("in", "mia")
    stack.does("noa", call, "transfer", to={"kind": "agent", "agent": stack.agent_id("mia")})
    mia.picks_up()
    stack.talk(hana, mia)
    # Test hold last, because baresip 1.0 stops recording received audio after it has held a call.
    for key, heard in (("hold", "music"), ("resume", "mia")):
        mia.press(key)
        hana.hears(heard)
    stack.does("mia", call, "close")
    for phone in (hana, mia, noa):
        phone.becomes("idle")
    stack.wraps_up("mia", call)
    assert not any(entry["content"]["kind"] == "file" for entry in cluster.entries(call)), (
        "the call was recorded although recording is disabled"
    )
    stack.sign("out", "mia", "noa")
    note(
        "a declined SIP REFER transfer keeps the caller waiting; "
        "a transfer from the agent workspace and hold from the phone work"
    )
