"""kaiwa's processes: a node, and the demo."""

import os
import secrets
import tomllib

import tomli_w

from harness.http import call_api, request, wait_for
from harness.processes import run
from harness.sandbox import ROOT
from harness.waiting import until

# A debug build on a busy machine can be this slow to start, or to answer a request that does much work.
SLOW_S = 120


class Node:
    """A node with its own configuration `file`, `data` directory and admin `key`. It is created stopped.

    `config` is TOML that is merged into the defaults. `ports` are the cluster, API and admin ports, which default to
    free ones. `wrapper` is a command that runs the server, such as `nsenter`. `subcommand` is "serve" or "witness".
    `environment` applies to the server and to `run`.
    """

    def __init__(self, sandbox, number=1, config="", *, host="127.0.0.1", ports=None, wrapper=(), subcommand="serve"):
        self.sandbox, self.kaiwa, self.folder = sandbox, sandbox.kaiwa, sandbox.folder
        self.number, self.host, self.wrapper, self.subcommand = number, host, wrapper, subcommand
        self.cluster_port, self.api_port, self.admin_port = ports or sandbox.free_ports(3)
        self.cluster_address = f"{host}:{self.cluster_port}"
        self.api_url, self.admin_url = f"http://{host}:{self.api_port}", f"http://{host}:{self.admin_port}"
        self.file, self.data = self.folder / f"node-{number}.toml", self.folder / f"data-{number}"
        self.process = None
        # An `[abuse]` section turns the budgets of anonymous visitors on for loopback.
        exempt = {} if "abuse" in tomllib.loads(config) else {"KAIWA_ABUSE__EXEMPT": "127.0.0.0/8"}
        admin = {"KAIWA_ADMIN_KEY": secrets.token_hex(32), "KAIWA_ADMIN_URL": self.admin_url}
        self.environment = exempt | dict(os.environ) | admin | sandbox.environment
        self.file.write_text(f"""
[node]
id = {number}
data_dir = "{self.data}"
cluster_listen = "{self.cluster_address}"
api_listen = "{host}:{self.api_port}"
admin_listen = "{host}:{self.admin_port}"
[egress]
allow = ["127.0.0.0/8", "::1"]
[tls]
insecure_plaintext = true
[auth]
admin_keys = [{{ name = "check", key_env = "KAIWA_ADMIN_KEY" }}]
""")
        self.configure(config)

    @property
    def key(self):
        return self.environment["KAIWA_ADMIN_KEY"]

    @property
    def peer(self):
        """The argument that names this node in `kaiwa cluster init` and `kaiwa restore`."""
        return f"--node={self.number}={self.cluster_address}"

    @property
    def is_running(self):
        return self.process is not None and self.process.is_running

    def configure(self, config):
        """Merges the TOML in `config` into the configuration file. Tables are merged, and other values replaced."""
        settings = merge(tomllib.loads(self.file.read_text()), tomllib.loads(config))
        if "ca_file" in settings.get("tls", {}):
            settings["tls"].pop("insecure_plaintext", None)
        self.file.write_text(tomli_w.dumps(settings))

    def listen_for_mail(self):
        """Configures an LMTP listener, and sets `lmtp_port`."""
        (self.lmtp_port,) = self.sandbox.free_ports(1)
        self.configure(f'node.lmtp_listen = "{self.host}:{self.lmtp_port}"')

    def start(self, *arguments, wait=True, **environment):
        """Starts the server with additional `arguments` and variables, waits until it is live, and returns the node."""
        assert not self.is_running, f"node {self.number} is already running"
        command = [*self.wrapper, self.kaiwa, self.subcommand, "--config", self.file, *arguments]
        self.process = self.sandbox.spawn(f"node-{self.number}", *command, env=self.environment | environment)
        if wait:
            self.wait_live()
        return self

    def wait_live(self, seconds=SLOW_S):
        wait_for(f"{self.admin_url}/livez", seconds, self.process)

    def wait_ready(self, seconds=30):
        wait_for(f"{self.admin_url}/readyz", seconds, self.process)

    def kill(self):
        """Ends the server with SIGKILL, if it is running."""
        if self.process:
            self.process.stop()

    def stop(self, seconds=SLOW_S):
        """Shuts the server down with SIGTERM and returns its exit code. Raises if that takes longer than `seconds`."""
        self.process.terminate()
        return self.process.wait(seconds)

    def restart(self, *arguments, **environment):
        self.kill()
        self.start(*arguments, **environment)

    def log(self):
        """Returns the output of all runs of the server."""
        return self.process.output()

    def init(self, *options):
        """Initializes a cluster of only this node, waits until it is ready, and returns the node."""
        self.run("cluster", "init", self.peer, *options)
        self.wait_ready()
        return self

    def load_tenant(self, toml):
        """Loads a tenant file, and returns the ID of the cluster's first tenant."""
        file = self.folder / "shop.toml"
        file.write_text(toml)
        self.run("tenant", "load", file)
        return self.ask("GET", "/v1/admin/tenants")["tenants"][0]["id"]

    def load_sample_tenant(self, more=""):
        """Like `load_tenant`, for `ops/sample-tenant.toml` with the TOML in `more` appended."""
        return self.load_tenant((ROOT / "ops/sample-tenant.toml").read_text() + more)

    def run(self, *words, **environment):
        """Runs a `kaiwa` command against this node and returns its output. Raises `CommandError` if it fails."""
        return run(self.kaiwa, *words, env=self.environment | environment)

    def call(self, method, path, token=None, body=None, headers=None, **options):
        """Calls the public API with `call_api`, and returns the `Response`."""
        return call_api(method, self.api_url + path, token, body, headers, **options)

    def call_admin(self, method, path, body=None, headers=None, **options):
        """Calls the admin API with `call_api`, and returns the `Response`."""
        return call_api(method, self.admin_url + path, self.key, body, headers, **options)

    def ask(self, method, path, body=None):
        """Calls the admin API once and returns the parsed response, if any. Raises `HttpError` on an error status."""
        response = request(method, self.admin_url + path, self.key, body, timeout_s=SLOW_S).require()
        return response.json if response.content else None


def merge(base, changes):
    if not (isinstance(base, dict) and isinstance(changes, dict)):
        return changes
    return base | {name: merge(base.get(name), value) for name, value in changes.items()}


class Demo:
    """A running `kaiwa demo` with `options`, on free ports. It starts its own nodes."""

    def __init__(self, sandbox, *options):
        # The nodes' three listeners, and the voice services.
        self.port_base = sandbox.free_port_block((0, 100, 200, 300, 310, 320))
        self.url, self.data = f"http://127.0.0.1:{self.port_base}", sandbox.folder / "demo"
        self.command = [sandbox.kaiwa, "demo", f"--data={self.data}", f"--port-base={self.port_base}", *options]
        self.process = sandbox.spawn("demo", *self.command, grace_s=30)
        until("the demo is running", lambda: "Ctrl-C" in self.process.output() or not self.process.is_running, 180)
        assert self.process.is_running, self.process.output()

    def admin_address(self, number):
        return f"127.0.0.1:{self.port_base + 200 + number}"
