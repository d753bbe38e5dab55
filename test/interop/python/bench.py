"""Compares the client's CPU time per 256 B record with that of nats-py with JetStream.

Both servers run on loopback without TLS. Each measurement is a process of its own, which reports its user and system
time between connecting and closing. The two clients take turns, and the table has the median of the runs. The exit
status is 1 if Felix is slower in a row in which its client can batch. In the others, each record is one request.
"""

import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import felix_streams
import nats
from nats.js.api import AckPolicy, ConsumerConfig

from support.brokers import ROOT, DevBroker, Process, free_address, retry

PAYLOAD = b'{"data":"' + b"x" * 245 + b'"}'
WINDOW = 4000
"""The unacknowledged publishes that nats-py allows by default. Both clients wait for them after this many."""
ROWS = {
    "publish, one key": (100_000, 1),
    "publish, 5,000 keys in turn": (40_000, 5000),
    "publish, one at a time": (4000, 1),
}
UNBATCHED = ("publish, 5,000 keys in turn", "publish, one at a time")
RECEIVED = "publish, one key"


async def publish_felix(url, name, count, keys, window):
    async with felix_streams.AsyncClient(url) as client:
        stream = client.stream(name)
        began = time.process_time()
        for first in range(0, count, window):
            if window == 1:
                await stream.publish(PAYLOAD, key="0")
                continue
            for pending in [await stream.send(PAYLOAD, key=str(i % keys)) for i in range(first, first + window)]:
                await pending
        return time.process_time() - began


async def publish_nats(url, name, count, keys, window):
    async with await nats.connect(url) as client:
        stream = client.jetstream()
        await stream.add_stream(name=name, subjects=[f"{name}.*"])
        began = time.process_time()
        for first in range(0, count, window):
            if window == 1:
                await stream.publish(f"{name}.0", PAYLOAD)
                continue
            indexes = range(first, first + window)
            for pending in [await stream.publish_async(f"{name}.{i % keys}", PAYLOAD) for i in indexes]:
                await pending
        return time.process_time() - began


async def receive_felix(url, name, count):
    async with felix_streams.AsyncClient(url) as client:
        began = time.process_time()
        size = 0
        async for record in client.stream(name).subscribe(start="earliest"):
            size += len(record.payload)
            if size == count * len(PAYLOAD):
                break
        return time.process_time() - began


async def receive_nats(url, name, count, ordered):
    """An ordered consumer detects lost messages, as Felix does. A plain one without acknowledgements is cheaper."""
    async with await nats.connect(url) as client:
        began = time.process_time()
        size = 0
        done = asyncio.Event()

        async def receive(message):
            nonlocal size
            size += len(message.data)
            if size == count * len(PAYLOAD):
                done.set()

        options = {"ordered_consumer": True} if ordered else {"config": ConsumerConfig(ack_policy=AckPolicy.NONE)}
        await client.jetstream().subscribe(f"{name}.*", cb=receive, manual_ack=True, **options)
        await done.wait()
        return time.process_time() - began


def measure(directory, function, url, name, count, *numbers):
    """Returns the records per CPU second."""
    command = [sys.executable, Path(__file__).resolve(), function.__name__, url, name, *map(str, (count, *numbers))]
    env = os.environ | {"FELIX_CONTEXT": str(directory / "data/dev/context.yaml")}
    return count / float(subprocess.run(command, env=env, check=True, stdout=subprocess.PIPE, timeout=300).stdout)


def compare(directory, broker, nats_url, runs):
    results = {}
    for run in range(runs):
        for index, (row, (count, keys)) in enumerate(ROWS.items()):
            name = f"s{run}-{index}"
            window = 1 if "at a time" in row else WINDOW
            broker.run("stream", "create", name)
            felix = measure(directory, publish_felix, broker.url, name, count, keys, window)
            other = measure(directory, publish_nats, nats_url, name, count, keys, window)
            results.setdefault(row, []).append((felix, other))
            for consumer, ordered in (("ordered", 1), ("plain push", 0)) if row == RECEIVED else ():
                felix = measure(directory, receive_felix, broker.url, name, count)
                other = measure(directory, receive_nats, nats_url, name, count, ordered)
                results.setdefault(f"receive, against the {consumer} consumer", []).append((felix, other))
    return results


def main():
    with tempfile.TemporaryDirectory() as temporary, DevBroker(Path(temporary)) as broker:
        directory = Path(temporary)
        host, port = free_address().split(":")
        server = Process(directory, ROOT / "bin/nats-server", "-js", "-sd", "nats", "-a", host, "-p", port)
        broker.processes.append(server)
        retry(lambda: (directory / "nats/jetstream").stat())
        results = compare(directory, broker, f"nats://{host}:{port}", int(os.environ.get("RUNS", 5)))

    print(f"{'Records per client CPU second':44}{'Felix':>9}{'nats-py':>9}  ratio (range)")
    slower = False
    for row, pairs in results.items():
        felix, other = (statistics.median(side) for side in zip(*pairs, strict=True))
        ratios = [a / b for a, b in pairs]
        print(f"{row:44}{felix:9,.0f}{other:9,.0f}  {felix / other:.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
        slower |= felix < other and row not in UNBATCHED
    return slower


if __name__ == "__main__":
    if len(sys.argv) == 1:
        sys.exit(main())
    function, url, name, *numbers = sys.argv[1:]
    print(asyncio.run(globals()[function](url, name, *map(int, numbers))))
