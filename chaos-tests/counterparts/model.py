#!/usr/bin/env python3
"""Tests classification, reply suggestions, translation and summaries with a real LLM served by llama.cpp.

    cargo xtask suite integrations model

Prints the model's output and its accuracy. Requires `llama-server` (llama.cpp from conda-forge), and gguf and
huggingface_hub from PyPI. Set MODEL to use another size of SmolLM2.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from cluster import until
from node import ROOT, free_ports, wait_for
from story import run

MODEL = os.environ.get("MODEL", "HuggingFaceTB/SmolLM2-360M-Instruct")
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


def convert(model, to):
    """Downloads the model's weights and writes them to the path `to` in GGUF format.

    llama.cpp's own converter requires PyTorch, which is many times larger than the model.
    """
    import gguf
    import numpy
    from huggingface_hub import hf_hub_download

    config, words, chat = (json.loads(Path(hf_hub_download(model, f"{name}.json")).read_text()) for name in ("config", "tokenizer", "tokenizer_config"))
    out = gguf.GGUFWriter(to, "llama")
    out.add_context_length(config["max_position_embeddings"])
    out.add_embedding_length(config["hidden_size"])
    out.add_block_count(config["num_hidden_layers"])
    out.add_feed_forward_length(config["intermediate_size"])
    out.add_head_count(config["num_attention_heads"])
    out.add_head_count_kv(config["num_key_value_heads"])
    out.add_layer_norm_rms_eps(config["rms_norm_eps"])
    out.add_rope_freq_base(config["rope_theta"])
    tokens, special = sorted(words["model"]["vocab"], key=words["model"]["vocab"].get), {one["content"] for one in words["added_tokens"]}
    out.add_tokenizer_model("gpt2")
    out.add_tokenizer_pre("smollm")
    out.add_token_list(tokens)
    out.add_token_types([gguf.TokenType.CONTROL if token in special else gguf.TokenType.NORMAL for token in tokens])
    out.add_token_merges([one if isinstance(one, str) else " ".join(one) for one in words["model"]["merges"]])
    out.add_bos_token_id(config["bos_token_id"])
    out.add_eos_token_id(config["eos_token_id"])
    out.add_chat_template(chat["chat_template"])
    file = numpy.memmap(hf_hub_download(model, "model.safetensors"), mode="r")
    start = 8 + int(file[:8].view("<u8")[0])
    tensors = json.loads(bytes(file[8:start]))
    tensors.pop("__metadata__", None)
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    for name, about in tensors.items():
        assert about["dtype"] == "BF16", about
        values = (numpy.array(file[start:][slice(*about["data_offsets"])]).view("<u2").astype("<u4") << 16).view("<f4").reshape(about["shape"])
        if "q_proj" in name or "k_proj" in name:
            # llama.cpp's rotary embedding pairs adjacent dimensions of a head, but the published weights pair its two
            # halves.
            half = config["hidden_size"] // config["num_attention_heads"] // 2
            values = values.reshape(-1, 2, half, values.shape[1]).swapaxes(1, 2).reshape(values.shape)
        kind = gguf.GGMLQuantizationType.Q8_0 if values.ndim == 2 else gguf.GGMLQuantizationType.F32
        out.add_tensor(names.get_name(name, try_suffixes=(".weight",)), gguf.quantize(values, kind), raw_dtype=kind)
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()


class Llama:
    def __init__(self, folder, model=MODEL):
        self.folder, self.model, self.process = folder, model, None

    def start(self, cluster):
        file = cluster.nodes[0].kaiwa.parent / f"{self.model.split('/')[-1]}.gguf"
        if not file.exists():
            convert(self.model, self.folder / "model.gguf")
            shutil.move(self.folder / "model.gguf", file)
        (self.port,) = free_ports(1)
        with open(self.folder / "llama.log", "w") as log:
            command = ["llama-server", "--model", file, "--port", str(self.port), "--api-key", "sesame", "--ctx-size", "2048", "--parallel", "1", "--threads", "1"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_for(f"http://127.0.0.1:{self.port}/health", 120)

    def resources(self, cluster):
        # Summarizing requires the closed conversation to still be in the routing state.
        cluster.file = cluster.file.replace('reopen_window = "1s"', 'reopen_window = "1h"')
        return (ROOT / "ops/bots/articles.toml").read_text() + f"""
[[agent]]
name = "sue"
role = "supervisor"
channels = {{ web_chat = {{ concurrent_max = 1 }} }}
[[secret]]
name = "llama"
value = "sesame"
[[llm_provider]]
name = "local"
url = "http://127.0.0.1:{self.port}/v1"
model = "{MODEL}"
key = "llama"
timeout = "4m"
[[assistant]]
name = "ours"
llm_provider = "local"
intents = {{ billing = "payments, invoices, refunds", delivery = "parcels, shipping", account = "login, password, profile" }}
negative_sentiment_priority = 8
classification_timeout = "1m"
suggestions = true
summaries = true
translation = true
"""

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


def story(cluster, llama, say):
    sue = cluster.token("supervisor", "sue")

    def ask(path, body=None):
        return cluster.ask("GET" if body is None else "POST", path, body, sue, seconds=300)

    def begin(text):
        begun = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": text}}, cluster.token("customer", text), seconds=300)
        return ask(f"/v1/conversations/{begun['conversation']['conversation']}")

    intents = moods = 0
    for text, intent, is_angry in MESSAGES:
        begun = begin(text)
        labels = begun["attributes"]
        say(f"{text}  {labels['staff.labelled']}")
        assert (begun["priority"] == 8) == (labels["staff.sentiment"] == "angry")
        intents += labels["staff.intent"] == intent
        moods += (labels["staff.sentiment"] == "angry") == is_angry
    say(f"of {len(MESSAGES)} messages, {intents} had the correct intent and {moods} had the correct sentiment")
    assert intents > 3 and moods > 6, "the model is no more accurate than a constant answer"
    path = f"/v1/conversations/{begin('When do I get my refund?')['conversation']}"
    suggested = ask(f"{path}/suggestion")
    assert suggested["model"] == MODEL and suggested["sources"][0]["name"] == "refunds", suggested
    say(f"suggested: {suggested['text']}")
    for text, into in [("La taza es azul.", "en"), ("The house is green.", "es")]:
        say(f"{text} → {ask('/v1/translations', {'text': text, 'target_language': into})['text']}")
    ask(f"{path}/messages", {"body": {"text": "Your refund of 20 euros will be paid on Friday."}})
    ask(f"{path}/close", {})
    say(f"killed the leader (node {cluster.kill_the_leader()}) before the summary was written")
    say("summary: " + until("the summary is stored", lambda: ask(path)["attributes"].get("staff.model_summary"), 300))
    llama.stop()
    begun = begin("refund pls")
    suggested = ask(f"/v1/conversations/{begun['conversation']}/suggestion")
    assert begun["attributes"]["staff.labelled"].startswith("not labeled: ") and "five working days" in suggested["text"] and suggested["error"]
    say("with the model server down, conversations are still routed and articles are still suggested")


if __name__ == "__main__":
    sys.exit(run(__doc__, ["web_chat"], Llama, story))
