//! Tests that throttling slows down writes and `fdatasync`.

use std::fs::File;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::super::loop_disk::{self, FileSystem, LoopDisk};
use super::super::require;
use super::*;

const SYNCS: u32 = 20;

/// Returns the median time that `fdatasync` takes after a 4 KiB append by this process.
fn sync_median(disk: &LoopDisk) -> Duration {
    let mut file = File::create(disk.dir().join("file")).unwrap();
    let mut took: Vec<Duration> = (0..SYNCS)
        .map(|_| {
            file.write_all(&[7; 4096]).unwrap();
            let started = Instant::now();
            file.sync_data().unwrap();
            started.elapsed()
        })
        .collect();
    took.sort();
    took[took.len() / 2]
}

fn slows_down(file_system: FileSystem) {
    let reason = why_not_possible().or_else(|| loop_disk::why_not_possible(file_system));
    require(reason);
    let place = tempfile::tempdir().unwrap();
    let disk = LoopDisk::create(file_system, 320 << 20, &place.path().join("mounted")).unwrap();
    let fast = sync_median(&disk);
    let limits = Limits {
        writes_per_s: Some(20),
        ..Limits::default()
    };
    let throttle = Throttle::start(disk.device().unwrap(), limits).unwrap();
    let slow = sync_median(&disk);
    let _ = writeln!(
        std::io::stderr(),
        "{file_system:?}: fdatasync {fast:?}, throttled {slow:?}"
    );
    assert!(slow >= Duration::from_millis(30), "{fast:?} before, {slow:?} throttled");
    drop(throttle);
    let again = sync_median(&disk);
    assert!(
        again < slow / 2,
        "{again:?} after removing the limits, {slow:?} throttled"
    );
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs, xfsprogs and the cgroup v1 blkio controller: cargo xtask suite chaos"]
fn ext4_slows_down() {
    slows_down(FileSystem::Ext4);
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs, xfsprogs and the cgroup v1 blkio controller: cargo xtask suite chaos"]
fn xfs_slows_down() {
    slows_down(FileSystem::Xfs);
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs, xfsprogs and the cgroup v1 blkio controller: cargo xtask suite chaos"]
fn a_process_in_the_group_writes_under_its_limit() {
    let reason = why_not_possible().or_else(|| loop_disk::why_not_possible(FileSystem::Ext4));
    require(reason);
    let place = tempfile::tempdir().unwrap();
    let disk = LoopDisk::create(FileSystem::Ext4, 64 << 20, &place.path().join("mounted")).unwrap();
    let limits = Limits {
        write_bytes_per_s: Some(1 << 20),
        ..Limits::default()
    };
    let throttle = Throttle::start(disk.device().unwrap(), limits).unwrap();
    // The child waits for a line on stdin, so it is in the cgroup before it writes.
    let mut child = Command::new("sh")
        .args([
            "-c",
            "read go; exec dd if=/dev/zero of=\"$0\" bs=512k count=4 conv=fdatasync",
        ])
        .arg(disk.dir().join("file"))
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    throttle.add_process(child.id()).unwrap();
    let started = Instant::now();
    child.stdin.take().unwrap().write_all(b"go\n").unwrap();
    assert!(child.wait().unwrap().success());
    let took = started.elapsed();
    let done = throttle.writes_done().unwrap();
    let _ = writeln!(
        std::io::stderr(),
        "2 MiB at 1 MiB/s: {took:?}; writes (group, root): {done:?}"
    );
    assert!(took > Duration::from_secs(1), "{took:?} for 2 MiB at 1 MiB/s");
    assert!(done.0 > 0, "no write was counted for the group: {done:?}");
    let group = throttle.group.clone();
    drop(throttle);
    assert!(!group.exists());
}
