"""Tests classification, reply suggestions, translation and summaries with a real LLM served by llama.cpp.

Reports the model's output and its accuracy. `--set model=NAME` selects another size of SmolLM2. The tests share the
model server, and the last one stops it.
"""

import pytest

from ai.llama import KEY, Llama
from harness import ROOT, ContactCenter, note, until

# The first test may have to download and convert the model, and each response can take minutes.
pytestmark = pytest.mark.timeout(3600)

MESSAGES = [
    ("I was charged twice for one order.", "billing", False),
    ("Could you send me the invoice?", "billing", False),
    ("You thieves took my money! I am furious!", "billing", True),
    ("When will my parcel arrive?", "delivery", False),
    ("Thanks! Is there a tracking number?", "delivery", False),
    ("Three weeks and no package. This is a disgrace!", "delivery", True),
    ("I forgot my password.", "account", False),
    ("How do I change my user name?", "account", False),
    ("Your stupid login never works, I hate it!", "account", True),
]


def resources(llama):
    articles = (ROOT / "ops/bots/articles.toml").read_text()
    return f"""{articles}
[[agent]]
name = "sue"
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
[[secret]]
name = "llama"
value = "{KEY}"
[[llm_provider]]
name = "local"
url = "{llama.url}"
model = "{llama.model}"
key = "llama"
timeout = "4m"
[[assistant]]
name = "ours"
llm_provider = "local"
intents.billing = "payments, invoices, refunds"
intents.delivery = "parcels, shipping"
intents.account = "login, password, profile"
negative_sentiment_priority = 8
classification_timeout = "1m"
suggestions = true
summaries = true
translation = true
"""


class Supervisor:
    """A client that waits long enough for the model."""

    def __init__(self, cluster):
        self.cluster, self.token = cluster, cluster.token("supervisor", "sue")

    def ask(self, path, body=None):
        return self.cluster.ask("GET" if body is None else "POST", path, body, self.token, seconds=300)

    def begin(self, text):
        """Starts a chat as a new customer, and returns the supervisor's view of it."""
        body, customer = {"channel": "web_chat", "message": {"text": text}}, self.cluster.token("customer", text)
        begun = self.cluster.ask("POST", "/v1/conversations", body, customer, seconds=300)
        return self.ask(f"/v1/conversations/{begun['conversation']['conversation']}")


@pytest.fixture(scope="module")
def llama(module_sandbox, parameter):
    return Llama(module_sandbox, parameter("model", "HuggingFaceTB/SmolLM2-360M-Instruct"))


@pytest.fixture(scope="module")
def sue(module_sandbox, llama):
    cluster = ContactCenter(module_sandbox).open("web_chat")
    # Summarizing requires the closed conversation to still be in the routing state.
    cluster.file = cluster.file.replace('reopen_window = "1s"', 'reopen_window = "1h"')
    cluster.load(resources(llama))
    return Supervisor(cluster)


def test_classification_is_better_than_a_constant_answer(sue):
    intents = moods = 0
    for text, intent, is_angry in MESSAGES:
        begun = sue.begin(text)
        labels = begun["attributes"]
        note(f"{text}  {labels['staff.labelled']}")
        assert (begun["priority"] == 8) == (labels["staff.sentiment"] == "angry")
        intents += labels["staff.intent"] == intent
        moods += (labels["staff.sentiment"] == "angry") == is_angry
    note(f"of {len(MESSAGES)} messages, {intents} had the correct intent and {moods} had the correct sentiment")
    assert intents > 3 and moods > 6


@pytest.mark.parametrize(
    ("text", "into"), [("La taza es azul.", "en"), ("The house is green.", "es")], ids=["en", "es"]
)
def test_translation(sue, text, into):
    translated = sue.ask("/v1/translations", {"text": text, "target_language": into})
    note(f"{text} → {translated['text']}")


def test_reply_is_suggested_and_the_summary_survives_a_failover(sue, llama):
    path = f"/v1/conversations/{sue.begin('When do I get my refund?')['conversation']}"
    suggested = sue.ask(f"{path}/suggestion")
    assert suggested["model"] == llama.model and suggested["sources"][0]["name"] == "refunds", suggested
    note(f"suggested: {suggested['text']}")
    sue.ask(f"{path}/messages", {"body": {"text": "Your refund of 20 euros will be paid on Friday."}})
    sue.ask(f"{path}/close", {})
    killed = sue.cluster.kill_leader()
    note(f"killed the leader (node {killed}) before the summary was written")
    summary = until("the summary is stored", lambda: sue.ask(path)["attributes"].get("staff.model_summary"), 300)
    note(f"summary: {summary}")


def test_routing_and_article_suggestions_work_with_the_model_down(sue, llama):
    llama.stop()
    begun = sue.begin("refund pls")
    suggested = sue.ask(f"/v1/conversations/{begun['conversation']}/suggestion")
    assert begun["attributes"]["staff.labelled"].startswith("not labeled: ")
    assert "five working days" in suggested["text"] and suggested["error"]
