//! The binary `kaiwa`.

mod cli;

/// What one thread makes another frees, which the C library's allocator does under a lock.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    cli::main()
}
