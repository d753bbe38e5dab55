"""Subscribing and start positions."""

import felix

from harness import NAMESPACE, BrokerCase, numbered, time_limit, wait_until


class Start(BrokerCase):
    def setUp(self):
        super().setUp()
        self.me = self.client()
        self.name = self.stream()
        self.old, self.new = numbered(20), numbered(20, first=20)
        self.offsets = [self.publish(self.me, self.name, p) for p in self.old]
        self.end = self.offsets[-1] + 1

    def publish_new(self):
        for p in self.new:
            self.publish(self.me, self.name, p)

    def test_latest(self):
        subscription = self.subscribe(self.me, self.name, "latest")
        self.expect_nothing(subscription)
        self.publish_new()
        self.expect(subscription, self.end, self.new)

    def test_default_is_latest(self):
        subscription = self.subscribe(self.me, self.name)
        self.publish_new()
        self.expect(subscription, self.end, self.new)

    def test_earliest(self):
        subscription = self.subscribe(self.me, self.name, "earliest")
        self.expect(subscription, 0, self.old)
        self.expect_nothing(subscription)
        self.publish_new()
        self.expect(subscription, self.end, self.new)

    def test_offset(self):
        for i in (0, 1, 7, 19):
            offset = self.offsets[i]
            with self.subTest(offset=offset):
                subscription = self.subscribe(self.me, self.name, offset)
                self.expect(subscription, offset, self.old[i:])
        subscription = self.subscribe(self.me, self.name, self.offsets[7])
        self.publish_new()
        self.expect(subscription, self.offsets[7], self.old[7:] + self.new)

    def test_offset_at_the_end(self):
        """The committed mark is a valid start offset, from which the subscription is live."""
        subscription = self.subscribe(self.me, self.name, self.end)
        self.expect_nothing(subscription)
        self.publish_new()
        self.expect(subscription, self.end, self.new)

    def test_offset_in_the_middle_of_a_batch(self):
        """A subscription can start at any record of a stored batch."""
        payloads = numbered(64, first=20)
        for p in payloads:
            self.publish(self.me, self.name, p, ack="none")
        self.publish(self.me, self.name, b"last")
        events = self.expect(self.subscribe(self.me, self.name, self.end), self.end, payloads)
        for i in range(0, 64, 9):
            offset = events[i].offset
            subscription = self.subscribe(self.me, self.name, offset)
            self.expect(subscription, offset, [*payloads[i:], b"last"])
            subscription.close()

    def test_names_and_holes(self):
        event = self.expect(self.subscribe(self.me, self.name, "earliest"), 0, self.old)[0]
        self.assertEqual((event.tenant_id, event.namespace, event.stream), (self.tenant, NAMESPACE, self.name))
        self.assertEqual(event.skipped_before, 0)

    def test_empty_stream(self):
        empty = self.stream()
        subscriptions = [self.subscribe(self.me, empty, start) for start in ("latest", "earliest", 0)]
        self.publish(self.me, empty, b"first")
        for s in subscriptions:
            self.expect(s, 0, [b"first"])


class Many(BrokerCase):
    def test_many_subscriptions_of_one_client(self):
        client, stream = self.client(), self.stream()
        subscriptions = [self.subscribe(client, stream, "latest") for _ in range(100)]
        payloads = numbered(50)
        for p in payloads:
            self.publish(client, stream, p)
        for s in subscriptions:
            self.expect(s, 0, payloads)


class End(BrokerCase):
    def test_unsubscribe(self):
        """There is no unsubscribe message. The client stops the event stream, and the broker must notice immediately.

        This client stops the stream only when the next events arrive (up to two frames of them).
        """
        client, stream = self.client(), self.stream()
        kept = self.subscribe(client, stream, "latest")
        dropped = [self.subscribe(client, stream, "latest") for _ in range(5)]
        self.assertEqual(len(self.broker.subscriptions(NAMESPACE, stream)), 6)
        for s in dropped:
            s.close()
        published = []

        def gone():
            published.append(b"%d" % len(published))
            self.publish(client, stream, published[-1])
            return len(self.broker.subscriptions(NAMESPACE, stream)) == 1

        wait_until(gone, "five subscriptions are gone", timeout=20)
        self.expect(kept, 0, published)

    def test_stream_deleted(self):
        """The remaining records are delivered, and then the subscription ends without resuming."""
        client, stream = self.client(), self.stream()
        payloads = numbered(10)
        for p in payloads:
            self.publish(client, stream, p)
        subscription = self.subscribe(client, stream, "earliest")
        self.expect(subscription, 0, payloads[:1])
        self.broker.delete(NAMESPACE, stream)
        self.expect(subscription, 1, payloads[1:])
        self.assertIsNone(subscription.next_event(timeout=time_limit(20)))
        self.assertTrue(subscription.closed)
        with self.refused(felix.NotFoundError, "not_found"):
            self.publish(client, stream, b"x")
