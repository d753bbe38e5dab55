"""A stalled subscriber does not affect others."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from harness import NAMESPACE, BrokerCase, numbered, time_limit, wait_until

READER = """
import json, sys, felix
o = json.loads(sys.argv[1])
c = felix.Client(o.pop("addr"), **o)
s = c.subscribe(o["tenant_id"], "default", sys.argv[2], start="latest")
print("ready", flush=True)
offset, holes = 0, int(sys.argv[4])
for want in range(int(sys.argv[3])):
    e = s.next_event(timeout=60)
    if e is None or e.offset - min(e.skipped_before, holes) != offset or int(bytes(e.payload)[:8]) != want:
        sys.exit("want record %d at offset %d, got %s" % (want, offset, e and (e.offset, bytes(e.payload)[:8])))
    offset = e.offset + 1
print("all", flush=True)
s.next_event(timeout=60)
"""


class Stalled(BrokerCase):
    def test_one_of_two_subscriptions_of_a_client(self):
        """While the application ignores one subscription, the other receives every record. The first then catches
        up."""
        client, stream = self.client(), self.stream()
        stalled = self.subscribe(client, stream, "latest")
        healthy = self.subscribe(client, stream, "latest")
        payloads = numbered(4000, size=4 << 10)
        got = []
        for begin in range(0, len(payloads), 200):
            part = payloads[begin : begin + 200]
            for p in part:
                self.publish(client, stream, p, ack="none")
            got += self.take(healthy, len(part))
        self.assert_whole(got, 0, payloads)
        self.expect(stalled, 0, payloads, timeout=60)

    def freeze(self, stream, count):
        """Returns a subscriber process that is suspended after subscribing, and its subscription's id."""
        options = json.dumps({"addr": self.broker.context["addr"], **self.broker.connect_options()})
        before = {s["id"] for s in self.broker.subscriptions(NAMESPACE, stream)}
        # The default idle timeout of 6 s is shorter than a busy host needs to fill the queue.
        env = {**os.environ, "FELIX_MAX_IDLE_TIMEOUT_MS": "30000"}
        process = subprocess.Popen(
            [sys.executable, "-c", READER, options, stream, str(count), str(self.broker.holes)],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=env,
        )  # fmt: skip
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        self.assertEqual(process.stdout.readline().strip(), "ready", process.stderr.read() if process.poll() else "")
        (new,) = {s["id"] for s in self.broker.subscriptions(NAMESPACE, stream)} - before
        os.kill(process.pid, signal.SIGSTOP)
        return process, new

    def wake(self, process):
        os.kill(process.pid, signal.SIGCONT)

    def everything(self, process):
        """Asserts that the subscriber received every record once and in order."""
        self.assertEqual(process.stdout.readline().strip(), "all", process.poll() and process.stderr.read())

    def others_are_unaffected(self, **settings):
        """While one process is suspended with a full socket, another subscriber receives every record. The suspended
        one misses nothing after it continues."""
        client, stream = self.client(), self.stream(**settings)
        healthy = self.subscribe(client, stream, "latest")
        count = 3000
        frozen, subscription = self.freeze(stream, count)
        payloads = numbered(count, size=8 << 10)
        offset = 0
        for begin in range(0, count, 50):
            for p in payloads[begin : begin + 50]:
                self.publish(client, stream, p, ack="none")
            offset = self.expect(healthy, offset, payloads[begin : begin + 50])[-1].offset + 1
        lag = next(s["lag_records"] for s in self.broker.subscriptions(NAMESPACE, stream) if s["id"] == subscription)
        self.assertGreater(lag, 1000, "the frozen process is not behind")
        self.wake(frozen)
        self.everything(frozen)

    def test_frozen_process(self):
        """The lag stays within the stream's queue limit."""
        self.others_are_unaffected()

    def test_frozen_process_drop_new(self):
        """The lag exceeds the limit, so the subscriber receives subscription_lagged and resumes from the log."""
        before = self.lagged()
        # An entry can have many records. The limit must admit fewer than the client's own queue of 256, or the client can
        # overflow and resubscribe before the broker's notice arrives.
        self.others_are_unaffected(queue={"bytes": 100 * (8 << 10), "on_full": "DropNew"})
        self.assertGreater(self.lagged(), before, "the broker did not end the subscription")

    def lagged(self):
        """Returns the number of subscriptions that the broker has ended for lagging."""
        return sum(value for labels, value in self.broker.metric("felix_subscriptions_ended_total") if 'reason="lagged"' in labels)

    def test_frozen_process_catch_up(self):
        """The lag exceeds the limit, and the subscription continues from the log."""
        self.others_are_unaffected(queue={"entries": 100, "on_full": "CatchUp"})

    def test_frozen_process_block(self):
        """The lag reaches the limit, so the publisher blocks until the subscriber continues."""
        client, stream = self.client(), self.stream(queue={"entries": 100, "on_full": "Block"})
        count = 600
        frozen, _ = self.freeze(stream, count)
        payloads = numbered(count, size=8 << 10)
        with ThreadPoolExecutor(1) as pool:
            done = pool.submit(lambda: [self.publish(client, stream, p) for p in payloads])
            wait_until(
                lambda: any(s["lag_entries"] >= 100 for s in self.broker.subscriptions(NAMESPACE, stream)) or done.done(),
                "the queue of the subscription is full",
            )
            end = self.broker.describe(NAMESPACE, stream)["shards"][0]["next_offset"]
            self.assertLess(end, count, "the publisher did not wait")
            self.assertFalse(done.done(), "the publisher did not wait")
            self.wake(frozen)
            offsets = done.result(timeout=time_limit(30))
        self.everything(frozen)
        self.assert_stored(client, stream, offsets, payloads)
