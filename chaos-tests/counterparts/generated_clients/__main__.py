"""Checks the API descriptions that a node serves with third-party generators and parsers.

    cargo xtask suite api generated-clients [-- asyncapi|python|typescript]

Each generated client carries a whole conversation. It then reads the conversation again through a proxy that imitates a
later version of kaiwa, by adding kinds of entries, events and enum values that the description does not list.
"""

import argparse
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from clients import request
from node import ROOT, Node

PYTHON_CONFIG = ROOT / "docs/reference/api/openapi-python-client.yaml"
WEB_PACKAGES = ROOT / "node/web/node_modules"
TENANT_ADDITIONS = '\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n'


def add_novelties(body):
    """Changes a transcript, a page of the feed or a conversation in ways that the compatibility policy allows."""
    body["new_field"] = True
    if "entries" in body:
        first = body["entries"][0]
        from_robot = {"kind": "message", "author": {"role": "robot"}, "body": {"text": "Beep", "tone": "warm"}}
        body["entries"][:0] = [{**first, "content": {"kind": "hologram", "depth": 3}}, {**first, "content": from_robot}]
    elif "events" in body:
        body["events"].insert(0, {**body["events"][0], "type": "conversation.hologram", "data": {"depth": 3}})
    else:
        body["phase"] = "frozen"
    return body


@contextmanager
def later_version(node):
    """Runs the proxy, and yields its URL."""

    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self):
            response = request(node.api, "GET", self.path, headers={"Authorization": self.headers["Authorization"]})
            self.send_response(response.status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(add_novelties(response.json)).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def check_asyncapi(node, run):
    for query in ("", "?strict=true"):
        run("node", HERE / "asyncapi.cjs", f"http://127.0.0.1:{node.api}/asyncapi.json{query}")


def check_python(node, run):
    config = node.folder / "config.yaml"
    # The default hooks only format the code.
    config.write_text(PYTHON_CONFIG.read_text() + "post_hooks: []\n")
    for package, origin in (("kaiwa_client", f"http://127.0.0.1:{node.api}"), ("kaiwa_admin_client", node.admin)):
        options = ["--config", config, "--meta", "none", "--output-path", package, "--fail-on-warning"]
        run("openapi-python-client", "generate", "--url", f"{origin}/openapi.json", *options)
    run(sys.executable, shutil.copy(HERE / "conversation.py", node.folder))


def check_typescript(node, run):
    (node.folder / "node_modules").symlink_to(WEB_PACKAGES)
    shutil.copy(HERE / "conversation.mts", node.folder)
    description = f"http://127.0.0.1:{node.api}/openapi.json"
    run(WEB_PACKAGES / ".bin/openapi-typescript", description, "--default-non-nullable=false", "--output", "kaiwa.ts")
    options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node"]
    run("node", WEB_PACKAGES / "typescript/bin/tsc", *options, "conversation.mts")
    run("node", "conversation.mjs")


CHECKS = {"asyncapi": check_asyncapi, "python": check_python, "typescript": check_typescript}


def credentials(node, tenant, name):
    """Returns the environment variables with a client's credentials. The sample tenant routes visitors to `you`."""

    def token(role, subject):
        options = ["--role", role, "--sub", subject, "--kid", "check", "--secret-env", "SECRET"]
        return node.run("token", "issue", "--tenant", tenant, *options).strip()

    key = node.ask("POST", f"/v1/admin/tenants/{tenant}/api-keys", {"name": name, "scopes": ["events:read"]})
    return {"CUSTOMER_TOKEN": token("customer", f"visitor-{name}"), "AGENT_TOKEN": token("agent", "you"), "API_KEY": key["secret"]}


def passes(name, node, environment):
    try:
        CHECKS[name](node, lambda *command: subprocess.run(command, cwd=node.folder, env=environment, check=True))
    except subprocess.CalledProcessError as error:
        print(f"{name} failed: {error}", flush=True)
        return False
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("checks", nargs="*", default=list(CHECKS), help="the checks to run")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        node = Node(given.kaiwa, folder)
        node.environment["SECRET"] = secrets.token_hex(32)
        with node.running(), later_version(node) as later:
            tenant = node.with_the_demo(TENANT_ADDITIONS)
            shared = os.environ | {"KAIWA_URL": f"http://127.0.0.1:{node.api}", "LATER_URL": later, "TENANT": tenant}
            results = [passes(name, node, shared | credentials(node, tenant, name)) for name in given.checks]
    print(f"{sum(results)} of {len(results)} checks passed")
    return not all(results)


if __name__ == "__main__":
    sys.exit(main())
