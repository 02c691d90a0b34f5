"""The third-party code in the binary, as a CycloneDX SBOM and as license notices."""

import hashlib
import json
import re
import sys
import tomllib
import uuid
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from cyclonedx.model import HashAlgorithm, HashType
from cyclonedx.model.bom import Bom, BomMetaData
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.model.license import LicenseExpression
from cyclonedx.output.json import JsonV1Dot6
from packageurl import PackageURL
from project import PRODUCTION_BUILD, ROOT, cargo_metadata, run

# These are regular dependencies because `cargo build` needs them, but they are not bundled.
NPM_BUILD_TOOLS = re.compile(r"vite|@vitejs/.*|@types/.*")
LICENSE_FILE = re.compile(r"(licen[sc]e|copying|copyright|notice|unlicense)([-_.].*)?", re.IGNORECASE)
SOURCE_SUFFIXES = {".rs", ".js", ".mjs", ".ts", ".map", ".py", ".svg"}
UNSHIPPED_DIRECTORIES = {"node_modules", "test", "tests", "testdata", "examples", "benches"}
NOTICES_HEADER = """Third-party software in kaiwa

kaiwa contains the packages below, unmodified. Each notice follows the packages that it applies to. The source code of
each package, including those under the Mozilla Public License, is available at the address beside its name. Where a
package offers a choice of licenses, all of its texts are included, and kaiwa uses it under a permissive one.
"""


@dataclass(frozen=True, order=True)
class Package:
    # `cargo` or `npm`.
    ecosystem: str
    name: str
    version: str
    # An SPDX expression, or empty if the package has only a license file.
    license: str = field(compare=False)
    directory: Path = field(compare=False)
    authors: str = field(compare=False, default="")
    sha256: str | None = field(compare=False, default=None)

    @property
    def url(self):
        if self.ecosystem == "cargo":
            return f"https://crates.io/crates/{self.name}/{self.version}"
        return f"https://www.npmjs.com/package/{self.name}/v/{self.version}"


def crate_edges():
    """Yields (dependent, dependency) for the linked crates. `None` stands for kaiwa's own code."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(crate["name"], crate["version"]): crate.get("checksum") for crate in locked}
    crates = {}
    for crate in cargo_metadata()["packages"]:
        key = crate["name"], crate["version"]
        # Older manifests separate alternatives with a slash.
        expression = re.sub(r"\s*/\s*", " OR ", crate["license"] or "")
        package = Package(
            "cargo", *key, expression, Path(crate["manifest_path"]).parent, ", ".join(crate["authors"]), checksums[key]
        )
        crates[key] = package if crate["source"] else None

    # The graph of `cargo metadata` also has the crates that only the features of tests enable.
    tree = run(
        "cargo",
        "tree",
        "--locked",
        *PRODUCTION_BUILD,
        "--edges=normal,no-proc-macro",
        "--prefix=depth",
        "--format= {p}",
    )
    ancestors = []
    for line in tree.splitlines():
        depth, name, version = line.split()[:3]
        ancestors[int(depth) :] = [crates[name, version.removeprefix("v")]]
        if ancestors[-1]:
            yield ancestors[-2], ancestors[-1]


def npm_edges():
    """Like `crate_edges`, for the web application and the widget. Vite's list omits what only CSS imports."""
    nodes = {node["location"]: node for node in json.loads(run("npm", "query", ".prod", cwd=ROOT / "node/web"))}
    pending, seen = [(None, nodes[""])], set()
    while pending:
        dependent, parent = pending.pop()
        for node in filter(None, map(nodes.get, parent["to"])):
            if NPM_BUILD_TOOLS.fullmatch(node["name"]):
                continue
            package = Package("npm", node["name"], node["version"], node.get("license", ""), Path(node["path"]))
            yield dependent, package
            if package not in seen:
                seen.add(package)
                pending.append((package, node))


def collect():
    """Maps each package to its direct dependencies, and `None` to those of kaiwa."""
    graph = defaultdict(set)
    for dependent, dependency in (*crate_edges(), *npm_edges()):
        graph[dependent].add(dependency)
        graph.setdefault(dependency, set())
    return graph


def component(package):
    scope, _, name = package.name.rpartition("/")
    purl = PackageURL(package.ecosystem, scope or None, name, package.version)
    return Component(
        name=package.name,
        version=package.version,
        purl=purl,
        bom_ref=str(purl),
        licenses=[LicenseExpression(package.license)] if package.license else [],
        hashes=[HashType(alg=HashAlgorithm.SHA_256, content=package.sha256)] if package.sha256 else [],
    )


def sbom(release, graph):
    digest = hashlib.sha256(release.binary.read_bytes())
    application = Component(
        type=ComponentType.APPLICATION,
        name="kaiwa",
        version=release.version,
        bom_ref="kaiwa",
        licenses=[LicenseExpression("MIT OR Apache-2.0")],
        hashes=[HashType(alg=HashAlgorithm.SHA_256, content=digest.hexdigest())],
    )
    components = {package: component(package) for package in graph if package}
    bom = Bom(
        serial_number=uuid.UUID(bytes=digest.digest()[:16], version=4),
        metadata=BomMetaData(component=application, timestamp=datetime.fromtimestamp(release.timestamp, UTC)),
        components=components.values(),
    )
    for package, needed in graph.items():
        bom.register_dependency(components.get(package, application), [components[other] for other in needed])
    return JsonV1Dot6(bom).output_as_string(indent=2)


def license_files(package):
    """Yields a package's license files, including those of the C libraries that it vendors."""
    for path in sorted(package.directory.rglob("*")):
        is_license = LICENSE_FILE.fullmatch(path.name) or path.parent.name == "LICENSES"
        is_shipped = UNSHIPPED_DIRECTORIES.isdisjoint(path.relative_to(package.directory).parts)
        if is_license and is_shipped and path.is_file() and path.suffix not in SOURCE_SUFFIXES:
            yield path


def standard_text(package):
    """Returns the text of a declared license, for a package that was published without one."""
    choices = package.license.split(" OR ")
    for name in ("Apache-2.0", "MPL-2.0"):
        if name in choices:
            return Path("/usr/share/common-licenses", name).read_text()
    if "MIT" in choices:
        holder = package.authors or f"The {package.name} authors"
        return re.sub("Copyright .*", lambda _: f"Copyright (c) {holder}", (ROOT / "LICENSE-MIT").read_text(), count=1)
    sys.exit(
        f"error: {package.name} has no license file; "
        f"add the text of `{package.license}` to `standard_text` in {__file__}"
    )


def notices(graph):
    texts, users = {}, defaultdict(list)
    for package in sorted(filter(None, graph)):
        found = [path.read_text(errors="replace") for path in license_files(package)]
        for text in found or [standard_text(package)]:
            # Most copies of a license differ only in their spacing.
            key = " ".join(text.split())
            texts.setdefault(key, text.strip("\n"))
            users[key].append(f"{package.name} {package.version} ({package.license or 'see below'}) {package.url}")
    sections = ["\n".join([*dict.fromkeys(users[key]), "", text, ""]) for key, text in texts.items()]
    return f"\n{'=' * 100}\n".join([NOTICES_HEADER, *sections])
