"""Conversions between Python values and the forms of the protocol."""

import json
import re
from base64 import b64decode
from collections.abc import Callable
from datetime import datetime
from typing import Any
from urllib.parse import quote_from_bytes

from .records import Data, Record

_raw_decode = json.JSONDecoder().raw_decode
_is_unreserved = re.compile(r"[\w.~-]*", re.ASCII).fullmatch

json_string: Callable[[str], str] = json.encoder.encode_basestring_ascii
"""Quotes a string as json.dumps does, at a fraction of its cost."""


def parse_json(text: str) -> Any:
    """Parses JSON from a broker, which has no leading white space."""
    return _raw_decode(text)[0]


def to_bytes(value: Data, name: str) -> bytes:
    """Returns immutable bytes, so that the caller may reuse its buffer."""
    if isinstance(value, bytes):
        return value
    if isinstance(value, str):
        return value.encode(errors="surrogateescape")
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    raise TypeError(f"{name} must be str or bytes, not {type(value).__name__}; convert it with str or json.dumps")


def percent_encode(value: Data, name: str) -> str:
    if isinstance(value, str) and _is_unreserved(value):
        return value
    return quote_from_bytes(to_bytes(value, name), safe="")


def key_text(key: bytes) -> str:
    return key.decode(errors="surrogateescape")


def split_name(name: str) -> tuple[str, str]:
    """Returns the namespace and the name of a stream."""
    if not isinstance(name, str):
        raise TypeError(f"a stream's name must be a str, not {type(name).__name__}")
    parts = name.split("/")
    if len(parts) > 2 or not all(parts):
        raise ValueError(f"the name {name!r} must be NAME or NAMESPACE/NAME")
    return (parts[0], parts[1]) if len(parts) == 2 else ("default", name)


class _RecordBuilder:
    """A mutable object with the layout of Record.

    The constructor of a frozen dataclass calls object.__setattr__ for each field, which more than doubles the cost of
    a conversion. It is cheaper to assign the fields of a builder, and then to change its class.
    """

    __slots__ = Record.__slots__


def decode_record(body: dict[str, Any]) -> Record:
    """Converts a record's JSON form, in which each field is either text or base64."""
    key = body.get("key")
    if key is None and "key_base64" in body:
        key = key_text(b64decode(body["key_base64"]))
    text = body.get("payload")

    builder: Any = _RecordBuilder()
    builder.key = key
    builder.payload = b64decode(body.get("payload_base64", "")) if text is None else text.encode()
    builder.headers = tuple(map(_decode_header, body["headers"])) if "headers" in body else ()
    builder.tombstone = key is not None and body.get("null", False)
    builder.shard = body["shard"]
    builder.offset = body["offset"]
    builder.time = datetime.fromisoformat(body["time"]) if "time" in body else None
    builder.__class__ = Record
    record: Record = builder
    return record


def _decode_header(header: dict[str, str]) -> tuple[str, bytes]:
    text = header.get("value")
    return header["name"], b64decode(header.get("value_base64", "")) if text is None else text.encode()
