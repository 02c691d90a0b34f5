"""IVR flows: menus, digits, lookups, speech, and the ways out of a flow."""

import datetime
import itertools
import json
import re
import tomllib
import urllib.parse
from functools import cached_property
from threading import Event

import pytest

from harness import ROOT, FakeServer, Reply, request, sample_account, until
from voice.fixtures.audio import tones, voices_in
from voice.fixtures.phones import Softphone
from voice.fixtures.speech import LOAD_S, post, providers, speak, start_speech_server, words_in
from voice.fixtures.stack import HANA, KEN, Stack

ACCOUNT, CARD = "70315926", "4929583016472"
WEBHOOK_SECRET = "k3Jx9QpL2mVb7TzR5wYc8HdN4sFg6AeU"
FLOWS = """
[[flow]]
name = "menu"
voice = true
[[flow.steps]]
name = "menu"
play.en = "menu"
input = { timeout = "1m" }
choose = { save_to = "topic", options = [
  { value = "sales", key = "7", next = "sales" }, { value = "pay", next = "account" },
  { value = "callback", next = "callback" }, { value = "text", next = "text" },
] }
[[flow.steps]]
name = "sales"
check_queue = { queue = "sales", announce = true }
[[flow.steps]]
play.en = "goodbye"
handoff = {}
[[flow.steps]]
name = "account"
play.en = "account"
ask = { save_to = "account" }
input = { min_digits = 8, max_digits = 8, timeout = "1m", digit_timeout = "30s" }
[[flow.steps]]
name = "card"
play.en = "card"
ask = { save_to = "card" }
input = { sensitive = true, timeout = "1m", digit_timeout = "30s" }
[[flow.steps]]
play.en = "goodbye"
[flow.steps.http_request]
url = "'SHOP/pay?card=' + sensitive.card"
body = "{'account': attributes.account, 'card': sensitive.card}"
set = { tier = "answer.tier", echo = "answer.card", number = "answer.number" }
vouch = true
[[flow.steps]]
handoff = {}
[[flow.steps]]
name = "callback"
callback = {}
[[flow.steps]]
name = "text"
send_message = { account = "sms", text.en = "Reply here about {{ topic }}.", prefixes = ["+8190"], queue = "sales" }
[[flow.steps]]
play.en = "goodbye"
end = {}

[[flow]]
name = "fixed_callback"
voice = true
[[flow.steps]]
callback = { number = "'+819011110001'" }

[[flow]]
name = "impatient"
voice = true
[[flow.steps]]
play.en = "account"
ask = { save_to = "account" }
input = { timeout = "1s", attempts = 2, on_no_input = "bye" }
[[flow.steps]]
name = "bye"
play.en = "goodbye"
end = {}

[[flow]]
name = "night"
voice = true
[[flow.steps]]
check_queue = { queue = "night", on_closed = "closed" }
[[flow.steps]]
end = {}
[[flow.steps]]
name = "closed"
play.en = "menu"
choose = { save_to = "topic", options = [{ value = "callback" }, { value = "message", next = "voicemail" }] }
[[flow.steps]]
callback = {}
[[flow.steps]]
name = "voicemail"
play.en = "goodbye"
voicemail = {}

[[flow]]
name = "spoken"
voice = true
[[flow.steps]]
say.en = "Thank you for calling. How can we help?"
input = { speech = true, timeout = "1m" }
choose = { save_to = "topic", options = [{ value = "delivery" }, { value = "payment" }] }
[[flow.steps]]
say.en = "You have a question about {{ topic }}."
handoff = { queue = "sales" }

[[flow]]
name = "unspeakable"
voice = true
[[flow.steps]]
say.en = "This is never synthesized."
play.en = "account"
[[flow.steps]]
say.en = "Neither is this."
ask = { save_to = "account" }
input = { timeout = "1s", attempts = 1, on_no_input = "bye" }
[[flow.steps]]
name = "bye"
end = {}
"""


class Services(FakeServer):
    """A shop's API, an SMS gateway, and a proxy for the speech provider at the URL `speech`."""

    def __init__(self, sandbox):
        self.speech, self.is_failing, self.shop_may_answer = None, False, Event()
        super().__init__(sandbox)
        sandbox.callback(self.shop_may_answer.set)

    def respond(self, request):
        if self.is_failing:
            raise ConnectionError
        if request.path.startswith("/pay"):
            self.shop_may_answer.wait()
            card = request.json["card"]
            return {"tier": "gold", "card": card, "number": int(card)}
        if request.path.startswith("/audio"):
            response = post(self.speech + request.target, request.headers["Content-Type"], request.body)
            return Reply(response.status, response.content)
        return Reply(202, b"0: Accepted for delivery")

    def received(self, prefix):
        """Returns the decoded target and the body of each request whose target starts with `prefix`."""
        decoded = [(urllib.parse.unquote_plus(one.target), one.body) for one in list(self.requests)]
        return [(target, body) for target, body in decoded if target.startswith(prefix)]


class Menus(Stack):
    line = """record = true
ivr.flow = "menu"
ivr.numbers.301 = "impatient"
ivr.numbers."+81312345678" = "night"
ivr.numbers.303 = "spoken"
ivr.numbers.304 = "unspeakable"
ivr.numbers.305 = "fixed_callback"
"""
    routing = (
        """
[[rule]]
name = "gold"
when = "has(trusted.tier) && trusted.tier == 'gold'"
queues = ["sales"]
"""
        + Stack.routing
        + f"""
[[rule]]
name = "rest"
queues = ["support"]
[[calendar]]
name = "in three days"
time_zone = "UTC"
weekly.{(datetime.date.today() + datetime.timedelta(3)).strftime("%a").lower()} = "09:00-17:00"
[[queue]]
name = "night"
calendar = "in three days"
"""
    )
    services = cached_property(lambda self: Services(self.sandbox))

    def resources(self):
        url = self.services.url
        sms = sample_account("kannel", api_url=url, password="kannel password", webhook_secret=WEBHOOK_SECRET)
        return FLOWS.replace("SHOP", url) + sms + providers(url)

    def launch(self):
        super().launch()
        # The menu is longer than any wait of a test, so only a key can end it.
        for name, tenths in (("menu", 1200), ("account", 20), ("card", 10), ("goodbye", 10)):
            self.upload_tone(name, tenths)
        return self

    def conversations(self):
        return self.cluster.ask("GET", "/v1/conversations?status=open,pending,snoozed,resolved&limit=500")[
            "conversations"
        ]

    def finds(self, what, condition):
        return until(what, lambda: next(filter(condition, self.conversations()), None))

    def queued(self, number):
        """Waits for the conversation of the call from `number`."""
        return self.finds(
            "the call has left the IVR",
            lambda one: one["attributes"].get("phone") == number and one["phase"] != "closed",
        )

    def queue_of(self, conversation):
        return next(
            one["name"]
            for one in self.cluster.ask("GET", "/v1/directory")["queues"]
            if one["queue"] == conversation["queue"]
        )

    def hang_up(self, *phones):
        for phone in phones:
            phone.hangs_up()
        until("no call is open", lambda: not self.open())


class Spoken(Menus):
    line = Menus.line + 'speak_with = "piper"\ntranscribe_with = "whisper"\nlanguage = "en"'

    def launch(self):
        self.speech = self.services.speech = start_speech_server(self.sandbox)
        return super().launch()


def in_menu(phone, number=100):
    phone.dials(number)
    phone.hears("menu")


def prompts_heard(phone):
    """Returns the sounds of the latest call in order, except music. A sound counts again after 500 ms without it."""
    heard, last = [], {}
    windows = list(tones(phone.sound()))
    for at, (one, two) in enumerate(itertools.pairwise(windows)):
        if one == two and len(one) == 1 and (name := min(one)) != "music":
            heard += [name] * (at - last.get(name, -9) > 6)
            last[name] = at
    return heard


@pytest.mark.stack(kind=Menus)
class TestMenus:
    def test_menu(self, stack):
        """A key interrupts the menu, a wrong key repeats it, and the right one leads to a queue."""
        for phone, number, position in ((stack.hana, HANA, "position-1"), (stack.ken, KEN, "position-2")):
            in_menu(phone)
            phone.enters("1", "invalid-entry")
            phone.hears("menu")
            phone.enters("7", "recorded")
            assert prompts_heard(phone)[:6] == ["menu", "invalid-entry", "menu", position, "goodbye", "recorded"], (
                prompts_heard(phone)
            )
            call = stack.queued(number)
            assert (stack.queue_of(call), call["attributes"]["topic"], call["attributes"]["staff.ivr_path"]) == (
                "sales",
                "sales",
                "menu › sales",
            ), call
        stack.hang_up(stack.hana, stack.ken)

    def test_transcoded_keys(self, stack):
        """Each key counts once, and repeated keys count separately, while rtpengine transcodes the call from PCMA."""
        in_menu(stack.ken)
        stack.ken.enters("2" + "11223004", "card")
        stack.ken.hangs_up()
        call = stack.finds("the call is stored", lambda one: "account" in one["attributes"])
        assert call["attributes"]["account"] == "11223004", call["attributes"]

    def test_ending_in_the_ivr(self, stack):
        """A question is repeated after silence. Calls that end in the IVR are kept, but count in no queue's report."""
        before = stack.report("support")
        stack.hana.dials(301)
        stack.hana.hears("goodbye", since=0)
        stack.hana.becomes("idle")
        assert prompts_heard(stack.hana) == ["account", "account", "goodbye"], prompts_heard(stack.hana)
        in_menu(stack.ken)
        stack.ken.hangs_up()
        for outcome, number in (("completed", HANA), ("abandoned", KEN)):
            call = stack.finds(
                f"a call is {outcome}",
                lambda one: (
                    one["attributes"].get("token.ivr_outcome") == outcome and "account" not in one["attributes"]
                ),
            )
            assert (call["phase"], call["attributes"]["phone"]) == ("closed", number), call
        until("the bridge has no callers", lambda: stack.metric("callers") == 0)
        assert stack.report("support") == before

    def test_callback_from_a_menu(self, stack):
        """A menu queues a callback. A caller whose number is not allowed waits in the queue instead."""
        hana, ken = stack.hana, stack.ken
        in_menu(ken)
        ken.enters("3", "position-1")
        assert not stack.queued(KEN).get("callback")
        stack.hang_up(ken)
        in_menu(hana)
        hana.enters("3", "callback-confirmed")
        hana.becomes("idle")
        call = stack.queued(HANA)["conversation"]
        stack.sign("in", "mia")
        stack.mia.picks_up()
        hana.picks_up()
        stack.talk(hana, stack.mia)
        stack.hang_up(hana)
        stack.wraps_up("mia", call)
        stack.sign("out", "mia")

    def test_switch_to_messaging(self, stack):
        """A menu sends a text message, whose reply enters a queue with the caller's answers."""
        in_menu(stack.ken)
        stack.ken.enters("4", "position-1")
        assert "prefixes" in stack.queued(KEN)["attributes"]["staff.ivr_error"]
        stack.hang_up(stack.ken)
        in_menu(stack.hana)
        stack.hana.enters("4", "goodbye")
        stack.hana.becomes("idle")
        (sent,) = until("the gateway has the message", lambda: stack.services.received("/cgi-bin/sendsms"))
        assert HANA[1:] in sent[0] and "Reply here about text." in sent[0], sent
        reply = urllib.parse.urlencode(
            {"key": WEBHOOK_SECRET, "id": 1, "from": HANA, "to": 100, "text": "Hello", "charset": "UTF-8"}
        )
        request("GET", f"{stack.cluster.url}/v1/channels/{stack.cluster.tenant}/sms?{reply}").require()
        chat = stack.finds("the reply waits", lambda one: (one["channel"], one["phase"]) == ("sms", "waiting"))
        assert (stack.queue_of(chat), chat["attributes"]["topic"]) == ("sales", "text"), chat
        stack.cluster.ask("POST", f"/v1/conversations/{chat['conversation']}/close", {})


@pytest.mark.stack(kind=Menus)
def test_callback_to_a_listed_number(stack):
    """Only its owner can request a callback to a number on the do-not-call list."""
    stack.cluster.ask("POST", "/v1/do-not-call", {"numbers": [HANA]}, stack.token("admin"))
    stack.ken.dials(305)
    call = stack.queued(KEN)
    assert not call.get("callback") and "do-not-call" in call["attributes"]["staff.ivr_error"], call
    stack.hana.dials(305)
    assert stack.queued(HANA)["callback"] == HANA


@pytest.mark.stack(kind=Menus)
def test_menu_after_hours(stack):
    """Outside business hours, a flow books a callback for the opening time, or takes a voicemail."""
    in_menu(stack.hana, "0312345678")
    stack.hana.enters("1", "callback-confirmed")
    call = stack.queued(HANA)
    assert (call["phase"], call["callback"], stack.queue_of(call)) == ("scheduled", HANA, "night"), call
    in_menu(stack.ken, "+81312345678")
    stack.ken.enters("2", "goodbye")
    due = len(stack.ken.sound()) + 6 * 16_000
    until("Ken has spoken for a few seconds", lambda: len(stack.ken.sound()) > due)
    stack.ken.hangs_up()
    voicemail = stack.finds("the voicemail has arrived", lambda one: one["channel"] == "voicemail")
    assert (stack.queue_of(voicemail), voicemail["attributes"]["topic"]) == ("night", "message"), voicemail


@pytest.mark.stack(kind=Menus, nodes=3)
def test_sensitive_digits(stack):
    """Digits survive a failover and reach a lookup. Sensitive ones are in no file or export, even if it fails."""
    hana, ken, cluster = stack.hana, stack.ken, stack.cluster
    in_menu(hana)
    hana.enters("2" + ACCOUNT[:4])
    killed = cluster.kill_leader()
    hana.enters(ACCOUNT[4:], "card")
    stack.revive(killed)
    hana.enters(CARD[:6])
    cluster.kill_leader()
    hana.enters(CARD[6:] + "#", "goodbye")
    stack.services.shop_may_answer.set()
    call = stack.queued(HANA)
    assert json.loads(stack.services.received(f"/pay?card={CARD}")[0][1]) == {"account": ACCOUNT, "card": CARD}
    assert stack.queue_of(call) == "sales", f"a routing rule reads the result of the lookup: {call}"
    assert call["attribute_verification"]["staff.tier"]["verified"], "the flow vouches for the result"
    assert [call["attributes"].get(name) for name in ("account", "card", "staff.echo", "staff.number")] == [
        ACCOUNT,
        None,
        "[redacted]",
        "[redacted]",
    ], call
    stack.sign("in", "noa")
    stack.noa.picks_up()
    stack.talk(hana, stack.noa)
    stack.hang_up(hana)
    (file,) = until(
        "the recording is stored",
        lambda: [
            one["content"]["file"] for one in cluster.entries(call["conversation"]) if one["content"]["kind"] == "file"
        ],
    )
    assert (voices_in(stack.download(file)), stack.noa.keys) == ({"hana", "noa"}, "")
    stack.sign("out", "noa")

    stack.services.is_failing = True
    in_menu(ken)
    ken.enters(f"2{ACCOUNT}#{CARD}#", "position-1")
    assert "step 6" in stack.queued(KEN)["attributes"]["staff.ivr_error"]

    stack.services.is_failing = False
    stack.services.shop_may_answer.clear()
    in_menu(hana)
    hana.enters(f"2{ACCOUNT}{CARD}#", "goodbye")
    stack.hang_up(hana, ken)
    stack.finds(
        "the last lookup has timed out", lambda one: "timed out" in one["attributes"].get("staff.ivr_error", "")
    )

    stored = {path: path.read_bytes() for path in stack.folder.rglob("*") if path.is_file()}
    # The Raft log and the rows are encrypted, so only an export shows what they hold.
    export = cluster.up[0].call_admin("GET", f"/v1/admin/tenants/{cluster.tenant}/export")
    stored["export"] = export.require().content
    calls = [
        line["data"]["attributes"]
        for line in map(json.loads, stored["export"].splitlines())
        if line["type"] == "conversation"
    ]
    assert [call.get("account") for call in calls] == [ACCOUNT] * 3, (
        f"the export has the digits that are not sensitive: {calls}"
    )
    assert any(b"an IVR flow failed" in stored[node.process.log] for node in cluster.nodes)
    assert not (found := [path for path, content in stored.items() if CARD.encode() in content]), found


@pytest.mark.timeout(LOAD_S + 900)
@pytest.mark.stack(kind=Spoken)
def test_spoken_menu(stack):
    """Piper speaks a menu and Whisper understands the answer. Keys, recordings and cached prompts need neither."""
    voice = speak(
        stack.speech, "I have a question about my payment.", stack.folder / "answer.wav", before=12, after=200
    )
    hana = Softphone(stack, "hana", HANA, port=stack.carrier, voice=voice)
    hana.dials(303)
    hana.hears("recorded", since=0)
    assert stack.queued(HANA)["attributes"]["topic"] == "payment"
    stack.hang_up(hana)
    heard = words_in(stack.speech, speech_in(hana))
    assert "thank you for calling" in heard and "about payment" in heard, heard

    stack.services.is_failing = True
    hana.dials(303)
    hana.hears("use-keypad", since=0)
    hana.enters("1", "recorded")
    assert stack.queued(HANA)["attributes"]["topic"] == "delivery"
    stack.hang_up(hana)
    assert "thank you for calling" in (heard := words_in(stack.speech, speech_in(hana))), heard
    assert sum(b"Thank you" in body for _, body in stack.services.received("/audio/speech")) == 1

    hana.dials(304)
    hana.hears("account", since=0)
    hana.hears("position-1", since=0)
    assert "could not be played" in stack.queued(HANA)["attributes"]["staff.ivr_error"]


def speech_in(phone):
    """Returns the audio of the latest call without its long silences and tones, which confuse a small speech model."""
    sound = phone.sound()
    heard = list(tones(sound))
    steady = {at + offset for at in range(len(heard)) if heard[at : at + 6] == [heard[at]] * 6 for offset in range(6)}
    return b"".join(sound[1600 * at : 1600 * (at + 1)] for at in range(len(heard)) if at not in steady)


@pytest.mark.stack(kind=Menus)
def test_ivr_guide(stack):
    """The flows in the IVR guide load."""
    examples = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/administrators/ivr.md").read_text(), re.S)
    flows = [example for example in examples if "flow" in tomllib.loads(example)]
    assert len(flows) >= 3
    stack.routing += (
        "\n".join(flows) + '[[secret]]\nname = "shop token"\nvalue = "an example token"\nhosts = ["shop.example"]\n'
    )
    stack.load()
