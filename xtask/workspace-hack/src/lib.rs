//! Enables every dependency feature that any workspace crate uses, so that `cargo test --package X` reuses the
//! workspace build. Every crate has this one as a dev-dependency. See
//! <https://docs.rs/cargo-hakari/latest/cargo_hakari/about/>.
