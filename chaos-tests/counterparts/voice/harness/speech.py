"""Real speech models for scenarios. Set KAIWA_SPEECH_URL to use a running `speech_models.py` instead of starting one."""

import io
import json
import os
import re
import socket
import subprocess
import sys
import urllib.request
import wave
from contextlib import contextmanager
from pathlib import Path

from cluster import until

from .audio import RATE
from .network import free_port


@contextmanager
def speech_server():
    """Yields the base URL of a provider with the models `piper` and `whisper`."""
    if url := os.environ.get("KAIWA_SPEECH_URL"):
        yield url
        return
    port = free_port()
    with subprocess.Popen([sys.executable, Path(__file__).with_name("speech_models.py"), str(port)]) as server:

        def listens():
            assert server.poll() is None, "the speech server exited"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        try:
            until("the speech models are loaded", listens, 900)
            yield f"http://127.0.0.1:{port}/v1"
        finally:
            server.kill()


def providers(url):
    """Returns the TOML of the providers `piper` and `whisper`."""
    return "".join(f'[[llm_provider]]\nname = "{name}"\nurl = "{url}"\nmodel = "{name}"\ntimeout = "2m"\n' for name in ("piper", "whisper"))


def post(url, media_type, body):
    return urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": media_type}), timeout=120).read()


def speak(url, text, path, before=0, after=0):
    """Writes `text` as speech (8 kHz, mono) to `path`, with seconds of silence `before` and `after`. Needs sox."""
    request = json.dumps({"model": "piper", "voice": "alloy", "input": text, "response_format": "wav"}).encode()
    wav = post(f"{url}/audio/speech", "application/json", request)
    subprocess.run(["sox", "-V1", "-D", "-t", "wav", "-", "-r", str(RATE), path, "pad", str(before), str(after)], input=wav, check=True)
    return path


def words(text):
    """Returns `text` in lowercase, without punctuation."""
    return " ".join(re.findall(r"\w+", text.lower()))


def words_in(url, sound):
    """Returns the English `words` in 16-bit PCM audio, such as `Softphone.sound()`."""
    with wave.open(wav := io.BytesIO(), "wb") as file:
        file.setparams((1, 2, RATE, 0, "NONE", ""))
        file.writeframes(sound)
    fields = {b'"model"': b"whisper", b'"language"': b"en", b'"file"; filename="heard.wav"': wav.getvalue()}
    form = b"".join(b"--boundary\r\nContent-Disposition: form-data; name=%b\r\n\r\n%b\r\n" % field for field in fields.items())
    return words(json.loads(post(f"{url}/audio/transcriptions", "multipart/form-data; boundary=boundary", form + b"--boundary--\r\n"))["text"])
