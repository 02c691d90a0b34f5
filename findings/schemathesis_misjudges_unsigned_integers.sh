#!/usr/bin/env bash
# Schemathesis fuzzing reports a valid unsigned 32-bit integer as invalid, if its schema has the format that utoipa writes for `u32`.
#
# Expected:  With `format: int32` and `maximum: 4294967295`, a server that accepts 2147483648 passes, because `format` is only an
#            annotation. Schemathesis's coverage phase agrees.
# Observed:  The fuzzing phase sends a value between 2^31 and the maximum as invalid data, and reports "Schema-violating request
#            accepted". With `format: int64`, both phases pass.
# Versions:  schemathesis 4.32.5
# Date:      2027-01-01
# Impact:    The check of kaiwa's API failed for some seeds. node/acceptance/api/schemathesis_hooks.py widens the format first.
# Source:    JSON Schema Validation 2020-12, section 7.2.1; OpenAPI 3.1.1, "Data Type Format"
#
# Fails if the behavior changes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet schemathesis==4.32.5
cat >probe.py <<'END'
import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MAXIMUM = 2**32 - 1


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            rate = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["rate"]
            is_valid = type(rate) in (int, float) and rate == int(rate) and 0 <= rate <= MAXIMUM
        except (ValueError, TypeError, KeyError):
            is_valid = False
        self.send_response(204 if is_valid else 400)
        self.end_headers()

    def log_message(self, *_):
        pass


def passes(format, phase):
    rate = {"type": "integer", "format": format, "minimum": 0, "maximum": MAXIMUM}
    schema = {"type": "object", "required": ["rate"], "properties": {"rate": rate}}
    body = {"required": True, "content": {"application/json": {"schema": schema}}}
    paths = {"/": {"post": {"requestBody": body, "responses": {"default": {"description": ""}}}}}
    with open("openapi.json", "w") as file:
        json.dump({"openapi": "3.1.0", "info": {"title": "", "version": "1"}, "paths": paths}, file)
    options = f"--url http://127.0.0.1:{server.server_port} --phases {phase} --checks negative_data_rejection"
    command = f"venv/bin/schemathesis run openapi.json {options} --mode negative --max-examples 500 --seed 1"
    result = subprocess.run(command.split(), capture_output=True, text=True)
    reports = [line.strip() for line in result.stdout.splitlines() if "violates `maximum`" in line]
    print(f"{format}, {phase}: exit code {result.returncode}", *reports)
    assert (result.returncode == 0) != bool(reports), result.stdout
    return not reports


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
assert passes("int32", "coverage")
assert not passes("int32", "fuzzing")
assert passes("int64", "coverage") and passes("int64", "fuzzing")
END
venv/bin/python probe.py
