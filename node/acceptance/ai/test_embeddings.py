"""Searches the sample articles with real embedding models from Hugging Face.

Downloads about 750 MB into `target/tools/models`, or into the directory given by `--set models=DIR`.
"""

import os
import shutil
import tomllib
import urllib.request  # noqa: TID251 - see `safetensors_copy`
from contextlib import contextmanager

import pytest

from harness import ROOT, Node, request, until

# A test may have to download and index with two models.
pytestmark = pytest.mark.timeout(2400)

ENGLISH = "sentence-transformers/all-MiniLM-L6-v2"
CONVERTED = "Xenova/all-MiniLM-L6-v2"
MULTILINGUAL = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"
# None has a content word in common with its article. No article answers the last two.
QUESTIONS = {
    "When will I be reimbursed?": "refunds",
    "How much is postage?": "shipping costs",
    "Who won the election?": None,
    "Chat with an Agent": None,
}
MANUAL = """## Water

Fill the tank with cold water before you switch the machine on. Never use sparkling water. The tank holds two liters.

## Grinder

Turn the dial to choose a finer or coarser grind. Adjust it only while the grinder runs. Oily beans can block it.

## Milk

Hold the steam wand just below the surface. Cold milk foams best. Wipe the wand after every use.
"""
DESCALING = """
## Limescale

Remove limescale every month by running citric acid through the boiler. Rinse twice afterwards.

"""
EXAMPLES = {
    "billing": [
        "I was charged twice",
        "Send me an invoice",
        "The amount is wrong",
        "Why did I pay extra?",
        "Update my card",
    ],
    "delivery": [
        "My parcel is late",
        "Track my order",
        "When will it be delivered?",
        "My shipment never came",
        "Where is my box?",
    ],
}


class Shop:
    def __init__(self, node, tenant):
        self.node, self.path = node, f"/v1/admin/tenants/{tenant}"

    def wait(self):
        def is_ready():
            status = self.node.ask("GET", f"{self.path}/articles/index")
            assert status["state"] != "failed", status
            return status["state"] == "ready"

        until("the index is ready", is_ready, seconds=900)

    def publish(self, name, title, text):
        self.node.ask(
            "POST",
            f"{self.path}/resources",
            {"changes": [{"kind": "article", "name": name, "resource": {"title": title, "text": text}}]},
        )

    def best(self, text):
        hits = self.node.ask("POST", f"{self.path}/articles/search", {"text": text, "scope": "ranked"})["articles"]
        return hits[0] if hits else {"confident": False, "confidence": 0}

    def expect(self, text, article):
        hit = self.best(text)
        assert hit["name"] == article if article else not hit["confident"], (text, hit)
        return hit


@contextmanager
def shop_with(sandbox, models, model):
    """Yields a `Shop` that has indexed the sample articles, and then checks that its model is still up."""
    settings = f'[embeddings]\nmodel = "{model}"\ndownload_dir = "{models}"\ntimeout_ms = 60000\n'
    node = Node(sandbox, config=settings).start()
    shop = Shop(node, node.init().load_sample_tenant())
    for article in tomllib.loads((ROOT / "ops/bots/articles.toml").read_text())["article"]:
        shop.publish(article["name"], article["title"], article["text"])
    shop.wait()
    yield shop
    assert "kaiwa_embedding_model_up 1" in request("GET", f"{node.admin_url}/metrics").require().text


def confidences(shop):
    return [shop.expect(text, article)["confidence"] for text, article in QUESTIONS.items()]


def safetensors_copy(models):
    """Returns a directory with the English model, but without its ONNX file."""
    directory = models / "safetensors-only"
    shutil.copytree(models / ENGLISH, directory, ignore=shutil.ignore_patterns("onnx"), dirs_exist_ok=True)
    if not (directory / "model.safetensors").exists():
        hub = os.environ.get("HF_ENDPOINT", "https://huggingface.co")
        # Unlike the harness's client, urllib follows redirects and uses the system's proxy.
        file, _ = urllib.request.urlretrieve(f"{hub}/{ENGLISH}/resolve/main/model.safetensors")  # noqa: TID251
        shutil.move(file, directory / "model.safetensors")
    return directory


@pytest.fixture(scope="module")
def models(parameter):
    return parameter("models", ROOT / "target/tools/models").resolve()


@pytest.fixture(scope="module")
def english(module_sandbox, models):
    """A shop with the English model. Its `confidences` are measured before a test adds an article."""
    with shop_with(module_sandbox, models, ENGLISH) as shop:
        shop.confidences = confidences(shop)
        yield shop


def test_keywords_decide_for_japanese_with_an_english_model(english):
    """An English model finds all Japanese texts similar."""
    english.expect("明日の天気を教えてください", None)
    assert english.expect("返金はいつですか", "refunds")["confident"]


def test_passage_of_a_long_article_is_found(english):
    english.publish("manual", {"en": "Espresso machine manual"}, {"en": MANUAL * 6 + DESCALING + MANUAL * 2})
    hit = english.expect("How do I remove limescale?", "manual")
    assert hit["confident"] and "citric acid" in hit["passage"], hit


@pytest.mark.parametrize(
    ("text", "label"),
    [
        ("The package still hasn't arrived", "delivery"),
        ("You billed me two times", "billing"),
        ("Are you hiring?", None),
    ],
    ids=["delivery", "billing", "neither"],
)
def test_intent(english, text, label):
    intent = english.node.ask("POST", f"{english.path}/intents/try", {"examples": EXAMPLES, "text": text})["intent"]
    assert (intent["label"] if intent and intent["confident"] else None) == label, intent


def test_converted_model_gives_the_same_confidences(sandbox, models, english):
    english.node.run("model", "download", CONVERTED, "--dir", models)
    with shop_with(sandbox, models, CONVERTED) as shop:
        assert confidences(shop) == pytest.approx(english.confidences, abs=0.002)


def test_safetensors_give_the_same_confidences(sandbox, models, english):
    with shop_with(sandbox, models, safetensors_copy(models)) as shop:
        assert confidences(shop) == pytest.approx(english.confidences, abs=0.002)


def test_multilingual_model(sandbox, models):
    with shop_with(sandbox, models, MULTILINGUAL) as shop:
        assert shop.expect("返金はいつですか", "refunds")["language"] == "ja"
        shop.expect("Wann bekomme ich mein Geld zurück?", "refunds")
        shop.expect("明日の天気を教えてください", None)
