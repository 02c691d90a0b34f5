#!/usr/bin/env python3
"""Builds the npm package, the wheel and the source distribution of the SDKs for the API of a kaiwa binary."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path

import unasync
from generator import names, python, typescript
from generator.model import Api

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
WEB = ROOT / "node/web"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
TYPED_DICT_OPTIONS = """
    --input-file-type openapi --output-model-type typing.TypedDict --target-python-version 3.11 --formatters builtin
    --use-schema-description --use-field-description --no-use-closed-typed-dict --disable-timestamp --disable-warnings
""".split()
SYNC_NAMES = {"AsyncKaiwa": "Kaiwa", "AsyncClient": "Client", "aclose": "close", "async_sleep": "sync_sleep"}


def run(*command: str | Path, cwd: Path = WEB, **environment: str) -> None:
    subprocess.run(command, cwd=cwd, env=os.environ | environment, check=True)


def stage(language: str, work: Path) -> Path:
    """Copies a package's handwritten files, so that the build leaves nothing in the source tree."""
    package = shutil.copytree(HERE / language, work / language, ignore=shutil.ignore_patterns("__pycache__"))
    for license_file in ROOT.glob("LICENSE-*"):
        shutil.copy(license_file, package)
    return package


def method_table(api: Api, spell: Callable[[str], str]) -> str:
    rows = ["# Methods", "", "| Method | Operation | Description |", "|---|---|---|"]
    for method in sorted(api.methods, key=lambda method: method.name):
        name, summary = ".".join(map(spell, method.name)), method.summary.replace("\n", " ")
        rows.append(f"| `{name}` | `{method.verb} {method.path}` | {summary} |")
    return "\n".join(rows) + "\n"


def add_import_extensions(declarations: Path) -> None:
    """Completes relative imports, because Node.js's module resolution needs whole file names."""

    def complete(match: re.Match[str]) -> str:
        return match[0] + ("/index.js" if (declarations.parent / match[1]).is_dir() else ".js")

    declarations.write_text(re.sub(r'(?:from |import\()"(\.[\w./-]+)', complete, declarations.read_text()))


def build_typescript(api: Api, schemas: Path, package: Path, out: Path) -> None:
    source = shutil.copytree(WEB / "sdk", package / "src")
    (source / "api.ts").write_text(typescript.module(api.tree()))
    (package / "METHODS.md").write_text(method_table(api, names.camel_case))
    options = ["--default-non-nullable=false", "--empty-objects-unknown"]
    run("node_modules/.bin/openapi-typescript", schemas, "--output", source / "schema.d.ts", *options)
    run("node", "node_modules/typescript-native/bin/tsc", "--project", package)
    shutil.copy(source / "schema.d.ts", package / "types")
    for declarations in (package / "types").rglob("*.d.ts"):
        add_import_extensions(declarations)
    options = ["--config", "vite.sdk.config.ts", "--outDir", package / "dist"]
    run("node_modules/.bin/vite", "build", *options, KAIWA_SDK_ENTRY=str(source / "api.ts"))
    run("npm", "pkg", "set", f"version={VERSION}", cwd=package)
    run("npm", "pack", "--loglevel=warn", "--pack-destination", out, cwd=package)


def build_python(api: Api, schemas: Path, package: Path, out: Path) -> None:
    source = package / "kaiwa"
    (source / "_version.py").write_text(f'__version__ = "{VERSION}"\n')
    (source / "_async/api.py").write_text(python.module(api.tree()))
    (source / "METHODS.md").write_text(method_table(api, python.identifier))
    files = ["--input", schemas, "--output", source / "types.py"]
    run(sys.executable, "-m", "datamodel_code_generator", *files, *TYPED_DICT_OPTIONS)
    rule = unasync.Rule("/_async/", "/_sync/", SYNC_NAMES)
    unasync.unasync_files([str(file) for file in source.glob("_async/*.py")], [rule])
    run(sys.executable, "-m", "hatchling", "build", "--directory", out, cwd=package)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kaiwa", type=Path, required=True, help="the path of the kaiwa binary")
    parser.add_argument("out", type=Path, help="the directory for the packages")
    arguments = parser.parse_args()
    out = arguments.out.resolve()
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="kaiwa-sdk-") as directory:
        work = Path(directory)
        file = work / "openapi.json"
        run("node", "scripts/generate-api.mjs", "--json", file, KAIWA_BIN=str(arguments.kaiwa.resolve()), KAIWA_URL="")
        description = json.loads(file.read_text())
        api = Api(description)
        description |= {"paths": {}, "webhooks": {}}
        file.write_text(json.dumps(description | {"components": {"schemas": api.schemas}}))
        build_typescript(api, file, stage("typescript", work), out)
        file.write_text(json.dumps(description | {"components": {"schemas": python.schemas(api)}}))
        build_python(api, file, stage("python", work), out)


if __name__ == "__main__":
    main()
