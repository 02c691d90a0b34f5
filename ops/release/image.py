"""The container image: Debian's essential packages and kaiwa's Debian package. No container engine is involved."""

import json
import shlex
from datetime import UTC, datetime

from packages import tar
from project import ROOT, run

DEBIAN_RELEASE = "trixie"
DPKG_OPTIONS = [
    *(f"path-exclude=/usr/share/{name}/*" for name in ("doc", "info", "locale", "man")),
    "path-include=/usr/share/doc/*/copyright",
    "path-include=/usr/share/doc/kaiwa/THIRD-PARTY-NOTICES.txt",
]
CONFIGURATION = {
    "user": ["10001:10001"],
    "entrypoint": ["/usr/bin/kaiwa"],
    "cmd": ["serve", "--config", "/etc/kaiwa/node.toml"],
    "env": ["PATH=/usr/sbin:/usr/bin"],
    "workingdir": ["/var/lib/kaiwa"],
    "volume": ["/var/lib/kaiwa"],
    "exposedports": ["7000/tcp", "8000/tcp", "9000/tcp"],
    "label": ["org.opencontainers.image.title=kaiwa", "org.opencontainers.image.licenses=MIT OR Apache-2.0"],
}


def build_layer(release):
    layer = release.work / "layer.tar"
    hooks = [
        f"upload {shlex.quote(str(release.artifact('deb')))} /tmp/kaiwa.deb",
        f"upload {shlex.quote(str(ROOT / 'ops/release/image-setup.sh'))} /tmp/setup.sh",
        'chroot "$1" sh /tmp/setup.sh',
    ]
    # Named explicitly, because an older mmdebstrap does not know that this release has security updates.
    sources = [
        f"deb http://deb.debian.org/debian {DEBIAN_RELEASE} main",
        f"deb http://deb.debian.org/debian-security {DEBIAN_RELEASE}-security main",
    ]
    options = [
        "--variant=essential",
        "--include=adduser,ca-certificates",
        "--keyring=/usr/share/keyrings/debian-archive-keyring.gpg",
        "--skip=output/dev",
        *(f"--dpkgopt={option}" for option in DPKG_OPTIONS),
        *(f"--customize-hook={hook}" for hook in hooks),
    ]
    run("mmdebstrap", *options, DEBIAN_RELEASE, layer, *sources)
    return layer


def name_image(layout, name):
    """Adds the metadata that `docker save` writes, so that Docker, Podman and containerd load it as `name`."""

    def path(descriptor):
        return "blobs/" + descriptor["digest"].replace(":", "/")

    index = json.loads((layout / "index.json").read_text())
    (descriptor,) = index["manifests"]
    descriptor["annotations"]["io.containerd.image.name"] = f"docker.io/library/{name}"
    (layout / "index.json").write_text(json.dumps(index))
    manifest = json.loads((layout / path(descriptor)).read_text())
    entry = {
        "Config": path(manifest["config"]),
        "RepoTags": [name],
        "Layers": [path(layer) for layer in manifest["layers"]],
    }
    (layout / "manifest.json").write_text(json.dumps([entry]))


def build(release):
    layout = release.work / "image"
    image = f"--image={layout}:{release.version}"
    created = datetime.fromtimestamp(release.timestamp, UTC).isoformat()
    settings = [f"--config.{name}={value}" for name, values in CONFIGURATION.items() for value in values]
    settings += [f"--config.label=org.opencontainers.image.version={release.version}", f"--created={created}"]

    run("umoci", "init", "--layout", layout)
    run("umoci", "new", image)
    run(
        "umoci",
        "raw",
        "add-layer",
        image,
        f"--history.created={created}",
        "--history.created_by=cargo xtask dist",
        build_layer(release),
    )
    run("umoci", "config", image, "--no-history", *settings)
    run("umoci", "gc", "--layout", layout)
    name_image(layout, f"kaiwa:{release.version}")
    tar(
        release,
        release.artifact("oci.tar"),
        layout,
        "--mode=a+rX",
        "oci-layout",
        "index.json",
        "manifest.json",
        "blobs",
    )
