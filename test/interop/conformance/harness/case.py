"""A test case with a broker."""

import contextlib
import itertools
import os
import threading
import time
import unittest
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import felix

from .broker import Broker, BrokerError
from .cluster import Cluster
from .wait import time_limit

NAMESPACE = "default"
UNKNOWN = "no-such-stream"

_shared = {}  # by kind: the running broker, or the error that prevented its start
_starting = {Broker: threading.Lock(), Cluster: threading.Lock()}


def shared_broker(kind):
    """Returns the broker for cases that do not stop it."""
    with _starting[kind]:
        if kind not in _shared:
            try:
                broker = kind()
                broker.shared = True
                _shared[kind] = broker.start()
            except Exception as e:
                _shared[kind] = e
    if isinstance(_shared[kind], Exception):
        raise BrokerError("the shared broker did not start") from _shared[kind]
    return _shared[kind]


class BrokerCase(unittest.TestCase):
    """Cases share one broker and create their own streams. A case that stops its broker sets own_broker."""

    own_broker = False
    kind = Broker  # or Cluster; set by main.py

    def setUp(self):
        self._numbers = itertools.count(1)
        if self.own_broker:
            self.broker = self.kind().start()
            self.addCleanup(self.broker.kill)
        else:
            self.broker = shared_broker(self.kind)
        self.tenant = self.broker.tenant

    # Streams

    def stream(self, **settings):
        """Creates a stream and returns its name."""
        name = f"{type(self).__name__.lower()}-{self._testMethodName.replace('_', '-')}-{next(self._numbers)}"[-100:].lstrip("-")
        return self.broker.place(NAMESPACE, name, **settings)

    def client(self, **changes):
        """Returns a client. Its connection closes only when the last reference is dropped."""
        return self.broker.client(**changes)

    def subscribe(self, client, stream, start=None):
        subscription = client.subscribe(self.tenant, NAMESPACE, stream, start=start)
        self.addCleanup(subscription.close)
        return subscription

    def publish(self, client, stream, payload, **options):
        return client.publish(self.tenant, NAMESPACE, stream, payload, **options)

    def publish_all(self, client, stream, payloads, workers=16, **options):
        """Publishes concurrently with acks, in any order, and returns the offsets and the payloads in offset order."""
        with ThreadPoolExecutor(workers) as pool:
            offsets = list(pool.map(lambda p: self.publish(client, stream, p, **options), payloads))
        found = dict(zip(offsets, payloads))
        self.assertEqual(len(found), len(payloads), "an offset was given to two records")
        offsets.sort()
        return offsets, [found[o] for o in offsets]

    # Expectations

    def take(self, subscription, count, timeout=20.0):
        """Returns exactly the given number of events."""
        events = []
        timeout = time_limit(timeout)
        deadline = time.monotonic() + timeout
        while len(events) < count:
            event = subscription.next_event(timeout=max(0.0, deadline - time.monotonic()))
            if event is None:
                self.fail(
                    f"{len(events)} of {count} events within {timeout:g} s (closed: {subscription.closed}); "
                    f"the last has offset {events[-1].offset if events else None}"
                )
            events.append(event)
        return events

    def take_to(self, subscription, offset, timeout=20.0):
        """Returns the events up to the given offset."""
        deadline = time.monotonic() + time_limit(timeout)
        events = self.take(subscription, 1, timeout)
        while events[-1].offset < offset:
            self.assertLess(time.monotonic(), deadline, f"read to offset {offset}: got only to {events[-1].offset}")
            events += self.take(subscription, 1, deadline - time.monotonic())
        return events

    def expect(self, subscription, first, payloads, timeout=20.0):
        """Asserts that the next events have these payloads, at offsets starting at first."""
        events = self.take(subscription, len(payloads), timeout)
        self.assert_whole(events, first, payloads)
        return events

    def assert_stored(self, client: felix.Client, stream: str, offsets: Sequence[int], payloads: Sequence[bytes]) -> None:
        """Asserts that a stream begins with these payloads, at the acked offsets and with no unreported skip."""
        self.assertEqual(offsets[0], 0, "no generation-start record precedes the first record")
        events = self.expect(self.subscribe(client, stream, "earliest"), 0, payloads)
        self.assertEqual([e.offset for e in events], list(offsets), "the events and the acks have different offsets")

    def assert_whole(self, events, first, payloads=None):
        """Asserts that offsets are consecutive from first, except for the skips that a cluster reports."""
        want = first
        for i, event in enumerate(events):
            skipped = event.skipped_before if self.broker.holes else 0
            have = (event.offset - skipped, bytes(event.payload))
            if have[0] != want or payloads is not None and have[1] != payloads[i] or skipped > self.broker.holes:
                expected = "anything" if payloads is None else payloads[i][:40]
                self.fail(f"got offset {event.offset} ({skipped} skipped before) {have[1][:40]!r}, want offset {want} {expected!r}")
            want = event.offset + 1

    def expect_nothing(self, subscription, seconds=0.3):
        event = subscription.next_event(timeout=seconds)
        self.assertIsNone(event, f"an event that should not be there: offset {getattr(event, 'offset', None)}")

    @contextlib.contextmanager
    def refused(self, kind, code=None, within=20.0):
        """The block raises an error of that class with that code. Only soak runs enforce the time limit."""
        start = time.monotonic()
        with self.assertRaises(kind) as caught:
            yield caught
        self.assertIs(type(caught.exception), kind, f"{caught.exception!r}")
        if code is not None:
            self.assertEqual(caught.exception.code, code)
        if os.environ.get("FELIX_SOAK"):
            self.assertLess(time.monotonic() - start, within, "the error took too long")


def numbered(count, first=0, size=0):
    """Returns numbered payloads, padded to a size."""
    return [(b"%08d" % i).ljust(size, b".") for i in range(first, first + count)]
