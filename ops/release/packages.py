"""The tarball and the Debian package, which contain the same files."""

import email.utils
import shutil
from string import Template

from project import ROOT, run, write

NOTICES = "THIRD-PARTY-NOTICES.txt"
DEBIAN = ROOT / "ops/debian"
# The parts of ops/ that are not installed as samples. Hidden files include the secrets of a local Compose deployment.
UNSHIPPED = ["debian", "helm", "release", "systemd", "tests", "*.test.*", "__pycache__", ".*"]
COMPLETIONS = {
    "bash": "bash-completion/completions/kaiwa",
    "zsh": "zsh/vendor-completions/_kaiwa",
    "fish": "fish/vendor_completions.d/kaiwa.fish",
}


def stage(release):
    """Returns a directory with the files to install under a prefix such as /usr."""
    prefix = release.work / f"kaiwa-{release.version}"
    share = prefix / "share"
    manual, documents = share / "man/man1", share / "doc/kaiwa"
    for directory in (prefix / "bin", manual, documents):
        directory.mkdir(parents=True)
    (prefix / "bin/kaiwa").hardlink_to(release.binary)
    shutil.copytree(ROOT / "ops/systemd", prefix / "lib/systemd/system")
    shutil.copytree(ROOT / "ops", share / "kaiwa", ignore=shutil.ignore_patterns(*UNSHIPPED))

    run(release.binary, "man-pages", manual)
    run("gzip", "-9", "--no-name", *manual.iterdir())
    for shell, path in COMPLETIONS.items():
        write(share / path, run(release.binary, "completions", shell))

    shutil.copytree(ROOT / "docs", documents / "docs")
    # The guides link to ../../ops.
    (documents / "ops").symlink_to("../../kaiwa")
    for name in ("README.md", "CHANGELOG.md", "SECURITY.md", "LICENSE-MIT", "LICENSE-APACHE"):
        shutil.copy(ROOT / name, documents)
    shutil.copy(release.output / NOTICES, documents)
    shutil.copy(release.artifact("cdx.json"), share / "kaiwa/kaiwa.cdx.json")
    run("chmod", "-R", "u=rwX,go=rX", prefix)
    return prefix


def tar(release, archive, directory, *arguments):
    """Writes an archive that does not depend on the user, the time or the order of the files on disk."""
    neutral = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", f"--mtime=@{release.timestamp}"]
    run("tar", "--create", "--file", archive, *neutral, *arguments, cwd=directory)


def build_tarball(release, prefix):
    gzip = f"--use-compress-program=gzip --no-name -{1 if release.fast else 9}"
    tar(release, release.artifact("tar.gz"), prefix.parent, gzip, prefix.name)


def library_dependencies(release, root):
    """Returns the Debian packages, with minimum versions, that provide the symbols that the binary imports."""
    # dpkg-shlibdeps runs only in a source package.
    write(release.work / "debian/control", "")
    return run("dpkg-shlibdeps", "-O", root / "usr/bin/kaiwa", cwd=release.work).strip().removeprefix("shlibs:Depends=")


def add_debian_documents(release, root, fields):
    documents = root / "usr/share/doc/kaiwa"
    terms = (
        "kaiwa is available under the MIT license below or, at your option, the Apache License 2.0\n"
        f"(/usr/share/common-licenses/Apache-2.0). {NOTICES} covers the libraries that it contains.\n\n"
    )
    write(documents / "copyright", terms + (ROOT / "LICENSE-MIT").read_text())
    signature = f"{fields['Maintainer']}  {email.utils.formatdate(release.timestamp)}"
    write(
        documents / "changelog",
        f"kaiwa ({fields['Version']}) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- {signature}\n",
    )
    run("gzip", "-9", "--no-name", documents / "changelog")
    write(root / "usr/share/lintian/overrides/kaiwa", (DEBIAN / "lintian-overrides").read_text())


def build_deb(release, prefix):
    root = release.work / "deb"
    (root / "DEBIAN").mkdir(parents=True)
    run("cp", "--archive", "--link", prefix, root / "usr")
    control = Template((DEBIAN / "control").read_text()).substitute(
        # A tilde sorts a prerelease before its release.
        version=release.version.replace("-", "~"),
        architecture=release.architecture,
        size_kib=run("du", "--summarize", "--apparent-size", "-k", root).split()[0],
        libraries=library_dependencies(release, root),
    )
    add_debian_documents(release, root, email.message_from_string(control))
    files = sorted(path.relative_to(root) for path in root.rglob("*") if path.is_file())
    write(root / "DEBIAN/md5sums", run("md5sum", *files, cwd=root))
    write(root / "DEBIAN/control", control)
    run("install", "--mode=755", "postinst", "prerm", "postrm", root / "DEBIAN", cwd=DEBIAN)
    compression = ["-Zgzip", "-z1"] if release.fast else ["-Zxz"]
    run("dpkg-deb", "--root-owner-group", *compression, "--build", root, release.artifact("deb"))
