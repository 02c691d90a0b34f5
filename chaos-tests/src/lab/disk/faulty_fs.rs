//! A FUSE file system that injects faults on demand. It overlays a backing directory and is served by threads of this
//! process.
//!
//! ```text
//!   node ──► kernel ──► FaultyFs ──► backing directory
//!                          │  ▲
//!           unsynced writes│  │Faults: armed and disarmed at run time
//!         (WriteBuffering::UntilSynced)
//! ```
//!
//! - **No caching.** Files use direct I/O, and the kernel caches no pages, names or attributes. Each call therefore
//!   costs a round trip of some tens of microseconds. The exception is the search index, which maps its files
//!   into memory. The kernel caches their pages until the next open.
//! - **Locks** (`flock`, `fcntl`) are handled by the kernel and released when their process exits.
//! - **`sync_file_range`** is handled by the kernel and makes nothing durable, as on a real disk.
//! - **Delayed calls** wait on dedicated threads and do not stall other calls. A slow sync still blocks writes to the
//!   same file, because the kernel locks the inode during a sync.
//! - Hard links, symbolic links, extended attributes and `fallocate` are not supported.
//!
//! With [`WriteBuffering::UntilSynced`], a power loss reverts each file to its content at the last sync. Directory
//! changes behave as in a journaling file system. Syncing an affected file or directory makes a change durable, along
//! with all earlier changes. A power loss undoes the rest.
//!
//! A failed sync discards the data that it should have written, as Linux does. The file keeps its length, reads return
//! the old data or zeros, and the next sync succeeds without writing the lost data.

mod calls;
mod faults;
mod held;
mod names;
mod tree;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use fuser::{BackgroundSession, Config, MountOption, Session};
use rustix::mount::UnmountFlags;

pub use self::faults::{ArmedFault, Fault, Faults, Firing, PathMatch, SyncRecord, Times, any_path, under};
pub use self::held::Survivors;

use self::calls::{Layer, Shared};
use super::missing_tool;

/// How long an unmount waits for open files to be closed before it fails.
const UNMOUNT_WITHIN: Duration = Duration::from_secs(10);
/// The number of threads that serve FUSE requests. Each delayed call gets an additional thread.
const THREADS: usize = 8;

/// Where the faulty file system stores written data until it is synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteBuffering {
    /// Writes go directly to the backing directory, so a simulated power loss or failed sync loses nothing.
    Underneath,
    /// Writes are buffered in this process's memory, so a simulated power loss or failed sync loses them.
    UntilSynced,
}

/// The mount options of a [`FaultyFs`].
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Where written data is stored until it is synced.
    pub keeping: WriteBuffering,
    /// Whether a sync also syncs the backing file, so that it takes as long as it would on the real disk.
    pub syncs_underneath: bool,
}

impl Default for Options {
    /// Returns options that buffer writes until they are synced and pass syncs on to the real disk.
    fn default() -> Self {
        Self {
            keeping: WriteBuffering::UntilSynced,
            syncs_underneath: true,
        }
    }
}

/// Returns the reason why a [`FaultyFs`] cannot be mounted on this machine, or `None` if it can.
pub fn why_not_possible() -> Option<String> {
    missing_tool(&[]).or_else(|| {
        let is_there = Path::new("/dev/fuse").exists();
        (!is_there).then(|| "/dev/fuse does not exist".to_owned())
    })
}

/// A mounted FUSE file system that injects I/O errors, delays and power losses. It is unmounted on drop.
pub struct FaultyFs {
    point: PathBuf,
    layer: Layer,
    session: Option<BackgroundSession>,
}

impl FaultyFs {
    /// Mounts the file system at `point`, backed by the directory `underneath`. Both directories are created if they
    /// are missing.
    ///
    /// Deleted files that a power loss could restore are stored in the sibling directory `<underneath>.removed`. Do not
    /// modify that directory or the backing directory while the file system is mounted.
    ///
    /// # Errors
    /// Returns an error if a directory cannot be created or the mount fails.
    pub fn mount(underneath: &Path, point: &Path, options: Options) -> Result<Self> {
        fs::create_dir_all(underneath)?;
        fs::create_dir_all(point)?;
        let point = fs::canonicalize(point)?;
        let layer = Layer(Shared::new(&fs::canonicalize(underneath)?, options)?);
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("kaiwa-faulty".to_owned()),
            MountOption::NoAtime,
            MountOption::NoSuid,
            MountOption::NoDev,
        ];
        config.n_threads = Some(THREADS);
        let session = Session::new(layer.clone(), &point, &config)
            .and_then(Session::spawn)
            .with_context(|| format!("cannot mount {}", point.display()))?;
        Ok(Self {
            point,
            layer,
            session: Some(session),
        })
    }

    /// Returns the canonical path of the mount point.
    pub fn dir(&self) -> &Path {
        &self.point
    }

    /// Returns a shared handle for arming and inspecting the faults of this mount.
    pub fn faults(&self) -> Faults {
        self.layer.0.faults.clone()
    }

    /// Returns how many bytes of buffered data have not been synced yet and would be lost in a power failure.
    pub fn unsynced_bytes(&self) -> u64 {
        self.layer.0.unsynced_bytes()
    }

    /// Simulates a power loss. Unsynced data is discarded, except for the pages selected by `survivors`, and later
    /// calls fail with `EIO`.
    ///
    /// Kill the processes that use the file system, then call [`return_power`](Self::return_power).
    ///
    /// # Errors
    /// Returns an error if the backing directory cannot be updated.
    pub fn lose_power(&self, survivors: Survivors) -> Result<()> {
        self.layer.0.lose_power(survivors)
    }

    /// Resumes serving calls after a simulated power loss, with the data that survived it.
    pub fn return_power(&self) {
        self.layer.0.return_power();
    }

    /// Simulates a power loss and immediately restores power. The processes that use the file system must already be
    /// stopped.
    ///
    /// # Errors
    /// Returns an error if the backing directory cannot be updated.
    pub fn drop_unsynced(&self, survivors: Survivors) -> Result<()> {
        self.lose_power(survivors)?;
        self.return_power();
        Ok(())
    }

    /// Unmounts the file system and writes unsynced data to the backing directory.
    ///
    /// # Errors
    /// Returns an error if files are still open after 10 seconds, a serving thread failed, or the unsynced data cannot
    /// be written.
    pub fn unmount(mut self) -> Result<()> {
        self.end(UNMOUNT_WITHIN)
    }

    fn end(&mut self, within: Duration) -> Result<()> {
        let Some(session) = self.session.take() else {
            return Ok(());
        };
        let until = Instant::now() + within;
        let unmounted = loop {
            match rustix::mount::unmount(&self.point, UnmountFlags::empty()) {
                Ok(()) => break Ok(()),
                Err(rustix::io::Errno::BUSY) if Instant::now() < until => thread::sleep(Duration::from_millis(10)),
                Err(error) => break Err(error),
            }
        };
        if let Err(error) = unmounted {
            // Detach the mount now. The serving threads exit when the last open file is closed.
            let _ = rustix::mount::unmount(&self.point, UnmountFlags::DETACH);
            return Err(error).with_context(|| format!("cannot unmount {}", self.point.display()));
        }
        let ended = session.join().context("a FUSE serving thread failed");
        ended.and(self.layer.0.settle_everything())
    }
}

impl Drop for FaultyFs {
    fn drop(&mut self) {
        // Disarm first, so that remaining users of the mount do not wait for delayed calls after the test.
        self.layer.0.faults.disarm_all();
        let _ = self.end(Duration::from_secs(2));
    }
}

#[cfg(test)]
mod tests;
