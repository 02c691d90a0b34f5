"""Calls that agents place, judged by what reaches the carrier."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from harness import HttpError, note, request, until
from voice.fixtures.browser import run_browser_test
from voice.fixtures.network import in_background
from voice.fixtures.phones import BarePhone
from voice.fixtures.stack import HANA, KEN, Stack, agent

MAIN, SALES = "+81312340000", "+81312340200"
ABROAD, PREMIUM, ASLEEP = "+442079460123", "+819099990486", "+819077770486"
CAMPAIGN = "/v1/call-campaigns/renewals"


def zone_where_it_is(hour):
    """Returns a time zone whose current hour is `hour`. The signs of `Etc/GMT` zones are inverted."""
    return f"Etc/GMT{(time.gmtime().tm_hour - hour + 12) % 24 - 12:+d}"


DAY, NIGHT = zone_where_it_is(12), zone_where_it_is(2)


def answering(status, serial=0):
    """Returns a number that `Carrier` answers with a SIP status."""
    return f"+81901{serial:04}{status}"


class Carrier(BarePhone):
    """Records each call, and responds with the status in the last three digits of its number."""

    def __init__(self, stack):
        super().__init__(stack, "carrier", port=stack.carrier)
        self.calls, self.cancels = {}, 0
        self.socket.settimeout(None)
        in_background(self.serve)

    def serve(self):
        with suppress(OSError):
            while message := self.socket.recv(9000).decode():
                if found := re.match(r"INVITE sip:(.*?)@", message):
                    self.calls[re.search(r"Call-ID: (\S+)", message)[1]] = found[1]
                    self.invite = message
                    self.replies(found[1][-3:])
                elif message.startswith("CANCEL"):
                    self.cancels += 1
                    self.replies(487)

    @property
    def dialed(self):
        return list(self.calls.values())


class Outbound(Stack):
    line = f"""
blocked_destinations = ["+81909999"]
[voice_line.outbound]
caller_id = "{MAIN}"
queues = [{{ queue = "sales", caller_id = "{SALES}" }}]
[voice_line.outbound.calling_hours]
start_time = "09:00"
end_time = "20:00"
time_zone = "{DAY}"
regions = [{{ prefix = "+81907777", time_zone = "{NIGHT}" }}]
"""
    campaign = 'attempts_max = 2\nretry_after = "3s"'

    def resources(self):
        return f"""[[call_campaign]]
name = "renewals"
title = "Renewals"
line = "main"
queue = "support"
{self.campaign}
"""

    def post(self, name, path, **body):
        return self.cluster.ask("POST", path, body, self.token(name))

    def outcome_of(self, name, method, path, **body):
        """Sends a request once, and returns its error code or "ok"."""
        response = request(method, self.cluster.url + path, self.token(name), body, timeout_s=30)
        return "ok" if response.ok else response.json["code"]

    def expect(self, code, *arguments, **body):
        assert self.outcome_of(*arguments, **body) == code, (arguments, body)

    def dials(self, name, number, **more):
        return self.post(name, "/v1/calls", number=number, **more)["conversation"]

    def add_contact(self, name, number, creator="admin"):
        """Creates a contact with a verified number. An agent sees the contacts that they created."""
        customer = self.post(creator, "/v1/contacts", fields={"name": name})["customer"]
        self.cluster.ask(
            "PATCH",
            f"/v1/contacts/{customer}",
            {"add_addresses": [{"channel": "voice", "address": number}]},
            self.token("admin"),
        )
        return customer

    def ends(self, name, call, status):
        until("the call has ended", lambda: self.view(call)["phase"] in ("wrap_up", "closed"))
        view = self.view(call)
        assert view["attributes"]["token.dial_status"] == status, view["attributes"]
        if view["phase"] == "wrap_up":
            self.wraps_up(name, call)
        getattr(self, name).becomes("idle")

    def accepts(self, name):
        """Picks up a call that may end at once."""
        getattr(self, name).becomes("ringing")
        getattr(self, name).press("accept")

    def listed(self):
        return {
            it["number"]: it
            for it in self.cluster.ask("GET", f"{CAMPAIGN}/contacts?limit=500", token=self.token("admin"))["items"]
        }

    def fill(self, *contacts):
        return self.post(
            "admin", f"{CAMPAIGN}/contacts", contacts=[{"number": it} if isinstance(it, str) else it for it in contacts]
        )["results"]

    def next(self, name):
        return self.post(name, f"{CAMPAIGN}/next")["contact"]


@pytest.mark.stack(kind=Outbound)
def test_click_to_call(stack):
    """The agent's phone rings first, the customer sees the queue's caller ID, and the call joins their history."""
    hana, customer = stack.hana, stack.add_contact("Hana", HANA)
    stack.sign("in", "mia", "noa", "sue")
    for name, other, caller_id in ("mia", "noa", MAIN), ("noa", "mia", SALES):
        phone, rings = getattr(stack, name), hana.rings
        call = stack.dials(name, "090-1111-0001")
        phone.becomes("ringing")
        stack.expect("already_exists", other, "POST", "/v1/calls", number=HANA)
        stack.expect("no_capacity", name, "POST", "/v1/calls", number=answering(486))
        assert hana.rings == rings, "the customer was dialed before the agent picked up"
        assert stack.view(call)["customer"] != customer, "dialing revealed a contact outside the agent's queues"
        phone.picks_up()
        hana.picks_up()
        assert hana.peer.startswith(f"sip:{caller_id}@"), hana.peer
        stack.talk(hana, phone)
        hana.hangs_up()
        stack.ends(name, call, "answered")
    report = stack.report("support")["voice"]
    assert (report["arrived"], report["answered"], report["handled"]) == (0, 0, 1), report

    stack.staff = stack.staff.replace("queues = []", 'queues = ["sales"]')
    stack.load()
    until("Sue has a caller ID", lambda: stack.cluster.ask("GET", "/v1/caller-ids")["items"])
    call = stack.dials("sue", HANA)
    assert stack.view(call)["customer"] == customer
    stack.sue.picks_up()
    hana.becomes("ringing")
    stack.sue.hangs_up()
    hana.becomes("idle")
    stack.ends("sue", call, "canceled")


@pytest.mark.stack(kind=Outbound)
def test_guarded_destinations(stack):
    """No dial path reaches the carrier with a number that is not allowed, and a failed call is dialed only once."""
    carrier, listed, late = Carrier(stack), answering(486, 1), answering(486, 2)
    stack.sign("in", "mia")
    assert stack.post("sue", "/v1/do-not-call", numbers=["0" + listed[3:], "12"]) == {"added": 1, "invalid": ["12"]}
    refusals = {
        ABROAD: "phone_number_not_allowed",
        PREMIUM: "phone_number_not_allowed",
        "110": "invalid_phone_number",
        listed: "do_not_call",
    }
    for number, code in {**refusals, ASLEEP: "outside_calling_hours"}.items():
        stack.expect(code, "mia", "POST", "/v1/calls", number=number)
    stack.expect("forbidden", "mia", "POST", "/v1/do-not-call/remove", number=listed)
    stack.expect(
        "phone_number_not_allowed",
        "admin",
        "POST",
        f"/v1/admin/tenants/{stack.cluster.tenant}/voice-lines/main/test-call",
        to=PREMIUM,
    )

    note("a number that is listed while the agent's phone rings")
    call = stack.dials("mia", late)
    stack.mia.becomes("ringing")
    stack.post("sue", "/v1/do-not-call", numbers=[late])
    stack.mia.press("accept")
    stack.ends("mia", call, "blocked")

    note("an external transfer, and a callback")
    call = stack.calls(stack.ken, 100)
    stack.mia.picks_up()
    stack.reaches(call, "assigned")
    for number, code in refusals.items():
        stack.expect(code, "mia", "PUT", f"/v1/conversations/{call}/external-party", number=number)
    stack.expect("forbidden", "sue", "PUT", f"/v1/conversations/{call}/external-party", number=HANA)
    stack.does("mia", call, "snooze", schedule={"at_ms": int(time.time() + 2) * 1000})
    stack.reaches(call, "closed")
    stack.mia.becomes("idle")

    note("an agent's own phone number")
    stack.staff += agent("remote", ["sales"]).replace('phone = "remote"', f'phone = "{ABROAD}"')
    stack.load()
    stack.sign("in", "remote")
    call = stack.dials("remote", HANA)
    until("the call is canceled", lambda: stack.view(call)["attributes"]["token.dial_status"] == "canceled")

    stack.expect("ok", "sue", "POST", "/v1/do-not-call/remove", number=listed)
    results = {listed: "busy", answering(404): "invalid_number", answering(480): "no_answer", answering(503): "failed"}
    for number, status in results.items():
        call = stack.dials("mia", number)
        stack.accepts("mia")
        stack.ends("mia", call, status)
    assert f"P-Asserted-Identity: <sip:{MAIN}@" in carrier.invite, carrier.invite

    note("a bridge that takes over does not dial again")
    call = stack.dials("mia", answering(180))
    stack.mia.picks_up()
    until("the number rings", lambda: answering(180) in carrier.dialed)
    stack.kill("bridge")
    stack.mia.press("hangup")
    stack.start_bridge(stack.cluster.leader())
    stack.ends("mia", call, "failed")
    assert carrier.dialed == [*results, answering(180)], carrier.dialed


@pytest.mark.stack(kind=Outbound)
def test_external_transfer(stack):
    """An agent consults an outside number, joins it with the caller, and leaves the two connected."""
    ken, outside, mia = stack.ken, stack.hana, stack.mia
    stack.sign("in", "mia")
    call = stack.calls(ken, 100)
    mia.picks_up()
    stack.talk(ken, mia)
    path = f"/v1/conversations/{call}/external-party"

    stack.expect("ok", "mia", "PUT", path, number=HANA)
    outside.becomes("ringing")
    outside.hangs_up()
    until("the number is busy", lambda: stack.view(call)["attributes"]["token.external_status"] == "busy")
    stack.expect("ok", "mia", "PUT", path, number=HANA)
    outside.picks_up()
    stack.talk(ken, mia, outside)
    stack.expect("ok", "mia", "DELETE", path)
    outside.becomes("idle")
    stack.talk(ken, mia)

    stack.cluster.ask(
        "PATCH",
        f"/v1/conversations/{call}/attributes",
        {"attributes": {"on_hold": stack.view(call)["epoch"]}},
        stack.token("mia"),
    )
    stack.expect("ok", "mia", "PUT", path, number=HANA)
    outside.picks_up()
    assert outside.peer.startswith(f"sip:{MAIN}@"), outside.peer
    stack.talk(mia, outside)
    ken.hears("music")
    mia.hangs_up()
    stack.wraps_up("mia", call)
    stack.talk(ken, outside)
    ken.hangs_up()
    outside.becomes("idle")


@pytest.mark.stack(kind=Outbound)
def test_no_unattended_outbound_calls(stack):
    """When the agent leaves a call that they placed, the customer and the outside number are both hung up on."""
    hana, mia = stack.hana, stack.mia
    stack.sign("in", "mia")
    call = stack.dials("mia", HANA)
    mia.picks_up()
    hana.picks_up()
    until("the call is answered", lambda: stack.view(call)["attributes"]["token.dial_status"] == "answered")
    # Hana's phone is the carrier, so it also takes the second call.
    stack.expect("ok", "mia", "PUT", f"/v1/conversations/{call}/external-party", number=HANA)
    hana.picks_up()
    until("the outside number answers", lambda: stack.view(call)["attributes"]["token.external_status"] == "answered")
    mia.hangs_up()
    stack.ends("mia", call, "answered")
    hana.becomes("idle")


@pytest.mark.stack(kind=Outbound)
def test_preview_dialing(stack):
    """A campaign retries up to its limit, skips numbers that must not be called, and forgets erased contacts."""
    carrier = Carrier(stack)
    busy, wrong, objects, listed, later = answering(486), answering(404), *(answering(480, it) for it in range(3))
    traveler = {"number": answering(486, 9), "time_zone": NIGHT}
    assert stack.fill(ASLEEP, traveler, listed, wrong, objects, later, busy) == ["added"] * 7
    stack.post("sue", "/v1/do-not-call", numbers=[listed])
    assert stack.fill("0" + busy[3:], "x", KEN, listed, {"number": HANA, "time_zone": "Atlantis"}) == [
        "duplicate",
        "invalid_number",
        "not_allowed",
        "do_not_call",
        "invalid_time_zone",
    ]
    stack.expect("forbidden", "sue", "POST", f"{CAMPAIGN}/next")
    stack.sign("in", "mia")
    tomorrow = {"outcome": "call_later", "call_at_ms": int(time.time() + 86400) * 1000}
    steps = [
        (wrong, "invalid_number", {}),
        (objects, "no_answer", {"outcome": "do_not_call"}),
        (later, "no_answer", tomorrow),
        (busy, "busy", {}),
        (busy, "busy", {}),
    ]
    due_ms = {}
    for number, status, outcome in steps:
        contact = until("a contact is due", lambda: stack.next("mia"))
        assert contact["number"] == number and time.time() * 1000 >= due_ms.get(number, 0), contact
        path = f"{CAMPAIGN}/contacts/{contact['id']}"
        stack.expect("reservation_expired", "noa", "POST", f"{path}/call")
        stack.expect("invalid_value", "mia", "POST", f"{path}/outcome", outcome="reached")
        (call,) = {stack.post("mia", f"{path}/call")["conversation"] for _ in range(2)}
        stack.expect("conversation_open", "mia", "POST", f"{path}/outcome")
        stack.accepts("mia")
        stack.ends("mia", call, status)
        due_ms[number] = int(time.time() * 1000) + 3000
        stack.post("mia", f"{path}/outcome", **outcome)
    rest = stack.post("mia", f"{CAMPAIGN}/next")
    assert not rest["contact"] and 5 < (rest["next_at_ms"] / 1000 - time.time()) / 3600 <= 7, rest
    assert carrier.dialed == [number for number, *_ in steps], carrier.dialed
    stack.expect("do_not_call", "mia", "POST", "/v1/calls", number=objects)
    progress = stack.cluster.ask("GET", f"{CAMPAIGN}/progress", token=stack.token("admin"))
    assert progress == {"pending": 3, "reserved": 0, "completed": 0, "unreachable": 2, "excluded": 2}, progress

    note("an abandoned preview goes to a colleague, but a call in progress does not")
    stack.campaign = 'reserve_for = "3s"'
    stack.load()
    stack.fill(answering(180))
    contact = stack.next("noa")
    assert until("the reservation ends", lambda: stack.next("mia"))["id"] == contact["id"]
    call = stack.post("mia", f"{CAMPAIGN}/contacts/{contact['id']}/call")["conversation"]
    stack.mia.picks_up()
    renewals = set()

    def is_renewed_twice():
        assert not stack.next("noa")
        entry = stack.listed()[answering(180)]
        assert entry["status"] == "reserved", entry
        renewals.add(entry["at_ms"])
        return len(renewals) > 2

    until("the reservation is renewed", is_renewed_twice)
    stack.mia.hangs_up()
    until("the carrier receives CANCEL", lambda: carrier.cancels)
    until(
        "the outcome is recorded for Mia",
        lambda: not stack.next("noa") and stack.listed()[answering(180)]["outcome"] == "no_answer",
    )
    stack.ends("mia", call, "canceled")

    stack.cluster.ask("DELETE", f"/v1/contacts/{stack.add_contact('Olga', objects)}", token=stack.token("admin"))
    assert objects not in stack.listed()
    stack.expect("do_not_call", "mia", "POST", "/v1/calls", number=objects)
    stack.campaign = "paused = true"
    stack.load()
    stack.expect("campaign_paused", "mia", "POST", f"{CAMPAIGN}/next")
    stack.expect("ok", "admin", "DELETE", f"/v1/admin/tenants/{stack.cluster.tenant}/resources/call_campaign/renewals")
    stack.load()
    until("the deleted campaign's list is gone", lambda: not stack.listed())


class Crowd(Outbound):
    names = [f"agent{number}" for number in range(8)]
    staff = Outbound.staff + "".join(agent(name, ["support"]) for name in names)


@pytest.mark.stack(kind=Crowd, nodes=3)
def test_exclusive_contacts(stack):
    """Eight agents race through a list during a failover. Each contact goes to one agent, and a call rings once."""
    numbers, seen = [answering(486, serial) for serial in range(80)], []
    stack.fill(*numbers)
    hana = stack.hana
    stack.sign("in", "mia")
    call = stack.dials("mia", HANA)
    stack.mia.picks_up()
    hana.becomes("ringing")

    def work(name):
        interrupted = None
        while contact := stack.next(name):
            # If an interrupted outcome had no effect, its contact is still reserved for this agent.
            if contact["id"] != interrupted:
                seen.append(contact["number"])
            interrupted = None
            try:
                stack.post(name, f"{CAMPAIGN}/contacts/{contact['id']}/outcome", outcome="not_interested")
            except HttpError as error:
                # The response to the first try died with the leader. The contacts' statuses are checked below.
                if error.response.json["code"] == "idempotency_result_unavailable":
                    interrupted = contact["id"]
                elif error.response.json["code"] != "reservation_expired":
                    raise

    for name in stack.names:
        stack.token(name)
    with ThreadPoolExecutor(len(stack.names)) as pool:
        workers = pool.map(work, stack.names)
        until("the agents have begun", lambda: len(seen) >= 10)
        stack.cluster.kill_leader()
        note(f"the leader was killed after {len(seen)} contacts")
        hana.picks_up()
        list(workers)
    assert sorted(seen) == numbers, seen
    assert {it["status"] for it in stack.listed().values()} == {"completed"}
    stack.talk(hana, stack.mia)
    hana.hangs_up()
    stack.ends("mia", call, "answered")
    assert hana.rings == 1


class Browser(Outbound):
    campaign = 'script = "Their plan ends this month. Thank them, and offer 10% off a two-year renewal."'


@pytest.mark.stack(kind=Browser)
def test_dialing_in_the_browser(stack):
    """An agent calls from a contact, works through a campaign, and transfers a caller to an outside number."""
    stack.hana.becomes("idle")
    run_browser_test(stack, "agent", "dialer")
