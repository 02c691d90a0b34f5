"""Checks that the standard `age` tool decrypts a backup, and that kaiwa verifies the result without a key."""

import os
import pty
import secrets

from harness import Node


def decrypt(source, target, passphrase):
    """Runs `age` in a pseudo-terminal, because it reads a passphrase only from a terminal."""
    pid, terminal = pty.fork()
    if pid == 0:
        try:
            os.execvp("age", ["age", "--decrypt", "--output", str(target), str(source)])
        except OSError as error:
            os.write(2, f"age: {error}".encode())
        # The child must not return into pytest.
        os._exit(127)
    os.write(terminal, f"{passphrase}\n".encode())
    _, status = os.waitpid(pid, 0)
    assert status == 0, f"{source}: {os.read(terminal, 4096).decode()}"
    os.close(terminal)


def test_age_decrypts_a_backup(sandbox):
    encrypted, plain, key = sandbox.folder / "encrypted", sandbox.folder / "plain", secrets.token_hex(32)
    node = Node(sandbox).start()
    node.init().load_sample_tenant()
    node.run("backup", "create", encrypted, "--backup-key", key)
    node.kill()
    files = sorted(encrypted.glob("shard-*/*.backup"))
    assert files, "the backup has no files"
    for file in files:
        target = plain / file.relative_to(encrypted)
        target.parent.mkdir(parents=True, exist_ok=True)
        decrypt(file, target, key)
    report = node.run("backup", "verify", plain)
    assert report.count("verified up to entry") == len(files), report
