//! A real file system on a sparse image behind a loop device, for testing power loss and full disks.
//!
//! ```text
//!   create ──► mounted ──► (kill its users) ──► lose_power ──► unmount ──► remount ──► mounted, journal replayed
//!                 │  ▲
//!            fill ▼  │ make_room
//!               full
//! ```
//!
//! The kernel releases the loop device automatically whenever the file system is unmounted.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{FallocateFlags, Mode, OFlags};
use rustix::mount::UnmountFlags;
use tempfile::TempDir;

use super::{missing_tool, run};

/// How long an unmount waits for open files to be closed before it fails.
const UNMOUNT_WITHIN: Duration = Duration::from_secs(10);
/// The size of the smallest file system that `mkfs.xfs` can create, in bytes.
const XFS_MIN_BYTES: u64 = 300 << 20;
/// The name of the filler file that is created to simulate a full disk.
const BALLAST: &str = ".ballast";
/// The tolerance when filling a disk, in bytes. The remaining free space may differ from the requested amount by this
/// much.
const FILL_SLACK_BYTES: u64 = 64 << 10;

/// The file system type of a [`LoopDisk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// ext4 with its default ordered journaling mode.
    Ext4,
    /// XFS, which needs a disk of at least 300 MiB.
    Xfs,
}

impl FileSystem {
    fn name(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }

    fn make_on(self, image: &Path) -> Result<()> {
        let mut command = Command::new(format!("mkfs.{}", self.name()));
        match self {
            // Reserve no blocks for root. The nodes run as root and would otherwise not see a full disk.
            Self::Ext4 => command.args(["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"]),
            Self::Xfs => command.args(["-q", "-f"]),
        };
        run(command.arg(image)).map(drop)
    }
}

/// Returns the reason why a [`LoopDisk`] of this type cannot be created on this machine, or `None` if it can.
pub fn why_not_possible(file_system: FileSystem) -> Option<String> {
    let mkfs = format!("mkfs.{}", file_system.name());
    if let Some(reason) = missing_tool(&["mount", "xfs_io", &mkfs]) {
        return Some(reason);
    }
    if !Path::new("/dev/loop-control").exists() {
        return Some("loop devices are not available".to_owned());
    }
    let known = fs::read_to_string("/proc/filesystems").unwrap_or_default();
    let is_known = known.lines().any(|line| line.trim() == file_system.name());
    (!is_known).then(|| format!("the kernel does not support {}", file_system.name()))
}

/// A mounted file system on a loop device. Dropping it unmounts the file system and deletes its image.
#[derive(Debug)]
pub struct LoopDisk {
    file_system: FileSystem,
    point: PathBuf,
    /// The loop device, or `None` while the file system is not mounted.
    device: Option<PathBuf>,
    // Contains the image. It is deleted after `drop` has unmounted the file system.
    place: TempDir,
}

impl LoopDisk {
    /// Creates a file system of `bytes` bytes and mounts it at the directory `point`, which is created if it is
    /// missing.
    ///
    /// # Errors
    /// Returns an error if an XFS disk would be smaller than 300 MiB, or if creating, formatting or mounting the image
    /// fails.
    pub fn create(file_system: FileSystem, bytes: u64, point: &Path) -> Result<Self> {
        ensure!(
            file_system == FileSystem::Ext4 || bytes >= XFS_MIN_BYTES,
            "an XFS disk needs at least {XFS_MIN_BYTES} bytes"
        );
        let place = tempfile::tempdir()?;
        let image = place.path().join("image");
        File::create(&image).and_then(|file| file.set_len(bytes))?;
        file_system.make_on(&image)?;
        fs::create_dir_all(point)?;
        let mut disk = Self {
            file_system,
            point: fs::canonicalize(point)?,
            device: None,
            place,
        };
        disk.mount()?;
        Ok(disk)
    }

    /// Returns the mount point. On ext4 it contains a `lost+found` directory.
    pub fn dir(&self) -> &Path {
        &self.point
    }

    /// Returns the path of the loop device, such as `/dev/loop3`, or `None` while the file system is not mounted.
    pub fn device(&self) -> Option<&Path> {
        self.device.as_deref()
    }

    /// Returns the free space of the file system in bytes.
    ///
    /// # Errors
    /// Returns an error if `statvfs` fails on the mount point.
    pub fn free_bytes(&self) -> Result<u64> {
        let stat = rustix::fs::statvfs(&self.point)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }

    /// Fills the disk with a ballast file until about `leave` bytes are free.
    ///
    /// # Errors
    /// Returns an error if the disk is not mounted or the ballast file cannot be created or extended.
    pub fn fill(&self, leave: u64) -> Result<()> {
        ensure!(self.device.is_some(), "the disk is not mounted");
        let flags = OFlags::CREATE | OFlags::RDWR | OFlags::CLOEXEC;
        let ballast = rustix::fs::open(self.point.join(BALLAST), flags, Mode::RUSR | Mode::WUSR)?;
        let mut bytes = rustix::fs::fstat(&ballast)?.st_size as u64;
        let mut step = u64::MAX;
        loop {
            let over = self.free_bytes()?.saturating_sub(leave);
            if over <= FILL_SLACK_BYTES || step < FILL_SLACK_BYTES {
                return Ok(());
            }
            step = step.min(over);
            // The ballast's metadata also needs space, so the last allocations use smaller steps.
            match rustix::fs::fallocate(&ballast, FallocateFlags::empty(), bytes, step) {
                Ok(()) => bytes += step,
                Err(rustix::io::Errno::NOSPC) => step /= 2,
                Err(error) => return Err(error).context("cannot extend the ballast file"),
            }
        }
    }

    /// Frees the space that [`fill`](Self::fill) allocated. Does nothing if the disk was not filled.
    ///
    /// # Errors
    /// Returns an error if the ballast file cannot be removed.
    pub fn make_room(&self) -> Result<()> {
        match fs::remove_file(self.point.join(BALLAST)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).context("cannot remove the ballast file")
            }
            _ => Ok(()),
        }
    }

    /// Simulates a power loss by shutting the file system down without a flush. Later I/O fails with `EIO`.
    ///
    /// Unsynced data is lost unless the kernel has already written it back. Kill the processes that use the disk
    /// **first**. Otherwise, in about 1% of cases, a sync in progress reports success although its data is lost (seen
    /// on Linux 6.18 with ext4 and XFS). Afterward, call [`unmount`](Self::unmount) and [`remount`](Self::remount).
    ///
    /// # Errors
    /// Returns an error if the disk is not mounted, `xfs_io` fails, or the file system still accepts writes.
    pub fn lose_power(&self) -> Result<()> {
        ensure!(self.device.is_some(), "the disk is not mounted");
        // Omit `-f`, which would flush the journal first. ext4 supports the same ioctl.
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.point))?;
        // `xfs_io` reports success even if the ioctl failed, so verify that writes fail.
        let probe = File::create(self.point.join(".probe")).and_then(|file| file.sync_all());
        if probe.is_ok() {
            bail!(
                "{} still accepts writes after the simulated power loss",
                self.point.display()
            );
        }
        Ok(())
    }

    /// Unmounts the file system and waits for the loop device to be released. Does nothing if it is not mounted.
    ///
    /// # Errors
    /// Returns an error if the unmount fails, or if files are still open or the device is still attached after 10
    /// seconds.
    pub fn unmount(&mut self) -> Result<()> {
        let Some(device) = self.device.clone() else {
            return Ok(());
        };
        let until = Instant::now() + UNMOUNT_WITHIN;
        while let Err(error) = rustix::mount::unmount(&self.point, UnmountFlags::empty()) {
            if error != rustix::io::Errno::BUSY || Instant::now() > until {
                return Err(error).with_context(|| format!("cannot unmount {}", self.point.display()));
            }
            thread::sleep(Duration::from_millis(20));
        }
        self.device = None;
        // The kernel detaches the image asynchronously. Mounting again before then would attach a second device to it.
        while is_bound(&device, &self.image()) {
            ensure!(
                Instant::now() < until,
                "the loop device {} was not released in time",
                device.display()
            );
            thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// Unmounts the file system if necessary and mounts it again, which replays its journal.
    ///
    /// # Errors
    /// Returns an error if unmounting or mounting fails.
    pub fn remount(&mut self) -> Result<()> {
        self.unmount()?;
        self.mount()
    }

    fn image(&self) -> PathBuf {
        self.place.path().join("image")
    }

    fn mount(&mut self) -> Result<()> {
        let mut command = Command::new("mount");
        command.args(["-t", self.file_system.name(), "-o", "loop"]);
        run(command.arg(self.image()).arg(&self.point))?;
        let mounts = fs::read_to_string("/proc/self/mounts")?;
        // If mounts are stacked, the last entry is the visible one.
        let line = mounts
            .lines()
            .rfind(|line| line.split(' ').nth(1) == self.point.to_str());
        let device = line
            .and_then(|line| line.split(' ').next())
            .context("the new mount is not listed in /proc/self/mounts")?;
        self.device = Some(device.into());
        Ok(())
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        if self.unmount().is_err() {
            // Files are still open. A lazy unmount releases the file system and the device when they are closed.
            let _ = rustix::mount::unmount(&self.point, UnmountFlags::DETACH);
        }
    }
}

fn is_bound(device: &Path, image: &Path) -> bool {
    let name = device.file_name().unwrap_or_default();
    let backing = Path::new("/sys/block").join(name).join("loop/backing_file");
    fs::read_to_string(backing).is_ok_and(|bound| Path::new(bound.trim_end()) == image)
}

#[cfg(test)]
mod tests;
