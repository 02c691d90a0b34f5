"""Two losses of recent writes in a row."""

import shutil

import pytest

from drills.busy.shop import PATIENCE_S, Shop, eventually


@pytest.mark.parametrize("loss", ["restore", "recovery"])
def test_events_keep_their_ids_after_a_site_failover(sandbox, loss):
    shop = Shop(sandbox, ["east", "west"])
    west, backup = shop.cluster.nodes[1], sandbox.folder / "backup"

    def start_chat():
        """Returns the ID and the timeline of the start of every chat."""
        shop.ask("POST", "/conversations", {"customer": "ann"})
        page = shop.cluster.up[0].ask("GET", f"/v1/admin/tenants/{shop.tenant}/feed?types=conversation.started")
        return [(event["id"], event.get("timeline", 0)) for event in page["events"]]

    shop.wait_for_log_version(2)
    start_chat()
    shop.fail_over()
    before = start_chat()
    if loss == "restore":
        west.run("backup", "create", backup)
        west.kill()
        shutil.rmtree(west.data)
        west.run("restore", backup, "--config", west.file, west.peer)
    else:
        eventually("the promotion is recorded", lambda: "recorded the promotion" in west.log())
        west.kill()
        west.run("cluster", "recover", "--config", west.file, "--accept-data-loss")
    west.start().wait_ready(PATIENCE_S)

    *kept, (new_id, new_timeline) = start_chat()
    assert kept == before and [timeline for _, timeline in before] == [0, 1]
    assert new_id not in dict(before) and new_timeline > 1
