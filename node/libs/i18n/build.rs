//! Rebuilds the crate when a language is added. `rust-embed` tracks only the files that it has already seen.

fn main() {
    println!("cargo::rerun-if-changed=locales");
}
