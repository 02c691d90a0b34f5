#!/usr/bin/env bash
# Firebase Cloud Messaging (FCM) deprecates `message.token`, the field with which its HTTP v1 API addresses a device.
#
# Expected:  A server sends a notification to a device's registration token, in `message.token`.
# Observed:  The API's discovery document marks `token` as deprecated. Its replacement, `fid`, takes a Firebase installation ID.
#            During a transition period, `token` accepts both. The field's description gives no end date.
# Versions:  Revision 20261023 of the discovery document, in google-api-python-client 2.204.1 (PyPI). The live service was not tested.
# Date:      2026-12-29
# Impact:    A server must accept both kinds of address from apps. node/features/channels/src/push/fcm.rs selects the field by the address's length.
# Source:    googleapiclient/discovery_cache/documents/fcm.v1.json, schema `Message`
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m pip download --quiet --disable-pip-version-check --no-deps --dest "$folder" google-api-python-client==2.204.1
python3 - "$folder"/*.whl <<'END'
import json
import sys
from zipfile import ZipFile

document = json.loads(ZipFile(sys.argv[1]).read("googleapiclient/discovery_cache/documents/fcm.v1.json"))
fields = document["schemas"]["Message"]["properties"]
print("revision", document["revision"])
for name in ("token", "fid"):
    print(f"{name}: {fields.get(name)}")
if not (fields["token"].get("deprecated") and "fid" in fields):
    sys.exit("not reproduced: the behavior differs from this script's header")
END
