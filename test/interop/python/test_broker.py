"""The features of both clients, on a standalone broker."""

import asyncio
import gc
import os
import pickle
import signal
import subprocess
import sys
import threading
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import FrozenInstanceError
from datetime import UTC, datetime

import felix_streams as felix
import pytest
from felix_streams._socket import _Inflate

from support.brokers import PATIENCE, ROOT, eventually, retry


@pytest.fixture
def name(broker, request):
    """The name of a new compacted stream with three shards."""
    name = request.node.name.replace("[", "-").replace("]", "")[-60:].lstrip("-")
    broker.run("stream", "create", name, "--shards", "3", "--compaction")
    return name


def history(stream, **options):
    with stream.subscribe(synced=True, **options) as events:
        return list(iter(events.__next__, felix.Synced()))


def test_records_keep_their_keys_headers_and_bytes(name):
    headers = [("a", "1"), ("A,=é", b"\0\xff"), ("a", "")]
    with felix.Client() as client:
        stream = client.stream(name)
        receipt = stream.publish(b"\0\xff\n", key=b"\xff&k", headers=headers)
        for payload in ("é\n\n", ""):
            stream.send(payload, key=b"\xff&k", headers={"n": "v"})
        stream.delete(b"\xff&k")
        records = history(stream, start="earliest")
    assert [(r.payload, r.tombstone) for r in records] == [
        (b"\0\xff\n", False),
        ("é\n\n".encode(), False),
        (b"", False),
        (b"", True),
    ]
    assert {r.key_bytes for r in records} == {b"\xff&k"}
    assert records[0].headers == (("a", b"1"), ("A,=é", b"\0\xff"), ("a", b""))
    assert records[1].headers == (("n", b"v"),)
    assert (records[0].shard, records[0].offset) == (receipt.shard, receipt.offset)
    assert abs((datetime.now(UTC) - records[0].time).total_seconds()) < PATIENCE


def test_a_received_record_is_like_a_constructed_one(name):
    with felix.Client() as client:
        stream = client.stream(name)
        receipt = stream.publish("a", key="k")
        [received] = history(stream, start="earliest")
    constructed = felix.Record("k", b"a", (), False, receipt.shard, receipt.offset, received.time)
    assert received == constructed
    assert hash(received) == hash(constructed)
    assert pickle.loads(pickle.dumps(received)) == constructed
    with pytest.raises(FrozenInstanceError):
        received.key = "other"


async def test_an_id_is_stored_once_alone_or_in_a_batch(name):
    async with felix.AsyncClient() as client:
        stream = client.stream(name)
        first = await stream.publish("a", key="k", id='"é\\')
        again, other = await asyncio.gather(stream.publish("a", key="k", id='"é\\'), stream.publish("b", key="k"))
    assert (again.offset, again.duplicate, other.duplicate) == (first.offset, True, False)


def test_filters_starts_and_checkpoints(name):
    with felix.Client() as client:
        stream = client.stream(name)
        for key in ("a/1", "a/2", "b", "c"):
            stream.publish("old", key=key)
        between = datetime.now().astimezone()
        with stream.subscribe(key="b", key_prefix=["a/"]) as events:
            assert events.poll(0.05) is None
            for key in ("c", "b", "b"):
                stream.publish("new", key=key)
            assert next(events).key == "b"
            position = events.position

        def keys(**options):
            return sorted(record.key for record in history(stream, **options))

        assert keys(key="b", key_prefix=["a/"], after=position) == ["b"]
        assert keys(key_prefix="a/", start="earliest", after=None) == ["a/1", "a/2"]
        assert keys(since=between) == ["b", "b", "c"]
        assert keys(key="b", last=2) == ["b", "b"]
        assert keys(latest_per_key=True) == ["a/1", "a/2", "b", "c"]


def test_records_removed_since_a_checkpoint_are_a_gap(broker):
    broker.run("stream", "create", "trimmed")
    with felix.Client() as client:
        stream = client.stream("trimmed")
        with stream.subscribe() as events:
            position = events.position
        for payload in "abc":
            stream.publish(payload)
        broker.run("stream", "trim", "trimmed", "--before", "2")
        gap, record = history(stream, after=position)
    assert (gap, record.text()) == (felix.Gap(0, 0, 2, None), "c")


def test_a_record_larger_than_the_buffers(name):
    payload = os.urandom(900_000)
    with felix.Client(max_pending_bytes=1000) as client:
        stream = client.stream(name)
        assert stream.send(payload, key="k").result().offset == 0
        assert history(stream, start="earliest", buffer_bytes=1000)[0].payload == payload
        assert stream.value("k").payload == payload


def test_compressed_deliveries(broker, monkeypatch):
    compressed = []
    decode = _Inflate.decode
    monkeypatch.setattr(_Inflate, "decode", lambda *a, **k: compressed.append(a[1].rsv1) or decode(*a, **k))
    broker.run("stream", "create", "compressed", "--compression", "zstd")
    want = {str(i): f"value {i} " * 20 for i in range(500)}
    with felix.Client() as client:
        for key, value in want.items():
            client.stream("compressed").send(value, key=key)
        client.flush()
        assert {key: record.text() for key, record in client.stream("compressed").table().items()} == want
    assert any(compressed)


def test_a_table_follows_retention_on_request(broker):
    broker.run("stream", "create", "retained")
    with felix.Client() as client:
        stream = client.stream("retained")
        for key in "ab":
            stream.publish("1", key=key)
        plain, following = stream.table(), stream.table(follow_retention=True)
        changes = following.changes()
        next(changes)
        broker.run("stream", "trim", "retained", "--before", "1")
        assert [(change.key, change.record) for change in next(changes)] == [("a", None)]
        assert (list(plain), list(following)) == (["a", "b"], ["b"])


def test_a_table_is_a_live_mapping(name):
    with felix.Client() as client:
        stream = client.stream(name)
        for key, value in [("a", "1"), ("b", "1"), ("a", "2"), (b"\xff", "3")]:
            stream.publish(value, key=key)
        with stream.table() as table:
            assert {key: record.json() for key, record in table.items()} == {"a": 2, "b": 1, "\udcff": 3}
            assert table[b"\xff"] == table["\udcff"] == stream.value("\udcff")
            changes = table.changes()
            assert len(next(changes)) == 3
            stream.delete("a")
            [change] = next(changes)
            assert (change.key, change.record, change.previous.text()) == ("a", None, "2")
            assert ("a" in table, table.get("a"), stream.value("a"), len(table)) == (False, None, None, 2)
        assert (list(changes), table.synced, len(table)) == ([], False, 2)


async def test_an_unloaded_table_does_not_look_empty(name):
    async with felix.AsyncClient() as client:
        with pytest.raises(RuntimeError, match="has not loaded"):
            client.stream(name).table().get("a")


def test_threads_share_a_client(name):
    with felix.Client() as client, client.stream(name).table() as table:

        def work(key):
            for i in range(1000):
                client.stream(name).send(str(i), key=key)
                assert len(dict(table.items())) <= 4

        with ThreadPoolExecutor() as pool:
            list(pool.map(work, "abcd"))
        client.flush()
        records = history(client.stream(name), start="earliest")
    for key in "abcd":
        assert [record.json() for record in records if record.key == key] == list(range(1000))


def test_closing_the_client_ends_loops_in_other_threads(name):
    with ThreadPoolExecutor() as pool, felix.Client() as client:
        loops = [
            pool.submit(list, client.stream(name).subscribe()),
            pool.submit(list, client.stream(name).table().changes()),
        ]
        client.stream(name).value("a")
    assert loops[0].result() == []
    assert loops[1].result() in ([], [[]])
    with pytest.raises(felix.ClosedError):
        client.stream(name).publish("a")
    assert threading.active_count() == 1


async def test_a_minted_token_has_only_its_keys_and_ends_at_sign_out(broker, name):
    issuer = felix.AsyncTokenIssuer(signing_key_file=broker.key)
    own = felix.Grant(name, key_prefix="a*/é/")
    tokens = [issuer.mint("ann", session=session, read=own, publish=[own]) for session in ("phone", "laptop")]
    async with felix.AsyncClient(token=tokens[0]) as phone, felix.AsyncClient(token=tokens[1]) as laptop:
        await phone.stream(name).publish("1", key="a*/é/1")
        with pytest.raises(felix.ForbiddenError):
            await phone.stream(name).publish("1", key="ab/é/1")
        with pytest.raises(felix.ForbiddenError):
            await phone.stream(name).table()
        first, second = [await client.stream(name).table(key_prefix="a*/é/") for client in (phone, laptop)]

        assert await issuer.sign_out("ann", session="phone") == []
        await eventually(lambda: first.error)
        assert (type(first.error), first.error.reason, second.synced) == (felix.AuthenticationError, "revoked", True)
        await issuer.revoke(tokens[1])
        await eventually(lambda: second.error)


def test_the_blocking_issuer_revokes(broker, name):
    issuer = felix.TokenIssuer(signing_key=broker.key.read_bytes())
    token = issuer.mint("bob", read=name)
    issuer.revoke(token)
    with pytest.raises(felix.AuthenticationError, match="revoked"), felix.Client(token=token):
        pass
    with felix.Client(token=issuer.mint("bob", read=name)) as client:
        assert client.stream(name).value("a") is None


# Development mode reports leaks, but also every callback that a busy host delays by 0.1 s.
IGNORE_SLOW_CALLBACKS = """
import logging
logging.getLogger("asyncio").addFilter(lambda record: not record.msg.startswith("Executing "))
"""


def python(program, *arguments):
    env = os.environ | {"PYTHONPATH": str(ROOT / "client/python/src")}
    command = [sys.executable, "-X", "dev", "-c", IGNORE_SLOW_CALLBACKS + program, *arguments]
    return subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


INTERRUPTED = """
import asyncio, signal, sys, threading, felix_streams as felix
signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN

def blocking():
    with felix.Client() as client:
        stream = client.stream(sys.argv[1])
        stream.table()
        events = stream.subscribe()
        print("ready", flush=True)
        list(events)

def sending():
    with felix.Client() as client:
        client.stream(sys.argv[1]).publish("a")
        print("ready", flush=True)
        while True:
            client.stream(sys.argv[1]).send("a")

async def main():
    try:
        async with felix.AsyncClient() as client:
            await client.stream(sys.argv[1]).table()
            print("ready", flush=True)
            [event async for event in client.stream(sys.argv[1]).subscribe()]
    finally:
        assert len(asyncio.all_tasks()) == 1

try:
    {"blocking": blocking, "sending": sending, "asyncio": lambda: asyncio.run(main())}[sys.argv[2]]()
except KeyboardInterrupt:
    print("threads:", threading.active_count())
"""


@pytest.mark.parametrize("kind", ["blocking", "sending", "asyncio"])
def test_ctrl_c_leaves_nothing(name, kind):
    with python(INTERRUPTED, name, kind) as child:
        assert child.stdout.readline() == "ready\n"
        child.send_signal(signal.SIGINT)
        output = child.communicate(timeout=PATIENCE)[0]
    abandoned = "queued with send has failed: the client is closed"
    assert [line for line in output.splitlines() if abandoned not in line] == ["threads: 1"]


def test_ctrl_c_before_a_call_has_started_leaves_no_coroutine(name, monkeypatch):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    with felix.Client() as client, warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        with monkeypatch.context() as patch, suppress(KeyboardInterrupt):
            patch.setattr(asyncio.BaseEventLoop, "call_soon_threadsafe", interrupt)
            client.stream(name).publish("a")
        gc.collect()
        assert history(client.stream(name), start="earliest") == []
    assert [str(warning.message) for warning in caught] == []


UNCLOSED = """
import os, sys, time, felix_streams as felix
def token():
    time.sleep(0.2)  # the interpreter begins to exit meanwhile
    return os.environ["TOKEN"]
url = os.environ["FELIX_HTTP_URL"].replace("127.0.0.1", "localhost")
client = felix.Client(url, token=token, timeout=10) if sys.argv[2] == "threads" else felix.Client()
client.stream(sys.argv[1]).send("a", key="k")
"""


@pytest.mark.parametrize("kind", ["plain", "threads"])
def test_a_program_that_never_closes_its_client_loses_nothing(broker, name, kind, monkeypatch):
    """A token function and a DNS lookup run in worker threads, which Python stops before the client closes."""
    monkeypatch.setenv("TOKEN", felix.TokenIssuer(signing_key_file=broker.key).mint("ann", publish=name))
    with python(UNCLOSED, name, kind) as child:
        output = child.communicate(timeout=PATIENCE)[0]
    with felix.Client() as client:
        assert client.stream(name).value("k"), output


FORKED = """
import os, sys, warnings, felix_streams as felix
warnings.simplefilter("ignore")
client = felix.Client()
for _ in range(2):
    if os.fork() == 0:
        try:
            print(client.stream(sys.argv[1]).publish("a", key="k").duplicate, flush=True)
        except RuntimeError as error:
            print(error, flush=True)
        os._exit(0)
    os.wait()
    print(client.stream(sys.argv[1]).publish("a", key="k").duplicate, flush=True)
"""


def test_forked_workers_share_no_message_ids_and_do_not_hang(name):
    with python(FORKED, name) as child:
        lines = child.communicate(timeout=PATIENCE)[0].splitlines()
    forked = "this Client was used before the process forked; create one in each process"
    assert lines == ["False", "False", forked, "False"]


def test_a_renewed_token_file_is_read_again(broker, name, tmp_path):
    issuer = felix.TokenIssuer(signing_key_file=broker.key)
    file = tmp_path / "token"
    file.write_text(issuer.mint("cy", read=name))
    with felix.Client(token_file=file) as client:
        file.write_text(issuer.mint("cy", publish=name))
        assert retry(lambda: client.stream(name).publish("a", key="k")).offset == 0
