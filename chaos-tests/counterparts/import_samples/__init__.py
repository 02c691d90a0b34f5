"""Sample data for `kaiwa import`: one invented history, in the files or behind a stand-in for the API of each product."""

from contextlib import contextmanager
from pathlib import Path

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
def sample(name, directory, conversations, seed):
    """Yields a `Sample` with this many resolved conversations, and serves its API and attachments on loopback."""
    directory = Path(directory) / name
    directory.mkdir(parents=True, exist_ok=True)
    with StandIn() as api, StandIn() as storage:
        yield BUILDERS[name](generate(conversations, seed), directory, api, storage)
        assert not storage.credentials, "the API token was sent to the host of the attachments"
