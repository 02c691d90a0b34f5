//! Tests of power loss and full disks on real file systems.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;

use super::super::require;
use super::*;

const BYTES: u64 = 320 << 20;

fn disk(file_system: FileSystem) -> (LoopDisk, TempDir) {
    let place = tempfile::tempdir().unwrap();
    let disk = LoopDisk::create(file_system, BYTES, &place.path().join("mounted")).unwrap();
    (disk, place)
}

fn power_fails_on(file_system: FileSystem) {
    require(why_not_possible(file_system));
    let (mut disk, _place) = disk(file_system);
    let synced = disk.dir().join("synced");
    let unsynced = disk.dir().join("unsynced");
    let mut file = File::create(&synced).unwrap();
    file.write_all(b"kept").unwrap();
    file.sync_all().unwrap();
    File::open(disk.dir()).unwrap().sync_all().unwrap();
    file.write_all(b" and more").unwrap();
    fs::write(&unsynced, "lost").unwrap();

    disk.lose_power().unwrap();
    assert!(file.write_at(b"late", 0).and_then(|_| file.sync_all()).is_err());
    drop(file);
    disk.unmount().unwrap();
    disk.remount().unwrap();

    assert_eq!(fs::read(&synced).unwrap(), b"kept");
    assert!(!unsynced.exists(), "an unsynced file survived the power loss");
    // The disk is usable again, and a second power loss also works.
    fs::write(&unsynced, "again").unwrap();
    disk.lose_power().unwrap();
    disk.remount().unwrap();
    assert!(!unsynced.exists());
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs and xfsprogs: cargo xtask suite chaos"]
fn power_fails_on_ext4() {
    power_fails_on(FileSystem::Ext4);
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs and xfsprogs: cargo xtask suite chaos"]
fn power_fails_on_xfs() {
    power_fails_on(FileSystem::Xfs);
}

fn fills_up(file_system: FileSystem) {
    require(why_not_possible(file_system));
    let (disk, _place) = disk(file_system);
    let free = disk.free_bytes().unwrap();
    disk.fill(4 << 20).unwrap();
    let left = disk.free_bytes().unwrap();
    assert!((3 << 20..=5 << 20).contains(&left), "{left} left of {free}");

    let written = fs::write(disk.dir().join("big"), vec![7; 16 << 20]).unwrap_err();
    assert_eq!(written.kind(), std::io::ErrorKind::StorageFull);
    fs::remove_file(disk.dir().join("big")).unwrap();
    disk.fill(0).unwrap();
    let written = fs::write(disk.dir().join("small"), vec![7; 1 << 20]).unwrap_err();
    assert_eq!(written.kind(), std::io::ErrorKind::StorageFull);

    disk.make_room().unwrap();
    disk.make_room().unwrap();
    // XFS frees space in the background and keeps some for inodes.
    let until = Instant::now() + Duration::from_secs(10);
    while let Err(error) = fs::write(disk.dir().join("big"), vec![7; 16 << 20]) {
        assert!(Instant::now() < until, "{error}");
        thread::yield_now();
    }
    fs::remove_file(disk.dir().join("big")).unwrap();
    // On XFS there may not have been enough space to create the inode.
    let _ = fs::remove_file(disk.dir().join("small"));
    while disk.free_bytes().unwrap() + (4 << 20) < free {
        assert!(Instant::now() < until, "{} of {free}", disk.free_bytes().unwrap());
        thread::yield_now();
    }
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs and xfsprogs: cargo xtask suite chaos"]
fn ext4_fills_up() {
    fills_up(FileSystem::Ext4);
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs and xfsprogs: cargo xtask suite chaos"]
fn xfs_fills_up() {
    fills_up(FileSystem::Xfs);
}

#[test]
#[ignore = "needs root, loop devices, e2fsprogs and xfsprogs: cargo xtask suite chaos"]
fn a_panic_leaves_no_mount_and_no_device() {
    require(why_not_possible(FileSystem::Ext4));
    let (disk, place) = disk(FileSystem::Ext4);
    let (point, device, image) = (disk.point.clone(), disk.device.clone().unwrap(), disk.image());
    let ended = thread::spawn(move || {
        let _disk = disk;
        std::panic::resume_unwind(Box::new("on purpose"));
    });
    ended.join().unwrap_err();
    assert!(!is_bound(&device, &image));
    assert!(!image.exists());
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(point.to_str().unwrap()));
    drop(place);
}
