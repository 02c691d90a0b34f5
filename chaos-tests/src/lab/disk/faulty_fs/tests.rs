//! Tests of ordinary file operations, injected faults and power losses on a mounted `FaultyFs`.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use rustix::fs::FlockOperation;
use tempfile::TempDir;

use super::super::require;
use super::*;

struct TestMount {
    // Fields drop in order, so the file system is unmounted before its directory is removed.
    fs: FaultyFs,
    folder: TempDir,
}

impl TestMount {
    fn new(keeping: WriteBuffering) -> Self {
        require(why_not_possible());
        let folder = tempfile::tempdir().unwrap();
        let options = Options {
            keeping,
            ..Options::default()
        };
        let fs = FaultyFs::mount(&folder.path().join("under"), &folder.path().join("mounted"), options).unwrap();
        Self { fs, folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.fs.dir().join(name)
    }

    fn under(&self, name: &str) -> PathBuf {
        self.folder.path().join("under").join(name)
    }

    fn sync_dir(&self, name: &str) {
        File::open(self.path(name)).unwrap().sync_all().unwrap();
    }
}

fn synced(path: &Path, content: &[u8]) -> File {
    let mut file = File::create(path).unwrap();
    file.write_all(content).unwrap();
    file.sync_all().unwrap();
    file
}

fn serves_a_node(keeping: WriteBuffering) {
    let place = TestMount::new(keeping);
    fs::create_dir_all(place.path("shards/1/log")).unwrap();
    let path = place.path("shards/1/log/chunk");
    let mut file = OpenOptions::new()
        .read(true)
        .append(true)
        .create_new(true)
        .open(&path)
        .unwrap();
    for part in ["one ", "two ", "three"] {
        file.write_all(part.as_bytes()).unwrap();
    }
    // Other handles see the data immediately, even if it is not synced.
    assert_eq!(fs::read(&path).unwrap(), b"one two three");
    assert_eq!(fs::metadata(&path).unwrap().len(), 13);
    file.set_len(8).unwrap();
    file.write_all(b"four").unwrap();
    file.sync_data().unwrap();
    file.seek(SeekFrom::Start(4)).unwrap();
    let mut rest = String::new();
    file.read_to_string(&mut rest).unwrap();
    assert_eq!(rest, "two four");
    assert_eq!(fs::read(place.under("shards/1/log/chunk")).unwrap(), b"one two four");

    // The kind of file lock that sled and the node use.
    rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).unwrap();
    let other = File::open(&path).unwrap();
    assert!(rustix::fs::flock(&other, FlockOperation::NonBlockingLockExclusive).is_err());
    drop(file);
    rustix::fs::flock(&other, FlockOperation::NonBlockingLockExclusive).unwrap();

    // An unlinked file remains usable while it is open.
    let spool = place.path("spool");
    let nameless = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(&spool)
        .unwrap();
    fs::remove_file(&spool).unwrap();
    nameless.write_all_at(&[9; 100_000], 50_000).unwrap();
    let mut found = [1; 10];
    nameless.read_exact_at(&mut found, 149_990).unwrap();
    assert_eq!((found, nameless.metadata().unwrap().len()), ([9; 10], 150_000));
    assert!(!spool.exists());

    // Rename a file over another, and rename a directory with its contents.
    fs::write(place.path("partial"), "new").unwrap();
    fs::write(place.path("identity"), "old").unwrap();
    fs::rename(place.path("partial"), place.path("identity")).unwrap();
    assert_eq!(fs::read(place.path("identity")).unwrap(), b"new");
    fs::rename(place.path("shards"), place.path("aside")).unwrap();
    assert_eq!(fs::read(place.path("aside/1/log/chunk")).unwrap(), b"one two four");
    let mut names: Vec<_> = fs::read_dir(place.fs.dir())
        .unwrap()
        .map(|e| e.unwrap().file_name())
        .collect();
    names.sort();
    assert_eq!(names, ["aside", "identity"]);
    assert!(fs::remove_dir(place.path("aside")).is_err());
    drop(other);
    fs::remove_dir_all(place.path("aside")).unwrap();
    let many: Vec<_> = (0..3_000).map(|n| format!("a-file-with-a-long-name-{n:040}")).collect();
    many.iter()
        .for_each(|name| drop(File::create(place.path(name)).unwrap()));
    assert_eq!(fs::read_dir(place.fs.dir()).unwrap().count(), 3_001);

    drop(nameless);
    let under = place.under("identity");
    place.fs.unmount().unwrap();
    assert_eq!(fs::read(under).unwrap(), b"new");
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn file_operations_work_without_buffering() {
    serves_a_node(WriteBuffering::Underneath);
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn file_operations_work_with_buffering() {
    serves_a_node(WriteBuffering::UntilSynced);
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn power_loss_discards_unsynced_data() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    let mut kept = synced(&place.path("kept"), b"kept");
    kept.write_all(b" not this").unwrap();
    fs::write(place.path("nobody-synced-it"), "lost").unwrap();
    assert!(place.fs.unsynced_bytes() > 0);
    place.fs.lose_power(Survivors::None).unwrap();
    assert!(kept.write_all(b"x").is_err() && kept.sync_all().is_err());
    assert!(File::create(place.path("late")).is_err());
    drop(kept);
    place.fs.return_power();
    assert_eq!(fs::read(place.path("kept")).unwrap(), b"kept");
    assert!(!place.path("nobody-synced-it").exists() && !place.path("late").exists());
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn power_loss_rolls_back_unsynced_directory_changes() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    fs::create_dir(place.path("folder")).unwrap();
    drop(synced(&place.path("folder/a"), b"a"));
    drop(synced(&place.path("b"), b"b"));
    place.sync_dir("");
    // None of these changes is synced, so all are rolled back.
    fs::rename(place.path("b"), place.path("folder/a")).unwrap();
    fs::rename(place.path("folder"), place.path("moved")).unwrap();
    fs::create_dir(place.path("new")).unwrap();
    fs::remove_file(place.path("moved/a")).unwrap();
    place.fs.drop_unsynced(Survivors::None).unwrap();
    assert_eq!(fs::read(place.path("folder/a")).unwrap(), b"a");
    assert_eq!(fs::read(place.path("b")).unwrap(), b"b");
    assert!(!place.path("new").exists() && !place.path("moved").exists());

    // Syncing a directory makes its changes and all earlier ones durable.
    fs::create_dir(place.path("earlier")).unwrap();
    fs::rename(place.path("b"), place.path("c")).unwrap();
    place.sync_dir("");
    fs::remove_file(place.path("c")).unwrap();
    place.fs.drop_unsynced(Survivors::None).unwrap();
    assert_eq!(fs::read(place.path("c")).unwrap(), b"b");
    assert!(place.path("earlier").exists());
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn failed_sync_discards_unsynced_data() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    fs::create_dir_all(place.path("shards/1/log")).unwrap();
    let mut log = synced(&place.path("shards/1/log/chunk"), b"durable");
    let mut other = synced(&place.path("other"), b"");
    let faults = place.fs.faults();
    let armed = faults.arm(Fault::SyncFails, Times::First(1), under("shards/1/log"));
    log.write_all(b", lost").unwrap();
    other.write_all(b"unharmed").unwrap();
    other.sync_data().unwrap();
    let error = log.sync_data().unwrap_err();
    assert_eq!(error.raw_os_error(), Some(rustix::io::Errno::IO.raw_os_error()));
    assert_eq!(faults.fired(armed), 1);
    // The next sync succeeds although the data is lost, which is why a retry is unsafe.
    assert!(faults.syncs_after_failure().is_empty());
    log.sync_data().unwrap();
    assert_eq!(faults.syncs_after_failure().len(), 1);
    place.fs.drop_unsynced(Survivors::None).unwrap();
    assert_eq!(
        fs::read(place.path("shards/1/log/chunk")).unwrap(),
        b"durable\0\0\0\0\0\0"
    );
    assert_eq!(fs::read(place.path("other")).unwrap(), b"unharmed");
    let failed: Vec<_> = faults.syncs().into_iter().filter(|sync| sync.result.is_err()).collect();
    assert_eq!(failed.len(), 1);
    assert!(failed[0].is_data_only && failed[0].path == Path::new("shards/1/log/chunk"));
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn armed_faults_fail_reads_and_writes() {
    let place = TestMount::new(WriteBuffering::Underneath);
    let mut file = synced(&place.path("file"), b"content");
    let faults = place.fs.faults();
    let full = faults.arm(Fault::NoSpace, Times::Always, any_path());
    assert_eq!(
        file.write_all(b"x").unwrap_err().kind(),
        std::io::ErrorKind::StorageFull
    );
    let made = File::create(place.path("new")).unwrap_err();
    assert_eq!(made.kind(), std::io::ErrorKind::StorageFull);
    assert_eq!(faults.fired(full), 2);
    faults.disarm(full);
    file.write_all(b"x").unwrap();
    faults.arm(Fault::WriteFails, Times::First(1), any_path());
    faults.arm(Fault::ReadFails, Times::First(1), under("file"));
    assert!(file.write_all(b"y").is_err());
    assert!(fs::read(place.path("file")).is_err());
    file.write_all(b"z").unwrap();
    assert_eq!(fs::read(place.path("file")).unwrap(), b"contentxz");
    assert_eq!(faults.firings().len(), 4);
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn slow_sync_does_not_block_other_calls() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    let slow_time = Duration::from_millis(1_500);
    let faults = place.fs.faults();
    let armed = faults.arm(Fault::SlowSync(slow_time), Times::Always, under("slow"));
    let files: Vec<File> = (0..20)
        .map(|n| File::create(place.path(&format!("slow-{n}"))).unwrap())
        .collect();
    drop(files);
    fs::create_dir(place.path("slow")).unwrap();
    // Use more files than there are serving threads.
    let files: Vec<File> = (0..20)
        .map(|n| File::create(place.path(&format!("slow/{n}"))).unwrap())
        .collect();
    let started = Instant::now();
    thread::scope(|scope| {
        let syncs: Vec<_> = files
            .iter()
            .map(|file| scope.spawn(|| file.sync_data().unwrap()))
            .collect();
        while faults.fired(armed) < 20 {
            thread::yield_now();
        }
        let quick = synced(&place.path("quick"), b"quick");
        drop(quick);
        assert_eq!(fs::read(place.path("quick")).unwrap(), b"quick");
        assert_eq!(fs::read(place.path("slow/0")).unwrap(), b"");
        assert!(started.elapsed() < slow_time, "{:?}", started.elapsed());
        syncs.into_iter().for_each(|sync| sync.join().unwrap());
    });
    assert!(started.elapsed() >= slow_time);
    assert!(started.elapsed() < 3 * slow_time, "the syncs waited for one another");
    faults.disarm_all();
    let slow_read = Duration::from_millis(200);
    faults.arm(Fault::SlowRead(slow_read), Times::First(1), under("quick"));
    let started = Instant::now();
    fs::read(place.path("quick")).unwrap();
    assert!(started.elapsed() >= slow_read);
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn a_panic_leaves_no_mount() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    let point = place.fs.dir().to_owned();
    let ended = thread::spawn(move || {
        fs::write(place.path("file"), "content").unwrap();
        let _place = place;
        std::panic::resume_unwind(Box::new("on purpose"));
    });
    ended.join().unwrap_err();
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(point.to_str().unwrap()));
    assert!(!point.exists());
}

#[test]
#[ignore = "needs root and /dev/fuse: cargo xtask suite chaos"]
fn drop_unmounts_despite_open_files() {
    let place = TestMount::new(WriteBuffering::UntilSynced);
    let point = place.fs.dir().to_owned();
    let mut file = synced(&place.path("file"), b"content");
    place.fs.faults().arm(Fault::SyncFails, Times::Always, any_path());
    drop(place);
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(point.to_str().unwrap()));
    // The open file is still served, without faults, so its user does not hang.
    file.write_all(b" and more").unwrap();
    file.sync_all().unwrap();
}
