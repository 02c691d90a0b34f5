#!/usr/bin/env python3
"""Searches the sample articles with real embedding models from Hugging Face. Downloads about 750 MB.

    cargo xtask suite ai embeddings
"""

import argparse
import os
import shutil
import tempfile
import tomllib
import urllib.request
from contextlib import contextmanager
from pathlib import Path

from cluster import until
from node import ROOT, Node, wait_for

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
DESCALING = "\n## Limescale\n\nRemove limescale every month by running citric acid through the boiler. Rinse twice afterwards.\n\n"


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
        self.node.ask("POST", f"{self.path}/resources", {"changes": [{"kind": "article", "name": name, "resource": {"title": title, "text": text}}]})

    def best(self, text):
        hits = self.node.ask("POST", f"{self.path}/articles/search", {"text": text, "scope": "ranked"})["articles"]
        return hits[0] if hits else {"confident": False, "confidence": 0}

    def expect(self, text, article):
        hit = self.best(text)
        assert hit["name"] == article if article else not hit["confident"], (text, hit)
        return hit


@contextmanager
def shop_with(arguments, model):
    settings = f'[embeddings]\nmodel = "{model}"\ndownload_dir = "{arguments.models}"\ntimeout_ms = 60000\n'
    with tempfile.TemporaryDirectory() as folder, Node(arguments.kaiwa, folder, more=settings).running() as node:
        shop = Shop(node, node.with_the_demo())
        for article in tomllib.loads((ROOT / "ops/bots/articles.toml").read_text())["article"]:
            shop.publish(article["name"], article["title"], article["text"])
        shop.wait()
        yield shop
        assert b"kaiwa_embedding_model_up 1" in wait_for(f"{node.admin}/metrics")
    print(f"{model}: passed", flush=True)


def confidences(shop):
    return [shop.expect(text, article)["confidence"] for text, article in QUESTIONS.items()]


def safetensors_copy(models):
    """Returns a directory with the English model, but without its ONNX file."""
    directory = models / "safetensors-only"
    shutil.copytree(models / ENGLISH, directory, ignore=shutil.ignore_patterns("onnx"), dirs_exist_ok=True)
    if not (directory / "model.safetensors").exists():
        hub = os.environ.get("HF_ENDPOINT", "https://huggingface.co")
        shutil.move(urllib.request.urlretrieve(f"{hub}/{ENGLISH}/resolve/main/model.safetensors")[0], directory / "model.safetensors")
    return directory


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kaiwa", default=ROOT / "target/debug/kaiwa")
    parser.add_argument("--models", type=Path, default=ROOT / "target/tools/models")
    arguments = parser.parse_args()

    with shop_with(arguments, ENGLISH) as shop:
        expected = confidences(shop)
        # An English model finds all Japanese texts similar, so keywords must decide.
        shop.expect("明日の天気を教えてください", None)
        assert shop.expect("返金はいつですか", "refunds")["confident"]

        shop.publish("manual", {"en": "Espresso machine manual"}, {"en": MANUAL * 6 + DESCALING + MANUAL * 2})
        hit = shop.expect("How do I remove limescale?", "manual")
        assert hit["confident"] and "citric acid" in hit["passage"], hit

        examples = {
            "billing": ["I was charged twice", "Send me an invoice", "The amount is wrong", "Why did I pay extra?", "Update my card"],
            "delivery": ["My parcel is late", "Track my order", "When will it be delivered?", "My shipment never came", "Where is my box?"],
        }
        for text, label in {"The package still hasn't arrived": "delivery", "You billed me two times": "billing", "Are you hiring?": None}.items():
            intent = shop.node.ask("POST", f"{shop.path}/intents/try", {"examples": examples, "text": text})["intent"]
            assert (intent["label"] if intent and intent["confident"] else None) == label, (text, intent)
        shop.node.run("model", "download", CONVERTED, "--dir", arguments.models)

    for model in (CONVERTED, safetensors_copy(arguments.models)):
        with shop_with(arguments, model) as shop:
            found = confidences(shop)
            assert all(abs(a - b) < 0.002 for a, b in zip(found, expected)), (found, expected)

    with shop_with(arguments, MULTILINGUAL) as shop:
        assert shop.expect("返金はいつですか", "refunds")["language"] == "ja"
        shop.expect("Wann bekomme ich mein Geld zurück?", "refunds")
        shop.expect("明日の天気を教えてください", None)


if __name__ == "__main__":
    main()
