"""Debian hosts that boot systemd under systemd-nspawn, each with its own root file system and network namespace."""

import os
import platform
import resource
import shutil
import signal
from contextlib import contextmanager, suppress
from pathlib import Path

from harness import run, until

# Exported variables persist between scripts, as they do in an operator's terminal.
SHELL_PROLOGUE = "cd; touch .variables; . ./.variables; trap 'export -p > ~/.variables' EXIT; set -eo pipefail\n"
# Nodes that share a saturated machine miss heartbeats.
ELECTION_TIMEOUTS = "KAIWA_CLUSTER__ELECTION_MIN_MS=3000 KAIWA_CLUSTER__ELECTION_MAX_MS=6000"


def build_base(directory):
    """Installs a minimal server with SSH access for root. Hosts are offline, so apt caches what the guides install."""
    hooks = [
        "apt-get install --yes --download-only --no-install-recommends nginx prometheus",
        'ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519',
        "cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys",
        'sh -c "echo StrictHostKeyChecking accept-new > /root/.ssh/config"',
    ]
    options = [
        "--variant=apt",
        "--include=systemd-sysv,dbus,openssh-server,curl,ca-certificates",
        "--skip=cleanup/apt",
        *(f'--customize-hook=chroot "$1" env -u APT_CONFIG {hook}' for hook in hooks),
    ]
    run("mmdebstrap", *options, platform.freedesktop_os_release()["VERSION_CODENAME"], directory)


def systemd_cgroups():
    """Returns this process's cgroup in each hierarchy where systemd tracks services."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    mounts = [("", "/sys/fs/cgroup"), ("", "/sys/fs/cgroup/unified"), ("name=systemd", "/sys/fs/cgroup/systemd")]
    return [Path(mount + own[name]) for name, mount in mounts if Path(mount, "cgroup.procs").exists()]


def remove_cgroups(name):
    def removed():
        for parent in systemd_cgroups():
            for directory, _, _ in os.walk(parent / name, topdown=False):
                with suppress(OSError):
                    os.rmdir(directory)
        return not any((parent / name).exists() for parent in systemd_cgroups())

    until("the hosts' processes have exited", removed)


def ip(arguments):
    run("ip", *arguments.split())


def create_network():
    ip("link add lan up type bridge")
    ip("address add 10.0.0.100/24 dev lan")


class Host:
    """The machine at 10.0.0.NUMBER, with a copy of the installation `base`. It needs `create_network`."""

    def __init__(self, sandbox, number, base, parent_cgroup):
        self.number, self.address, self.name = number, f"10.0.0.{number}", f"host-{number}"
        self.sandbox, self.base, self.directory = sandbox, base, sandbox.folder / self.name
        self.root, self.cgroup = self.directory / "root", f"{parent_cgroup}/{self.name}"
        ip(f"netns add {self.name}")
        ip(f"link add {self.name} up master lan type veth peer name eth0 netns {self.name}")
        ip(f"-netns {self.name} address add {self.address}/24 dev eth0")
        ip(f"-netns {self.name} link set eth0 up")
        ip(f"-netns {self.name} link set lo up")
        self.create_disk()
        self.boot()

    def create_disk(self):
        for name in ("root", "upper", "work"):
            (self.directory / name).mkdir(parents=True)
        layers = f"lowerdir={self.base},upperdir={self.directory}/upper,workdir={self.directory}/work"
        run("mount", "--types=overlay", "--options", layers, "overlay", self.root)
        (self.root / "etc/hostname").write_text(f"{self.name}\n")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n10.0.0.9 chat.example\n")
        (self.root / "etc/systemd/system.conf").write_text(f"[Manager]\nDefaultEnvironment={ELECTION_TIMEOUTS}\n")

    def boot(self):
        groups = [parent / self.cgroup for parent in systemd_cgroups()]
        for group in groups:
            group.mkdir(parents=True)
        join = "".join(f"echo 0 > '{group}/cgroup.procs'; " for group in groups)
        options = [
            *("--boot", "--register=no", "--keep-unit", "--link-journal=no", "--console=read-only"),
            f"--rlimit=NOFILE={resource.getrlimit(resource.RLIMIT_NOFILE)[1]}",
            f"--network-namespace-path=/run/netns/{self.name}",
            f"--machine={self.name}",
            f"--directory={self.root}",
        ]
        # The console's output of an earlier boot must not count.
        (self.sandbox.folder / f"{self.name}.log").unlink(missing_ok=True)
        self.nspawn = self.sandbox.spawn(self.name, "sh", "-ec", f'{join}exec systemd-nspawn "$@"', "sh", *options)

        def booted():
            assert self.nspawn.is_running, self.nspawn.output()
            return "Multi-User System" in self.nspawn.output()

        until(f"{self.name} has booted", booted, 180)
        self.init = int(run("ps", "--ppid", self.nspawn.pid, "--format", "pid="))
        self.sandbox.callback(self.power_off)

    def power_off(self):
        if self.nspawn.is_running:
            os.kill(self.init, signal.SIGKILL)
            self.nspawn.wait()

    def shell(self, script):
        """Runs a Bash script as root, and returns its standard output."""
        environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"}
        command = ["nsenter", f"--target={self.init}", "--all", "bash", "-c", SHELL_PROLOGUE + script]
        return run(*command, env=environment, timeout=600)

    def upload(self, *files):
        for file in files:
            shutil.copy(file, self.root / "root")

    @contextmanager
    def killed(self):
        """Kills every process of the host, and boots it again afterward."""
        assert self.nspawn.is_running, self.nspawn.output()
        self.power_off()
        remove_cgroups(self.cgroup)
        yield
        self.boot()

    def replace_disk(self):
        run("umount", self.root)
        shutil.rmtree(self.directory)
        self.create_disk()
