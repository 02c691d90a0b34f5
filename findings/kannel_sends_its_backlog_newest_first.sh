#!/usr/bin/env bash
# Kannel sends its backlog to an SMPP carrier newest first, even when the messages have the same recipient.
#
# Expected:  Messages of equal priority reach the carrier in the order in which sendsms accepted them.
# Observed:  While the carrier withholds submit_sm_resp, the first 10 messages (the default window) are sent in order. The rest are then
#            sent in reverse order of the second in which they were accepted. With 14 messages, the last four more than a second
#            apart, the carrier receives [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 13, 12, 11, 10].
# Version:   Kannel 1.4.5 (Debian 12, 1.4.5-12)
# Date:      2026-12-26
# Impact:    Waiting for each "0: Accepted for delivery" does not keep an agent's replies in order. This was first seen without a slow
#            carrier, when two of five replies sent in quick succession were swapped.
# Source:    Observation. The window is `max-pending-submits` of the SMPP group in the Kannel User's Guide.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
# The package is only unpacked. Its shared libraries must be installed: `apt-get satisfy "$(dpkg-deb -f kannel_*.deb Depends)"`.
apt-get download -qq kannel=1.4.5-12 2>/dev/null
dpkg-deb --extract kannel_*.deb root
PATH=$folder/root/usr/sbin:$PATH python3 - <<'END'
import socket, struct, subprocess, sys, threading, time, urllib.request

SUBMIT_SM, BIND_TRANSCEIVER, RESPONSE = 4, 9, 1 << 31
listener = socket.create_server(("127.0.0.1", 0))
received, bound, responding = [], threading.Event(), threading.Event()


def carrier():
    connection, _ = listener.accept()
    stream = connection.makefile("rb")
    while header := stream.read(16):
        length, command, _, sequence = struct.unpack(">4I", header)
        body = stream.read(length - 16)
        if command == SUBMIT_SM:
            received.append(int(body[-3:]))
            responding.wait()
        body = b"%d\0" % sequence if command in (SUBMIT_SM, BIND_TRANSCEIVER) else b""
        connection.sendall(struct.pack(">4I", 16 + len(body), command | RESPONSE, 0, sequence) + body)
        bound.set()


def wait_for(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
admin, smsbox, sendsms = [one.getsockname()[1] for one in sockets]
for one in sockets:
    one.close()
with open("kannel.conf", "w") as file:
    file.write(f"""group = core
admin-port = {admin}
admin-password = x
admin-interface = 127.0.0.1
smsbox-port = {smsbox}
smsbox-interface = 127.0.0.1

group = smsc
smsc = smpp
host = 127.0.0.1
port = {listener.getsockname()[1]}
transceiver-mode = true
smsc-username = a
smsc-password = b
system-type = VMA

group = smsbox
bearerbox-host = 127.0.0.1
sendsms-port = {sendsms}
sendsms-interface = 127.0.0.1

group = sendsms-user
username = a
password = b
""")
threading.Thread(target=carrier, daemon=True).start()
boxes = []
try:
    for box, port in (("bearerbox", smsbox), ("smsbox", sendsms)):
        boxes.append(subprocess.Popen([box, "-v", "4", "kannel.conf"]))
        wait_for(lambda: listens(port))
    wait_for(bound.is_set)
    for number in range(14):
        time.sleep(1.1 if number >= 10 else 0.2)
        query = f"username=a&password=b&from=110&to=15555550100&text={number:03}"
        urllib.request.urlopen(f"http://127.0.0.1:{sendsms}/cgi-bin/sendsms?{query}").read()
    responding.set()
    wait_for(lambda: len(received) == 14)
finally:
    for box in boxes:
        box.kill()
print(received)
sys.exit(received != [*range(10), 13, 12, 11, 10])
END
