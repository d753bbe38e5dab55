"""The parser of Server-Sent Events."""

_MAX_EVENT_BYTES = 256 << 20
"""Far above the JSON form of the largest record."""


class EventParser:
    """Splits a subscription's bytes into events. A chunk can end anywhere, even inside a character."""

    def __init__(self) -> None:
        self._incomplete = bytearray()

    def push(self, chunk: bytes) -> list[tuple[str, str | None, str | None]]:
        """Returns the type, data and id of each event that the chunk completes."""
        buffer = self._incomplete
        searched = max(len(buffer) - 1, 0)
        buffer += chunk
        end = buffer.rfind(b"\n\n", searched)
        if end < 0:
            if len(buffer) > _MAX_EVENT_BYTES:
                raise ValueError(f"an event exceeds {_MAX_EVENT_BYTES} bytes")
            return []
        blocks = buffer[:end].decode(errors="replace").split("\n\n")
        del buffer[: end + 2]

        events = []
        for block in blocks:
            kind, data, position = "message", None, None
            for line in block.split("\n"):
                name, _, value = line.partition(": ")
                if name == "data":
                    data = value
                elif name == "id":
                    position = value
                elif name == "event":
                    kind = value
            events.append((kind, data, position))
        return events
