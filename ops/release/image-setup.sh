#!/bin/sh
# Runs inside the image's root file system, which has the Debian package at /tmp/kaiwa.deb.
set -eu
groupadd --gid 10001 kaiwa
useradd --uid 10001 --gid kaiwa --no-log-init --home-dir /var/lib/kaiwa --shell /usr/sbin/nologin kaiwa
dpkg --install /tmp/kaiwa.deb

# The data is in a subdirectory, because the root of a volume may not be empty.
kaiwa config default > /etc/kaiwa/node.toml
sed -i -e 's#"./data/node-1"#"/var/lib/kaiwa/data"#' -e 's#"./certs/#"/etc/kaiwa/certs/#' \
    -e '/^[a-z]*_listen/s#"127.0.0.1:#"0.0.0.0:#' /etc/kaiwa/node.toml
# Some platforms run a container as another user. A named volume inherits the owner of its mount point.
chmod 755 /etc/kaiwa /etc/kaiwa/certs
chown kaiwa: /etc/kaiwa/certs

find / -xdev -type f -perm /6000 -exec chmod ug-s {} +
# These describe the build machine. A container runtime provides its own.
rm -f /etc/hostname /etc/resolv.conf
