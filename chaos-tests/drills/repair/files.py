"""The kinds of files in a data directory, and the ways to damage them."""

import re
import shutil
from dataclasses import dataclass

DAMAGES = ("missing", "truncated", "flipped", "older")
# An empty file has no bit to flip, and only one version.
EMPTY = ("missing",)
# A file whose content never changes has no older copy.
CONSTANT = ("missing", "truncated", "flipped")
DIRECTORY = ("missing", "older")
# These change with every write. The older copy lacks only the last writes, and the oldest is from before a log purge.
BUSY_DIRECTORY = (*DIRECTORY, "oldest")


@dataclass(frozen=True)
class Kind:
    """The files or directories whose path in the data directory matches the regular expression `pattern`.

    Damage affects all of them, or with `only_newest` the one with the highest name in each directory.
    """

    name: str
    pattern: str
    damages: tuple[str, ...] = DAMAGES
    only_newest: bool = False

    def find(self, data):
        """Returns the sorted paths of this kind in the data directory `data`, relative to it."""
        paths = sorted(path.relative_to(data) for path in [data, *data.rglob("*")])
        paths = [path for path in paths if re.fullmatch(self.pattern, str(path))]
        return list({path.parent: path for path in paths}.values()) if self.only_newest else paths


def kinds_of_shard(name, number):
    shard = f"shards/{number}"
    return [
        Kind(f"{name}_shard", shard, BUSY_DIRECTORY),
        Kind(f"{name}_watermark", rf"{shard}\.watermark"),
        Kind(f"{name}_log", f"{shard}/log", BUSY_DIRECTORY),
        Kind(f"{name}_log_id", f"{shard}/log/log-id", CONSTANT),
        Kind(f"{name}_log_marker", f"{shard}/log/log-created", EMPTY),
        Kind(f"{name}_log_lock", f"{shard}/log/wal/LOCK", EMPTY),
        Kind(f"{name}_log_segment", rf"{shard}/log/wal/r-[\d_]+\.wal", only_newest=True),
        Kind(f"{name}_snapshots", f"{shard}/snapshots", DIRECTORY),
        Kind(f"{name}_snapshot_newest", rf"{shard}/snapshots/[^/]+\.snapshot", only_newest=True),
        Kind(f"{name}_snapshot_all", rf"{shard}/snapshots/[^/]+\.snapshot"),
    ]


GENERATION = r"rows/sled(-\d+)?"
KINDS = [
    Kind("data", r"\.", BUSY_DIRECTORY),
    Kind("identity", "identity"),
    Kind("identity_copy", r"identity\.copy"),
    Kind("format", "format", CONSTANT),
    Kind("format_copy", r"format\.copy", CONSTANT),
    Kind("shards", "shards", BUSY_DIRECTORY),
    *kinds_of_shard("metadata", "0"),
    *kinds_of_shard("tenant", r"[1-9]\d*"),
    Kind("rows", "rows", BUSY_DIRECTORY),
    Kind("rows_generation", "rows/rows-created"),
    Kind("rows_lock", "rows/lock", EMPTY),
    Kind("rows_sled", f"{GENERATION}/db"),
    Kind("rows_sled_config", f"{GENERATION}/conf", CONSTANT),
    Kind("rows_sled_snapshot", rf"{GENERATION}/snap\.\w+", CONSTANT),
    Kind("rows_base", f"{GENERATION}/base"),
    Kind("rows_imports", f"{GENERATION}/imports", EMPTY),
    Kind("rows_journal", rf"{GENERATION}/lsm/\d+\.journal"),
    Kind("rows_sorted", rf"{GENERATION}/lsm/\d+\.sorted"),
    Kind("archive", "archive", DIRECTORY),
    Kind("archive_object", r"archive/ten_\w+/obj_\w+"),
    Kind("index", "search", BUSY_DIRECTORY),
    Kind("index_meta", r"search/ten_\w+/meta\.json"),
    Kind("index_lock", r"search/ten_\w+/\.tantivy-\w+\.lock", EMPTY),
    Kind("index_segment", r"search/ten_\w+/[0-9a-f]{32}\.[\w.]+"),
]


def unknown_files(data):
    """Returns the files in the data directory `data` that are of no kind, or have content although it says `EMPTY`."""
    known = {
        path for kind in KINDS for path in kind.find(data) if kind.damages != EMPTY or not (data / path).stat().st_size
    }
    files = {file.relative_to(data) for file in data.rglob("*") if file.is_file()}
    return sorted(map(str, files - known))


def contents(path):
    """Returns the bytes of a file, a dictionary of those of a directory's files, or `None` if `path` does not exist."""
    if path.is_dir():
        return {file.relative_to(path): file.read_bytes() for file in path.rglob("*") if file.is_file()}
    return path.read_bytes() if path.exists() else None


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def replace(path, source):
    remove(path)
    (shutil.copytree if source.is_dir() else shutil.copy)(source, path)


def damage(data, kind, how, older_copies, random):
    """Damages `kind` in the data directory of a stopped node, and returns a description of each change.

    `older_copies` are earlier copies of that directory, newest first.
    """
    changes, older_copies = [], older_copies[-1:] if how == "oldest" else older_copies
    for name in kind.find(data):
        path = data / name
        if how == "missing":
            remove(path)
            changes.append(f"removed {name}")
        elif how in ("older", "oldest"):
            # An immutable file gets the content of a predecessor, as if its own had not been written.
            sources, oldest = [copy / name for copy in older_copies], older_copies[-1]
            if path.is_file():
                sources += [oldest / other for other in kind.find(oldest) if other.suffix == name.suffix]
            if source := next((one for one in sources if contents(one) not in (None, contents(path))), None):
                replace(path, source)
                changes.append(f"replaced {name} with {source}")
        else:
            content = bytearray(path.read_bytes())
            # Zeros may be space that was never written.
            if not (used := [byte.start() for byte in re.finditer(rb"[^\0]", content)]):
                continue
            offset, bit = random.choice(used), random.randrange(8)
            if how == "truncated":
                del content[offset:]
                changes.append(f"truncated {name} to {offset} bytes")
            else:
                content[offset] ^= 1 << bit
                changes.append(f"flipped bit {bit} of byte {offset} of {name}")
            path.write_bytes(content)
    return changes
