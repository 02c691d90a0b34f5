#!/usr/bin/env python3
"""Tests voice calls through Kamailio, rtpengine and the bridge, with softphones, SIPp and browsers.

    cargo xtask suite channels voice

Audio is verified by the tones that each phone receives. Requires the Debian packages kamailio, rtpengine-daemon,
baresip-core and sip-tester. The browser scenario also requires chromium, nodejs and coturn.

Set VOICE_ONLY to a space-separated list of scenarios to run, and KAIWA_SHOTS to a directory for screenshots.
"""

import email.policy
import json
import os
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

from cluster import until
from node import ROOT, wait_for
from phones import SECRET, BarePhone, Edge, Gaps, Softphone, beside, free_port, hum, keep_connected, voices_in
from story import run

HANA, KEN = "+819011110001", "+818022220002"
REFUSALS = (480, 486, 600, 603)
CROWD = 50
TENANT = """
[tenant]
name = "Shop"
[[queue]]
name = "support"
parallel_offers = 8
offer_timeout = "50s"
reoffer_delay = "1s"
wrap_up = { manual_longest = "10m" }
reopen_window = "1s"
[[queue]]
name = "sales"
parallel_offers = 8
offer_timeout = "50s"
idle_pause = "1s"       # must apply only to chats, because calls have no messages
silent_abandon = "1s"
[[queue]]
name = "crowd"
auto_accept = true
[[rule]]
name = "sales"
when = "has(trusted.telephone_line) && attributes.dialed == '200'"
queues = ["sales"]
[[rule]]
name = "crowd"
when = "has(attributes.dialed) && attributes.dialed == '300'"
queues = ["crowd"]
[[rule]]
name = "all"
when = "!has(attributes.dialed) || attributes.dialed == '100'"
queues = ["support"]
[[key]]
kid = "check"
algorithm = "HS256"
secret_env = "SECRET"
"""


def agent(name, queues, at_once=1, more=""):
    phone = "" if name == "aiko" else f'attributes = {{ phone = "{name}" }}'
    channels = ", ".join(f"{channel} = {{ concurrent_max = {at_once} }}" for channel in ("voice", "web_chat"))
    return f'[[agent]]\nname = "{name}"\nqueues = {json.dumps(queues)}\ndisconnect_grace = "1h"\nchannels = {{ {channels} }}\n{phone}\n{more}\n'


class Line(Edge):
    phones = ("mia", "noa", "sue", "crowd", *(f"no{status}" for status in REFUSALS))
    smtp = free_port()

    def resources(self, cluster, more=""):
        staff = [agent("aiko", ["support"]), agent("mia", ["support"]), agent("noa", ["support", "sales"]), agent("crowd", ["crowd"], CROWD)]
        staff += [agent("sue", [], more="role = \"supervisor\""), *(agent(f"no{status}", ["sales"]) for status in REFUSALS)]
        cluster.file = TENANT + "".join(staff)
        return f"""
[[secret]]
name = "line"
value = "{SECRET}"
[[llm_provider]]
name = "speech"
url = "http://127.0.0.1:{self.model.server_port}/v1"
model = "hums"
timeout = "60s"
[[webrtc]]
name = "turn"
servers = ["turn:127.0.0.1:{self.turn}"]
secret = "line"
relay_only = true
[[channel]]
name = "mail"
channel = "email"
email = {{ address = "help@shop.test", smtp = "smtp://127.0.0.1:{self.smtp}" }}
[[voice_line]]
name = "main"
secret = "line"
country = "81"
bridge_url = "http://127.0.0.1:{self.bridge_http}"
callback_prefixes = ["+8190"]
announce_every = "1s"
{more}"""


class Story:
    """The voice scenarios. Each starts and ends with no active calls and no available agents."""

    def __init__(self, cluster, edge, say):
        self.cluster, self.edge, self.say = cluster, edge, say
        cluster.ask("POST", "/v1/me/sign-out", {})
        self.tokens = {name: cluster.token("supervisor" if name == "sue" else "agent", name) for name in ("aiko", *edge.phones)}
        cluster.agent = self.tokens["sue"]
        self.ids = {name: cluster.ask("GET", "/v1/me", token=self.tokens[name])["agent"]["id"] for name in ("mia", "noa")}
        for name in edge.phones:
            beside(lambda name=name: keep_connected(cluster, self.tokens[name]))
        edge.start_bridge(self.leader())
        self.hana = Softphone(edge, "hana", HANA, port=edge.carrier)
        self.ken = Softphone(edge, "ken", "0" + KEN[3:], codec="PCMA")
        self.mia, self.noa, self.sue = (Softphone(edge, name) for name in ("mia", "noa", "sue"))
        cluster.ask("PATCH", "/v1/contacts/hana", {"add_addresses": [{"channel": "voice", "address": HANA}, {"channel": "email", "address": "hana@home.test"}]}, self.tokens["sue"])

    def leader(self):
        def leads():
            shards = self.cluster.up[0].ask("GET", "/v1/admin/cluster/status")["shards"]
            return next(shard["leader"] for shard in shards if shard["shard"] == self.cluster.shard)

        return until("the shard has a leader", leads)

    def revive(self, number):
        node = self.cluster.nodes[number - 1]
        self.cluster.start(node)
        wait_for(f"{node.admin}/readyz", 60)

    def sign(self, way, *names):
        for name in names:
            self.cluster.ask("POST", f"/v1/me/sign-{way}", {}, self.tokens[name])

    def open(self):
        return [one for one in self.cluster.ask("GET", "/v1/conversations?status=open,pending,snoozed&order=asc&limit=500")["conversations"] if one["phase"] not in ("closed", "wrap_up")]

    def calls(self, phone, number):
        phone.dials(number)
        theirs = HANA if phone is self.hana else KEN
        return until("the call has a conversation", lambda: next((one["conversation"] for one in self.open() if one["attributes"].get("phone") == theirs), None))

    def view(self, call, more=""):
        return self.cluster.ask("GET", f"/v1/conversations/{call}{more}")

    def reaches(self, call, phase):
        until(f"the call is in phase {phase}", lambda: self.view(call)["phase"] == phase)

    def does(self, name, call, act, **said):
        """Performs the action `act` on the call as the agent `name`, as the agent workspace would."""
        self.cluster.ask("POST", f"/v1/conversations/{call}/{act}", {"epoch": self.view(call)["epoch"], **said}, self.tokens[name])

    def wraps_up(self, name, call):
        self.reaches(call, "wrap_up")
        self.does(name, call, "wrap-up/finish")

    def talk(self, *phones):
        """Checks that each phone hears all of the others and nothing else."""
        for phone, since in [(phone, len(phone.sound())) for phone in phones]:
            phone.hears(*(other.name for other in phones if other is not phone), since=since)

    def report(self, queue):
        rows = self.cluster.ask("GET", f"/v1/reports?from_ms={int(time.time() - 3600) * 1000}&until_ms={int(time.time() + 900) * 1000}&by=queue,channel")["rows"]
        return {row["channel"]: row for row in rows if row["name"] == queue}

    def waiting(self):
        hana, ken, mia, cluster = self.hana, self.ken, self.mia, self.cluster
        first, second = self.calls(hana, 100), self.calls(ken, 100)
        assert self.view(first)["customer"] == f"unverified:voice:{HANA}"
        for phone, sound in ((hana, "music"), (hana, "position-1"), (hana, "callback-offer"), (ken, "position-2")):
            phone.hears(sound, since=0)
        with Gaps(hana, ken) as gaps:
            killed = cluster.kill_the_leader()
            assert [self.view(call, "/explanation")["position"] for call in (first, second)] == [1, 2]
            ken.hears("position-2")
            hana.hears("music")
        self.say(f"two waiting callers hear music and their positions, which survive a failover; {gaps}")
        for phone in (ken, hana):
            phone.press("sndcode", "1")
        hana.hears("callback-confirmed", since=0)
        hana.becomes("idle")
        assert (self.view(first)["callback"], self.view(second).get("callback")) == (HANA, None), "only Hana's number is eligible for a callback"
        until("the bridge's metrics show one caller and one callback", lambda: (self.edge.metric("callers"), self.edge.metric("callbacks")) == (1, 1))
        self.revive(killed)
        self.sign("in", "mia")
        mia.picks_up()
        assert HANA in mia.peer, mia.peer
        hana.picks_up()
        self.talk(hana, mia)
        self.say(f"a keypress requests a callback, which is served before later callers: {self.view(first, '/explanation')['summary']}")
        for whom in ("another node", "the leader"):
            with Gaps(hana, mia, ken) as gaps:
                killed = self.leader() if whom == "the leader" else self.leader() % 3 + 1
                cluster.processes[killed].kill()
                cluster.processes[killed].wait()
                assert self.view(first)["phase"] == "assigned"
                self.talk(hana, mia)
                ken.hears("position-1")
            self.say(f"killed {whom} with one call active and one waiting; {gaps}")
            self.revive(killed)
        with Gaps(hana, mia, ken) as gaps:
            for process in cluster.processes.values():
                process.kill()
                process.wait()
            until("the bridge reports that the nodes are unavailable", lambda: self.edge.metric("nodes_unavailable"))
            self.talk(hana, mia)
            ken.hears("music")
        for node in cluster.nodes:
            cluster.start(node)
        for node in cluster.nodes:
            wait_for(f"{node.admin}/readyz", 60)
        self.say(f"audio continues while all nodes are down; {gaps}")
        hana.hangs_up()
        mia.becomes("idle")
        self.wraps_up("mia", first)
        mia.picks_up()
        self.talk(ken, mia)
        mia.hangs_up()
        ken.becomes("idle")
        self.wraps_up("mia", second)
        self.sign("out", "mia")
        assert self.report("support")["voice"]["answered"] == 2
        self.say("the next call (PCMA) connects after wrap-up, either side can hang up, and both calls count as answered")

    def refusals(self):
        ken, noa = self.ken, self.noa
        assert BarePhone(self.edge, "mia").registers("a guess") == 401
        assert BarePhone(self.edge, "stranger", "127.0.0.9").asks("INVITE").startswith("SIP/2.0 403")
        made_up = BarePhone(self.edge, "stranger", "127.0.0.9").asks("INVITE", f"Route: <sip:{self.edge.address};lr;proof=0>\r\n", ";tag=2")
        assert made_up.startswith("SIP/2.0 481 No Such Call"), made_up
        ken.dials(999)
        ken.hears("closed", since=0)
        ken.becomes("idle")
        phones = {status: BarePhone(self.edge, f"no{status}") for status in REFUSALS}
        names = ["noa", *(phone.name for phone in phones.values())]
        assert all(phone.registers() == 200 for phone in phones.values())
        self.sign("in", *names)
        call = self.calls(ken, 200)
        for phone in phones.values():
            phone.rings()
        noa.becomes("ringing")
        for status, phone in phones.items():
            phone.replies(status)
        until("four offers are declined", lambda: self.report("sales")["voice"]["offers_declined"] == 4)
        noa.picks_up()
        for _ in range(4):  # longer than the queue's idle timeouts for chats
            self.talk(ken, noa)
        assert self.view(call)["phase"] == "assigned"
        ken.hangs_up()
        self.reaches(call, "closed")
        noa.becomes("idle")
        call = self.calls(ken, 200)
        noa.becomes("ringing")
        self.does("noa", call, "offer/decline", reason="no")
        noa.becomes("idle")
        ken.hears("music")
        ken.hangs_up()
        self.reaches(call, "closed")
        self.sign("out", *names)
        self.say(f"five phones ring, four decline with {REFUSALS} and the fifth answers; declining in the agent workspace stops the ringing")

    def handling(self):
        hana, mia, noa, sue, cluster = self.hana, self.mia, self.noa, self.sue, self.cluster
        self.sign("in", "mia", "noa", "sue")
        call = self.calls(hana, 100)
        noa.becomes("ringing")
        self.does("mia", call, "offer/accept")
        noa.becomes("idle")
        mia.picks_up()
        self.talk(hana, mia)
        for on_hold, hana_hears, mia_hears in ((self.view(call)["epoch"], "music", []), (None, "mia", ["hana"])):
            cluster.ask("PATCH", f"/v1/conversations/{call}/attributes", {"attributes": {"on_hold": on_hold}}, self.tokens["mia"])
            hana.hears(hana_hears)
            mia.hears(*mia_hears)
        self.say("a call is accepted and put on hold from the agent workspace")
        for role, mia_hears in (("monitor", ["hana"]), ("whisper", ["hana", "sue"])):
            cluster.ask("POST", f"/v1/conversations/{call}/join", {"role": role})
            if role == "monitor":
                sue.picks_up()
            sue.hears("hana", "mia")
            mia.hears(*mia_hears)
            hana.hears("mia")
        sue.hangs_up()
        self.does("mia", call, "invitations", agent=self.ids["noa"], role="conference")
        noa.picks_up()
        self.talk(hana, mia, noa)
        noa.hangs_up()
        until("the other participants have left", lambda: not self.view(call).get("participants"))
        self.does("mia", call, "invitations", agent=self.ids["noa"], role="consult")
        noa.picks_up()
        self.talk(mia, noa)
        hana.hears("music")
        mia.hangs_up()
        self.talk(hana, noa)
        assert self.view(call)["agent"] == self.ids["noa"]
        self.say("monitoring, whispering, a three-way conference, a consultation and a warm transfer by hanging up all work")
        noa.press("transfer", f"sip:mia@{self.edge.address}")
        mia.becomes("ringing")
        mia.press("hangup")
        until("the transfer is declined", lambda: self.report("support")["voice"]["offers_declined"])
        self.sign("out", "mia")
        hana.hears("music")
        noa.picks_up()
        self.talk(hana, noa)
        self.sign("in", "mia")
        self.does("noa", call, "transfer", to={"kind": "agent", "agent": self.ids["mia"]})
        mia.picks_up()
        self.talk(hana, mia)
        # Test hold last, because baresip 1.0 stops recording received audio after it has held a call.
        for key, heard in (("hold", "music"), ("resume", "mia")):
            mia.press(key)
            hana.hears(heard)
        self.does("mia", call, "close")
        for phone in (hana, mia, noa):
            phone.becomes("idle")
        self.wraps_up("mia", call)
        assert not any(entry["content"]["kind"] == "file" for entry in cluster.entries(call)), "the call was recorded although recording is disabled"
        self.sign("out", "mia", "noa")
        self.say("a declined SIP REFER transfer keeps the caller waiting; a transfer from the agent workspace and hold from the phone work")

    def recording(self):
        hana, mia, cluster = self.hana, self.mia, self.cluster
        cluster.load(self.edge.resources(cluster, 'record = true\ntranscribe_with = "speech"'))
        self.sign("in", "mia")
        call = self.calls(hana, 100)
        mia.picks_up()
        hana.hears("recorded", since=0)
        for _ in range(3):
            self.talk(hana, mia)
        hana.hangs_up()

        def kept(kind):
            return [one for one in (entry["content"] for entry in cluster.entries(call)) if one["kind"] == kind and one["author"] == {"role": "system"}]

        (transcript,), (file,) = until("the transcript is stored", lambda: kept("message")), kept("file")
        link = cluster.ask("GET", f"/v1/files/{file['file']}/link")["url"]
        assert voices_in(urllib.request.urlopen(cluster.address + link).read()) == {"hana", "mia"}
        assert transcript["body"]["text"] == "hums: hana mia", transcript
        self.say("one recording with both voices and one transcript are stored, although the first transcription request failed")
        self.mails(call)
        self.wraps_up("mia", call)
        self.sign("out", "mia")
        cluster.load(self.edge.resources(cluster))

    def mails(self, call):
        self.edge.spawn("smtp", sys.executable, "-m", "aiosmtpd", "-n", "-l", f"127.0.0.1:{self.edge.smtp}", "-c", "aiosmtpd.handlers.Mailbox", "mails")
        self.cluster.ask("POST", f"/v1/conversations/{call}/transcript", {"address": "hana@home.test"}, self.tokens["mia"])
        (file,) = until("the email arrives", lambda: list(self.edge.folder.glob("mails/new/*")), 90)
        mail = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
        assert "hana@home.test" in mail["To"] and "hums: hana mia" in mail.get_body("plain").get_content(), mail
        self.say("the transcript is sent by email")

    def carrier(self):
        hana, mia, edge = self.hana, self.mia, self.edge
        call = self.calls(hana, 100)
        hana.hears("callback-offer", since=0)
        hana.press("sndcode", "1")
        hana.becomes("idle")
        second = Softphone(edge, "desk", "+819011110002")
        second.dials(100)
        second.press("sndcode", "1")
        for _ in range(2):
            second.hears("position-2")
            second.hears("music")
        assert [one.get("callback") for one in self.open()] == [HANA, None], "the limit of one callback must be enforced"
        second.hangs_up()
        edge.kill("desk")
        edge.kill("hana")
        carrier = BarePhone(edge, "carrier", port=edge.carrier)
        self.sign("in", "mia")
        mia.picks_up()
        carrier.rings()
        carrier.replies(503)
        self.reaches(call, "scheduled")
        mia.becomes("idle")
        carrier.socket.close()
        hana = self.hana = Softphone(edge, "hana", HANA, port=edge.carrier)
        self.cluster.ask("POST", f"/v1/conversations/{call}/unsnooze", {})
        mia.picks_up()
        hana.picks_up()
        self.talk(hana, mia)
        hana.hangs_up()
        self.wraps_up("mia", call)
        self.sign("out", "mia")
        self.say("callbacks beyond the limit are not accepted; a callback that the carrier rejects is snoozed and placed later")

    def browsers(self):
        hana, edge, cluster = self.hana, self.edge, self.cluster
        edge.spawn("coturn", "turnserver", "-n", "--listening-ip=127.0.0.1", "--relay-ip=127.0.0.1", f"--listening-port={edge.turn}", "--use-auth-secret",
                   f"--static-auth-secret={SECRET}", "--realm=shop", "--allow-loopback-peers", "--no-cli", "--no-tls", "--no-dtls", "--log-file=stdout",
                   "--pidfile=coturn.pid", "--db=coturn.db", "--min-port=31001", "--max-port=32000")
        hum(edge.folder / "desk.wav", "desk", 100)
        # A caller ID leads only to the history of its unverified contact.
        said = {"channel": "web_chat", "customer": f"unverified:voice:{HANA}", "message": {"text": "Where is my teapot?"}}
        chat = cluster.ask("POST", "/v1/conversations", said, self.tokens["sue"])["conversation"]["conversation"]
        cluster.ask("POST", f"/v1/conversations/{chat}/close", {}, self.tokens["sue"])
        steps = {"dials": lambda: hana.dials(100), "hears": hana.hears, "becomes": hana.becomes}

        class Caller(BaseHTTPRequestHandler):
            """Performs the caller's steps for the browser test, such as `POST /hears/music`."""

            def do_POST(self):
                step, *arguments = self.path.split("/")[1:]
                steps[step](*arguments)  # An exception is printed and drops the connection, which fails the test.
                self.send_response_only(204)
                self.end_headers()

        with HTTPServer(("127.0.0.1", 0), Caller) as server:
            server.timeout = 0.5
            web = ROOT / "node/web"
            environment = {
                **os.environ,
                "VOICE_AGENT_URL": f"http://127.0.0.1:{cluster.nodes[0].api}/inbox/mine#token={self.tokens['aiko']}",
                "VOICE_CALLER_URL": f"http://127.0.0.1:{server.server_port}",
                "VOICE_MICROPHONE": str(edge.folder / "desk.wav"),
            }
            test = edge.spawn("browsers", web / "node_modules/.bin/playwright", "test", "softphone", "--config", web,
                              "--output", edge.folder / "playwright", env=environment)
            while test.poll() is None:
                server.handle_request()
        assert test.returncode == 0, "softphone.spec.ts failed; see browsers.log"
        self.say("the softphone shows an earlier chat while ringing, and audio works both ways, including after hold and a reload")
        self.sign("out", "aiko")

    def crowd(self):
        edge, cluster = self.edge, self.cluster
        phone = BarePhone(edge, "crowd")
        assert phone.registers() == 200
        phone.socket.close()
        self.sign("in", "crowd")
        agents = edge.sipp("agent", phone.port, "-m", CROWD)
        callers = edge.sipp("caller", free_port(), "-s", 300, "-m", CROWD, "-l", CROWD, "-r", 10, edge.address)
        until("all calls are connected", lambda: [call["last_seq"] for call in self.open()] == [2] * CROWD, 90)  # two entries: the agent joined, and the call connected
        assert edge.calls() == CROWD
        calls = self.open()
        with ThreadPoolExecutor(10) as several:
            list(several.map(lambda call: cluster.ask("POST", f"/v1/conversations/{call['conversation']}/close", {}, self.tokens["crowd"]), calls))
        took = [cluster.entries(call["conversation"])[1]["at_ms"] - call["started_at_ms"] for call in calls]
        assert (callers.wait(60), agents.wait(60)) == (0, 0), "SIPp reported failed calls"
        for number in range(CROWD):
            cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "customer": f"chat-{number}", "attributes": {"dialed": "300"}})
            time.sleep(0.1)
        until("all chats are assigned", lambda: [chat["phase"] for chat in self.open()] == ["assigned"] * CROWD)
        for chat in self.open():
            cluster.ask("POST", f"/v1/conversations/{chat['conversation']}/messages", {"body": {"text": "Hello"}}, self.tokens["crowd"])
        for channel in ("voice", "web_chat"):
            row = self.report("crowd")[channel]
            assert (row["answered"], row["abandoned"]) == (CROWD, 0), row
            self.say(f"{CROWD} concurrent {channel} conversations: time to assignment mean {row['average_speed_of_answer_ms']} ms, max {row['wait_max_ms']} ms")
        self.say(f"time to connect both ends of a call: mean {sum(took) // CROWD} ms, max {max(took)} ms")
        until("the bridge and rtpengine have released all calls", lambda: edge.calls() == 0 and (edge.rtpengine("list") or {}).get("calls") == [], 60)

    def deaths(self):
        hana, ken, mia, edge = self.hana, self.ken, self.mia, self.edge
        call = self.calls(hana, 100)
        edge.kill("bridge")
        edge.start_bridge(self.leader())
        until("a callback is registered for the caller", lambda: self.view(call).get("callback") == HANA)
        hana.hangs_up()
        self.sign("in", "mia")
        mia.picks_up()
        hana.picks_up()
        self.talk(hana, mia)
        self.say("a waiting caller whose call was dropped by a bridge restart is called back")
        waits = self.calls(ken, 100)
        with Gaps(hana, mia, ken) as gaps:
            edge.kill("kamailio")
            self.talk(hana, mia)
            ken.hears("position-1")
        hana.hangs_up()
        edge.start_kamailio()
        mia.becomes("idle")
        self.say(f"speech and music continue while Kamailio is down ({gaps}), and a hang-up during the outage arrives after the restart")
        declined = self.report("support")["voice"]["offers_declined"]
        self.wraps_up("mia", call)
        until("the bridge calls Mia's phone", lambda: self.report("support")["voice"]["offers_declined"] > declined or mia.state == "ringing")
        if mia.state != "ringing":  # the phone would take up to a minute to register again
            edge.kill("mia")
            mia = Softphone(edge, "mia")
        mia.picks_up()
        self.talk(ken, mia)
        assert self.view(waits)["phase"] == "assigned"
        self.say("a caller who waited through the outage is answered once a phone has registered again")
        edge.processes["bridge"].terminate()
        for phone in (ken, mia):
            phone.becomes("idle")
        assert edge.processes["bridge"].wait(30) == 0
        self.say("the bridge hangs up its calls on SIGTERM")


def story(cluster, edge, say):
    told = Story(cluster, edge, say)
    for chapter in os.environ.get("VOICE_ONLY", "waiting refusals handling recording carrier browsers crowd deaths").split():
        getattr(told, chapter)()


if __name__ == "__main__":
    sys.exit(run(__doc__, ["voice"], Line, story))
