#!/usr/bin/env bash
# Version 0.3.10 of the Python vCon library rejects plain-text dialogs, even those that it builds itself. Version 0.10.0 accepts them.
#
# Expected:  `Vcon.is_valid()` accepts a dialog of type "text" with a text/plain body.
# Observed:  0.3.10 reports "Dialog 0 has invalid mimetype: text/plain", because it checks against a list of audio formats. It also ignores
#            `mediatype`, the parameter's name since draft-ietf-vcon-vcon-core-00 (July 2025), and reports the type as "missing".
#            0.10.0 accepts text/plain and audio/ogg as `mediatype`, and reports the type as "missing" if only `mimetype` is set.
# Versions:  vcon 0.3.10 and 0.10.0 (PyPI). 0.10.0 is the latest and requires Python 3.12. Under Python 3.11, `pip install vcon` selects
#            0.3.10. The versions in between were not tested.
# Date:      2026-12-26
# Impact:    An archive that validates with 0.3.10 rejects every chat. Validate exports with 0.10.0 or with the working group's JSON schema
#            (vcon_json_schema.json).
# Source:    draft-ietf-vcon-vcon-core, `mediatype` of the dialog object, which lists text/plain first
#
# Requires Python 3.12. Set PYTHON if the interpreter is not `python3.12`.
set -euo pipefail
python=${PYTHON:-python3.12}
command -v "$python" >/dev/null || { echo "$python not found: install Python 3.12 or set PYTHON"; exit 2; }
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cat > "$folder/validate.py" <<'END'
import logging
import sys
from importlib.metadata import version

from vcon import Vcon
from vcon.dialog import Dialog
from vcon.party import Party

# Media type and content, by dialog type.
DIALOGS = {
    "text": ("text/plain", {"body": "Hello.", "encoding": "none"}),
    "recording": ("audio/ogg", {"url": "https://example.com/call.ogg"}),
}
# The combinations of dialog type and parameter name that each version accepts.
ACCEPTED = {
    "0.3.10": {("recording", "mimetype")},
    "0.10.0": {("text", "mediatype"), ("recording", "mediatype")},
}

logging.disable()
accepted = set()
for kind, (media_type, content) in DIALOGS.items():
    for parameter in ("mimetype", "mediatype"):
        vcon = Vcon.build_new()
        vcon.add_party(Party(name="Ann"))
        vcon.add_dialog(Dialog(type=kind, start="2026-12-20T12:00:00Z", parties=[0], **{parameter: media_type}, **content))
        valid, errors = vcon.is_valid()
        print(f"vcon {version('vcon')}, {kind} with {parameter}: {'valid' if valid else errors}")
        if valid:
            accepted.add((kind, parameter))
if accepted != ACCEPTED[version("vcon")]:
    sys.exit("not reproduced: the behavior differs from this script's header")
END
for version in 0.3.10 0.10.0; do
  "$python" -m venv "$folder/$version"
  "$folder/$version/bin/pip" install --quiet --disable-pip-version-check "vcon==$version"
  "$folder/$version/bin/python" -W ignore "$folder/validate.py"
done
