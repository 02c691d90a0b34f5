#!/usr/bin/env bash
# The JetStream feature of the official NATS client turns on Tokio's test utilities in production builds.
#
# Expected:  `async-nats` with only `jetstream` and `ring` leaves Tokio's `test-util` feature off, as it does without `jetstream`.
# Observed:  `cargo tree` lists `test-util` among Tokio's features. `jetstream` needs `tryhard`, which requests `test-util` in its
#            normal dependencies, not its dev-dependencies.
# Versions:  async-nats 0.53.0, tryhard 0.5.2
# Date:      2026-12-27
# Impact:    Cargo unifies features, so the whole program gets Tokio's pausable clock, and `tokio::time::pause` compiles outside tests.
#            A check that a release has no test features fails.
# Source:    The manifests of both crates, https://docs.rs/crate/tryhard/0.5.2/source/Cargo.toml
#
# Resolves dependencies without compiling them. Fails if the behavior changes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/src"
touch "$folder/src/lib.rs"
cd "$folder"

tokio_features() {
  cat >Cargo.toml <<END
[package]
name = "probe"
edition = "2021"

[dependencies]
async-nats = { version = "=0.53.0", default-features = false, features = [$1] }
END
  cargo generate-lockfile --quiet
  if grep -q '^name = "tryhard"' Cargo.lock; then cargo update --quiet tryhard --precise 0.5.2; fi
  cargo tree --quiet --edges normal --package tokio --depth 0 --format '{f}'
}

without=$(tokio_features '"ring"')
with=$(tokio_features '"ring", "jetstream"')
echo "without jetstream: $without"
echo "with jetstream:    $with"
[[ $without != *test-util* && $with == *test-util* ]] || { echo "not reproduced"; exit 1; }
