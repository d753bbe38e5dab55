"""Histories larger than the client's buffers."""

import time

from harness import BrokerCase, numbered

# The client has queues of 256 frames and 256 events, and a stream window of 64 MiB.
CLIENT_WINDOW = 64 << 20


class History(BrokerCase):
    def test_replay_beyond_the_clients_queues(self):
        """A slow subscriber replays 5,000 records while new ones arrive. Records below the live offset are never
        dropped, and the client rereads from the log any later ones that it drops."""
        client, stream = self.client(), self.stream()
        offsets, stored = self.publish_all(client, stream, numbered(5000))
        subscription = self.subscribe(client, stream, "earliest")
        events = []
        for part in range(10):
            events += self.take(subscription, 50)
            time.sleep(0.05)  # simulates a busy application
            self.publish(client, stream, b"live %d" % part)
        events += self.take(subscription, 4500, timeout=60)
        self.assert_whole(events, 0, stored)
        self.assertEqual([e.offset for e in events], offsets)
        self.expect(subscription, offsets[-1] + 1, [b"live %d" % part for part in range(10)])

    def test_history_beyond_the_stream_window(self):
        """The client reads no event before the subscribe response, so a broker that sent history first would deadlock
        on flow control."""
        client, stream = self.client(), self.stream()
        size, count = 1 << 20, CLIENT_WINDOW // (1 << 20) + 8
        payloads = numbered(count, size=size)
        offsets, stored = self.publish_all(client, stream, payloads, workers=4)
        subscription = self.subscribe(client, stream, "earliest")
        events = self.expect(subscription, 0, stored, timeout=60)
        self.assertEqual([e.offset for e in events], offsets)
        self.publish(client, stream, b"live")
        self.expect(subscription, offsets[-1] + 1, [b"live"])
