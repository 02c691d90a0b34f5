"""A real SAML identity provider: Debian's SimpleSAMLphp, under PHP's built-in web server."""

import base64
import html
import json
import os
import re
import zlib
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

from harness import request, require, run, wait_for

ENTITY_ID = "urn:example:idp"
# The days for which each key's certificate is valid.
KEYS = {"first": 365, "second": 730, "expiring": 5}


def signed_with(key):
    """Returns the provider's options for publishing and using only one of `KEYS`."""
    return {"privatekey": f"{key}.key", "certificate": f"{key}.crt"}


def form_of(page):
    """Returns the target and the fields of a page that submits a form."""
    action = require(re.search(r'action="([^"]*)"', page.text), f"no form: {page.status} {page.text[-1500:]}")
    fields = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)"', page.text)
    return html.unescape(action[1]), {name: html.unescape(value) for name, value in fields}


def read_request(url):
    query = dict(parse_qsl(urlsplit(url).query))
    return query, zlib.decompress(base64.b64decode(query["SAMLRequest"]), wbits=-15).decode()


def request_id(url):
    return re.search(r' ID="([^"]*)"', read_request(url)[1])[1]


def edit_request(url, old, new):
    """Returns a sign-in URL whose request, which is not signed, has `new` in place of `old`."""
    query, xml = read_request(url)
    require(old in xml, xml)
    query["SAMLRequest"] = base64.b64encode(zlib.compress(xml.replace(old, new).encode(), wbits=-15))
    return f"{url.partition('?')[0]}?{urlencode(query)}"


def edit_response(fields, old, new):
    """Returns a form whose response has `new` in place of the first `old`."""
    xml = base64.b64decode(fields["SAMLResponse"]).decode()
    require(old in xml, xml)
    return fields | {"SAMLResponse": base64.b64encode(xml.replace(old, new, 1).encode()).decode()}


class SamlProvider:
    """A running provider at `url`, which signs everyone in as the configured user."""

    def __init__(self, sandbox):
        self.folder, (port,) = sandbox.folder / "idp", sandbox.free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
        self.metadata_url = f"{self.url}/saml2/idp/metadata.php"
        self.folder.mkdir()
        for key, days in KEYS.items():
            command = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={key} -days {days}"
            run(*command.split(), "-keyout", f"{key}.key", "-out", f"{key}.crt", cwd=self.folder)
        self.configure({}, {})
        environment = os.environ | {
            "IDP_FOLDER": str(self.folder),
            "SIMPLESAMLPHP_CONFIG_DIR": str(Path(__file__).parent / "simplesamlphp"),
        }
        # This version predates PHP 8.2, and would log many deprecations.
        command = f"php -d error_reporting=1 -S 127.0.0.1:{port} -t /usr/share/simplesamlphp/www"
        wait_for(self.metadata_url, process=sandbox.spawn("idp", *command.split(), env=environment))

    def configure(self, applications, user, options=None):
        """Sets the service providers by entity ID, the user's attributes, and the provider's own options."""
        settings = {"url": self.url, "applications": applications, "user": user, "options": options or {}}
        (self.folder / "idp.json").write_text(json.dumps(settings))

    def metadata(self):
        return request("GET", self.metadata_url).require().text

    def answer(self, url):
        """Opens a sign-in URL, and returns the fields of the form that the browser would post."""
        require(url.startswith(self.url), f"no redirect to the provider: {url}")
        return form_of(request("GET", url))[1]
