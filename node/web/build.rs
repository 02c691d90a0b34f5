//! Rebuilds the crate when an asset is added. Cargo otherwise tracks only the files that are already embedded.

fn main() {
    println!("cargo::rerun-if-changed=assets");
}
