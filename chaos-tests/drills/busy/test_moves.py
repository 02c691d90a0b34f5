"""Moves that something outside the cluster would hold up."""

import threading

from drills.busy.activities import Campaign
from drills.busy.shop import Shop, eventually
from harness.smtp import SmtpHandler


def test_standby_is_down(sandbox):
    """The tenant moves. The source keeps its copy until the standby has caught up, which can then be promoted."""
    shop = Shop(sandbox, ["east", "west"])
    west = shop.cluster.nodes[1]
    chat = shop.ask("POST", "/conversations", {"customer": "ann"})["id"]
    shop.ask("POST", f"/conversations/{chat}/messages", {"body": {"text": "before"}})
    shop.wait_for_log_version(2)
    west.kill()
    shop.move()
    shop.ask("POST", f"/conversations/{chat}/messages", {"body": {"text": "after"}})
    assert shop.move_phase() == "committed"

    west.start()
    eventually("the move completes", lambda: shop.move_phase() == "completed")
    shop.fail_over()
    assert shop.texts(chat) == ["before", "after"]


def test_mail_server_does_not_answer(sandbox):
    """The move cancels the delivery. The target does not send an email again that the server may have accepted."""
    shop, ended = Shop(sandbox, [None]), threading.Event()
    sandbox.callback(ended.set)

    class SilentOnce(SmtpHandler):
        def receive(self, sender, recipients):
            reply = super().receive(sender, recipients)
            if recipients == Campaign.RECIPIENTS[:1]:
                ended.wait()
            return reply

    shop.smtp.RequestHandlerClass = SilentOnce
    campaign = Campaign(shop)
    campaign.start()
    shop.move()
    campaign.finish(is_lossy=False)
