"""Scenarios that together use every operation of the client. A case can inject a fault where a scenario yields."""

import itertools
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import felix

from .apis import AsyncAPI, Handle, SyncAPI
from .case import NAMESPACE, BrokerCase, numbered
from .wait import time_limit, wait_until

PINNED_OPERATIONS = 44
DELIVERY_LIMIT = 5
_names = itertools.count()


def recovered(read: Callable[[], Any]) -> Any:
    """Repeats a read until the client has replaced its connection to a killed broker."""
    errors: list[felix.FelixError] = []

    def attempt() -> list[Any]:
        try:
            return [read()]
        except felix.FelixError as e:
            if e.retry == "fatal":
                raise
            errors.append(e)
            return []

    return wait_until(attempt, lambda: f"the read succeeds: {errors[-1]!r}", timeout=90, every=0.1)[0]


class Scenarios:
    """Scenarios that use one client."""

    def __init__(self, case: BrokerCase, api: SyncAPI) -> None:
        self.case, self.api, self.broker, self.equal = case, api, case.broker, case.assertEqual
        self.client = self.connect()

    def connect(self) -> Handle:
        return self.api.connect([self.broker.context["addr"]], **self.broker.connect_options())

    def create(self, kind: str, shards: int = 1) -> tuple[str, str, str]:
        name = f"operations-{next(_names)}"
        self.broker.cli(kind, "create", name, "--shards", str(shards), "--durability", self.broker.durability)
        return self.broker.tenant, NAMESPACE, name

    def streams(self) -> Iterator[None]:
        client, stream = self.client, self.create("stream", shards=3)
        for payload in numbered(6):
            client.publish(*stream, payload, key=payload)
        offset = client.publish(*stream, b"before")
        yield
        self.equal(recovered(lambda: client.stream_shards(*stream)), 3)
        with recovered(lambda: client.subscribe(*stream, start=offset)) as events:
            client.publish(*stream, b"after", at_least_once=True)
            self.case.expect(events, offset, [b"before", b"after"])
        with recovered(lambda: client.subscribe_sharded(*stream, start="earliest")) as events:
            missing = {*numbered(6), b"before", b"after"}
            while missing:
                item = events.next_event(timeout=time_limit(30))
                self.case.assertIsNotNone(item, f"{missing} did not arrive")
                if isinstance(item, felix.ShardRecord):
                    missing.discard(bytes(item.event.payload))
        self.case.assertIn(self.broker.context["addr"], client.endpoints())
        with client.with_identity(self.broker.tenant, self.broker.context["token"]) as other:
            self.equal(other.stream_shards(*stream), 3)

    def caches(self) -> Iterator[None]:
        client, cache = self.client, self.create("cache", shards=3)
        values = {"empty": b"", "größe/1": bytes(range(256)), "large": b"x" * 200_000, "deleted": b"old"}
        for key, value in values.items():
            client.cache_put(*cache, key, value)
        self.equal([client.cache_delete(*cache, "deleted") for _ in range(2)], [b"old", None])
        client.cache_put(*cache, "expired", b"x", ttl=0)
        client.cache_put(*cache, "leased", b"x", ttl=3600)
        self.equal([client.counter_add(*cache, "visits", delta) for delta in (5, -5)], [5, 0])
        yield
        for key, value in {**values, "deleted": None, "expired": None, "leased": b"x", "visits": None}.items():
            self.equal(recovered(lambda key=key: client.cache_get(*cache, key)), value, key)
        self.equal([client.counter_get(*cache, key) for key in ("visits", "empty")], [0, None])
        self.equal(client.counter_add(*cache, "visits", -2), -2)

    def changes(self, watch: Handle, *want: tuple[str, bytes | None]) -> int:
        """Checks the next changes and returns the offset that follows them."""
        got = []
        while len(got) < len(want):
            item = watch.recv(timeout=time_limit(30))
            if not isinstance(item, felix.CacheWatchShardMoved):
                self.case.assertIsInstance(item, felix.CacheChange)
                got.append(item)
        self.equal([(change.key, change.value) for change in got], list(want))
        return got[-1].offset + 1

    def watches(self) -> Iterator[None]:
        client, cache, prefix = self.client, self.create("cache"), felix.CacheWatchFilter.prefix("a/")
        client.cache_put(*cache, "a/1", b"retained")
        with client.watch_cache(*cache, prefix, retained=True) as watch:
            self.equal(watch.retained_count, 1)
            client.cache_put(*cache, "b/1", b"other")
            client.cache_delete(*cache, "a/1")
            position = self.changes(watch, ("a/1", b"retained"), ("a/1", None))
        client.cache_put(*cache, "a/2", b"missed")
        yield
        self.equal(recovered(lambda: client.cache_get(*cache, "a/2")), b"missed")
        with recovered(lambda: client.watch_cache(*cache, prefix, start=position)) as watch:
            self.equal(watch.resnapshot, False)
            client.cache_put(*cache, "a/3", b"")
            self.changes(watch, ("a/2", b"missed"), ("a/3", b""))
        with self.case.refused(felix.CursorError):
            client.watch_cache(*cache, felix.CacheWatchFilter.key("a/1"), start=1 << 40)

    def groups(self) -> Iterator[None]:
        client, stream = self.client, self.create("stream")
        group = (*stream, 0, "workers")
        self.broker.cli("group", "create", stream[2], "workers", "--max-attempts", str(DELIVERY_LIMIT), "--backoff", "1ms", "--max-backoff", "1ms")
        claimed, acked, discarded, redriven = offsets = [client.publish(*stream, payload) for payload in numbered(4)]
        records = client.group_poll(*group, consumer="worker")
        self.equal([(r.offset, r.payload) for r in records], list(zip(offsets, numbered(4))))
        client.group_ack(*group, acked)
        failing = records[2:]
        for attempt in range(1, DELIVERY_LIMIT + 1):
            self.equal([(r.offset, r.attempts) for r in failing], [(discarded, attempt), (redriven, attempt)])
            for record in failing:
                client.group_nack(*group, record)
            time.sleep(0.01)  # longer than the backoff
            failing = client.group_poll(*group, wait=0)
        self.equal(failing, [])
        yield
        self.equal(recovered(lambda: client.group_dead_letters(*group)), [discarded, redriven])
        client.group_discard(*group, discarded)
        client.group_redrive(*group, redriven)
        self.equal(client.group_dead_letters(*group), [])
        records = self.connect().group_poll(*group, consumer="worker", reclaim=True)
        self.equal([(r.offset, r.attempts) for r in records], [(claimed, 2), (redriven, 1)])
        for record in records:
            client.group_ack(*group, record.offset)
        self.equal(client.group_poll(*group, wait=0), [])

    def commits(self) -> Iterator[None]:
        client, stream, op = self.client, self.create("stream"), felix.CommitOp
        name = stream[2]

        def commit(event: bytes, *changes: felix.CommitOp) -> int:
            return client.commit(*stream[:2], b"order", [op.publish(name, event), *changes]).offset

        def state(key: str) -> tuple[bytes | None, int | None, int | None]:
            found = client.state_get(*stream, b"order", key)
            return found.value, found.version, found.as_of

        self.equal(state("status"), (None, None, None))
        first = commit(b"placed", op.put(name, "status", b"open"), op.put(name, "note", b""))
        yield
        self.equal(recovered(lambda: state("status")), (b"open", first, first))
        second = commit(b"closed", op.delete(name, "status"))
        self.equal([state("status"), state("note")], [(None, None, second), (b"", first, second)])
        with client.subscribe(*stream, start=first) as events:
            self.case.expect(events, first, [b"placed", b"closed"])


APIS = (SyncAPI, AsyncAPI)
SCENARIOS = (Scenarios.streams, Scenarios.caches, Scenarios.watches, Scenarios.groups, Scenarios.commits)


def use_every_operation(case: BrokerCase, fault: Callable[[], None] = lambda: None) -> None:
    """Runs all scenarios through both APIs, with one fault in the middle, and fails if an operation went unused."""
    running = []
    for kind, scenario in itertools.product(APIS, SCENARIOS):
        api = kind()
        case.addCleanup(api.close)
        running.append((api, scenario(Scenarios(case, api))))

    def advance() -> None:
        # After a kill, each client spends seconds in its connection timeouts.
        with ThreadPoolExecutor(len(running)) as pool:
            steps = [pool.submit(next, scenario, None) for _, scenario in running]
        for (api, scenario), step in zip(running, steps):
            with case.subTest(scenario.__name__, api=api.client_type.__name__):
                step.result()

    advance()
    fault()
    advance()
    operations = {(api.client_type.__name__, name) for api, _ in running for name in api.operations()}
    succeeded = {(api.client_type.__name__, name) for api, _ in running for name in api.succeeded}
    case.assertEqual(operations, succeeded, "some operations never succeeded")
    case.assertGreaterEqual(len(operations), PINNED_OPERATIONS)
