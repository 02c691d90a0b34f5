"""Child processes that cannot outlive the test that started them."""

import os
import shlex
import signal
import subprocess
from contextlib import suppress
from pathlib import Path


class CommandError(RuntimeError):
    """A command failed. The message contains all of its output."""


def run(*command, input="", name=None, **options):
    """Runs a command to its end and returns its standard output. Raises `CommandError` if it fails.

    `name` replaces the command in the error. `options` are those of `subprocess.run`.
    """
    __tracebackhide__ = True
    words = list(map(str, command))
    done = subprocess.run(words, input=input, capture_output=True, text=True, **options)
    if done.returncode:
        raise CommandError(f"{name or shlex.join(words)}: exit code {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def fake_clock(offset):
    """Returns the variables that shift a process's wall clock by `offset`, such as "+5s". Requires libfaketime."""
    (library, *_) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    return {"LD_PRELOAD": str(library), "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Process(subprocess.Popen):
    """A process in its own process group, whose output is appended to the file `log`. See `Sandbox.spawn`.

    `kill`, `terminate` and `send_signal` reach only the process itself. `stop` also ends its descendants.
    """

    def __init__(self, command, log, **options):
        self.log = log
        # The group's leader kills the group when its input closes, which also happens if this process gets SIGKILL.
        self.guard = subprocess.Popen(
            ["sh", "-c", "trap '' HUP TERM; read _; kill -KILL 0"],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )
        try:
            with log.open("a") as output:
                options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output} | options
                super().__init__(list(map(str, command)), process_group=self.guard.pid, **options)
        except BaseException:
            self.guard.communicate()
            raise

    @property
    def is_running(self):
        return self.poll() is None

    def output(self):
        """Returns the log, including the output of earlier processes with the same name."""
        return self.log.read_text(errors="replace")

    def stop(self, grace_s=0):
        """Kills the process and its descendants. With `grace_s`, first sends SIGTERM and waits that long."""
        try:
            if grace_s:
                self.terminate()
                self.send_signal(signal.SIGCONT)
                with suppress(subprocess.TimeoutExpired):
                    self.wait(grace_s)
        finally:
            # The group's ID cannot be reused until its leader is reaped.
            if self.guard.returncode is None:
                os.killpg(self.guard.pid, signal.SIGKILL)
                self.guard.communicate()
            # A daemon may have left the group.
            self.kill()
            self.wait()
