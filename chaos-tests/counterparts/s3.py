#!/usr/bin/env python3
"""Tests backup and restore with an S3-compatible store (SeaweedFS on loopback).

    cargo xtask suite storage s3

Creates two backups, verifies them, restores them into a new cluster, and compares the tenants and agents.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import boto3
from node import ROOT, Node, free_ports, wait_for

PLACE = "s3://backups/kaiwa"


class Store:
    """A SeaweedFS server, which runs inside a `with` block. The `AWS_*` environment variables then point to it."""

    ACCESS_KEY, SECRET_KEY = "kaiwa", "a secret of the store"

    def __init__(self, folder):
        keys = {"accessKey": self.ACCESS_KEY, "secretKey": self.SECRET_KEY}
        identity = {"name": "kaiwa", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        (folder / "store").mkdir()
        s3, master, volume, filer, *more = free_ports(8)
        # Each SeaweedFS component needs a second port for internal gRPC traffic.
        second = [f"-{part}.port.grpc={port}" for part, port in zip(("master", "volume", "filer", "s3"), more)]
        self.command = [
            "weed", "server", f"-dir={folder}/store", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", f"-s3.port={s3}",
            f"-s3.config={folder}/s3.json", f"-master.port={master}", f"-volume.port={volume}", f"-filer.port={filer}",
            "-master.volumeSizeLimitMB=64", "-volume.max=64", "-s3.port.iceberg=0", *second,
        ]
        self.endpoint, self.log, self.process = f"http://127.0.0.1:{s3}", folder / "store.log", None

    def __enter__(self):
        os.environ.update(
            AWS_ENDPOINT_URL=self.endpoint, AWS_REGION="us-east-1", AWS_ACCESS_KEY_ID=self.ACCESS_KEY,
            AWS_SECRET_ACCESS_KEY=self.SECRET_KEY,
        )
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=subprocess.STDOUT)
        try:
            wait_for(f"{self.endpoint}/status", 90)
        except OSError:
            self.stop()
            print(self.log.read_text()[-2000:])
            raise

    def stop(self):
        self.process.terminate()
        self.process.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return check(given.kaiwa, Path(folder))


def check(kaiwa, folder):
    os.environ["KAIWA_BACKUP_KEY"] = "thirty-two bytes that nobody knows of"
    with Store(folder):
        boto3.client("s3").create_bucket(Bucket="backups")
        with Node(kaiwa, folder).running() as node:
            tenant = node.with_the_demo()
            print(node.run("backup", "create", PLACE), end="")
            node.ask("PUT", f"/v1/admin/tenants/{tenant}", {"name": "After the first backup"})
            print(node.run("backup", "create", PLACE), end="")
            print(node.run("backup", "verify", PLACE), end="")
            before = node.ask("GET", "/v1/admin/tenants"), node.ask("GET", f"/v1/admin/tenants/{tenant}/agents")
        other = Node(kaiwa, folder, 2)
        other.run("restore", PLACE, "--config", other.file, "--node", f"2=127.0.0.1:{other.cluster}")
        with other.running():
            wait_for(f"{other.admin}/readyz")
            after = other.ask("GET", "/v1/admin/tenants"), other.ask("GET", f"/v1/admin/tenants/{tenant}/agents")
    print("the restored data matches the original" if before == after else f"before: {before}\nafter: {after}")
    return 0 if before == after else 1


if __name__ == "__main__":
    sys.exit(main())
