"""The contents and the types of the packages."""

import re
import sys
import zipfile

from harness import request
from sdk.project import PYTHON

BROWSER_REDIRECTS = {"GET /v1/login", "GET /v1/login/callback", "GET /v1/mailbox-sign-in/callback"}
FILE_TRANSFERS = {"GET /v1/files/{file}", "HEAD /v1/files/{file}", "PATCH /v1/files/{file}"}


def test_python_types(project):
    """The package, the examples and the guides pass `mypy --strict`, and wrong calls do not."""
    project.run(PYTHON, "-c", "import kaiwa.types")
    mypy = [sys.executable, "-m", "mypy", "--strict", "--python-executable", PYTHON]
    project.run(*mypy, "--package", "kaiwa")
    project.run(*mypy, *project.directory.glob("*.py"))


def test_node_without_dom(project):
    """The npm package also works in a CommonJS project, and with Node.js's types alone."""
    project.run(
        "node", "--input-type=commonjs", "--eval", "new (require('@kaiwa/sdk').Kaiwa)({ url: 'http://127.0.0.1' })"
    )
    project.run("node_modules/.bin/tsc", *"--noEmit --strict --module nodenext --lib es2022 bot.ts".split())


def test_source_distribution(project):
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


def test_whole_api(project, cluster):
    """Both packages have a method for every operation of both ports."""
    urls = [f"{origin}/openapi.json" for origin in (cluster.url, cluster.nodes[0].admin_url)]
    paths = [item for url in urls for item in request("GET", url, timeout_s=120)["paths"].items()]
    expected = (
        {f"{verb.upper()} {path}" for path, verbs in paths for verb in verbs} - BROWSER_REDIRECTS - FILE_TRANSFERS
    )
    for package in ("node_modules/@kaiwa/sdk", ".venv/lib/*/site-packages/kaiwa"):
        (table,) = project.directory.glob(f"{package}/METHODS.md")
        covered = set(re.findall(r"\| `([A-Z]+ /\S+)` \|", table.read_text()))
        assert covered == expected, package
