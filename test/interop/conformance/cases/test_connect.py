"""Connecting."""

import asyncio
import json
import os
import random
import select
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import felix

from harness import NAMESPACE, BrokerCase, free_address, numbered, time_limit, wait_until


class Connect(BrokerCase):
    def publishes_and_reads(self, client):
        stream = self.stream()
        self.assertEqual(self.publish(client, stream, b"hello"), 0)
        self.expect(self.subscribe(client, stream, "earliest"), 0, [b"hello"])

    def test_without_alpn(self):
        """By default the client offers no ALPN protocol."""
        self.publishes_and_reads(self.client())

    def test_with_alpn(self):
        self.publishes_and_reads(self.client(offer_alpn=True))

    def test_second_address(self):
        """Nothing listens on the first address."""
        dead = free_address()
        client = self.client(addrs=[dead, self.broker.context["addr"]])
        self.assertIn(self.broker.context["addr"], client.endpoints())
        self.publishes_and_reads(client)

    def test_certificate_is_checked(self):
        """Without a CA file the client uses the system roots, which do not trust the broker."""
        with self.refused(felix.ConnectionError, within=30):
            self.client(ca_file=None)

    def test_certificate_is_for_localhost(self):
        with self.refused(felix.ConnectionError, within=30):
            self.client(server_name="elsewhere.example")

    def test_many_clients(self):
        """Each client opens and authenticates about forty streams."""
        stream = self.stream()
        clients = [self.client() for _ in range(12)]
        offsets = [self.publish(c, stream, b"x") for c in clients]
        self.assert_stored(clients[0], stream, offsets, [b"x"] * 12)

    def test_not_a_felix_client(self):
        """Garbage sent to the port does not affect clients."""
        host, port = self.broker.context["addr"].rsplit(":", 1)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            for size in (1, 20, 1200):
                s.sendto(random.Random(size).randbytes(size), (host, int(port)))
        self.publishes_and_reads(self.client())

    def test_async_client(self):
        stream = self.stream()
        payloads = numbered(200)

        async def run():
            client = await felix.AsyncClient.connect(self.broker.context["addr"], **self.broker.connect_options())
            async with client:
                offsets = await asyncio.gather(*(client.publish(self.tenant, NAMESPACE, stream, p) for p in payloads))
                subscription = await client.subscribe(self.tenant, NAMESPACE, stream, start="earliest")
                async with subscription:
                    events = [await subscription.next_event(timeout=time_limit(20)) for _ in payloads]
                self.assert_whole(events, 0)
                self.assertEqual([(e.offset, bytes(e.payload)) for e in events], sorted(zip(offsets, payloads)))

        asyncio.run(asyncio.wait_for(run(), 60))

    def other_process(self, script, *args, env=None):
        """Runs a script in another process, with a client `c` and its options `o`."""
        options = json.dumps({"addr": self.broker.context["addr"], **self.broker.connect_options()})
        begin = "import felix, json, os, sys, time\no = json.loads(sys.argv[1])\nc = felix.Client(o.pop('addr'), **o)\n"
        command = [sys.executable, "-c", begin + script, options, *args]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, env=env, check=False)

    def test_handshake_with_small_datagrams(self):
        """The other cases use the 4096-byte handshake datagrams that the client sends to loopback addresses."""
        stream = self.stream()
        env = {**os.environ, "FELIX_INITIAL_MTU": "1200"}
        done = self.other_process("print(c.publish(o['tenant_id'], 'default', sys.argv[2], b'x' * 100000))", stream, env=env)
        self.assertEqual((done.stdout.strip(), done.returncode), ("0", 0), done.stderr)
        self.expect(self.subscribe(self.client(), stream, "earliest"), 0, [b"x" * 100000])

    def test_large_handshake_datagrams_suffice(self):
        """The client falls back to 1200-byte datagrams after a second. Dropping those proves that it needs no fallback."""
        host, port = self.broker.context["addr"].rsplit(":", 1)
        broker, stop = (host, int(port)), threading.Event()

        def forward(proxy):
            client, first_size, responded = None, 0, False
            while not stop.is_set():
                if not select.select([proxy], [], [], 0.05)[0]:
                    continue
                data, sender = proxy.recvfrom(1 << 16)
                if sender == broker:
                    responded = True
                    proxy.sendto(data, client)
                    continue
                client, first_size = client or sender, first_size or len(data)
                if sender == client and (responded or len(data) >= first_size):
                    proxy.sendto(data, broker)

        with socket.socket(type=socket.SOCK_DGRAM) as proxy, ThreadPoolExecutor(1) as pool:
            proxy.bind((host, 0))
            pool.submit(forward, proxy)
            address = f"{host}:{proxy.getsockname()[1]}"
            try:
                self.assertIn(address, self.client(addrs=address).endpoints())
            finally:
                stop.set()

    def test_a_process_that_dies(self):
        """A client that exits without closing blocks nothing, and its subscription is freed."""
        stream = self.stream()
        self.publish(self.client(), stream, b"x")
        done = self.other_process(
            "s = c.subscribe(o['tenant_id'], 'default', sys.argv[2], start='earliest')\n"
            f"print(s.next_event(timeout={time_limit(20)}).offset, flush=True)\n"
            "os.kill(os.getpid(), 9)\n",
            stream,
        )
        self.assertEqual((done.stdout.strip(), done.returncode), ("0", -9), done.stderr)
        self.publish(self.client(), stream, b"y")
        wait_until(lambda: not self.broker.subscriptions(NAMESPACE, stream), "the dead reader's subscription is gone", timeout=40)
