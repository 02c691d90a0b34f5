"""Call recording and transcription."""

import email.policy
import sys

import pytest

from harness import FakeServer, Reply, note, request, until
from voice.fixtures.audio import hum, voices_in
from voice.fixtures.stack import HANA, Stack


class Transcriber(FakeServer):
    """A fake transcription API that names the speakers in a recording. The first request fails with 503."""

    def respond(self, request):
        if request is self.requests[0] or request.target != "/v1/audio/transcriptions":
            return Reply(503)
        head = f"Content-Type: {request.headers['Content-Type']}\r\n\r\n"
        form = email.message_from_bytes(head.encode() + request.body)
        fields = {
            part.get_param("name", header="content-disposition"): part.get_payload(decode=True)
            for part in form.get_payload()
        }
        return {"text": f"{fields['model'].decode()}: {' '.join(sorted(voices_in(fields['file'])))}"}


class Recorded(Stack):
    line = 'record = true\ntranscribe_with = "speech"'

    def start(self):
        super().start()
        (self.smtp,) = self.sandbox.free_ports(1)
        self.model = Transcriber(self.sandbox)

    def resources(self):
        return f"""
[[llm_provider]]
name = "speech"
url = "{self.model.url}/v1"
model = "hums"
timeout = "60s"
[[channel]]
name = "mail"
channel = "email"
email = {{ address = "help@shop.test", smtp = "smtp://127.0.0.1:{self.smtp}" }}
"""


@pytest.mark.stack(kind=Recorded)
def test_recorded_call(stack):
    """A call is recorded and transcribed once, and its transcript can be emailed."""
    hana, mia, cluster = stack.hana, stack.mia, stack.cluster
    cluster.ask(
        "PATCH",
        "/v1/contacts/hana",
        {"add_addresses": [{"channel": "voice", "address": HANA}, {"channel": "email", "address": "hana@home.test"}]},
    )
    stack.sign("in", "mia")
    call = stack.calls(hana, 100)
    mia.picks_up()
    hana.hears("recorded", since=0)
    for _ in range(3):
        stack.talk(hana, mia)
    hana.hangs_up()

    def kept(kind):
        return [
            one
            for one in (entry["content"] for entry in cluster.entries(call))
            if one["kind"] == kind and one["author"] == {"role": "system"}
        ]

    (transcript,), (file,) = until("the transcript is stored", lambda: kept("message")), kept("file")
    assert voices_in(stack.download(file["file"])) == {"hana", "mia"}
    assert transcript["body"]["text"] == "hums: hana mia", transcript
    note(
        "one recording with both voices and one transcript are stored, although the first transcription request failed"
    )
    stack.spawn(
        "smtp",
        sys.executable,
        "-m",
        "aiosmtpd",
        "-n",
        "-l",
        f"127.0.0.1:{stack.smtp}",
        "-c",
        "aiosmtpd.handlers.Mailbox",
        "maildir",
    )
    stack.cluster.ask("POST", f"/v1/conversations/{call}/transcript", {"address": "hana@home.test"}, stack.token("mia"))
    (file,) = until("the email arrives", lambda: list(stack.folder.glob("maildir/new/*")), 90)
    mail = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
    assert "hana@home.test" in mail["To"] and "hums: hana mia" in mail.get_body("plain").get_content(), mail
    note("the transcript is sent by email")
    stack.wraps_up("mia", call)
    stack.sign("out", "mia")


class Consent(Stack):
    line = 'record = true\nrecording_consent = "opt_in"'

    def recording_is(self, call, state):
        until(f"the recording is {state}", lambda: self.view(call)["attributes"].get("token.recording") == state)

    def pauses(self, call, paused):
        url = f"{self.cluster.url}/v1/conversations/{call}/recording"
        request("PUT", url, self.token("mia"), {"paused": paused}).require()

    def hana_sounds_like(self, name):
        """Changes Hana's tone, which marks a part of the call."""
        hum(voice := self.folder / f"{name}.wav", name, 1200)
        self.hana.press("ausrc", f"aufile,{voice}")
        for _ in range(2):
            self.mia.hears(name)

    def ends(self, call):
        self.hana.hangs_up()
        self.wraps_up("mia", call)

    def contents(self, call, kind):
        return [entry["content"] for entry in self.cluster.entries(call) if entry["content"]["kind"] == kind]

    def recorded(self, call):
        """Returns the names that are audible in the call's recording, and the events in its notes."""
        (file,) = until("the recording is stored", lambda: self.contents(call, "file"))
        events = [one["body"]["media_type"].split("event=recording_")[1] for one in self.contents(call, "note")]
        return voices_in(self.download(file["file"])), events


@pytest.mark.stack(kind=Consent)
def test_consent_and_pause(stack):
    """Nothing is recorded without consent, during a pause or after a refusal."""
    hana, mia = stack.hana, stack.mia
    stack.sign("in", "mia")
    without_consent = stack.calls(hana, 100)
    mia.picks_up()
    hana.hears("recording-opt-in", since=0)
    stack.talk(hana, mia)
    stack.recording_is(without_consent, "off")
    stack.ends(without_consent)

    call = stack.calls(hana, 100)
    hana.hears("recording-opt-in", since=0)
    hana.hears("music")
    hana.press("sndcode", "3")
    hana.hears("recorded", since=0)
    mia.picks_up()
    for _ in range(2):
        stack.talk(hana, mia)
    stack.recording_is(call, "on")
    stack.pauses(call, True)
    stack.hana_sounds_like("ken")
    stack.hana_sounds_like("noa")
    stack.pauses(call, False)
    stack.hana_sounds_like("noa")
    stack.ends(call)
    assert stack.recorded(call) == ({"hana", "mia", "noa"}, ["accepted", "paused", "resumed"])
    note("the agent hears what is said during a pause, but the recording omits it")

    stack.line = 'record = true\nrecording_consent = "opt_out"'
    stack.load()
    call = stack.calls(hana, 100)
    hana.hears("recording-opt-out", since=0)
    mia.picks_up()
    stack.hana_sounds_like("hana")
    hana.press("sndcode", "3")
    hana.hears("recording-off", since=0)
    stack.hana_sounds_like("ken")
    stack.recording_is(call, "off")
    stack.ends(call)
    voices, events = stack.recorded(call)
    assert "hana" in voices and "ken" not in voices and events == ["refused"], (voices, events)
    assert not stack.contents(without_consent, "file")
