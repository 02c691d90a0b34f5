"""The files of a release, and clients of the nodes that are installed from them."""

import json
import secrets
import time
from pathlib import Path

from harness import AGENT, SHOP, request, run, until

RETRY_FOR_S = 90


class Artifacts:
    """A directory that `cargo xtask dist` has written."""

    def __init__(self, directory):
        self.directory = Path(directory).resolve()
        self.deb = self.find("*.deb")
        self.version = self.deb.name.split("_")[1]

    def find(self, pattern):
        (file,) = self.directory.glob(pattern)
        return file

    def unpack_image(self, directory):
        """Extracts the image's layout into `oci`, and its runtime bundle into `bundle`."""
        (directory / "oci").mkdir()
        run("tar", "--extract", "--file", self.find("*.oci.tar"), cwd=directory / "oci")
        run("umoci", "unpack", f"--image={directory}/oci:{self.version}", directory / "bundle")

    def unpack(self, pattern, directory):
        """Extracts the top-level directory of a tar archive as `directory`."""
        directory.mkdir()
        run("tar", "--extract", "--file", self.find(pattern), "--strip-components=1", cwd=directory)

    def sbom(self):
        return json.loads(self.find("*.cdx.json").read_text())

    def listed_packages(self):
        return {(component["name"], component["version"]) for component in self.sbom()["components"]}


class Api:
    """A client of the public API that retries as the documentation tells clients to."""

    def __init__(self, url, tls=None):
        self.url, self.tls = url, tls

    def fetch(self, method, path, body=None, token=None):
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Idempotency-Key"] = f"{secrets.randbits(40)}-1"
        deadline = time.monotonic() + RETRY_FOR_S
        while True:
            try:
                response = request(method, self.url + path, token, body, headers, timeout_s=30, tls=self.tls)
                if response.status not in (429, 502, 503, 504) or time.monotonic() > deadline:
                    return response.require().content
            except OSError:
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def call(self, *arguments, **options):
        return json.loads(self.fetch(*arguments, **options))


class Shop:
    """A tenant with one agent. `shell` returns the output of a script in which `kaiwa` reaches the admin API."""

    def __init__(self, api, shell):
        self.api, self.shell = api, shell
        self.id, self.secret = f"ten_{secrets.randbits(120):032x}", secrets.token_hex(32)
        settings = SHOP.format(agent=AGENT, channels="web_chat = { concurrent_max = 50 }")
        shell(
            f"cat > /tmp/shop.toml <<'END'\n{settings}\nEND\n"
            f"SECRET={self.secret} kaiwa tenant load /tmp/shop.toml --tenant {self.id}"
        )

    def token(self, role, name):
        options = f"--tenant {self.id} --role {role} --sub {name} --kid check --secret-env SECRET --ttl 12h"
        return self.shell(f"SECRET={self.secret} kaiwa token issue {options}").strip()

    def converse(self):
        """Carries a chat with an attachment to its end. Returns a function that checks that it is still stored."""
        call, customer, agent = self.api.call, self.token("customer", secrets.token_hex(4)), self.token("agent", AGENT)
        question, answer, attachment = "Where is my order?", "発送しました", secrets.token_hex(600_000).encode()
        started = call("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": question}}, customer)
        conversation = started["receipt"]["conversation"]
        path = f"/v1/conversations/{conversation}"

        def offer():
            call("POST", "/v1/me/sign-in", {}, agent)
            assigned = call("GET", "/v1/me", token=agent)["conversations"]
            return next((one for one in assigned if one["conversation"] == conversation), None)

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
