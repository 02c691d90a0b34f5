//! The `kaiwa` command line, which runs a node and administers a cluster.
//!
//! ```sh
//! kaiwa demo                                      # Try a local cluster with simulated traffic.
//! kaiwa serve --config node.toml                  # Run a node.
//! export KAIWA_ADMIN_KEY=...
//! kaiwa cluster init --node 1=127.0.0.1:7000      # Form a cluster, from another shell.
//! kaiwa tenant load tenant.toml                   # Create or update a tenant.
//! ```
//!
//! This crate deliberately contains no server or routing logic. The `server` crate assembles a node, and most commands
//! are clients of its admin API.

// The commands that the `full` feature adds are the only users of some helpers.
#![cfg_attr(not(feature = "full"), allow(dead_code))]

mod cli;

/// The global allocator. Memory is often allocated on one thread and freed on another, which makes the system allocator
/// take a lock. jemalloc's background threads also return memory after a peak, of which mimalloc kept most.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[cfg(not(any(feature = "jemalloc", debug_assertions)))]
compile_error!("an optimized build needs its allocator: run `cargo build-release`, or add `--features jemalloc`");

fn main() -> std::process::ExitCode {
    cli::main()
}
