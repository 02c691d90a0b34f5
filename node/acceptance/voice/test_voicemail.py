"""Voicemail and voice messages, with real speech models."""

import io
import signal
import time
import wave
from contextlib import suppress

import av
import pytest

from harness import note, request, until
from voice.fixtures.audio import RATE, voices_in
from voice.fixtures.edge import SECRET
from voice.fixtures.speech import LOAD_S, providers, speak, start_speech_server, words, words_in
from voice.fixtures.stack import HANA, Stack

MESSAGE = "Hello, my order arrived broken. Please call me back tomorrow morning."
OPEN_DAY = time.strftime("%a", time.gmtime(time.time() + 3 * 86400)).lower()
CALENDAR = f'[[calendar]]\nname = "office"\ntime_zone = "UTC"\nweekly = {{ {OPEN_DAY} = "09:00-17:00" }}\n'
# The queues that are closed, by the number that reaches them.
CLOSED = {
    301: 'when_closed = "reject"',
    302: 'when_closed = "wait"',
    303: 'when_closed = "offline"\nclosed_text = "Closed."',
    304: 'when_closed = "offline"\nclosed_text = "Closed."\nclose_when_offline = true',
}


class Voicemail(Stack):
    line = "voicemail = { offer_in_queue = true }"
    staff = Stack.staff.replace("channels = {", "channels = { voicemail = { concurrent_max = 5 },")
    routing = (
        Stack.routing
        + CALENDAR
        + "".join(
            f'[[queue]]\nname = "q{number}"\ncalendar = "office"\n{settings}\n'
            f'[[rule]]\nname = "r{number}"\n'
            f"when = \"has(attributes.dialed) && attributes.dialed == '{number}'\"\n"
            f'queues = ["q{number}"]\n'
            for number, settings in CLOSED.items()
        )
    )

    def voicemails(self):
        return [one for one in self.open() if one["channel"] == "voicemail"]

    def notes(self, conversation):
        return [
            entry["content"]["body"]["text"]
            for entry in self.cluster.entries(conversation)
            if entry["content"]["kind"] == "note"
        ]

    def queue_id(self, name):
        return next(one["queue"] for one in self.cluster.ask("GET", "/v1/directory")["queues"] if one["name"] == name)


class Spoken(Voicemail):
    line = """speak_with = "piper"
transcribe_with = "whisper"
language = "en"
voicemail = { greeting = "Thank you for calling. Our office is closed today." }"""

    def launch(self):
        self.speech = start_speech_server(self.sandbox)
        return super().launch()

    def resources(self):
        return providers(self.speech) + '[[transcription_rule]]\nname = "all"\nprovider = "whisper"\n'


def keeps_talking(phone, seconds):
    end = len(phone.sound()) + 2 * RATE * seconds
    until(f"{phone.name} has talked for {seconds} s", lambda: len(phone.sound()) >= end)


def leaves_message(stack):
    """Records Hana's tone after the beep, and returns the voicemail's conversation."""
    hana, before = stack.hana, len(stack.voicemails())
    hana.hears("beep", since=0)
    keeps_talking(hana, 1)
    hana.press("sndcode", "#")
    hana.hears("voicemail-saved", since=0)
    (voicemail,) = stack.voicemails()[before:]
    (audio,) = stack.cluster.files(voicemail["conversation"])
    assert voices_in(audio) == {"hana"} and voicemail["attributes"]["phone"] == HANA, voicemail
    return voicemail


@pytest.mark.timeout(LOAD_S + 900)
@pytest.mark.stack(kind=Spoken, nodes=3)
def test_transcribed_voicemail(stack):
    """After hours, Piper greets the caller and Whisper transcribes the voicemail, although two leaders are killed."""
    hana, cluster = stack.hana, stack.cluster
    voice = speak(stack.speech, MESSAGE, stack.folder / "message.wav", before=1, after=120)
    # The bridge waits only five seconds for the greeting, so fill each node's cache first.
    for node in cluster.nodes:
        url = f"{node.api_url}/v1/voice-lines/{cluster.tenant}/main/voicemail-greeting"

        def is_cached():
            with suppress(OSError):
                response = request("GET", url, SECRET, timeout_s=120)
                return response.ok and response.content

        until("the greeting is synthesized", is_cached, 120)
    hana.dials(301)
    hana.hears("beep", since=0)
    greeting = hana.sound()
    hana.press("ausrc", f"aufile,{voice}")
    killed = cluster.kill_leader()
    keeps_talking(hana, 8)
    hana.hangs_up()
    stack.revive(killed)
    voicemail = until("the voicemail has a conversation", stack.voicemails)[0]["conversation"]
    cluster.kill_leader()
    (transcript,) = until("the voicemail is transcribed", lambda: stack.notes(voicemail), 120)
    heard = words_in(stack.speech, greeting)
    note(f"the caller heard {heard!r}, and the transcript is {transcript!r}")
    assert "for calling" in heard and "call me back tomorrow" in words(transcript)
    assert len(stack.voicemails()) == len(cluster.files(voicemail)) == len(stack.notes(voicemail)) == 1


@pytest.mark.timeout(LOAD_S + 900)
@pytest.mark.stack(kind=Spoken)
def test_voice_messages(stack):
    """Voice messages in the formats of browsers and messaging apps are transcribed, for staff only."""
    cluster, token = stack.cluster, stack.cluster.token("customer", "ann")
    chat = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "Hi"}}, token)[
        "receipt"
    ]["conversation"]
    voice = speak(stack.speech, MESSAGE, stack.folder / "message.wav")
    for count, (container, codec) in enumerate(
        {"ogg": "libopus", "webm": "libopus", "ipod": "aac", "mp3": "libmp3lame"}.items()
    ):
        with av.open(str(voice)) as source, av.open(encoded := io.BytesIO(), "w", container) as target:
            stream = target.add_stream(codec, rate=48000, layout="mono")
            for frame in [*source.decode(audio=0), None]:
                target.mux(stream.encode(frame))
        cluster.ask("POST", f"/v1/conversations/{chat}/files?name=voice", encoded.getvalue(), token)
        (transcript,) = until(f"{container} is transcribed", lambda: stack.notes(chat)[count:], 120)
        assert "call me back tomorrow" in words(transcript), (container, transcript)
    assert "tomorrow" not in str(cluster.ask("GET", f"/v1/conversations/{chat}/entries", token=token))


@pytest.mark.stack(kind=Voicemail)
def test_closed_queues(stack):
    """Each `when_closed` setting leads to a voicemail in that queue, and leaves no call waiting."""
    for number in CLOSED:
        stack.hana.dials(number)
        voicemail = leaves_message(stack)
        stack.hana.hears("voicemail-greeting", since=0)
        assert (voicemail["queue"], voicemail["phase"]) == (stack.queue_id(f"q{number}"), "waiting"), voicemail
    assert len(stack.open()) == len(CLOSED)


@pytest.mark.stack(kind=Voicemail)
def test_waiting_callers(stack):
    """A waiting caller reaches voicemail by pressing 2 or after a long wait, and an agent receives the message."""
    hana = stack.hana
    call = stack.calls(hana, 100)
    hana.hears("voicemail-offer")
    hana.press("sndcode", "2")
    first = leaves_message(stack)
    assert stack.view(call)["phase"] == "closed" and stack.view(call)["customer"] == first["customer"]

    stack.line = 'speak_with = "piper"\nvoicemail = { after_wait = "3s", length_max = "2s", greeting = "Hello" }'
    stack.resources = lambda: providers("http://127.0.0.1:9")
    stack.load()
    hana.dials(100)
    for sound in ("music", "voicemail-greeting", "voicemail-saved"):
        hana.hears(sound, since=0)
    (audio,) = stack.cluster.files(stack.voicemails()[1]["conversation"])
    with wave.open(io.BytesIO(audio)) as file:
        assert file.getnframes() == 2 * RATE
    note("the sound file replaces a greeting that cannot be synthesized, and the message ends at its limit")
    stack.sign("in", "mia")
    stack.reaches(first["conversation"], "assigned")
    assert stack.mia.rings == 0


@pytest.mark.stack(kind=Voicemail)
def test_voicemail_in_outages(stack):
    """A voicemail survives an outage of the whole cluster, and a shutdown of the bridge while the caller speaks."""
    hana, cluster = stack.hana, stack.cluster

    def restart_cluster():
        killed = cluster.kill_leader()
        hana.hangs_up()
        until("an upload fails", lambda: "failed to upload the voicemail" in stack.processes["bridge"].output())
        stack.revive(killed)

    for count, fault in enumerate([restart_cluster, lambda: stack.processes["bridge"].send_signal(signal.SIGINT)]):
        hana.dials(301)
        hana.hears("beep", since=0)
        keeps_talking(hana, 1)
        fault()
        (voicemail,) = until("the voicemail has a conversation", lambda: stack.voicemails()[count:], 90)
        (audio,) = until("the audio is stored", lambda: cluster.files(voicemail["conversation"]))
        assert voices_in(audio) == {"hana"}
