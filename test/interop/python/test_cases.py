"""Runs the scripted cases that the JavaScript client also runs. ../cases/README.md describes their steps."""

import asyncio
import json
import re
from urllib.parse import parse_qsl

import pytest
from felix_streams import AsyncClient, FelixError, Gap, Record

from support.brokers import ROOT
from support.simulation import URL

CASES = [
    pytest.param(case, id=f"{path.stem}: {case['name']}")
    for path in sorted((ROOT / "test/interop/cases").glob("*.json"))
    for case in json.loads(path.read_text(encoding="utf-8"))
]
SETTLE = 0.05


def describe(event):
    match event:
        case Record():
            value = "deleted" if event.tombstone else event.text()
            return f"{event.shard}:{event.offset} {event.key}={value}"
        case Gap():
            return f"gap {event.shard}:{event.from_offset}-{event.to_offset} {event.reason or ''}".strip()
    return type(event).__name__.lower()


def encode(item):
    """Returns an event of the step `send` in the format of Server-Sent Events."""
    kind, data, position = item
    if kind == "record":
        shard, offset, key, value = re.fullmatch(r"(\d+):(\d+) (.*)=(.*)", data).groups()
        content = {"payload": "", "null": True} if value == "deleted" else {"payload": value}
        data = {"shard": int(shard), "offset": int(offset), "key": key} | content
    header = "" if kind == "record" else f"event: {kind}\n"
    return f"{header}data: {json.dumps(data)}\n" + (f"id: {position}\n\n" if position else "\n")


def options_of(options):
    names = {"from": "start"}
    return {names.get(name) or re.sub("[A-Z]", r"_\g<0>", name).lower(): value for name, value in options.items()}


class Script:
    def __init__(self, server, case):
        self.server = server
        tokens = list(case.get("tokens", []))
        token = (lambda: tokens.pop(0) if len(tokens) > 1 else tokens[0]) if tokens else "t"
        self.client = AsyncClient(URL, tenant="dev", token=token, timeout=600)
        stream = self.client.stream("s")
        kind = "table" if "table" in case else "subscribe"
        self.subject = getattr(stream, kind)(**options_of(case[kind]))
        self.opening = asyncio.ensure_future(self.subject)
        self.reading = None

    async def next(self):
        await self.opening
        reading, self.reading = self.reading, None
        return await (reading or anext(self.subject))

    async def request(self, want):
        self.call = await self.server.request()
        got = {
            "after": self.call.headers.get("Last-Event-ID"),
            "query": dict(parse_qsl(self.call.path.partition("?")[2])),
            "connection": self.server.peers.index(self.call.peer) + 1,
            "token": self.server.tokens[-1],
        }
        assert {name: got[name] for name in want} == want

    async def send(self, events):
        self.call.data("".join(map(encode, events)))

    async def raw(self, text):
        self.call.data(text)

    async def end(self, error):
        if error:
            await self.send([["end", {"message": error["code"]} | error, None]])
        self.call.end()

    async def reject(self, error):
        self.call.end(status=500, error={"message": error["code"]} | error)

    async def disconnect(self, _):
        self.call.peer.close()

    async def wait(self, seconds):
        await asyncio.sleep(seconds)

    async def quiet(self, seconds):
        await asyncio.sleep(seconds)
        assert not self.server.requests

    async def events(self, want):
        assert [describe(await self.next()) for _ in want] == want

    async def idle(self, _):
        self.reading = self.reading or asyncio.ensure_future(anext(self.subject))
        await asyncio.sleep(SETTLE)
        assert not self.reading.done()

    async def position(self, want):
        assert self.subject.position == want

    async def fails(self, code):
        with pytest.raises(FelixError) as failure:
            await self.next()
        assert failure.value.code == code

    async def table(self, want):
        table = self.subject
        loaded = self.opening.done() and not self.opening.exception()
        rows = {key: record.text() for key, record in table.items()} if loaded else {}
        got = {"rows": rows, "synced": table.synced, "error": table.error and table.error.code}
        assert got == {"error": None} | want


@pytest.mark.parametrize("case", CASES)
async def test_case(server, case):
    script = Script(server, case)
    try:
        for number, step in enumerate(case["steps"], 1):
            [(name, argument)] = step.items()
            print(f"step {number}: {step}")
            await getattr(script, name)(argument)
            await asyncio.sleep(SETTLE)
    finally:
        await script.client.close()
        await asyncio.gather(*filter(None, [script.opening, script.reading]), return_exceptions=True)
