"""Test audio. Each participant and prompt plays a distinct tone, so received audio decodes into a set of names."""

import array
import io
import math
import wave

RATE = 8000
SOUNDS = {"music": 300, "position-1": 1500, "position-2": 1700, "callback-offer": 1900, "callback-confirmed": 2100, "closed": 2300, "recorded": 2500}
SOUNDS |= {"voicemail-greeting": 1600, "voicemail-offer": 1800, "voicemail-saved": 2000, "recording-opt-in": 2200, "recording-opt-out": 2400, "recording-off": 2600}
SOUNDS |= {"invalid-entry": 2700, "use-keypad": 2800}
# The recordings of IVR flows.
PROMPTS = {"menu": 2900, "account": 3000, "card": 3100, "goodbye": 3200}
# Frequencies in hertz. They must be multiples of 10 and at least 60 apart.
TONES = {**SOUNDS, **PROMPTS, "beep": 1400, "hana": 440, "ken": 560, "mia": 700, "noa": 860, "sue": 1020, "aiko": 1200}
WINDOW = RATE // 10


def hum(path, name, tenths):
    """Writes the tone of `name` to a WAV file that lasts `tenths` tenths of a second."""
    tenth = array.array("h", (int(6000 * math.sin(2 * math.pi * TONES[name] * at / RATE)) for at in range(WINDOW)))
    with wave.open(str(path), "wb") as file:
        file.setparams((1, 2, RATE, 0, "NONE", ""))
        file.writeframes(tenth.tobytes() * tenths)


HANN = [1 - math.cos(2 * math.pi * at / WINDOW) for at in range(WINDOW)]


def tones(sound):
    """Yields the set of names that are audible in each 100 ms of 16-bit PCM audio, using the Goertzel algorithm."""
    for start in range(0, len(sound) - 2 * WINDOW + 1, 2 * WINDOW):
        samples = [sample * weight for sample, weight in zip(array.array("h", sound[start : start + 2 * WINDOW]), HANN)]
        levels = {}
        for name, hertz in TONES.items():
            factor, last, before = 2 * math.cos(2 * math.pi * hertz / RATE), 0, 0
            for sample in samples:
                last, before = sample + factor * last - before, last
            levels[name] = math.sqrt(abs(last * last + before * before - factor * last * before)) * 2 / WINDOW
        yield {name for name, level in levels.items() if level > max(100, max(levels.values()) / 3)}


def voices_in(wav):
    """Returns the names that are audible for at least 300 ms in a row in the WAV data."""
    with wave.open(io.BytesIO(wav)) as file:
        heard = list(tones(file.readframes(file.getnframes())))
    return set().union(*(one & two & three for one, two, three in zip(heard, heard[1:], heard[2:])))
