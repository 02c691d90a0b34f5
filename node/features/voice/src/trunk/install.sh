#!/bin/bash
# Installs the files in this directory and restarts the voice services, which ends calls in progress. Run it as root.
# It keeps existing secrets, SIP phone accounts and prompts. With DESTDIR set, it only writes files below that directory.
set -euo pipefail
cd "$(dirname "$0")"
root=${DESTDIR:-}
secrets=$root/etc/kamailio/secrets.cfg
environment=$root/etc/kaiwa/bridge.env
share=$root/usr/local/share/kaiwa

# Asks for a secret, and prints it in double quotes.
ask() {
    IFS= read -r -s -p "$1: " answer && [ -n "$answer" ] || { echo "$1 is required" >&2; return 1; }
    echo >&2
    printf '%s' "$answer" | sed 's/["\\]/\\&/g; s/.*/"&"/'
}

for file in $(sed -n 's/^#!define TLS_.* "\(.*\)"/\1/p' site.cfg); do
    [ -f "$root$file" ] || { echo "TLS needs $file. Create it, and run this script again." >&2; exit 1; }
done
install -D -m 644 -t "$root/etc/kamailio" kamailio.cfg site.cfg
install -D -m 644 -t "$root/etc/rtpengine" rtpengine.conf
install -D -m 644 -t "$root/etc/systemd/system" kaiwa-bridge-*.service
# Debian's unit does not restart rtpengine. The pause lets the bridges notice that its sessions are gone.
install -d "$root/etc/systemd/system/rtpengine-daemon.service.d"
printf '[Service]\nRestart=on-failure\nRestartSec=2\n' > "$root/etc/systemd/system/rtpengine-daemon.service.d/kaiwa.conf"
install -D -m 755 -t "$share" sounds.sh install.sh
for file in "$secrets" "$root/etc/kamailio/phones.cfg" "$environment"; do
    [ -f "$file" ] || install -D -m 640 /dev/null "$file"
done
grep -q ROUTE_SECRET "$secrets" || echo "#!define ROUTE_SECRET \"$(head -c 30 /dev/urandom | base32)\"" >> "$secrets"
if [ ! -s "$environment" ]; then
    secret=$(ask "The voice line's secret")
    echo "KAIWA_VOICE_LINE_SECRET=$secret" > "$environment"
fi
if ! grep -q CARRIER_USER site.cfg; then
    sed -i /CARRIER_PASSWORD/d "$secrets"
elif ! grep -q CARRIER_PASSWORD "$secrets"; then
    password=$(ask "The carrier's SIP password")
    echo "#!define CARRIER_PASSWORD $password" >> "$secrets"
fi
generated=$(mktemp -d)
sh sounds.sh "$generated"
for file in "$generated"/*; do
    [ -f "$share/sounds/${file##*/}" ] || install -D -m 644 -t "$share/sounds" "$file"
done
rm -r "$generated"
[ -z "$root" ] || exit 0

chgrp kamailio "$secrets" /etc/kamailio/phones.cfg
kamailio -c > /dev/null
for unit in /etc/systemd/system/kaiwa-bridge-*.service; do
    [ -f "${unit##*/}" ] || { systemctl disable --now "${unit##*/}"; rm "$unit"; }
done
systemctl daemon-reload
systemctl enable rtpengine-daemon kamailio kaiwa-bridge-*.service
systemctl restart rtpengine-daemon kamailio kaiwa-bridge-*.service
echo "The voice services are started. Check the line's health in kaiwa."
