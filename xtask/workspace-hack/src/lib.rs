//! Enables the union of the features that the workspace uses of each dependency, so that `cargo test --package X` reuses the
//! workspace build. Every crate has it as a dev-dependency. See <https://docs.rs/cargo-hakari/latest/cargo_hakari/about/>.
