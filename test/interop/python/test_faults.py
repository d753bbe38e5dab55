"""Three brokers and a relay, under kills, added shards, a recreated stream, expiring tokens and a revocation."""

import asyncio
import itertools
import json
import os
import random
from contextlib import AsyncExitStack
from functools import partial

import felix_streams as felix
import pytest

from support.brokers import FELIX, ROOT, Cluster, Process, eventually, free_address, retry

ROUNDS = int(os.environ.get("ROUNDS", 1))
KEYS = [f"k{i}" for i in range(20)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster")) as started:
        yield started


class Writer:
    """Publishes numbered values and some deletions, without waiting for each acknowledgement."""

    def __init__(self, stream, numbers):
        self.stream = stream
        self.numbers = numbers
        self.acknowledged = {key: [] for key in KEYS}
        self.count = 0
        self.running = True

    async def write(self, key):
        while self.running:
            numbers = list(itertools.islice(self.numbers, random.randrange(1, 6)))
            pending = []
            for number in numbers:
                pending.append(await self.stream.send(str(number), key=key))
                await asyncio.sleep(0.003)
            await asyncio.gather(*pending)
            self.acknowledged[key] += numbers
            if random.random() < 0.2:
                await self.stream.delete(key)
                self.acknowledged[key].append(None)
            self.count += len(numbers)
            await asyncio.sleep(0.05)

    async def progress(self):
        lengths = {key: len(values) for key, values in self.acknowledged.items()}
        await eventually(lambda: all(len(self.acknowledged[key]) > lengths[key] + 5 for key in KEYS), lambda: "writes")


class Reader:
    def __init__(self, stream, events, table):
        self.stream = stream
        self.events = events
        self.table = table
        self.received = {key: [] for key in KEYS}
        self.gaps = []

    async def read(self):
        """A subscription ends when it sees its stream deleted. Its checkpoint then continues in the new stream."""
        while True:
            try:
                return await self.read_events()
            except felix.NotFoundError:
                await asyncio.sleep(0.1)
                self.events = self.stream.subscribe(start="earliest", after=self.events.position)

    async def read_events(self):
        async for event in self.events:
            if isinstance(event, felix.Gap):
                self.gaps.append(event.reason)
            else:
                self.received[event.key].append(None if event.tombstone else event.json())

    def values(self):
        return {key: record.text() for key, record in self.table.items()}


class Tokens:
    """Gives out one minted token until it is replaced."""

    def __init__(self, issuer):
        self.issuer = issuer
        self.replace()

    def replace(self):
        self.current = self.issuer.mint("reader", read="fleet")

    def __call__(self):
        return self.current


@pytest.mark.parametrize("writes_through", ["brokers", "relay"][: min(ROUNDS, 2)])
async def test_faults_lose_and_repeat_nothing(cluster, monkeypatch, caplog, writes_through):
    monkeypatch.setenv("FELIX_CONTEXT", str(cluster.context))
    issuer = felix.AsyncTokenIssuer(signing_key_file=cluster.key)
    tokens = Tokens(issuer)
    numbers = itertools.count()
    *brokers, relay = cluster.processes

    async def command(*arguments, **options):
        return await asyncio.get_running_loop().run_in_executor(None, lambda: cluster.run(*arguments, **options))

    async def create():
        await command("stream", "create", "fleet", "--durability", "Quorum", "--shards", "2")
        for url in [*cluster.urls, cluster.relay_url]:
            await asyncio.to_thread(retry, partial(check_known, url))

    def check_known(url):
        """A broker or relay can report a new stream as missing for a moment, and publishes do not retry that."""
        with felix.Client(url) as client:
            try:
                client.stream("fleet").value("absent")
            except felix.NotFoundError as error:
                raise AssertionError(url) from error

    async def kill(writer, process):
        process.kill()
        if process is not relay:
            await writer.progress()
        process.start()
        await asyncio.to_thread(retry, cluster.check_healthy)
        await writer.progress()

    async def faults(writer):
        await writer.progress()
        for round_ in range(ROUNDS):
            await kill(writer, brokers[round_ % 3])  # the clients begin at the first broker
            await command("stream", "update", "fleet", "--shards", str(4 + round_))
            await writer.progress()
            revoked = tokens.current
            tokens.replace()
            await issuer.revoke(revoked)
            await kill(writer, relay)
        await eventually(lambda: "the token has expired" in caplog.text)
        await writer.progress()
        with pytest.raises(felix.AuthenticationError, match="revoked"):
            async with felix.AsyncClient(cluster.urls, token=revoked):
                pass

    async def write_during(scenario):
        writer = Writer(writing.stream("fleet"), numbers)
        async with asyncio.TaskGroup() as group:
            for key in KEYS:
                group.create_task(writer.write(key))
            await scenario(writer)
            writer.running = False
        want = {key: str(values[-1]) for key, values in writer.acknowledged.items() if values[-1] is not None}
        assert json.loads(await command("fleet", program=ROOT / "bin/gotable")) == want
        for reader in readers:
            await eventually(lambda r=reader: all(len(r.received[k]) >= len(writer.acknowledged[k]) for k in KEYS))
            assert reader.received == writer.acknowledged
            await eventually(lambda r=reader: r.table.synced and r.values() == want, reader.values)
            reader.received = {key: [] for key in KEYS}

    await create()
    async with AsyncExitStack() as stack:
        # The writer's tokens are accepted for 3 s, and the client's clock seems a minute ahead, so each one expires.
        def short_token():
            return cluster.short_token(3)

        url = cluster.urls if writes_through == "brokers" else cluster.relay_url
        writing = await stack.enter_async_context(felix.AsyncClient(url, token=short_token, timeout=60))
        readers = []
        for url, token in [(cluster.urls, tokens), (cluster.relay_url, tokens), (cluster.relay_url, short_token)]:
            client = await stack.enter_async_context(felix.AsyncClient(url, token=token))
            stream = client.stream("fleet")
            readers.append(Reader(stream, await stream.subscribe(start="earliest"), await stream.table()))
        reading = [asyncio.create_task(reader.read()) for reader in readers]

        await write_during(faults)
        assert [reader.gaps for reader in readers] == [[], [], []]

        await command("stream", "delete", "fleet")
        await create()
        await write_during(Writer.progress)
        assert all("recreated" in reader.gaps for reader in readers)
    await asyncio.gather(*reading)
    await command("stream", "delete", "fleet")


def test_an_untrusted_certificate_is_explained(cluster):
    with (
        pytest.raises(felix.CertificateError, match="set ca_file"),
        felix.Client(cluster.urls, tenant="dev", token="t"),
    ):
        pass


def test_a_certificate_for_another_name_is_explained(cluster):
    client = felix.Client(cluster.urls[0], context=cluster.context, server_name="other.invalid")
    with pytest.raises(felix.CertificateError, match=r"not valid for 'other\.invalid'"), client:
        pass


def test_http_on_a_tls_port_is_explained(cluster):
    client = felix.Client(cluster.urls[0].replace("https", "http"), context=cluster.context)
    with pytest.raises(felix.ConnectError, match="https://"), client:
        pass


def test_a_client_certificate(cluster):
    address = free_address()
    broker = Process(
        cluster.directory,
        *(FELIX, "serve", "--data", "", "--listen", free_address(), "--admin", "none", "--http", address),
        *("--keys", "dev=cluster/keys.jwks", "--tls-cert", "cluster/tls/node.crt", "--tls-key", "cluster/tls/node.key"),
        *("--tls-client-ca", "cluster/ca/ca.crt"),
    )
    peer = cluster.directory / "cluster/n1/peer"

    def connect(**options):
        try:
            with felix.Client(f"https://{address}", context=cluster.context, **options):
                pass
        except felix.ConnectError as error:
            raise AssertionError(error) from error

    try:
        retry(lambda: connect(cert_file=peer / "node.crt", key_file=peer / "node.key"))
        with pytest.raises(AssertionError, match="may require cert_file"):
            connect()
    finally:
        broker.kill()
