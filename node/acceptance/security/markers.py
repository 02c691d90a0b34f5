"""Unique strings, and a search for them that sees through the encodings in kaiwa's files and responses."""

import base64
import ctypes
import ctypes.util
import random
import re
from contextlib import suppress
from dataclasses import dataclass
from functools import cache

# Without vowels and `s`, a marker is one token that the search index does not stem.
LETTERS = "bcdfghkmnprtvw"
CORE_LETTERS, CORE_DIGITS, PHONE_DIGITS = 10, 8, 12
RUN = re.compile(rf"[{LETTERS}]{{{CORE_LETTERS},}}|\d{{{CORE_DIGITS},}}".encode())
HEX_RUN = re.compile(rb"[0-9a-fA-F]{16,}")
BASE64_RUN = re.compile(rb"[\w+/-]{20,}")
# The index keeps its terms in a finite state transducer. That stores the unshared part of a term backward, and each
# character as 0xC1 plus its position in this list of frequent characters.
FST_CHARACTERS = b"te/oasripcnw.hlm-du012g=:bf3y5&_4v9678k"
FROM_FST = bytes(0xC1) + FST_CHARACTERS.ljust(0x3F, b"\0")
ZSTD_MAGIC = re.compile(rb"\x28\xb5\x2f\xfd")
ZSTD_FRAME_MAX_BYTES = 16 << 20


@dataclass(frozen=True, order=True)
class Marker:
    """A string that was written through `source`. `owner` says whom it is about."""

    owner: str
    source: str
    text: str

    def __repr__(self):
        return f"{self.source} ({self.text})"


class Markers:
    """The markers of one test."""

    def __init__(self):
        self.by_core, self.random = {}, random.Random(83)

    def word(self, owner, source):
        """Returns a new word. Only its middle is searched for, because compression can share both ends with others."""
        text = "".join(self.random.choices(LETTERS, k=CORE_LETTERS + 10))
        self.by_core[text[6 : 6 + CORE_LETTERS].encode()] = Marker(owner, source, text)
        return text

    def phone(self, owner, source):
        """Returns a new Japanese mobile number."""
        core = str(self.random.randrange(2 * 10 ** (CORE_DIGITS - 1), 10**CORE_DIGITS))
        self.by_core[core.encode()] = Marker(owner, source, f"+8190{core}")
        return f"+8190{core}"

    def of(self, *owners):
        return {marker for marker in self.by_core.values() if marker.owner in owners}

    def in_text(self, content):
        """Returns the markers in the bytes `content`, in either case."""
        found = set()
        for run in set(RUN.findall(content.lower())):
            length = CORE_DIGITS if run.isdigit() else CORE_LETTERS
            # A part of a timestamp or a hash would otherwise equal a phone number by chance.
            prefix = b"90" if run.isdigit() and len(run) > PHONE_DIGITS else b""
            starts = (start for start in range(len(run) - length + 1) if run.endswith(prefix, 0, start))
            cores = (run[start : start + length] for start in starts)
            found.update(self.by_core[core] for core in cores if core in self.by_core)
        return found

    def in_bytes(self, content):
        """Returns the markers in `content`, also as index terms, in Base64, in hexadecimal and in zstd frames.

        LZ4 and Snappy need no decoding, because they store the first occurrence of a random string as it is.
        """
        # Files are preallocated with zeros, which would take most of the time.
        dense = content.replace(bytes(4096), b"\0")
        found = self.in_text(dense) | self.in_text(dense.translate(FROM_FST)[::-1])
        found |= self.in_text(b"\0".join([*decode_base64(dense), *decode_hex(dense)]))
        for frame in decode_zstd(content):
            found |= self.in_bytes(frame)
        return found

    def in_folder(self, folder):
        """Returns the markers in the content and the name of each file under `folder`, by relative path."""
        found = {}
        for path in folder.rglob("*"):
            # Directories cannot be read, and a running node deletes files.
            with suppress(IsADirectoryError, FileNotFoundError):
                found[str(path.relative_to(folder))] = self.in_bytes(path.read_bytes() + b"\0" + bytes(path))
        return found


def decode_base64(content):
    """Yields each run of Base64 characters decoded at all four alignments."""
    for run in set(BASE64_RUN.findall(content)):
        for start in range(4):
            yield base64.urlsafe_b64decode(run[start : start + (len(run) - start) // 4 * 4])


def decode_hex(content):
    """Yields each run of hexadecimal digits decoded at both alignments."""
    for run in set(HEX_RUN.findall(content)):
        for start in range(2):
            yield bytes.fromhex(run[start : start + (len(run) - start) // 2 * 2].decode())


@cache
def libzstd():
    """Returns the system's zstd library. Python has no binding before 3.14."""
    zstd = ctypes.CDLL(ctypes.util.find_library("zstd") or "libzstd.so.1")
    zstd.ZSTD_findFrameCompressedSize.restype = zstd.ZSTD_decompress.restype = ctypes.c_size_t
    return zstd


def decode_zstd(content):
    """Yields the content of each complete zstd frame in `content`."""
    starts = [match.start() for match in ZSTD_MAGIC.finditer(content)]
    if not starts:
        return
    zstd, size = libzstd(), ctypes.c_size_t
    source, output = ctypes.create_string_buffer(content), ctypes.create_string_buffer(ZSTD_FRAME_MAX_BYTES)
    for start in starts:
        frame = ctypes.byref(source, start)
        length = size(zstd.ZSTD_findFrameCompressedSize(frame, size(len(content) - start)))
        if not zstd.ZSTD_isError(length):
            length = size(zstd.ZSTD_decompress(output, size(len(output)), frame, length))
        if not zstd.ZSTD_isError(length):
            yield ctypes.string_at(output, length.value)
