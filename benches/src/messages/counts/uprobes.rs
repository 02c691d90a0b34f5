//! Counts the calls of functions in running processes with Linux uprobes, which need no support from the program.
//!
//! See `perf_event_open(2)`. The kernel removes the probes when this process exits.

#![allow(unsafe_code, reason = "neither std nor rustix wraps `perf_event_open`")]

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::ffi::{CStr, CString, c_char, c_long};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

/// Named counters of function calls.
pub(super) struct CallCounters(Vec<(&'static str, File)>);

impl CallCounters {
    /// Starts counting in every process that runs the file `binary`. `functions` holds the name of a counter and the
    /// demangled name of a function that adds to it.
    ///
    /// # Errors
    ///
    /// Fails without binutils, root or uprobes, or if `binary` lacks one of the functions.
    pub(super) fn attach(binary: &Path, functions: &[(&'static str, &str)]) -> Result<Self> {
        let source = fs::read_to_string("/sys/bus/event_source/devices/uprobe/type");
        let source: u32 = source.context("the kernel does not support uprobes")?.trim().parse()?;
        let symbols = binutils("nm", &["--demangle", "--defined-only", "--no-sort"], binary)?;
        let segments = binutils("readelf", &["--segments", "--wide"], binary)?;
        let (code_offset, code_address) = code_segment(&segments).context("the binary has no executable segment")?;
        let path = CString::new(binary.as_os_str().as_bytes())?;
        let cpus = online_cpus()?;
        let mut counters = Vec::new();
        for &(name, function) in functions {
            let addresses = addresses_of(&symbols, function);
            ensure!(
                !addresses.is_empty(),
                "the binary has no function `{function}`; use a debug build"
            );
            for address in addresses {
                for &cpu in &cpus {
                    let counter = open(source, &path, address - code_address + code_offset, cpu);
                    counters.push((name, counter.context("failed to attach a uprobe, which needs root")?));
                }
            }
        }
        Ok(Self(counters))
    }

    /// Returns the number of calls so far, by counter.
    ///
    /// # Errors
    ///
    /// Fails if a counter cannot be read.
    pub(super) fn read(&self) -> Result<BTreeMap<&'static str, u64>> {
        let mut calls: BTreeMap<_, u64> = BTreeMap::new();
        for (name, counter) in &self.0 {
            let (mut counter, mut count): (&File, _) = (counter, [0; 8]);
            counter.read_exact(&mut count)?;
            *calls.entry(*name).or_default() += u64::from_ne_bytes(count);
        }
        Ok(calls)
    }
}

fn binutils(program: &str, options: &[&str], binary: &Path) -> Result<String> {
    let output = Command::new(program).args(options).arg(binary).output();
    let output = output.with_context(|| format!("failed to run {program}; install it (Debian package `binutils`)"))?;
    ensure!(
        output.status.success(),
        "{program} failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the file offset and the virtual address of the executable segment in the output of `readelf`.
fn code_segment(segments: &str) -> Option<(u64, u64)> {
    let mut lines = segments.lines();
    let line = lines.find(|line| line.contains("LOAD") && line.contains(" R E "))?;
    let mut words = line.split_whitespace().skip(1);
    let mut next = || u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok();
    Some((next()?, next()?))
}

/// Returns the virtual address of each copy of `function` in the output of `nm`.
fn addresses_of(symbols: &str, function: &str) -> Vec<u64> {
    let address = |line: &str| {
        let address = line.strip_suffix(function)?.strip_suffix(' ')?;
        u64::from_str_radix(address.strip_suffix(['t', 'T'])?.trim_end(), 16).ok()
    };
    symbols.lines().filter_map(address).collect()
}

fn online_cpus() -> Result<Vec<c_long>> {
    let stat = fs::read_to_string("/proc/stat")?;
    let number = |line: &str| line.strip_prefix("cpu")?.split(' ').next()?.parse::<c_long>().ok();
    Ok(stat.lines().filter_map(number).collect())
}

/// Opens a counter of how often `cpu` executes the instruction at `offset` in the file `path`. `source` is the kernel's
/// event type for uprobes.
fn open(source: u32, path: &CStr, offset: u64, cpu: c_long) -> Result<File> {
    /// `struct perf_event_attr` up to `config2`.
    #[repr(C)]
    struct Attributes {
        source: u32,
        size: u32,
        defaults: [u64; 6],
        path: *const c_char,
        offset: u64,
    }
    unsafe extern "C" {
        fn syscall(number: c_long, ...) -> c_long;
    }
    const ANY_PROCESS: c_long = -1;
    const NO_GROUP: c_long = -1;
    const CLOSE_ON_EXEC: c_long = 8;
    let perf_event_open: c_long = match ARCH {
        "x86_64" => 298,
        "aarch64" => 241,
        _ => bail!("{ARCH} is not supported"),
    };
    let mut attributes = Attributes {
        source,
        size: size_of::<Attributes>() as u32,
        defaults: [0; 6],
        path: path.as_ptr(),
        offset,
    };
    let attributes = &raw mut attributes;
    // SAFETY: `attributes` has the kernel's layout on both architectures. It and `path` outlive the call.
    let descriptor = unsafe { syscall(perf_event_open, attributes, ANY_PROCESS, cpu, NO_GROUP, CLOSE_ON_EXEC) };
    if descriptor < 0 {
        return Err(io::Error::last_os_error().into());
    }
    // SAFETY: The descriptor is open and has no other owner.
    Ok(unsafe { File::from_raw_fd(descriptor as RawFd) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_are_found_by_their_whole_name() {
        let symbols = "0010 T a::push\n0020 t a::push_urgent\n0030 t b::a::push\n0040 t a::push\n0050 d a::push\n";
        assert_eq!(addresses_of(symbols, "a::push"), [0x10, 0x40]);
        let segments = "  LOAD 0x0 0x0 0x0 0x8 0x8 R   0x1000\n  LOAD 0xb00 0x1b00 0x1b00 0xc0 0xc0 R E 0x1000\n";
        assert_eq!(code_segment(segments), Some((0xb00, 0x1b00)));
    }
}
