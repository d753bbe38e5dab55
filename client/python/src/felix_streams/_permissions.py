"""Turns the options of a token into its permissions.

Any value can be a user's text, so none may act as a wildcard, and a value that is None or empty is an error instead of
a wider grant.
"""

import re
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from typing import TypeAlias, TypedDict
from urllib.parse import quote

from ._encoding import split_name


class _Unset(str):
    """The default of an optional text. Unlike None, it cannot come from a failed lookup."""

    __slots__ = ()


UNSET = _Unset()


@dataclass(frozen=True)
class Grant:
    """Some keys of the stream or cache NAME or NAMESPACE/NAME."""

    name: str
    _: KW_ONLY
    key: str = UNSET
    """Grants only this key."""
    key_prefix: str = UNSET
    """Grants only the keys that begin with this text. End it with a separator, because `acme` also covers `acme2`."""


Grants: TypeAlias = str | Grant | Sequence[str | Grant]


class Permissions(TypedDict, total=False):
    """A name grants a whole stream or cache."""

    read: Grants
    """Allows subscriptions, tables and reads."""
    publish: Grants
    consume: str | Sequence[str]
    """Allows reading a whole stream, and taking records from its consumer groups. It is meant for workers."""
    read_cache: Grants
    write_cache: Grants


_ACTIONS = {
    "read": "stream.read",
    "publish": "stream.publish",
    "consume": "stream.subscribe",
    "read_cache": "cache.read",
    "write_cache": "cache.write",
}


def permissions_of(tenant: str, options: Permissions) -> list[str]:
    """Returns the perms claim."""
    permissions = []
    for option, grants in options.items():
        if option not in _ACTIONS:
            raise TypeError(f"unknown option {option}; use one of: session, {', '.join(_ACTIONS)}")
        for grant in grants if isinstance(grants, list | tuple) else [grants]:
            permissions.append(f"{_ACTIONS[option]}:{_resource_of(tenant, option, grant)}")
    if not permissions:
        raise TypeError(f"a token needs a permission; use one of: {', '.join(_ACTIONS)}")
    return permissions


def _resource_of(tenant: str, option: str, grant: object) -> str:
    if isinstance(grant, str):
        grant = Grant(grant)
    if not isinstance(grant, Grant):
        raise TypeError(f"{option} must be a name, a Grant or a list of them, not {type(grant).__name__}")
    kind = _ACTIONS[option].partition(".")[0]
    path = "/".join([tenant, *(check_name(option, part) for part in split_name(grant.name))])
    is_prefix = not isinstance(grant.key_prefix, _Unset)
    is_key = not isinstance(grant.key, _Unset)
    if not is_prefix and not is_key:
        return f"{kind}:{path}"
    if option == "consume":
        raise ValueError("consume grants a whole stream; use read for some of its keys")
    if is_prefix and is_key:
        raise ValueError(f"{option} has both key and key_prefix; use a list of two grants")
    key = require_text(f"{option}'s key_prefix", grant.key_prefix) if is_prefix else require_text("key", grant.key)
    wildcard = "*" if is_prefix else ""
    if kind == "stream":
        return f"key:{path}/{quote(key, safe='')}{wildcard}"
    if is_key and key.endswith("*"):  # permissions on cache keys have no escape
        raise ValueError(f"the key of {option} must not end with *, which would grant other keys too")
    return f"cache:{path}/{key}{wildcard}"


def check_name(option: str, name: str) -> str:
    if not re.fullmatch(r"\w[\w.-]*", name, re.ASCII):
        raise ValueError(f"{option}: {name!r} must consist of A-Z a-z 0-9 . _ - and must not start with . or -")
    return name


def require_text(option: str, value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{option} must be a str, not {type(value).__name__}")
    if not value:
        raise ValueError(f"{option} must not be empty")
    if re.search("[\ud800-\udfff]", value):  # UTF-8 would turn different texts into the same one
        raise ValueError(f"{option} must be valid Unicode")
    return value
