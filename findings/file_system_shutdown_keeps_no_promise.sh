#!/usr/bin/env bash
# Simulating a power failure by shutting down a file system can lose writes that fdatasync has acknowledged.
#
# Expected:  Running `xfs_io -x -c shutdown` while a process appends and syncs behaves like a power failure. Acknowledged writes survive
#            the next mount, and later syncs fail.
# Observed:  In about 1 of 100 rounds, the last acknowledged record is missing, because a sync that is in progress during the shutdown
#            succeeds. This happens on ext4, used here, and on XFS. With the writer killed first, no record was lost in 600 rounds.
# Versions:  Linux 6.18.44, xfsprogs 6.1.0, e2fsprogs 1.47.0
# Date:      2026-12-18
# Impact:    A durability test reports data loss that the test itself caused. In our case, a Raft follower lacked an entry that it had
#            acknowledged. Kill the writer first, or copy the disk image instead.
# Source:    xfs_io(8), `shutdown`. ext4 supports the same ioctl (FS_IOC_SHUTDOWN).
#
# Requires root and loop devices. Exits at the first lost record, usually within a minute. Fails if 1,500 rounds lose none.
set -euo pipefail
command -v mkfs.ext4 xfs_io >/dev/null || { echo "install e2fsprogs and xfsprogs"; exit 2; }
folder=$(mktemp -d)
trap 'umount "$folder/disk" 2>/dev/null || true; rm -rf "$folder"' EXIT
echo "Linux $(uname -r), $(xfs_io -V)"
python3 - "$folder" <<'END'
import mmap, os, random, signal, struct, subprocess, sys, time

folder = sys.argv[1]
image, disk = f"{folder}/image", f"{folder}/disk"
os.mkdir(disk)
run = lambda *words: subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
run("truncate", "-s", "200M", image)
run("mkfs.ext4", "-q", "-F", image)
acknowledged = mmap.mmap(-1, 8)


def unmount():
    while subprocess.run(["umount", disk], stderr=subprocess.DEVNULL).returncode:
        time.sleep(0.02)
    time.sleep(0.05)  # The loop device is detached asynchronously.


for turn in range(1, 1501):
    run("mount", "-o", "loop", image, disk)
    acknowledged[:] = struct.pack("<Q", 0)
    writer = os.fork()
    if writer == 0:
        log = os.open(f"{disk}/log", os.O_CREAT | os.O_TRUNC | os.O_WRONLY | os.O_APPEND)
        os.fsync(log)
        os.fsync(os.open(disk, os.O_RDONLY))
        count = 0
        try:
            while True:
                os.write(log, b"x" * 200)
                os.fdatasync(log)
                count += 1
                acknowledged[:] = struct.pack("<Q", count)
        except OSError:
            os._exit(0)
    time.sleep(0.05 + random.random() * 0.05)
    run("xfs_io", "-x", "-c", "shutdown", disk)
    time.sleep(0.01)
    os.kill(writer, signal.SIGKILL)
    os.waitpid(writer, 0)
    unmount()
    run("mount", "-o", "loop", image, disk)
    there = os.path.getsize(f"{disk}/log") // 200
    unmount()
    said = struct.unpack("<Q", acknowledged)[0]
    if there < said:
        print(f"round {turn}: fdatasync acknowledged {said} records, but only {there} survived")
        sys.exit()
sys.exit("not reproduced: no record was lost in 1,500 rounds")
END
