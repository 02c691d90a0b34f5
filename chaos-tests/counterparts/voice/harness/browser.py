"""Runs a Playwright test against a stack. Its counterpart is `node/web/e2e/support/phone.ts`."""

import json
import os
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from operator import attrgetter

from node import ROOT

from .audio import TONES
from .network import in_background


def run_browser_test(stack, tag, spec="softphone"):
    """Runs the test of `SPEC.spec.ts` that has `@TAG`. The test calls the stack's methods by path, such as `hana.hears`."""

    class Steps(BaseHTTPRequestHandler):
        def do_POST(self):
            arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                found = attrgetter(self.path[1:])(stack)
                status, body = 200, json.dumps(found(*arguments) if callable(found) else found)
            except Exception:
                status, body = 500, traceback.format_exc(-2)
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body.encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Steps) as server:
        in_background(server.serve_forever)
        web = ROOT / "node/web"
        environment = {**os.environ, "VOICE_STACK_URL": f"http://127.0.0.1:{server.server_port}", "VOICE_TONES": json.dumps(TONES)}
        test = stack.spawn("playwright", web / "node_modules/.bin/playwright", "test", f"{spec}.spec", f"--grep=@{tag}", f"--config={web}",
                           f"--output={stack.folder / 'playwright'}", env=environment)
        failed = test.wait()
        server.shutdown()
    if failed:
        print((stack.folder / "playwright.log").read_text(), flush=True)
    assert not failed, f"the test @{tag} of {spec}.spec.ts failed"
