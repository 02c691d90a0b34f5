"""Checks that a stream publishes every event in order, while the broker and the shard's leader are killed.

Each broker has its own check, which installs only that broker's client. The clients are therefore imported on use.
"""

import asyncio
import ctypes
import json
import secrets
import socket
import ssl
from pathlib import Path

from harness import ContactCenter, HttpError, note, run, until

CONVERSATIONS = 8
LARGE = "x" * 20_000


class Nats:
    """A JetStream server whose stream refuses large messages."""

    def __init__(self, sandbox):
        self.sandbox, self.folder, self.password = sandbox, sandbox.folder, secrets.token_hex(16)
        (self.port,) = sandbox.free_ports(1)
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        for options in (
            "-subj /CN=authority -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign",
            "-subj /CN=localhost -keyout nats.key -out nats.pem -CA ca.pem -CAkey ca.key"
            " -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE",
        ):
            run(*f"{request} {options}".split(), cwd=self.folder)
        self.start()
        self.call(lambda jetstream: jetstream.add_stream(name="KAIWA", subjects=["kaiwa.>"], max_msg_size=8192))

    def settings(self):
        return {
            "broker": "nats",
            "servers": [f"localhost:{self.port}"],
            "ca_certificate": (self.folder / "ca.pem").read_text(),
            "authentication": "password",
            "username": "kaiwa",
            "secret": "broker",
        }

    def start(self):
        options = f"-a 127.0.0.1 -p {self.port} -js -sd nats --tls --tlscert nats.pem --tlskey nats.key"
        account = ["--user", "kaiwa", "--pass", self.password]
        self.process = self.sandbox.spawn("nats", "nats-server", *options.split(), *account, cwd=self.folder)

        def is_listening():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        until("nats-server listens", is_listening)

    def kill(self):
        self.process.stop()

    def call(self, action):
        import nats

        async def connect_and_act():
            tls = ssl.create_default_context(cafile=self.folder / "ca.pem")
            client = await nats.connect(
                f"tls://127.0.0.1:{self.port}", tls=tls, tls_hostname="localhost", user="kaiwa", password=self.password
            )
            try:
                return await action(client.jetstream())
            finally:
                await client.close()

        return asyncio.run(connect_and_act())

    def refuse_large_event(self):
        """Does nothing, because the limit is set from the start."""

    def accept_large_events(self):
        self.call(lambda jetstream: jetstream.update_stream(name="KAIWA", subjects=["kaiwa.>"], max_msg_size=-1))

    def events(self, tenant):
        async def read(jetstream):
            last = (await jetstream.stream_info("KAIWA")).state.last_seq
            return [await jetstream.get_msg("KAIWA", number) for number in range(1, last + 1)]

        events = []
        for message in self.call(read):
            event = json.loads(message.data)
            assert message.subject == f"kaiwa.{tenant}.{event['type']}", message.subject
            assert message.headers["Nats-Msg-Id"] == f"{tenant}:{event['id']}", message.headers
            events.append(event)
        return events


class Kafka:
    """Three mock brokers in this process. The Python package has no API for their faults, so this calls librdkafka."""

    PARTITIONS, BROKERS = 6, (1, 2, 3)
    PRODUCE_REQUEST, MESSAGE_TOO_LARGE = 0, 10

    def __init__(self, sandbox):
        import confluent_kafka

        self.password = "unused"
        (library,) = Path(confluent_kafka.__file__).parents[1].glob("confluent_kafka.libs/librdkafka*")
        self.library = ctypes.CDLL(library)
        self.library.rd_kafka_new.restype = self.library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
        self.library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
        handle = ctypes.c_void_p(self.library.rd_kafka_new(0, None, None, ctypes.c_size_t(0)))
        self.cluster = ctypes.c_void_p(self.library.rd_kafka_mock_cluster_new(handle, len(self.BROKERS)))
        self.servers = self.library.rd_kafka_mock_cluster_bootstraps(self.cluster).decode()
        self.library.rd_kafka_mock_topic_create(self.cluster, b"kaiwa", self.PARTITIONS, len(self.BROKERS))
        sandbox.callback(self.kill)

    def settings(self):
        # The other brokers must be discovered.
        return {"broker": "kafka", "servers": self.servers.split(",")[:1], "plaintext": True}

    def start(self):
        for broker in self.BROKERS:
            self.library.rd_kafka_mock_broker_set_up(self.cluster, broker)
        for partition in range(self.PARTITIONS):
            self.library.rd_kafka_mock_partition_set_leader(
                self.cluster, b"kaiwa", partition, secrets.choice(self.BROKERS)
            )

    def kill(self):
        for broker in self.BROKERS:
            self.library.rd_kafka_mock_broker_set_down(self.cluster, broker)

    def refuse_large_event(self):
        """Makes the next produce request fail, because the mock has no size limit."""
        errors = (ctypes.c_int * 1)(self.MESSAGE_TOO_LARGE)
        self.library.rd_kafka_mock_push_request_errors_array(
            self.cluster, self.PRODUCE_REQUEST, ctypes.c_size_t(1), errors
        )

    def accept_large_events(self):
        """Does nothing, because only one request fails."""

    def events(self, _tenant):
        from confluent_kafka import Consumer, KafkaError, TopicPartition, murmur2

        consumer = Consumer(
            {
                "bootstrap.servers": self.servers,
                "group.id": "check",
                "enable.partition.eof": True,
                "enable.auto.commit": False,
                "check.crcs": True,
            }
        )
        consumer.assign([TopicPartition("kaiwa", partition, 0) for partition in range(self.PARTITIONS)])
        events, finished = [], set()
        while len(finished) < self.PARTITIONS:
            message = consumer.poll(30)
            assert message is not None, "the consumer timed out"
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                finished.add(message.partition())
                continue
            event = json.loads(message.value())
            assert message.key().decode() == event["subject"], message.key()
            assert message.partition() == murmur2(message.key(), self.PARTITIONS), (
                "the partition is not the standard one"
            )
            events.append(event)
        consumer.close()
        return events


def by_conversation(events):
    """Groups events by subject in order of first arrival. A duplicate must equal its original."""
    first, groups = {}, {}
    for event in events:
        if event["id"] not in first:
            groups.setdefault(event["subject"], []).append(event)
        assert first.setdefault(event["id"], event) == event, event
    return groups


def check(sandbox, broker):
    cluster = ContactCenter(sandbox).open("web_chat")

    def admin(method, path, body=None):
        return cluster.up[0].ask(method, f"/v1/admin/tenants/{cluster.tenant}/{path}", body)

    def read(path):
        # With one node killed, a pause of either other node on a busy machine causes an election.
        def attempt():
            try:
                return admin("GET", path)
            except HttpError as error:
                if error.response.json.get("code") != "no_leader":
                    raise

        return until("the shard has a leader", attempt)

    def status():
        return read("streams")["streams"][0]

    def feed():
        return read("feed?types=conversation.message&limit=500")["events"]

    def say(chat, text):
        conversation, token = chat
        cluster.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": text}}, token)

    def talk():
        for number in range(5):
            for chat in chats:
                say(chat, f"message {number}")

    def expect(events):
        def published():
            found = broker.events(cluster.tenant)
            return {event["id"] for event in events} <= {event["id"] for event in found} and found

        return by_conversation(until("the broker has every event", published, 90))

    stream = {**broker.settings(), "topic": "kaiwa", "types": ["conversation.message"]}
    changes = [
        {"kind": "secret", "name": "broker", "resource": {"value": broker.password}},
        {"kind": "stream", "name": "events", "resource": stream},
    ]
    admin("POST", "resources", {"changes": changes})
    chats = []
    for number in range(CONVERSATIONS):
        token = cluster.token("customer", f"customer-{number}")
        chats.append((cluster.ask("POST", "/v1/conversations", {}, token)["receipt"]["conversation"], token))

    talk()
    cluster.kill_leader()
    talk()
    assert len(feed()) == 10 * CONVERSATIONS
    assert expect(feed()) == by_conversation(feed()), "events are out of order after a failover"
    note("every event arrives after the leader is killed")

    broker.kill()
    talk()
    until("the stream is failing", lambda: status()["state"] == "failing", 60)
    broker.start()
    talk()
    assert expect(feed()) == by_conversation(feed()), "events are out of order after an outage"
    note("every event arrives after the broker is killed")

    until("the stream is idle", lambda: status()["in_flight"] == 0)
    broker.refuse_large_event()
    say(chats[0], LARGE)
    until("the large event is dead-lettered", lambda: status()["dead_lettered"] == 1)
    talk()
    expect([event for event in feed() if event["data"]["content"]["body"]["text"] != LARGE])
    broker.accept_large_events()
    admin("POST", "streams/events/replay", {"after": None})
    expect(feed())
    assert status()["dropped"] == 0
    note("a large event blocks nothing, and can be replayed")


def test_nats(sandbox):
    """Runs nats-server with TLS and a password, and reads with nats-py."""
    check(sandbox, Nats(sandbox))


def test_kafka(sandbox):
    """Runs librdkafka's mock cluster, and reads with confluent-kafka."""
    check(sandbox, Kafka(sandbox))
