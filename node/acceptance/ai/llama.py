"""SmolLM2 models from Hugging Face, served by llama.cpp."""

import json
import shutil
from pathlib import Path

import gguf
import numpy
from huggingface_hub import hf_hub_download

from harness import wait_for

KEY = "sesame"


def convert(model, to):
    """Downloads the model's weights and writes them to the path `to` in GGUF format.

    llama.cpp's own converter requires PyTorch, which is many times larger than the model.
    """
    config, words, chat = (
        json.loads(Path(hf_hub_download(model, f"{name}.json")).read_text())
        for name in ("config", "tokenizer", "tokenizer_config")
    )
    out = gguf.GGUFWriter(to, "llama")
    out.add_context_length(config["max_position_embeddings"])
    out.add_embedding_length(config["hidden_size"])
    out.add_block_count(config["num_hidden_layers"])
    out.add_feed_forward_length(config["intermediate_size"])
    out.add_head_count(config["num_attention_heads"])
    out.add_head_count_kv(config["num_key_value_heads"])
    out.add_layer_norm_rms_eps(config["rms_norm_eps"])
    out.add_rope_freq_base(config["rope_theta"])
    tokens, special = (
        sorted(words["model"]["vocab"], key=words["model"]["vocab"].get),
        {one["content"] for one in words["added_tokens"]},
    )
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
        values = (
            (numpy.array(file[start:][slice(*about["data_offsets"])]).view("<u2").astype("<u4") << 16)
            .view("<f4")
            .reshape(about["shape"])
        )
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
    """A running `llama-server` with an OpenAI-compatible API at `url`. The converted `model` is cached beside kaiwa."""

    def __init__(self, sandbox, model):
        file = sandbox.kaiwa.parent / f"{model.split('/')[-1]}.gguf"
        if not file.exists():
            convert(model, sandbox.folder / "model.gguf")
            shutil.move(sandbox.folder / "model.gguf", file)
        (port,) = sandbox.free_ports(1)
        self.model, self.url = model, f"http://127.0.0.1:{port}/v1"
        options = f"--port {port} --api-key {KEY} --ctx-size 2048 --parallel 1 --threads 1"
        self.process = sandbox.spawn("llama", "llama-server", "--model", file, *options.split())
        wait_for(f"http://127.0.0.1:{port}/health", 120, self.process)

    def stop(self):
        self.process.stop()
