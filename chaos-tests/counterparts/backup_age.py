#!/usr/bin/env python3
"""Checks that the standard `age` tool decrypts a backup, and that kaiwa verifies the result without a key.

    cargo xtask suite storage backup_age
"""

import argparse
import os
import pty
import secrets
import tempfile
from pathlib import Path

from node import ROOT, Node


def decrypt(source, target, passphrase):
    """Runs `age` in a pseudo-terminal, because it reads a passphrase only from a terminal."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvp("age", ["age", "--decrypt", "--output", str(target), str(source)])
    os.write(terminal, f"{passphrase}\n".encode())
    _, status = os.waitpid(pid, 0)
    assert status == 0, f"{source}: {os.read(terminal, 4096).decode()}"
    os.close(terminal)


def check(kaiwa, folder):
    encrypted, plain, key = folder / "encrypted", folder / "plain", secrets.token_hex(32)
    with Node(kaiwa, folder).running() as node:
        node.with_the_demo()
        node.run("backup", "create", encrypted, "--backup-key", key)
    files = sorted(encrypted.glob("shard-*/*.backup"))
    assert files, "the backup has no files"
    for file in files:
        target = plain / file.relative_to(encrypted)
        target.parent.mkdir(parents=True, exist_ok=True)
        decrypt(file, target, key)
    report = node.run("backup", "verify", plain)
    assert report.count("verified up to entry") == len(files), report
    print(f"age decrypted {len(files)} files, and kaiwa verified them")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    with tempfile.TemporaryDirectory() as folder:
        check(parser.parse_args().kaiwa, Path(folder))


if __name__ == "__main__":
    main()
