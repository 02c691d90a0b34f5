"""Checks each release artifact with the tools that its users have, and runs the image under runc."""

import gzip
import hashlib
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import traceback
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

from support import ROOT, Api, Shop, argument_parser, rerun_isolated, run, step

PUBLIC_REGISTRIES = {"registry.npmjs.org", "pypi.org", "files.pythonhosted.org"}
ARCHIVES = {"tarball": "kaiwa_*_*.tar.gz", "chart": "kaiwa-[0-9]*.tgz", "npm": "kaiwa-sdk-*.tgz", "sdist": "kaiwa_sdk-*.tar.gz", "oci": "*.oci.tar"}


def unpack(artifacts, work):
    for name, pattern in ARCHIVES.items():
        (work / name).mkdir()
        run("tar", "--extract", "--file", artifacts.find(pattern), f"--strip-components={0 if name == 'oci' else 1}", cwd=work / name)
    shutil.unpack_archive(artifacts.find("*.whl"), work / "wheel", "zip")
    run("dpkg-deb", "--raw-extract", artifacts.deb, work / "deb")
    run("umoci", "unpack", f"--image={work}/oci:{artifacts.version}", work / "bundle")


def binaries(work):
    return [work / prefix / "bin/kaiwa" for prefix in ("tarball", "deb/usr", "bundle/rootfs/usr")]


def read_sbom(artifacts):
    return json.loads(artifacts.find("*.cdx.json").read_text())


def listed_packages(artifacts):
    return {(component["name"], component["version"]) for component in read_sbom(artifacts)["components"]}


def checksums_cover_every_file(artifacts, work):
    verified = re.findall("(.*): OK", run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=artifacts.directory))
    assert {*verified, "SHA256SUMS"} == set(os.listdir(artifacts.directory))


def every_package_has_the_binary_of_the_sbom(artifacts, work):
    (expected,) = read_sbom(artifacts)["metadata"]["component"]["hashes"]
    for binary in binaries(work):
        assert hashlib.sha256(binary.read_bytes()).hexdigest() == expected["content"], binary
        assert run(binary, "--version").split() == ["kaiwa", artifacts.version]


def lintian_has_no_warnings(artifacts, work):
    run("lintian", "--allow-root", "--fail-on=error,warning", artifacts.deb)


def sbom_is_valid_and_has_the_linked_crates(artifacts, work):
    error = JsonStrictValidator(SchemaVersion.V1_6).validate_str(artifacts.find("*.cdx.json").read_text())
    assert error is None, error
    # Panic messages name the source files that were compiled in.
    paths = re.findall(rb"/(?:crates|registry/src/[\w.-]+)/([\w-]+?)-(\d+\.\d+\.[\w.+-]+)/src/", binaries(work)[0].read_bytes())
    linked, listed = {(name.decode(), version.decode()) for name, version in paths}, listed_packages(artifacts)
    assert len(linked) > 100 and linked <= listed, linked - listed
    assert not {"proptest", "serde_derive", "vite", "vitest"} & {name for name, _ in listed}


def notices_cover_the_sbom(artifacts, work):
    notices = artifacts.find("THIRD-PARTY-NOTICES.txt").read_text()
    assert set(re.findall(r"^(\S+) (\S+) \(.*\) https://", notices, re.MULTILINE)) == listed_packages(artifacts)
    # The author of jemalloc, a vendored C library; a font's license; a package that only CSS imports.
    for text in ("Jason Evans", "SIL OPEN FONT LICENSE", "@radix-ui/colors"):
        assert text in notices, text
    for binary in binaries(work):
        assert (binary.parents[1] / "share/doc/kaiwa/THIRD-PARTY-NOTICES.txt").read_text() == notices


def chart_deploys_this_version(artifacts, work):
    chart = artifacts.find(f"kaiwa-{artifacts.version}.tgz")
    run("helm", "lint", "--strict", chart)
    assert f"kaiwa:{artifacts.version}" in run("helm", "template", chart)


def nothing_names_the_build_machine(artifacts, work):
    """The build itself checks the binary, because one that is passed with `--binary` can contain paths."""
    registries = run("npm", "config", "get", "registry") + run(sys.executable, "-m", "pip", "config", "list")
    mirrors = {urlsplit(url).hostname for url in re.findall(r"https?://[^\s']+", registries)} - PUBLIC_REGISTRIES
    private = [f"{ROOT}/", f"{Path.home()}/.cargo", "/kaiwa-dist-", "/mmdebstrap.", *mirrors]
    for file in {*work.rglob("*"), *artifacts.directory.glob("*.json")} - set(binaries(work)):
        # umoci has written the files beside the root file system.
        if not file.is_symlink() and file.is_file() and file.parent != work / "bundle":
            content = gzip.decompress(file.read_bytes()) if file.suffix == ".gz" else file.read_bytes()
            assert not [text for text in private if text.encode() in content], file
    assert not any((work / "bundle/rootfs/etc" / name).exists() for name in ("hostname", "resolv.conf"))


def image_loads_in_both_formats(artifacts, work):
    archive = artifacts.find("*.oci.tar")
    for source in (f"oci-archive:{archive}", f"docker-archive:{archive}:kaiwa:{artifacts.version}"):
        assert json.loads(run("skopeo", "inspect", "--config", source))["config"]["User"] == "10001:10001"
    root = work / "bundle/rootfs"
    assert (root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100
    assert not run("find", root, "-type", "f", "-perm", "/6000")


def configure_container(work):
    """Keeps the image's user and command. Adds volumes, a read-only root and this network, and drops all capabilities."""
    file = work / "bundle/config.json"
    spec = json.loads(file.read_text())
    spec["root"]["readonly"] = True
    spec["process"] |= {"terminal": False, "capabilities": {}, "rlimits": []}
    spec["process"]["env"] += [
        f"KAIWA_ADMIN_KEY={secrets.token_hex(32)}",
        'KAIWA_AUTH__ADMIN_KEYS=[{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]',
        "KAIWA_NODE__API_ADVERTISE=http://127.0.0.1:8000",
        "KAIWA_NODE__CLUSTER_ADVERTISE=127.0.0.1:7000",
    ]
    spec["linux"]["namespaces"] = [namespace for namespace in spec["linux"]["namespaces"] if namespace["type"] != "network"]
    for path in ("/var/lib/kaiwa", "/etc/kaiwa/certs", "/tmp"):
        volume = work / f"volume-{Path(path).name}"
        run("cp", "--archive", f"{work}/bundle/rootfs{path}", volume)
        spec["mounts"].append({"destination": path, "type": "bind", "source": str(volume), "options": ["bind"]})
    run(binaries(work)[0], "cluster", "certs", "--dir", work / "volume-certs", "--node", "1=127.0.0.1")
    run("chown", "--recursive", "10001", work / "volume-certs")
    file.write_text(json.dumps(spec))


@contextmanager
def container(work):
    """Runs the image, and yields a function that runs a script in it."""
    log = work / "container.log"
    with log.open("w") as output:
        process = subprocess.Popen(["runc", "run", "--bundle", work / "bundle", work.name], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        Api("http://127.0.0.1:9000").fetch("GET", "/livez")
        yield lambda script: run("runc", "exec", work.name, "sh", "-ec", script)
    finally:
        process.terminate()
        assert process.wait(60) == 0, log.read_text()


def image_keeps_a_conversation_across_a_restart(artifacts, work):
    configure_container(work)
    api = Api("http://127.0.0.1:8000")
    with container(work) as shell:
        assert shell("stat --format=%u /proc/1; cat /proc/1/comm").split() == ["10001", "kaiwa"]
        shell("kaiwa cluster init --node 1=127.0.0.1:7000")
        verify_conversation = Shop(api, shell).converse()
    with container(work):
        verify_conversation()


def sbom_has_the_bundled_npm_packages(artifacts, work):
    with container(work):
        for path in ("/licenses.txt", "/web/licenses.txt"):
            bundled = set(re.findall(r"^## (\S+) - (\S+)", Api("http://127.0.0.1:8000").fetch("GET", path).decode(), re.MULTILINE))
            assert bundled and bundled <= listed_packages(artifacts), bundled - listed_packages(artifacts)
            assert path != "/licenses.txt" or "@radix-ui/colors" in dict(bundled), "a package that only CSS imports is missing"


def sdks_install_and_load(artifacts, work):
    project = work / "project"
    run("npm", "install", "--prefix", project, artifacts.find(f"kaiwa-sdk-{artifacts.version}.tgz"))
    run("node", "--input-type=module", "--eval", "import { Kaiwa } from '@kaiwa/sdk'", cwd=project)
    for number, pattern in enumerate((f"kaiwa_sdk-{artifacts.version}-*.whl", ARCHIVES["sdist"])):
        run(sys.executable, "-m", "pip", "install", "--no-compile", "--target", project / str(number), artifacts.find(pattern))
        run(sys.executable, "-S", "-c", "from kaiwa import Kaiwa", cwd=project / str(number))


CHECKS = [
    checksums_cover_every_file,
    nothing_names_the_build_machine,
    every_package_has_the_binary_of_the_sbom,
    sbom_is_valid_and_has_the_linked_crates,
    notices_cover_the_sbom,
    chart_deploys_this_version,
    image_loads_in_both_formats,
    sdks_install_and_load,
    lintian_has_no_warnings,
]
# The image listens on fixed ports of all interfaces, so it runs in its own network namespace.
ISOLATED_CHECKS = [image_keeps_a_conversation_across_a_restart, sbom_has_the_bundled_npm_packages]


def count_failures(checks, artifacts, work):
    failures = 0
    for check in checks:
        try:
            with step(check.__name__):
                check(artifacts, work)
        except Exception:
            print(f"FAIL  {check.__name__}\n{traceback.format_exc()}", flush=True)
            failures += 1
    return failures


def main():
    options = argument_parser(__doc__).parse_args()
    if options.isolated:
        return count_failures(ISOLATED_CHECKS, options.artifacts, options.isolated)
    with tempfile.TemporaryDirectory(prefix="kaiwa-artifacts-") as directory:
        work = Path(directory)
        unpack(options.artifacts, work)
        failures = count_failures(CHECKS, options.artifacts, work) + abs(rerun_isolated(work))
    print(f"{failures} of {len(CHECKS + ISOLATED_CHECKS)} checks failed")
    return failures


if __name__ == "__main__":
    sys.exit(main())
