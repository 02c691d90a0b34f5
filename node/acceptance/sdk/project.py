"""An integrator's project that has the packages installed, and the credentials of its programs."""

import base64
import os
import re
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

from harness import ROOT, Reply, request, run

PYTHON = ".venv/bin/python"


def code_blocks(page, language):
    """Returns a guide's code blocks in one language as a single program."""
    text = (ROOT / f"docs/developers/{page}.md").read_text()
    blocks = re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert blocks, f"{page} has no {language} blocks"
    return "\n".join(blocks)


class Project:
    """A directory outside the repository with the examples and the test programs."""

    def __init__(self, sandbox):
        self.kaiwa, self.directory = sandbox.kaiwa, sandbox.folder / "project"
        self.packages = Path(os.environ.get("KAIWA_SDK_PACKAGES", sandbox.folder / "packages")).resolve()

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
        return run(*command, cwd=self.directory, env=os.environ | environment, timeout=600)

    def serve(self, sandbox, name, *command, **environment):
        """Starts a server that prints a line when it listens."""
        process = sandbox.spawn(
            name, *command, cwd=self.directory, env=os.environ | environment, stdout=subprocess.PIPE
        )
        sandbox.enter_context(process.stdout)
        assert process.stdout.readline(), f"{name} did not start: {process.output()}"


def credentials(cluster, scopes=None):
    """Creates an API key, by default with all permissions, and returns the environment of a program that uses it."""
    admin, tenant = cluster.up[0], f"/v1/admin/tenants/{cluster.tenant}"
    scopes = scopes or sorted(
        {name for role in admin.ask("GET", f"{tenant}/roles")["roles"] for name in role["permissions"]}
    )
    key = admin.ask("POST", f"{tenant}/api-keys", {"name": secrets.token_hex(4), "scopes": scopes})
    return {
        "KAIWA_URL": cluster.url,
        "KAIWA_API_KEY": key["secret"],
        "KAIWA_CLIENT_ID": key["api_key"]["id"],
        "KAIWA_CLIENT_SECRET": key["secret"],
    }


def webhook_secret():
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()


def forward(incoming, node):
    """Sends a request that a `FakeServer` has received to `node`, and returns the `Reply`."""
    url = node.api_url + incoming.target
    response = request(incoming.method, url, body=incoming.body, headers=incoming.headers, timeout_s=120)
    headers = {name: value for name, value in response.headers.items() if name not in ("transfer-encoding", "date")}
    return Reply(response.status, response.content, headers)
