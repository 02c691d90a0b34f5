"""Checks each release artifact with the tools that its users have. test_image.py runs the image."""

import gzip
import hashlib
import json
import os
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

from harness import ROOT, run

PUBLIC_REGISTRIES = {"registry.npmjs.org", "pypi.org", "files.pythonhosted.org"}
ARCHIVES = {
    "tarball": "kaiwa_*_*.tar.gz",
    "chart": "kaiwa-[0-9]*.tgz",
    "npm": "kaiwa-sdk-*.tgz",
    "sdist": "kaiwa_sdk-*.tar.gz",
}


@pytest.fixture(scope="module")
def work(module_sandbox, artifacts):
    """A directory with the contents of every artifact."""
    work = module_sandbox.folder
    for name, pattern in ARCHIVES.items():
        artifacts.unpack(pattern, work / name)
    shutil.unpack_archive(artifacts.find("*.whl"), work / "wheel", "zip")
    run("dpkg-deb", "--raw-extract", artifacts.deb, work / "deb")
    artifacts.unpack_image(work)
    return work


def binaries(work):
    return [work / prefix / "bin/kaiwa" for prefix in ("tarball", "deb/usr", "bundle/rootfs/usr")]


def test_checksums_cover_every_file(artifacts):
    verified = re.findall("(.*): OK", run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=artifacts.directory))
    assert {*verified, "SHA256SUMS"} == set(os.listdir(artifacts.directory))


def test_every_package_has_the_binary_of_the_sbom(artifacts, work):
    (expected,) = artifacts.sbom()["metadata"]["component"]["hashes"]
    for binary in binaries(work):
        assert hashlib.sha256(binary.read_bytes()).hexdigest() == expected["content"], binary
        assert run(binary, "--version").split() == ["kaiwa", artifacts.version]


def test_no_package_installs_tests(work):
    for binary in binaries(work):
        samples = binary.parents[1] / "share/kaiwa"
        assert (samples / "prometheus/alerts.yml").is_file()
        assert not [*samples.rglob("test_*"), *samples.rglob("*.test.*")]


def test_lintian_has_no_warnings(artifacts):
    run("lintian", "--allow-root", "--fail-on=error,warning", artifacts.deb)


def test_sbom_is_valid_and_has_the_linked_crates(artifacts, work):
    error = JsonStrictValidator(SchemaVersion.V1_6).validate_str(artifacts.find("*.cdx.json").read_text())
    assert error is None, error
    # Panic messages name the source files that were compiled in.
    paths = re.findall(
        rb"/(?:crates|registry/src/[\w.-]+)/([\w-]+?)-(\d+\.\d+\.[\w.+-]+)/src/", binaries(work)[0].read_bytes()
    )
    linked, listed = {(name.decode(), version.decode()) for name, version in paths}, artifacts.listed_packages()
    assert len(linked) > 100 and linked <= listed, linked - listed
    assert not {"proptest", "serde_derive", "vite", "vitest"} & {name for name, _ in listed}


def test_notices_cover_the_sbom(artifacts, work):
    notices = artifacts.find("THIRD-PARTY-NOTICES.txt").read_text()
    assert set(re.findall(r"^(\S+) (\S+) \(.*\) https://", notices, re.MULTILINE)) == artifacts.listed_packages()
    # The author of jemalloc, a vendored C library; a font's license; a package that only CSS imports.
    for text in ("Jason Evans", "SIL OPEN FONT LICENSE", "@radix-ui/colors"):
        assert text in notices, text
    for binary in binaries(work):
        assert (binary.parents[1] / "share/doc/kaiwa/THIRD-PARTY-NOTICES.txt").read_text() == notices


def test_chart_deploys_this_version(artifacts):
    chart = artifacts.find(f"kaiwa-{artifacts.version}.tgz")
    run("helm", "lint", "--strict", chart)
    assert f"kaiwa:{artifacts.version}" in run("helm", "template", chart)


def test_nothing_names_the_build_machine(artifacts, work):
    """The build itself checks the binary, because one that is passed with `--binary` can contain paths."""
    registries = run("npm", "config", "get", "registry") + run(sys.executable, "-m", "pip", "config", "list")
    mirrors = {urlsplit(url).hostname for url in re.findall(r"https?://[^\s']+", registries)} - PUBLIC_REGISTRIES
    private = [f"{ROOT}/", f"{Path.home()}/.cargo", "/kaiwa-dist-", "/mmdebstrap.", *mirrors]
    binary = binaries(work)[0].read_bytes()
    for file in {*work.rglob("*"), *artifacts.directory.glob("*.json")} - set(binaries(work)):
        # umoci has written the files beside the root file system.
        if not file.is_symlink() and file.is_file() and file.parent != work / "bundle":
            content = file.read_bytes()
            # The image's layer has no suffix, and contains another copy of the binary.
            if content.startswith(b"\x1f\x8b"):
                content = gzip.decompress(content).replace(binary, b"")
            assert not [text for text in private if text.encode() in content], file
    assert not any((work / "bundle/rootfs/etc" / name).exists() for name in ("hostname", "resolv.conf"))


def test_image_loads_in_both_formats(artifacts, work):
    archive = artifacts.find("*.oci.tar")
    for source in (f"oci-archive:{archive}", f"docker-archive:{archive}:kaiwa:{artifacts.version}"):
        assert json.loads(run("skopeo", "inspect", "--config", source))["config"]["User"] == "10001:10001"
    root = work / "bundle/rootfs"
    assert (root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100
    assert not run("find", root, "-type", "f", "-perm", "/6000")


def test_sdks_install_and_load(sandbox, artifacts):
    project = sandbox.folder / "project"
    run("npm", "install", "--prefix", project, artifacts.find(f"kaiwa-sdk-{artifacts.version}.tgz"))
    run("node", "--input-type=module", "--eval", "import { Kaiwa } from '@kaiwa/sdk'", cwd=project)
    for number, pattern in enumerate((f"kaiwa_sdk-{artifacts.version}-*.whl", ARCHIVES["sdist"])):
        run(
            sys.executable,
            "-m",
            "pip",
            "install",
            "--no-compile",
            f"--target={project}/{number}",
            artifacts.find(pattern),
        )
        run(sys.executable, "-S", "-c", "from kaiwa import Kaiwa", cwd=project / str(number))
