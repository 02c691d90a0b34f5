"""Runs each cluster operation once, with every activity in progress.

`--set with=call,bucket,opensearch` adds a phone call, keeps the archive in SeaweedFS, and searches in the OpenSearch at
KAIWA_TEST_OPENSEARCH_URL. `--set without=Import,Imap` leaves activities out.
"""

import re
import shutil
from contextlib import contextmanager

import pytest

from drills.busy.activities import Call, Campaign, Erasure, Imap, Import, PlanningJob
from drills.busy.shop import Shop
from harness import note, require


@pytest.fixture
def busy_shop(sandbox, parameter):
    """A context manager that yields a `Shop` with all activities in progress, and finishes them afterward.

    An operation that loses recent writes passes `is_lossy`. Its recovery point must be within the block. If it can
    repeat lost erasures, it passes `repeats_erasures` and holds `shop.erasure` itself.
    """
    extras, without = parameter("with", "").split(","), parameter("without", "").split(",")
    # Those that end by themselves start last.
    kinds = [Call] * ("call" in extras) + [Imap, Import, PlanningJob, Erasure, Campaign]

    @contextmanager
    def busy(sites, is_lossy=False, repeats_erasures=False):
        shop = Shop(sandbox, sites, extras)
        activities = {kind.__name__: kind(shop) for kind in kinds if kind.__name__ not in without}
        shop.erasure = activities.get("Erasure")
        for name, activity in activities.items():
            activity.start()
            note(f"{name} has started")
        for name, activity in activities.items():
            require(activity.is_in_progress(), f"{name} is in progress")
            if is_lossy and not (repeats_erasures and activity is shop.erasure):
                activity.hold()
        yield shop
        note("the operation is done")
        for name, activity in activities.items():
            activity.finish(is_lossy)
            note(f"{name} has finished")

    return busy


def test_move(busy_shop):
    with busy_shop([None] * 3) as shop:
        shop.move()


def test_drain(busy_shop):
    with busy_shop([None] * 3) as shop:
        leader = shop.cluster.node(shop.cluster.leader())
        leader.run("cluster", "drain", "--delay=0s", "--period=1s")
        assert leader.stop() == 0


def test_restore(busy_shop):
    with busy_shop([None], is_lossy=True, repeats_erasures=True) as shop:
        (node,), backup = shop.cluster.nodes, shop.sandbox.folder / "backup"
        node.run("backup", "create", backup)
        (first,) = re.findall(r"\d{4}-\S+Z", node.run("backup", "list", backup))
        if shop.erasure:
            shop.erasure.hold()
            shop.erasure.erase_more()
        node.run("backup", "create", backup)
        node.kill()
        shutil.rmtree(node.data)
        node.run("restore", backup, "--backup", first, "--config", node.file, node.peer)
        node.start().wait_ready(120)


def test_site_failover(busy_shop):
    with busy_shop(["east", "west"], is_lossy=True) as shop:
        shop.fail_over()
