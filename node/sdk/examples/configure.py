"""Adds the chat page's signing key to a test workspace, and lets the bot answer in its first queue."""

import os

from kaiwa import Kaiwa

with Kaiwa(os.environ["KAIWA_URL"], api_key=os.environ["KAIWA_API_KEY"]) as kaiwa:
    kaiwa.admin.keys.set("web", algorithm="HS256", material=os.environ["SIGNING_SECRET"])
    kaiwa.admin.resources.secret.set("order-bot", value=os.environ["BOT_SECRET"])
    queue = kaiwa.admin.queues.list()["queues"][0]
    url = os.environ.get("BOT_URL", "http://127.0.0.1:8700")
    kaiwa.admin.bots.publish("Order bot", bot={"url": url, "secret": "order-bot", "queues": [queue["id"]]})
    print(kaiwa.me.retrieve()["tenant"])
