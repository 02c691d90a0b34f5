//! The binary `kaiwa`.

mod cli;
mod demo;
mod mint;
mod practice;

fn main() -> std::process::ExitCode {
    cli::main()
}
