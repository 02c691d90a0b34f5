"""Runs containers' commands without a container engine.

Each container has its own address, a read-only root, its volumes and an unprivileged user.
"""

import itertools
import os
import re
import shlex
import threading
from dataclasses import dataclass
from pathlib import Path

from harness import run

IMAGE_USER = 10001
SUBNET = "10.99.0"


class Engine:
    """A root file system, a network with DNS names, and volumes."""

    def __init__(self, sandbox, rootfs=None):
        self.sandbox, self.folder, self.root = sandbox, sandbox.folder, sandbox.folder / "root"
        self.numbers, self.hosts, self.lock = itertools.count(2), {"localhost": "127.0.0.1"}, threading.Lock()
        self.root.mkdir()
        run("mount", "-t", "tmpfs", "-o", "mode=755", "root", self.root)
        if rootfs:
            run("cp", "--archive", f"{rootfs}/.", self.root)
        else:
            self.imitate_image(sandbox.kaiwa)
        commands = f"link add pods type bridge\naddress add {SUBNET}.1/24 dev pods\nlink set pods up\n"
        run("ip", "-batch", "-", input=commands)
        sandbox.callback(run, "ip", "link", "delete", "pods")

    def imitate_image(self, kaiwa):
        """Combines this machine's programs with the configuration file of ops/release/image-setup.sh."""
        for directory in ("usr", "etc/kaiwa", "var/lib/kaiwa"):
            (self.root / directory).mkdir(parents=True)
        for link in ("bin", "lib", "lib64"):
            (self.root / link).symlink_to(f"usr/{link}")
        run("mount", "--bind", "--read-only", "/usr", self.root / "usr")
        self.install(kaiwa, "kaiwa")
        config = (
            run(kaiwa, "config", "default")
            .replace("./data/node-1", "/var/lib/kaiwa/data")
            .replace("./certs/", "/etc/kaiwa/certs/")
        )
        (self.root / "etc/kaiwa/node.toml").write_text(re.sub('_listen = "127.0.0.1', '_listen = "0.0.0.0', config))

    def install(self, program, name):
        target = self.root / "opt" / name
        target.parent.mkdir(exist_ok=True)
        target.touch()
        run("mount", "--bind", "--read-only", program, target)

    def volume(self, name, owner=IMAGE_USER, group=IMAGE_USER, mode=0o755):
        path = self.folder / "volumes" / name
        with self.lock:
            if not path.exists():
                path.mkdir(parents=True)
                os.chown(path, owner, group)
                path.chmod(mode)
        return path

    def connect(self, host):
        """Creates a network namespace, and returns its address, which is also its name. Addresses are never reused."""
        with self.lock:
            number = next(self.numbers)
            address = self.hosts[host] = f"{SUBNET}.{number}"
            run("ip", "netns", "add", address)
            self.sandbox.callback(run, "ip", "netns", "delete", address)
            run("ip", *f"link add pod{number} up master pods type veth peer eth0 netns {address}".split())
            self.sandbox.callback(run, "ip", "link", "delete", f"pod{number}")
            commands = f"address add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n"
            run("ip", "-netns", address, "-batch", "-", input=commands)
            draft = self.root / "etc/hosts.new"
            draft.write_text("".join(f"{address} {name}\n" for name, address in self.hosts.items()))
            draft.replace(self.root / "etc/hosts")
        return address


@dataclass
class Mount:
    source: Path
    target: str
    read_only: bool = False


@dataclass
class Container:
    engine: Engine
    name: str
    address: str
    environment: dict
    mounts: list
    user: int = IMAGE_USER

    def wrap(self, command):
        root = self.engine.root
        steps = [["mount", "--rbind", root, root], ["mount", "-o", "remount,bind,ro", root]]
        for mount in [Mount("/proc", "/proc"), Mount("/dev", "/dev"), *self.mounts]:
            target = root / mount.target.lstrip("/")
            target.mkdir(parents=True, exist_ok=True)
            steps.append(["mount", "--bind", "-o", "ro" if mount.read_only else "rw", mount.source, target])
        variables = [f"{name}={value}" for name, value in {"PATH": "/opt:/usr/bin", **self.environment}.items()]
        chroot = ["chroot", f"--userspec={self.user}:{self.user}", root]
        steps.append(["exec", *chroot, "env", "-i", "--chdir=/var/lib/kaiwa", *variables, *command])
        script = "\n".join(shlex.join(map(str, step)) for step in steps)
        return ["nsenter", f"--net=/run/netns/{self.address}", "unshare", "--mount", "sh", "-ec", script]

    @property
    def log(self):
        return self.engine.folder / f"{self.name}.log"

    def start(self, command):
        return self.engine.sandbox.spawn(self.name, *self.wrap(command))

    def exec(self, *command, input=""):
        """Returns a command's standard output, or raises `CommandError`."""
        return run(*self.wrap(command), input=input, name=f"{self.name}: {shlex.join(command)}")
