//! An ext4 file system in an image file, mounted through a loop device.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// A mounted disk image, which is unmounted and deleted when dropped.
pub(super) struct ImageDisk {
    // Fields are dropped in order, so the image is unmounted before its directory is removed.
    mount: Mount,
    place: TempDir,
}

impl ImageDisk {
    pub(super) fn create(bytes: u64) -> Self {
        let place = tempfile::tempdir().unwrap();
        let image = place.path().join("image");
        File::create(&image).and_then(|file| file.set_len(bytes)).unwrap();
        make_file_system(&image).unwrap();
        Self::mount(place)
    }

    fn mount(place: TempDir) -> Self {
        let mount_point = place.path().join("mounted");
        fs::create_dir(&mount_point).unwrap();
        let mount = Mount::new(&place.path().join("image"), &mount_point).unwrap();
        Self { mount, place }
    }

    pub(super) fn dir(&self) -> &Path {
        &self.mount.point
    }

    /// Returns a mounted copy of the image without the data that is still in the page cache. No process may write to
    /// the disk during the call.
    pub(super) fn copy_as_if_the_power_failed(&self) -> Self {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            let before = self.writes_done();
            let place = tempfile::tempdir().unwrap();
            let (from, to) = (self.place.path().join("image"), place.path().join("image"));
            run(Command::new("cp").arg("--sparse=always").arg(&from).arg(&to)).unwrap();
            // The copy is inconsistent if the kernel wrote to the device in the meantime. Retry in that case.
            if before.is_some() && before == self.writes_done() {
                return Self::mount(place);
            }
            assert!(Instant::now() < deadline, "the disk never became idle");
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Returns the loop device's write counters, or `None` while I/O is in flight.
    fn writes_done(&self) -> Option<String> {
        let device = self.mount.device.rsplit('/').next().unwrap();
        let stat = fs::read_to_string(format!("/sys/block/{device}/stat")).unwrap();
        let fields: Vec<&str> = stat.split_whitespace().collect();
        // Field 8 is the I/O in flight. The others are writes, sectors written, discards and flushes. See
        // `Documentation/block/stat.rst` in the Linux kernel.
        (fields[8] == "0").then(|| [4, 6, 11, 15].map(|n| *fields.get(n).unwrap_or(&"")).join(" "))
    }
}

struct Mount {
    point: PathBuf,
    device: String,
}

impl Mount {
    fn new(image: &Path, point: &Path) -> Result<Self, String> {
        run(Command::new("mount")
            .args(["-t", "ext4", "-o", "loop"])
            .arg(image)
            .arg(point))?;
        let mut mount = Self {
            point: point.to_owned(),
            device: String::new(),
        };
        let mounts = fs::read_to_string("/proc/mounts").map_err(|error| error.to_string())?;
        let line = mounts.lines().find(|line| line.split(' ').nth(1) == point.to_str());
        mount.device = line
            .and_then(|line| line.split(' ').next())
            .ok_or("not in /proc/mounts")?
            .to_owned();
        Ok(mount)
    }
}

impl Drop for Mount {
    /// Unmounts the image, which also releases the loop device.
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(5);
        while run(Command::new("umount").arg(&self.point)).is_err() {
            if Instant::now() > deadline {
                // Files are still open. A lazy unmount completes when they are closed.
                let _ = run(Command::new("umount").arg("--lazy").arg(&self.point));
                return;
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}

fn make_file_system(image: &Path) -> Result<(), String> {
    run(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(image))
}

fn run(command: &mut Command) -> Result<(), String> {
    let output = command
        .output()
        .map_err(|error| format!("{:?}: {error}", command.get_program()))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!(
        "{:?}: {}",
        command.get_program(),
        String::from_utf8_lossy(&output.stderr).trim()
    ))
}
