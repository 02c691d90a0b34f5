"""An S3-compatible object store: SeaweedFS on loopback."""

import json
from pathlib import Path

import boto3

from harness import wait_for

REGION = "us-east-1"


def remove_sockets(ports):
    """Removes the Unix sockets that a killed server leaves in /tmp."""
    for port in ports:
        for path in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
            path.unlink()


class ObjectStore:
    """A running server at `endpoint` with empty `buckets`, and a boto3 `client`.

    The `AWS_*` variables of the nodes that are created later point to it.
    """

    ACCESS_KEY, SECRET_KEY = "kaiwa", "a secret of the store"

    def __init__(self, sandbox, *buckets):
        self.sandbox, folder = sandbox, sandbox.folder
        keys = {"accessKey": self.ACCESS_KEY, "secretKey": self.SECRET_KEY}
        identity = {"name": "kaiwa", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        (folder / "store").mkdir()
        # Each SeaweedFS component needs a second port for internal gRPC traffic.
        names = [f"{part}.{port}" for part in ("master", "volume", "filer", "s3") for port in ("port", "port.grpc")]
        ports = dict(zip(names, sandbox.free_ports(len(names)), strict=True))
        settings = ports | {
            "dir": folder / "store",
            "ip": "127.0.0.1",
            "ip.bind": "127.0.0.1",
            "s3.config": folder / "s3.json",
            "s3.port.iceberg": 0,
            "master.volumeSizeLimitMB": 64,
            "volume.max": 64,
        }
        self.command = ["weed", "server", "-s3", *(f"-{name}={value}" for name, value in settings.items())]
        self.endpoint = f"http://127.0.0.1:{ports['s3.port']}"
        sandbox.environment |= {
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": self.ACCESS_KEY,
            "AWS_SECRET_ACCESS_KEY": self.SECRET_KEY,
        }
        sandbox.callback(remove_sockets, ports.values())
        self.start()
        session = boto3.Session(self.ACCESS_KEY, self.SECRET_KEY, region_name=REGION)
        self.client = session.client("s3", endpoint_url=self.endpoint)
        for bucket in buckets:
            self.client.create_bucket(Bucket=bucket)

    def start(self):
        self.process = self.sandbox.spawn("store", *self.command)
        wait_for(f"{self.endpoint}/status", 90, self.process)

    def stop(self):
        """Shuts the server down cleanly, so that `start` finds all objects."""
        self.process.terminate()
        self.process.wait()
