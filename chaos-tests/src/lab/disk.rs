//! Disk faults for the nodes of a chaos test.
//!
//! | Fault | Module | Mechanism |
//! |---|---|---|
//! | Power loss | [`loop_disk`] | ext4 or XFS is shut down without a flush, and replays its journal at the next mount |
//! | Disk full | [`loop_disk`] | A real file system runs out of space |
//! | Slow disk | [`throttle`] | The block layer delays every write to the device |
//! | Failed fsync, failed write, one slow file | [`faulty_fs`] | A FUSE layer injects errors and delays, and discards unsynced data |
//! | Bit rot, torn writes | [`damage`] | Files are modified while the node is stopped |
//!
//! Mounts, loop devices and cgroups are released on drop, including during a panic.

pub mod damage;
pub mod faulty_fs;
pub mod loop_disk;
pub mod throttle;

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Runs a command and returns its stdout. If the command fails, the error includes its stderr.
fn run(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot start {:?}", command.get_program()))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns an explanation if the process is not root or one of `tools` is not installed, and `None` otherwise.
fn missing_tool(tools: &[&str]) -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("root privileges are required".to_owned());
    }
    let path = std::env::var_os("PATH")?;
    let is_there = |tool: &str| std::env::split_paths(&path).any(|dir| dir.join(tool).exists());
    let missing = tools.iter().find(|tool| !is_there(tool))?;
    Some(format!("{missing} is not installed"))
}

/// Panics if `missing` names an unmet prerequisite, so that the test fails instead of being skipped.
#[cfg(test)]
#[track_caller]
fn require(missing: Option<String>) {
    assert_eq!(missing, None, "a prerequisite of this test is missing");
}
