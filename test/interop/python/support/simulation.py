"""An event loop with simulated time, whose connections lead to a scripted WebSocket server."""

import asyncio
import json
import selectors
import socket
from collections import deque

from websockets.frames import Frame, Opcode
from websockets.http11 import Request
from websockets.server import ServerProtocol

URL = "http://127.0.0.1"


class _Selector(selectors.DefaultSelector):
    """Advances the time instead of sleeping. A socket pair delivers at once, so no data is in transit then."""

    now = 1000.0

    def select(self, timeout=None):
        ready = super().select(0)
        if not ready:
            assert timeout is not None, "every task waits forever"
            assert self.now < 100_000, "no result within a day"
            self.now += timeout
        return ready


class SimulatedLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        self.clock = _Selector()
        super().__init__(self.clock)
        self.server = Server()

    def time(self):
        return self.clock.now

    async def create_connection(self, factory, host, port, **_):
        self.server.attempts.append(self.time())
        if self.server.down:
            raise ConnectionRefusedError("refused")
        near, far = socket.socketpair()
        try:
            await super().create_connection(lambda: Peer(self.server), sock=far)
        except BaseException:
            near.close()
            raise
        return await super().create_connection(factory, sock=near)


class Server:
    """Accepts every token and answers pings and shard lookups. It queues the other requests, unless `serve` is set."""

    def __init__(self):
        self.down = False
        self.silent = False
        self.attempts = []
        self.peers = []
        self.tokens = []
        self.requests = deque()
        self.controls = []
        self.shards = {"shards": 1, "incarnation": "a"}
        self.serve = self.requests.append
        self.auth = lambda call: call.end(features=["batch", "after"])

    def receive(self, call):
        if self.silent:
            return
        if call.op == "auth":
            self.tokens.append(call.fields["token"])
            self.auth(call)
        elif call.op == "ping":
            call.end()
        elif call.op in ("credit", "cancel"):
            self.controls.append(call.fields)
        elif call.path.endswith("/shards"):
            call.reply(self.shards)
        else:
            self.serve(call)

    async def request(self):
        async with asyncio.timeout(600):
            while not self.requests:
                await asyncio.sleep(0.01)
        return self.requests.popleft()


class Peer(asyncio.Protocol):
    def __init__(self, server):
        self.server = server
        self.ws = ServerProtocol(subprotocols=["felix.v1"], max_size=None)
        server.peers.append(self)

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.ws.receive_data(data)
        for event in self.ws.events_received():
            if isinstance(event, Request):
                self.ws.send_response(self.ws.accept(event))
                self.flush()
            elif isinstance(event, Frame) and event.opcode is Opcode.BINARY:
                self.server.receive(Call(self, bytes(event.data)))

    def send(self, message):
        if not self.transport.is_closing() and not self.ws.close_rcvd:
            self.ws.send_binary(message)
            self.flush()

    def flush(self):
        self.transport.write(b"".join(self.ws.data_to_send()))

    def close(self):
        self.transport.close()


class Call:
    def __init__(self, peer, message):
        line, _, self.body = message.partition(b"\n")
        self.peer = peer
        self.fields = json.loads(line)
        self.id = self.fields["id"]
        self.op = self.fields["op"]
        self.path = self.fields.get("path", "")
        self.headers = self.fields.get("headers", {})

    def data(self, chunk):
        self.peer.send(b"\1" + self.id.to_bytes(4) + (chunk.encode() if isinstance(chunk, str) else chunk))

    def end(self, **fields):
        self.peer.send(b"\2" + self.id.to_bytes(4) + json.dumps({"status": 200} | fields).encode())

    def reply(self, body):
        self.data(json.dumps(body))
        self.end()

    def fail(self, code, retry, **detail):
        self.end(status=500, error={"code": code, "retry": retry, "message": code, "detail": detail})

    def records(self):
        """Returns the ID and the payload of each record of a publish."""
        if "format=batch" not in self.path:
            return [(self.headers.get("Idempotency-Key", "")[1:-1] or None, self.body)]
        records, rest = [], self.body
        while rest:
            line, _, rest = rest.partition(b"\n")
            entry = json.loads(line)
            records.append((entry["id"], rest[: entry["size"]]))
            rest = rest[entry["size"] :]
        return records

    def acknowledge(self):
        self.reply({"records": [{"shard": 0, "offset": i} for i in range(len(self.records()))]})
