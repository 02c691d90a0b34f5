"""The contents and the types of the packages."""

import json
import re
import sys
import zipfile

from fixture import PYTHON, case
from node import wait_for

BROWSER_REDIRECTS = {"GET /v1/login", "GET /v1/login/callback", "GET /v1/mailbox-sign-in/callback"}
FILE_TRANSFERS = {"GET /v1/files/{file}", "HEAD /v1/files/{file}", "PATCH /v1/files/{file}"}


@case
def python_types(project):
    """The package, the examples and the guides pass `mypy --strict`, and wrong calls do not."""
    project.run(PYTHON, "-c", "import kaiwa.types")
    mypy = [sys.executable, "-m", "mypy", "--strict", "--python-executable", PYTHON]
    project.run(*mypy, "--package", "kaiwa")
    project.run(*mypy, *project.directory.glob("*.py"))


@case
def node_without_dom(project):
    """The npm package also works in a CommonJS project, and with Node.js's types alone."""
    project.run(
        "node", "--input-type=commonjs", "--eval", "new (require('@kaiwa/sdk').Kaiwa)({ url: 'http://127.0.0.1' })"
    )
    project.run("node_modules/.bin/tsc", *"--noEmit --strict --module nodenext --lib es2022 bot.ts".split())


@case
def source_distribution(project):
    """The source distribution builds the same wheel."""
    project.run(
        sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation", project.package("kaiwa_sdk-*.tar.gz")
    )
    wheel = project.package("kaiwa_sdk-*.whl")
    original, rebuilt = (
        {file.filename: file.CRC for file in zipfile.ZipFile(path).filelist}
        for path in (wheel, project.directory / wheel.name)
    )
    assert rebuilt == original


@case
def whole_api(project):
    """Both packages have a method for every operation of both ports."""
    with project.cluster() as cluster:
        descriptions = [
            json.loads(wait_for(f"{url}/openapi.json", 120)) for url in (cluster.address, cluster.nodes[0].admin)
        ]
    paths = [item for description in descriptions for item in description["paths"].items()]
    expected = (
        {f"{verb.upper()} {path}" for path, verbs in paths for verb in verbs} - BROWSER_REDIRECTS - FILE_TRANSFERS
    )
    for package in ("node_modules/@kaiwa/sdk", ".venv/lib/*/site-packages/kaiwa"):
        (table,) = project.directory.glob(f"{package}/METHODS.md")
        covered = set(re.findall(r"\| `([A-Z]+ /\S+)` \|", table.read_text()))
        assert covered == expected, covered ^ expected
