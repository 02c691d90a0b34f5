"""An integrator's project that has the packages installed, and the servers that its programs talk to."""

import base64
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cluster import Cluster, tolerate_overload
from node import ROOT

CASES = []
PYTHON = ".venv/bin/python"


def case(function):
    CASES.append(function)
    return function


def code_blocks(page, language):
    """Returns a guide's code blocks in one language as a single program."""
    text = (ROOT / f"docs/developers/{page}.md").read_text()
    blocks = re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert blocks, f"{page} has no {language} blocks"
    return "\n".join(blocks)


class Project:
    """A directory outside the repository with the examples and the test programs."""

    def __init__(self, kaiwa, folder):
        self.kaiwa, self.folder, self.directory = kaiwa.resolve(), folder, folder / "project"
        self.packages = Path(os.environ.get("KAIWA_SDK_PACKAGES", folder / "packages")).resolve()

    def install(self):
        """Installs the packages, and compiles the TypeScript examples, programs and guide with type checks."""
        shutil.copytree(
            ROOT / "node/sdk/examples", self.directory, ignore=shutil.ignore_patterns("node_modules", ".venv")
        )
        shutil.copytree(Path(__file__).parent / "programs", self.directory, dirs_exist_ok=True)
        (self.directory / "tutorial.py").write_text(code_blocks("first-integration", "python"))
        (self.directory / "guide.py").write_text(code_blocks("python-sdk", "python"))
        (self.directory / "guide.ts").write_text(code_blocks("typescript-sdk", "ts"))
        if "KAIWA_SDK_PACKAGES" not in os.environ:
            self.run(sys.executable, ROOT / "node/sdk/package.py", "--kaiwa", self.kaiwa, self.packages)
        self.run(sys.executable, "-m", "venv", "--without-pip", ".venv")
        self.run(sys.executable, "-m", "pip", "--python", PYTHON, "install", self.package("kaiwa_sdk-*.whl"))
        self.run("npm", "install", "--no-audit", "--no-fund", "--prefer-offline", self.package("kaiwa-sdk-*.tgz"))
        self.run("npm", "run", "build")

    def package(self, pattern):
        (file,) = self.packages.glob(pattern)
        return file

    def run(self, *command, **environment):
        """Runs a command in the project, and returns its standard output."""
        done = subprocess.run(
            command, cwd=self.directory, env=os.environ | environment, capture_output=True, text=True, timeout=600
        )
        assert done.returncode == 0, f"{command} failed:\n{done.stdout}{done.stderr}"
        return done.stdout

    @contextmanager
    def serving(self, *command, **environment):
        """Runs a server that prints a line when it listens."""
        with subprocess.Popen(
            command, cwd=self.directory, env=os.environ | environment, stdout=subprocess.PIPE
        ) as process:
            try:
                assert process.stdout.readline(), f"{command} did not start"
                yield
            finally:
                process.kill()

    def cluster(self, size=1):
        if size > 1:
            tolerate_overload()
        return Cluster(self.kaiwa, Path(tempfile.mkdtemp(dir=self.folder)), size).running(["web_chat"])


def credentials(cluster, scopes=None):
    """Creates an API key, by default with all permissions, and returns the environment of a program that uses it."""
    admin, tenant = cluster.up[0], f"/v1/admin/tenants/{cluster.tenant}"
    scopes = scopes or sorted(
        {name for role in admin.ask("GET", f"{tenant}/roles")["roles"] for name in role["permissions"]}
    )
    key = admin.ask("POST", f"{tenant}/api-keys", {"name": secrets.token_hex(4), "scopes": scopes})
    return {
        "KAIWA_URL": cluster.address,
        "KAIWA_API_KEY": key["secret"],
        "KAIWA_CLIENT_ID": key["api_key"]["id"],
        "KAIWA_CLIENT_SECRET": key["secret"],
    }


def webhook_secret():
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()


@contextmanager
def http_server(respond):
    """Yields the URL of a server. `respond(request, body)` returns (status, headers, body), or `None` to hang up."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            if response := respond(self, self.rfile.read(int(self.headers.get("content-length", 0)))):
                status, headers, body = response
                self.send_response_only(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

        do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
