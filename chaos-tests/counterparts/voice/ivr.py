"""IVR flows: menus, digits, lookups, speech, and the ways out of a flow."""

import datetime
import json
import re
import tomllib
import urllib.parse
import urllib.request
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event

from cluster import sample_account
from harness import HANA, KEN, Softphone, Stack, in_background, scenario, tones, until, voices_in
from harness.speech import post, providers, speak, speech_server, words_in
from node import ROOT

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


class Services(BaseHTTPRequestHandler):
    """A shop's API, an SMS gateway, and a proxy for the speech provider."""

    def do_POST(self):
        stack, body = self.server.stack, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        stack.requests.append((urllib.parse.unquote_plus(self.path), body))
        if stack.services_fail:
            return
        if self.path.startswith("/pay"):
            stack.shop_may_answer.wait()
            card = json.loads(body)["card"]
            status, answer = 200, json.dumps({"tier": "gold", "card": card, "number": int(card)}).encode()
        elif self.path.startswith("/audio"):
            status, answer = 200, post(stack.speech + self.path, self.headers["Content-Type"], body)
        else:
            status, answer = 202, b"0: Accepted for delivery"
        self.send_response(status)
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_POST

    def log_message(self, *_):
        pass


class Menus(Stack):
    line = """record = true
ivr = { flow = "menu", numbers = { 301 = "impatient", "+81312345678" = "night", 303 = "spoken", 304 = "unspeakable", 305 = "fixed_callback" } }
"""
    routing = """
[[rule]]
name = "gold"
when = "has(trusted.tier) && trusted.tier == 'gold'"
queues = ["sales"]
""" + Stack.routing + f"""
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

    def resources(self):
        sms = sample_account("kannel", api_url=self.url, password="kannel password", webhook_secret=WEBHOOK_SECRET)
        return FLOWS.replace("SHOP", self.url) + sms + providers(self.url)

    @contextmanager
    def running(self):
        self.requests, self.services_fail, self.shop_may_answer = [], False, Event()
        with ThreadingHTTPServer(("127.0.0.1", 0), Services) as server:
            server.stack, self.url = self, f"http://127.0.0.1:{server.server_port}"
            in_background(server.serve_forever)
            with super().running():
                # The menu is longer than any wait of a test, so only a key can end it.
                for name, tenths in (("menu", 1200), ("account", 20), ("card", 10), ("goodbye", 10)):
                    self.upload_tone(name, tenths)
                yield self
            server.shutdown()

    def requested(self, prefix):
        return [request for request in self.requests if request[0].startswith(prefix)]

    def conversations(self):
        return self.cluster.ask("GET", "/v1/conversations?status=open,pending,snoozed,resolved&limit=500")["conversations"]

    def finds(self, what, condition):
        return until(what, lambda: next(filter(condition, self.conversations()), None))

    def queued(self, number):
        """Waits for the conversation of the call from `number`."""
        return self.finds("the call has left the IVR", lambda one: one["attributes"].get("phone") == number and one["phase"] != "closed")

    def queue_of(self, conversation):
        return next(one["name"] for one in self.cluster.ask("GET", "/v1/directory")["queues"] if one["queue"] == conversation["queue"])

    def hang_up(self, *phones):
        for phone in phones:
            phone.hangs_up()
        until("no call is open", lambda: not self.open())


class Spoken(Menus):
    line = Menus.line + 'speak_with = "piper"\ntranscribe_with = "whisper"\nlanguage = "en"'

    @contextmanager
    def running(self):
        with speech_server() as self.speech, super().running():
            yield self


def enters(phone, keys, prompt=None):
    """Presses `keys`, and then waits for `prompt`."""
    since = len(phone.sound())
    for key in keys:
        phone.press("sndcode", key)
        # baresip sends one key at a time, so let 200 ms of audio pass.
        due = len(phone.sound()) + 3200
        until("the key has been sent", lambda: len(phone.sound()) >= due or phone.state == "idle")
    if prompt:
        phone.hears(prompt, since=since)


def in_menu(phone, number=100):
    phone.dials(number)
    phone.hears("menu")


def prompts_heard(phone):
    """Returns the sounds of the latest call in order, except music. A sound counts again after 500 ms without it."""
    heard, last = [], {}
    windows = list(tones(phone.sound()))
    for at, (one, two) in enumerate(zip(windows, windows[1:])):
        if one == two and len(one) == 1 and (name := min(one)) != "music":
            heard += [name] * (at - last.get(name, -9) > 6)
            last[name] = at
    return heard


@scenario(Menus, shared=True)
def menu(stack):
    """A key interrupts the menu, a wrong key repeats it, and the right one leads to a queue."""
    for phone, number, position in ((stack.hana, HANA, "position-1"), (stack.ken, KEN, "position-2")):
        in_menu(phone)
        enters(phone, "1", "invalid-entry")
        phone.hears("menu")
        enters(phone, "7", "recorded")
        assert prompts_heard(phone)[:6] == ["menu", "invalid-entry", "menu", position, "goodbye", "recorded"], prompts_heard(phone)
        call = stack.queued(number)
        assert (stack.queue_of(call), call["attributes"]["topic"], call["attributes"]["staff.ivr_path"]) == ("sales", "sales", "menu › sales"), call
    stack.hang_up(stack.hana, stack.ken)


@scenario(Menus, shared=True)
def transcoded_keys(stack):
    """Each key counts once, and repeated keys count separately, while rtpengine transcodes the call from PCMA."""
    in_menu(stack.ken)
    enters(stack.ken, "2" + "11223004", "card")
    stack.ken.hangs_up()
    call = stack.finds("the call is stored", lambda one: "account" in one["attributes"])
    assert call["attributes"]["account"] == "11223004", call["attributes"]


@scenario(Menus, shared=True)
def ending_in_the_ivr(stack):
    """A question is repeated after silence. Calls that end in the IVR are kept, and do not count in a queue's report."""
    before = stack.report("support")
    stack.hana.dials(301)
    stack.hana.hears("goodbye", since=0)
    stack.hana.becomes("idle")
    assert prompts_heard(stack.hana) == ["account", "account", "goodbye"], prompts_heard(stack.hana)
    in_menu(stack.ken)
    stack.ken.hangs_up()
    for outcome, number in (("completed", HANA), ("abandoned", KEN)):
        call = stack.finds(f"a call is {outcome}", lambda one: one["attributes"].get("token.ivr_outcome") == outcome and "account" not in one["attributes"])
        assert (call["phase"], call["attributes"]["phone"]) == ("closed", number), call
    until("the bridge has no callers", lambda: stack.metric("callers") == 0)
    assert stack.report("support") == before


@scenario(Menus, shared=True)
def callback_from_a_menu(stack):
    """A menu queues a callback. A caller whose number is not allowed waits in the queue instead."""
    hana, ken = stack.hana, stack.ken
    in_menu(ken)
    enters(ken, "3", "position-1")
    assert not stack.queued(KEN).get("callback")
    stack.hang_up(ken)
    in_menu(hana)
    enters(hana, "3", "callback-confirmed")
    hana.becomes("idle")
    call = stack.queued(HANA)["conversation"]
    stack.sign("in", "mia")
    stack.mia.picks_up()
    hana.picks_up()
    stack.talk(hana, stack.mia)
    stack.hang_up(hana)
    stack.wraps_up("mia", call)
    stack.sign("out", "mia")


@scenario(Menus, shared=True)
def switch_to_messaging(stack):
    """A menu sends a text message, whose reply enters a queue with the caller's answers."""
    in_menu(stack.ken)
    enters(stack.ken, "4", "position-1")
    assert "prefixes" in stack.queued(KEN)["attributes"]["staff.ivr_error"]
    stack.hang_up(stack.ken)
    in_menu(stack.hana)
    enters(stack.hana, "4", "goodbye")
    stack.hana.becomes("idle")
    (sent,) = until("the gateway has the message", lambda: stack.requested("/cgi-bin/sendsms"))
    assert HANA[1:] in sent[0] and "Reply here about text." in sent[0], sent
    reply = urllib.parse.urlencode({"key": WEBHOOK_SECRET, "id": 1, "from": HANA, "to": 100, "text": "Hello", "charset": "UTF-8"})
    urllib.request.urlopen(f"{stack.cluster.address}/v1/channels/{stack.cluster.tenant}/sms?{reply}")
    chat = stack.finds("the reply waits", lambda one: (one["channel"], one["phase"]) == ("sms", "waiting"))
    assert (stack.queue_of(chat), chat["attributes"]["topic"]) == ("sales", "text"), chat
    stack.cluster.ask("POST", f"/v1/conversations/{chat['conversation']}/close", {})


@scenario(Menus)
def callback_to_a_listed_number(stack):
    """Only its owner can request a callback to a number on the do-not-call list."""
    stack.cluster.ask("POST", "/v1/do-not-call", {"numbers": [HANA]}, stack.token("admin"))
    stack.ken.dials(305)
    call = stack.queued(KEN)
    assert not call.get("callback") and "do-not-call" in call["attributes"]["staff.ivr_error"], call
    stack.hana.dials(305)
    assert stack.queued(HANA)["callback"] == HANA


@scenario(Menus)
def menu_after_hours(stack):
    """Outside business hours, a flow books a callback for the opening time, or takes a voicemail."""
    in_menu(stack.hana, "0312345678")
    enters(stack.hana, "1", "callback-confirmed")
    call = stack.queued(HANA)
    assert (call["phase"], call["callback"], stack.queue_of(call)) == ("scheduled", HANA, "night"), call
    in_menu(stack.ken, "+81312345678")
    enters(stack.ken, "2", "goodbye")
    due = len(stack.ken.sound()) + 6 * 16_000
    until("Ken has spoken for a few seconds", lambda: len(stack.ken.sound()) > due)
    stack.ken.hangs_up()
    voicemail = stack.finds("the voicemail has arrived", lambda one: one["channel"] == "voicemail")
    assert (stack.queue_of(voicemail), voicemail["attributes"]["topic"]) == ("night", "message"), voicemail


@scenario(Menus, nodes=3)
def sensitive_digits(stack):
    """Digits survive the leader's death and reach a lookup. Sensitive ones are in no file or export, even if the lookup fails."""
    hana, ken, cluster = stack.hana, stack.ken, stack.cluster
    in_menu(hana)
    enters(hana, "2" + ACCOUNT[:4])
    killed = cluster.kill_the_leader()
    enters(hana, ACCOUNT[4:], "card")
    stack.revive(killed)
    enters(hana, CARD[:6])
    cluster.kill_the_leader()
    enters(hana, CARD[6:] + "#", "goodbye")
    stack.shop_may_answer.set()
    call = stack.queued(HANA)
    assert json.loads(stack.requested(f"/pay?card={CARD}")[0][1]) == {"account": ACCOUNT, "card": CARD}
    assert stack.queue_of(call) == "sales", f"a routing rule reads the result of the lookup: {call}"
    assert [call["attributes"].get(name) for name in ("account", "card", "staff.echo", "staff.number")] == [ACCOUNT, None, "[redacted]", "[redacted]"], call
    stack.sign("in", "noa")
    stack.noa.picks_up()
    stack.talk(hana, stack.noa)
    stack.hang_up(hana)
    (file,) = until("the recording is stored", lambda: [one["content"]["file"] for one in cluster.entries(call["conversation"]) if one["content"]["kind"] == "file"])
    recording = urllib.request.urlopen(cluster.address + cluster.ask("GET", f"/v1/files/{file}/link")["url"]).read()
    assert (voices_in(recording), stack.noa.keys) == ({"hana", "noa"}, "")
    stack.sign("out", "noa")

    stack.services_fail = True
    in_menu(ken)
    enters(ken, f"2{ACCOUNT}#{CARD}#", "position-1")
    assert "step 6" in stack.queued(KEN)["attributes"]["staff.ivr_error"]

    stack.services_fail = False
    stack.shop_may_answer.clear()
    in_menu(hana)
    enters(hana, f"2{ACCOUNT}{CARD}#", "goodbye")
    stack.hang_up(hana, ken)
    stack.finds("the last lookup has timed out", lambda one: "timed out" in one["attributes"].get("staff.ivr_error", ""))

    stored = {path: path.read_bytes() for path in stack.folder.rglob("*") if path.is_file()}
    # The Raft log and the rows are encrypted, so only an export shows what they hold.
    node = cluster.up[0]
    export = urllib.request.Request(f"{node.admin}/v1/admin/tenants/{cluster.tenant}/export", headers={"Authorization": f"Bearer {node.key}"})
    stored["export"] = urllib.request.urlopen(export).read()
    calls = [line["data"]["attributes"] for line in map(json.loads, stored["export"].splitlines()) if line["type"] == "conversation"]
    assert [call.get("account") for call in calls] == [ACCOUNT] * 3, f"the export has the digits that are not sensitive: {calls}"
    assert b"an IVR flow failed" in stored[stack.folder / "nodes.log"]
    assert not (found := [path for path, content in stored.items() if CARD.encode() in content]), found


@scenario(Spoken)
def spoken_menu(stack):
    """Piper speaks a menu and Whisper understands the answer. Without them, keys, recordings and cached prompts work."""
    voice = speak(stack.speech, "I have a question about my payment.", stack.folder / "answer.wav", before=12, after=200)
    hana = Softphone(stack, "hana", HANA, port=stack.carrier, voice=voice)
    hana.dials(303)
    hana.hears("recorded", since=0)
    assert stack.queued(HANA)["attributes"]["topic"] == "payment"
    stack.hang_up(hana)
    heard = words_in(stack.speech, speech_in(hana))
    assert "thank you for calling" in heard and "about payment" in heard, heard

    stack.services_fail = True
    hana.dials(303)
    hana.hears("use-keypad", since=0)
    enters(hana, "1", "recorded")
    assert stack.queued(HANA)["attributes"]["topic"] == "delivery"
    stack.hang_up(hana)
    assert "thank you for calling" in (heard := words_in(stack.speech, speech_in(hana))), heard
    assert sum(b"Thank you" in body for _, body in stack.requested("/audio/speech")) == 1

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


@scenario(Menus)
def ivr_guide(stack):
    """The flows in the IVR guide load."""
    examples = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/administrators/ivr.md").read_text(), re.S)
    flows = [example for example in examples if "flow" in tomllib.loads(example)]
    assert len(flows) >= 3
    stack.routing += "\n".join(flows) + '[[secret]]\nname = "shop token"\nvalue = "an example token"\nhosts = ["shop.example"]\n'
    stack.load()
