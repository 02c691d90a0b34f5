//! Slows down a loop device with the kernel's block I/O throttling.
//!
//! Limits are set in two cgroups of the v1 `blkio` controller. One contains the node's process. The other is the root
//! cgroup, where kernel threads write back pages and journals. Both are needed because `fdatasync` writes data in the
//! caller's cgroup and then waits for a kernel thread to write the journal. Only the node uses the device, so other
//! processes are unaffected.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const ROOT: &str = "/sys/fs/cgroup/blkio";

/// The I/O rate limits of a block device. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of bytes written per second.
    pub write_bytes_per_s: Option<u64>,
    /// The maximum number of write operations per second.
    pub writes_per_s: Option<u64>,
    /// The maximum number of bytes read per second.
    pub read_bytes_per_s: Option<u64>,
    /// The maximum number of read operations per second.
    pub reads_per_s: Option<u64>,
}

impl Limits {
    fn files(&self) -> [(&'static str, Option<u64>); 4] {
        [
            ("blkio.throttle.write_bps_device", self.write_bytes_per_s),
            ("blkio.throttle.write_iops_device", self.writes_per_s),
            ("blkio.throttle.read_bps_device", self.read_bytes_per_s),
            ("blkio.throttle.read_iops_device", self.reads_per_s),
        ]
    }
}

/// Returns the reason why block devices cannot be throttled on this machine, or `None` if they can.
pub fn why_not_possible() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("root privileges are required".to_owned());
    }
    let file = Path::new(ROOT).join("blkio.throttle.write_iops_device");
    (!file.exists()).then(|| format!("{} does not exist", file.display()))
}

/// A guard that throttles a block device. Dropping it removes the limits.
#[derive(Debug)]
pub struct Throttle {
    group: PathBuf,
    /// The major and minor device numbers, such as `7:3`.
    device: String,
}

impl Throttle {
    /// Applies `limits` to a block device, such as the one returned by
    /// [`LoopDisk::device`](super::loop_disk::LoopDisk::device).
    ///
    /// # Errors
    /// Returns an error if the device does not exist, or if the cgroup cannot be created or configured.
    pub fn start(device: &Path, limits: Limits) -> Result<Self> {
        let number = rustix::fs::stat(device)?.st_rdev;
        let device = format!("{}:{}", rustix::fs::major(number), rustix::fs::minor(number));
        // Name the cgroup after the device, which is unique across labs. PIDs are not.
        let group = Path::new(ROOT).join(format!("kaiwa-lab-{}", device.replace(':', "-")));
        match fs::create_dir(&group) {
            // Left over from a lab that was killed.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => made.with_context(|| format!("cannot create the cgroup {}", group.display()))?,
        }
        let throttle = Self { group, device };
        throttle.set(limits)?;
        Ok(throttle)
    }

    /// Replaces the device's current limits.
    ///
    /// # Errors
    /// Returns an error if a cgroup control file cannot be written.
    pub fn set(&self, limits: Limits) -> Result<()> {
        for (file, limit) in limits.files() {
            self.write(&self.group, file, limit)?;
            self.write(Path::new(ROOT), file, limit)?;
        }
        Ok(())
    }

    /// Moves a process and all its threads into the cgroup that enforces the I/O limits. Background writes that the
    /// kernel performs for the process are throttled even without this call.
    ///
    /// # Errors
    /// Returns an error if the process does not exist or cannot be moved.
    pub fn add_process(&self, pid: u32) -> Result<()> {
        fs::write(self.group.join("cgroup.procs"), pid.to_string())
            .with_context(|| format!("cannot move process {pid} into the cgroup"))
    }

    /// Returns two counts of the writes issued to the device. The first covers the processes passed to `add_process`.
    /// The second covers the root cgroup, which includes kernel threads.
    ///
    /// # Errors
    /// Returns an error if the cgroup statistics cannot be read.
    pub fn writes_done(&self) -> Result<(u64, u64)> {
        let count = |group: &Path| -> Result<u64> {
            let served = fs::read_to_string(group.join("blkio.throttle.io_serviced"))?;
            let mine = format!("{} Write ", self.device);
            let count = served.lines().find_map(|line| line.strip_prefix(&mine));
            Ok(count.and_then(|count| count.parse().ok()).unwrap_or(0))
        };
        Ok((count(&self.group)?, count(Path::new(ROOT))?))
    }

    fn write(&self, group: &Path, file: &str, limit: Option<u64>) -> Result<()> {
        // A limit of zero means unlimited.
        let rule = format!("{} {}", self.device, limit.unwrap_or(0));
        fs::write(group.join(file), &rule).with_context(|| format!("cannot write `{rule}` to {file}"))
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        let _ = self.set(Limits::default());
        // A cgroup must be empty before it can be removed, so move its processes to the root cgroup.
        for pid in fs::read_to_string(self.group.join("cgroup.procs"))
            .unwrap_or_default()
            .lines()
        {
            let _ = fs::write(Path::new(ROOT).join("cgroup.procs"), pid);
        }
        let _ = fs::remove_dir(&self.group);
    }
}

#[cfg(test)]
mod tests;
