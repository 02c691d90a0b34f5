"""Builds the release artifacts that docs/operators/artifacts.md describes."""

import argparse
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import dependencies
import image
import packages
from project import PRODUCTION_BUILD, ROOT, Release, cargo_metadata, last_commit, run, source_date, target_directory

# These would replace the compiler flags, move the binary so that an older one is packaged, or omit the web application.
IGNORED_VARIABLES = {"RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS", "CARGO_BUILD_TARGET", "KAIWA_SKIP_WEB_APP"}


def local_paths():
    """Maps each directory that compilers would embed to a neutral name. A registry's directory names its host."""
    registries = {Path(crate["manifest_path"]).parents[1] for crate in cargo_metadata()["packages"] if crate["source"]}
    sysroot = Path(run("rustc", "--print", "sysroot").strip())
    return {ROOT: "/kaiwa", target_directory(): "/target", sysroot: "/rust"} | dict.fromkeys(
        sorted(registries), "/crates"
    )


def compile_binary(profile):
    mappings = [f"{path}={name}" for path, name in local_paths().items()]
    cflags = [os.environ.get("CFLAGS", ""), *(f"-ffile-prefix-map={mapping}" for mapping in mappings)]
    environment = os.environ | {"CFLAGS": " ".join(cflags).strip()}
    for name in sorted(IGNORED_VARIABLES & environment.keys()):
        print(f"warning: ignoring {name}", file=sys.stderr)
        del environment[name]
    # A build of modified sources reports its checksum instead, so that it cannot pass for the release.
    if (commit := last_commit("%h")) and not run("git", "status", "--porcelain", "--untracked-files=no"):
        environment["KAIWA_COMMIT"] = commit
    flags = [f"--remap-path-prefix={mapping}" for mapping in mappings]
    # This saves 7 MB. It needs glibc 2.36, as in Debian 12.
    flags.append("-Clink-arg=-Wl,-z,pack-relative-relocs")
    # Unlike RUSTFLAGS, this adds to the flags in .cargo/config.toml.
    rustflags = "build.rustflags=" + json.dumps(flags)
    run("cargo", "build", "--locked", *PRODUCTION_BUILD, "--profile", profile, "--config", rustflags, env=environment)
    return target_directory() / profile / "kaiwa"


def embedded_paths(binary):
    content = binary.read_bytes()
    # A short path such as /src occurs by chance, and reveals nothing.
    return [str(path) for path in local_paths() if len(path.parts) > 2 and f"{path}/".encode() in content]


def write_checksums(directory):
    lines = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(directory.iterdir())]
    (directory / "SHA256SUMS").write_text("".join(lines))


def build(release):
    print("Building the SBOM and the license notices", flush=True)
    graph = dependencies.collect()
    release.artifact("cdx.json").write_text(dependencies.sbom(release, graph))
    (release.output / packages.NOTICES).write_text(dependencies.notices(graph))

    print("Building the Helm chart and the SDKs", flush=True)
    run("helm", "package", "ops/helm/kaiwa", "--destination", release.output)
    run(sys.executable, "node/sdk/package.py", "--kaiwa", release.binary, release.output)

    print("Building the tarball and the Debian package", flush=True)
    prefix = packages.stage(release)
    packages.build_tarball(release, prefix)
    packages.build_deb(release, prefix)

    print("Building the container image", flush=True)
    image.build(release)
    write_checksums(release.output)


def publish(built, output):
    """Moves the artifacts to `output`, in place of those of an earlier run."""
    output.mkdir(parents=True, exist_ok=True)
    if (checksums := output / "SHA256SUMS").exists():
        for line in checksums.read_text().splitlines():
            if (name := line.split()[-1]).startswith("kaiwa"):
                (output / name).unlink(missing_ok=True)
    for file in sorted(built.iterdir()):
        print(f"{file.stat().st_size / 1e6:8.2f} MB  {output / file.name}")
        shutil.move(file, output / file.name)


def main():
    parser = argparse.ArgumentParser(prog="cargo xtask dist", description=__doc__)
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "--binary", type=Path, metavar="PATH", help="package this build of the current sources instead of compiling"
    )
    source.add_argument(
        "--profile",
        choices=["release", "dist"],
        default="release",
        help="`dist` is smaller, but compiles several times as long",
    )
    parser.add_argument("--output", type=Path, metavar="DIR", help="default: target/artifacts")
    parser.add_argument("--fast", action="store_true", help="compress quickly instead of well")
    options = parser.parse_args()

    os.umask(0o022)
    unstripped = options.binary.resolve() if options.binary else compile_binary(options.profile)
    with tempfile.TemporaryDirectory(prefix="kaiwa-dist-") as directory:
        work = Path(directory)
        binary = work / "kaiwa"
        run("strip", "--remove-section=.comment", "-o", binary, unstripped)
        if paths := embedded_paths(binary):
            problem = f"the binary contains paths of this machine: {', '.join(paths)}"
            if not options.binary:
                sys.exit(f"error: {problem}. Does your Cargo configuration set `rustflags` for this target?")
            print(f"warning: {problem}. Omit --binary for artifacts that you will publish.", file=sys.stderr)
        _, version, *restriction = run(binary, "--version").split()
        if restriction:
            sys.exit(f"error: {unstripped} is not a complete build: {version} {' '.join(restriction)}")
        release = Release(
            binary=binary,
            version=version,
            architecture=run("dpkg", "--print-architecture").strip(),
            timestamp=source_date(),
            fast=options.fast,
            work=work,
            output=work / "artifacts",
        )
        os.environ["SOURCE_DATE_EPOCH"] = str(release.timestamp)
        release.output.mkdir()
        build(release)
        publish(release.output, options.output or target_directory() / "artifacts")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.stdout}error: `{' '.join(map(str, error.cmd))}` failed with exit code {error.returncode}")
