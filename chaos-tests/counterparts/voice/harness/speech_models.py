"""Serves a Piper voice and Whisper tiny on loopback through OpenAI's `/audio/speech` and `/audio/transcriptions`.

    pip install piper-tts faster-whisper safetensors
    python3 chaos-tests/counterparts/voice/harness/speech_models.py PORT

The first run downloads about 220 MB from Hugging Face.
"""

import email
import http.server
import io
import json
import sys
import tempfile
import threading
import wave
from contextlib import suppress
from pathlib import Path

import numpy
from ctranslate2.specs import WhisperSpec
from faster_whisper import WhisperModel
from huggingface_hub import hf_hub_download
from piper import PiperVoice, SynthesisConfig
from safetensors.numpy import load_file
from tokenizers import Tokenizer

WHISPER = "openai/whisper-tiny"
VOICE = "rhasspy/piper-voices", "en/en_US/ljspeech/medium/en_US-ljspeech-medium.onnx"
# The file extensions that OpenAI's API accepts.
FORMATS = {"flac", "m4a", "mp3", "mp4", "mpeg", "mpga", "ogg", "wav", "webm"}


def load_whisper():
    """Loads OpenAI's weights into CTranslate2. Its own converter needs PyTorch, which is a download of several GB."""
    weights = load_file(hf_hub_download(WHISPER, "model.safetensors"))
    config, generation = (json.loads(Path(hf_hub_download(WHISPER, f"{name}.json")).read_text()) for name in ("config", "generation_config"))
    tokenizer = Tokenizer.from_file(hf_hub_download(WHISPER, "tokenizer.json"))

    def linear(target, *names):
        target.weight = numpy.concatenate([weights[f"{name}.weight"] for name in names])
        target.bias = numpy.concatenate([weights.get(f"{name}.bias", numpy.zeros(config["d_model"], "float32")) for name in names])

    def norm(target, name):
        target.layer_norm.gamma, target.layer_norm.beta = weights[f"{name}layer_norm.weight"], weights[f"{name}layer_norm.bias"]

    def attention(target, name, *fused):
        norm(target, f"{name}_")
        for projection, parts in zip(target.linear, [*fused, ["out"]]):
            linear(projection, *(f"{name}.{part}_proj" for part in parts))

    spec = WhisperSpec(*(config[f"{side}_{size}"] for side in ("encoder", "decoder") for size in ("layers", "attention_heads")))
    for side, prefix in ((spec.encoder, "model.encoder"), (spec.decoder, "model.decoder")):
        side.position_encodings.encodings = weights[f"{prefix}.embed_positions.weight"]
        norm(side, f"{prefix}.")
        for number, layer in enumerate(side.layer):
            name = f"{prefix}.layers.{number}"
            attention(layer.self_attention, f"{name}.self_attn", "qkv")
            if side is spec.decoder:
                attention(layer.attention, f"{name}.encoder_attn", "q", "kv")
            norm(layer.ffn, f"{name}.final_")
            linear(layer.ffn.linear_0, f"{name}.fc1")
            linear(layer.ffn.linear_1, f"{name}.fc2")
    linear(spec.encoder.conv1, "model.encoder.conv1")
    linear(spec.encoder.conv2, "model.encoder.conv2")
    spec.decoder.embeddings.weight = spec.decoder.projection.weight = weights["model.decoder.embed_tokens.weight"]
    spec.config.suppress_ids, spec.config.suppress_ids_begin = generation["suppress_tokens"], generation["begin_suppress_tokens"]
    spec.config.lang_ids, spec.config.alignment_heads = sorted(generation["lang_to_id"].values()), generation["alignment_heads"]
    spec.register_vocabulary([tokenizer.id_to_token(number) for number in range(config["vocab_size"])])
    spec.validate()
    with tempfile.TemporaryDirectory() as folder:
        spec.save(folder)
        tokenizer.save(f"{folder}/tokenizer.json")
        return WhisperModel(folder, device="cpu", compute_type="int8", cpu_threads=1)


class Handler(http.server.BaseHTTPRequestHandler):
    # Piper's phonemizer is not thread-safe.
    speaking = threading.Lock()

    def do_POST(self):
        routes = {"/v1/audio/speech": self.synthesize, "/v1/audio/transcriptions": self.transcribe}
        try:
            media_type, body = routes[self.path](self.rfile.read(int(self.headers["Content-Length"])))
        except (KeyError, ValueError) as error:
            return self.send_error(400, explain=repr(error))
        self.send_response(200)
        self.send_header("Content-Type", media_type)
        self.send_header("Content-Length", str(len(body)))
        with suppress(ConnectionError):  # Scenarios kill nodes.
            self.end_headers()
            self.wfile.write(body)

    def synthesize(self, body):
        request, audio = json.loads(body), io.BytesIO()
        if not (request["model"] and request["voice"] and request["input"] and request["response_format"] == "wav"):
            raise ValueError("unsupported request")
        with self.speaking, wave.open(audio, "wb") as file:
            # Without noise, a text always yields the same audio.
            self.voice.synthesize_wav(request["input"], file, SynthesisConfig(noise_scale=0.0, noise_w_scale=0.0, volume=0.7))
        return "audio/wav", audio.getvalue()

    def transcribe(self, body):
        form = email.message_from_bytes(f"Content-Type: {self.headers['Content-Type']}\r\n\r\n".encode() + body)
        fields = {part.get_param("name", header="content-disposition"): part for part in form.get_payload()}
        if "model" not in fields or fields["file"].get_filename("").rpartition(".")[2] not in FORMATS:
            raise ValueError("unsupported request")
        language = fields["language"].get_payload() if "language" in fields else None
        audio = io.BytesIO(fields["file"].get_payload(decode=True))
        segments, _ = self.whisper.transcribe(audio, language=language, beam_size=1, temperature=0, without_timestamps=True, max_new_tokens=128)
        return "application/json", json.dumps({"text": "".join(segment.text for segment in segments)}).encode()


if __name__ == "__main__":
    Handler.voice = PiperVoice.load(hf_hub_download(*VOICE), hf_hub_download(VOICE[0], f"{VOICE[1]}.json"))
    Handler.whisper = load_whisper()
    http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
