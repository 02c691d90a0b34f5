"""Sample data for `kaiwa import`: one invented history, in each product's files or behind a stand-in for its API."""

from contextlib import contextmanager

from . import chatwoot, intercom, mbox, vcon, zammad, zendesk
from .history import generate
from .server import StandIn

BUILDERS = {
    "zendesk": zendesk.serve,
    "zendesk-export": zendesk.write,
    "intercom": intercom.serve,
    "chatwoot": chatwoot.serve,
    "zammad": zammad.serve,
    "mbox": mbox.write,
    "vcon": vcon.write,
}
NAMES = list(BUILDERS)


@contextmanager
def sample(sandbox, name, conversations, seed):
    """Yields a `Sample` with this many resolved conversations, and serves its API and attachments on loopback."""
    directory = sandbox.folder / "sample" / name
    directory.mkdir(parents=True, exist_ok=True)
    api, storage = StandIn(sandbox), StandIn(sandbox)
    yield BUILDERS[name](generate(conversations, seed), directory, api, storage)
    assert not storage.credentials, "the API token was sent to the host of the attachments"
