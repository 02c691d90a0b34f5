"""What the checks of the release artifacts share: their command line, namespaces and an API client."""

import argparse
import http.client
import json
import os
import secrets
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "chaos-tests/counterparts"))

from cluster import AGENT, SHOP, until  # noqa: E402

RETRY_FOR_S = 90


def run(*command, **options):
    """Returns a command's standard output. Raises `RuntimeError` with all of its output if it fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    if done.returncode:
        raise RuntimeError(f"exit code {done.returncode}: {' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


@contextmanager
def step(name):
    started = time.monotonic()
    yield
    print(f"ok    {name} ({time.monotonic() - started:.0f} s)", flush=True)


class Artifacts:
    """A directory that `cargo xtask dist` has written."""

    def __init__(self, directory):
        self.directory = Path(directory).resolve()
        self.deb = self.find("*.deb")
        self.version = self.deb.name.split("_")[1]

    def find(self, pattern):
        (file,) = self.directory.glob(pattern)
        return file


def argument_parser(description):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--artifacts", type=Artifacts, required=True, metavar="DIR", help="the output of `cargo xtask dist`")
    parser.add_argument("--isolated", type=Path, help=argparse.SUPPRESS)
    return parser


def rerun_isolated(work):
    """Runs this script again with `--isolated WORK`, and returns its exit code.

    It is the first process of new namespaces, so its mounts, network devices and children cannot outlive it.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    setup = ["sh", "-c", 'ip link set lo up && mount -t tmpfs tmpfs /run && exec "$@"', "sh"]
    return subprocess.call([*unshare, *setup, sys.executable, *sys.argv, "--isolated", work], env=os.environ | {"no_proxy": "*"})


class Api:
    """A client of the public API that retries as the documentation tells clients to."""

    def __init__(self, url, tls=None):
        self.url, self.tls = url, tls

    def fetch(self, method, path, body=None, token=None):
        headers = {"Content-Type": "application/json"}
        if token:
            headers |= {"Authorization": f"Bearer {token}", "Idempotency-Key": f"{secrets.randbits(40)}-1"}
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        deadline = time.monotonic() + RETRY_FOR_S
        while True:
            try:
                return urllib.request.urlopen(request, timeout=30, context=self.tls).read()
            except urllib.error.HTTPError as error:
                if error.code not in (429, 502, 503, 504) or time.monotonic() > deadline:
                    raise RuntimeError(f"{method} {path}: {error.code}: {error.read().decode()}") from None
            except (OSError, http.client.HTTPException):
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def call(self, *request, **options):
        return json.loads(self.fetch(*request, **options))


class Shop:
    """A tenant with one agent. `shell` runs a script where `kaiwa` can reach the admin API, and returns its output."""

    def __init__(self, api, shell):
        self.api, self.shell = api, shell
        self.id, self.secret = f"ten_{secrets.randbits(120):032x}", secrets.token_hex(32)
        settings = SHOP.format(agent=AGENT, channels="web_chat = { concurrent_max = 50 }")
        shell(f"cat > /tmp/shop.toml <<'END'\n{settings}\nEND\nSECRET={self.secret} kaiwa tenant load /tmp/shop.toml --tenant {self.id}")

    def token(self, role, name):
        options = f"--tenant {self.id} --role {role} --sub {name} --kid check --secret-env SECRET --ttl 12h"
        return self.shell(f"SECRET={self.secret} kaiwa token issue {options}").strip()

    def converse(self):
        """Carries a chat with an attachment from start to close. Returns a function that checks that it is still stored."""
        call, customer, agent = self.api.call, self.token("customer", secrets.token_hex(4)), self.token("agent", AGENT)
        question, answer, attachment = "Where is my order?", "発送しました", secrets.token_hex(600_000).encode()
        started = call("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": question}}, customer)
        conversation = started["receipt"]["conversation"]
        path = f"/v1/conversations/{conversation}"

        def offer():
            call("POST", "/v1/me/sign-in", {}, agent)
            return next((one for one in call("GET", "/v1/me", token=agent)["conversations"] if one["conversation"] == conversation), None)

        call("POST", f"{path}/offer/accept", {"epoch": until("the chat is offered", offer, 60)["epoch"]}, agent)
        call("POST", f"{path}/messages", {"body": {"text": answer}}, agent)
        call("POST", f"{path}/files?name=receipt.txt", attachment, agent)
        call("POST", f"{path}/close", {}, agent)
        call("POST", "/v1/me/sign-out", {}, agent)

        def verify():
            entries = [entry["content"] for entry in call("GET", f"{path}/entries", token=customer)["entries"]]
            assert [one["body"]["text"] for one in entries if one["kind"] == "message"] == [question, answer], entries
            (file,) = [one["file"] for one in entries if one["kind"] == "file"]
            assert self.api.fetch("GET", call("GET", f"/v1/files/{file}/link", token=customer)["url"]) == attachment

        verify()
        return verify
