"""The source tree, and the release that is built from it."""

import json
import os
import subprocess
import time
from dataclasses import dataclass
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Cargo's arguments for the shipped binary. The default features would add those that only tests need.
PRODUCTION_BUILD = ["--package=kaiwa", "--no-default-features", "--features=full,jemalloc"]


def run(*command, cwd=ROOT, **options):
    """Runs a command and returns its standard output. Raises `CalledProcessError` if it fails."""
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@cache
def cargo_metadata():
    platform = run("rustc", "--print", "host-tuple").strip()
    return json.loads(
        run(
            "cargo",
            "metadata",
            "--locked",
            "--features=kaiwa/jemalloc",
            "--format-version=1",
            "--filter-platform",
            platform,
        )
    )


def target_directory():
    return Path(cargo_metadata()["target_directory"])


def last_commit(placeholder):
    """Returns a field of the last commit, such as `%h`, or `None` outside a Git checkout."""
    return run("git", "log", "-1", f"--format={placeholder}").strip() if (ROOT / ".git").exists() else None


def source_date():
    """Returns the Unix time to record in artifacts (https://reproducible-builds.org/specs/source-date-epoch/)."""
    return int(os.environ.get("SOURCE_DATE_EPOCH") or last_commit("%ct") or time.time())


@dataclass(frozen=True)
class Release:
    binary: Path
    version: str
    # Debian and OCI agree on the names `amd64` and `arm64`.
    architecture: str
    timestamp: int
    fast: bool
    work: Path
    output: Path

    def artifact(self, extension):
        return self.output / f"kaiwa_{self.version}_{self.architecture}.{extension}"
