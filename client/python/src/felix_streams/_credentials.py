"""Obtains tokens and reads their claims."""

import asyncio
import inspect
import random
import time
from collections.abc import Awaitable, Callable
from typing import Any, TypeAlias

import jwt

from .errors import FelixError, client_error, copy_of

TokenFunction: TypeAlias = Callable[[], str | Awaitable[str | None] | None]

_FUNCTION_TIMEOUT = 15.0


def claims_of(token: str) -> dict[str, Any]:
    """Returns a token's unverified claims, which are empty if it is not a JWT."""
    try:
        return jwt.decode(token, options={"verify_signature": False})
    except jwt.PyJWTError:
        return {}


def _expiry(token: str) -> float | None:
    expiry = claims_of(token).get("exp")
    return expiry if isinstance(expiry, int | float) else None


def renewal_delay(token: str, now: float) -> float | None:
    """Returns the seconds after which to renew a token, or None if it has no readable expiry."""
    expiry = _expiry(token)
    if expiry is None:
        return None
    if expiry <= now:
        return 30  # the broker has just accepted the token, so the local clock is ahead
    return min(max((expiry - now) * random.uniform(0.6, 0.8), 0.5), 86_400)


async def fetch_token(source: str | TokenFunction) -> str | None:
    """Returns the fixed token or a new one. None means that the user is signed out."""
    if isinstance(source, str):
        return source
    try:
        async with asyncio.timeout(_FUNCTION_TIMEOUT):
            result = source()
            token = await result if inspect.isawaitable(result) else result
    except Exception as error:
        raise client_error("unauthenticated", "retry", f"cannot get a token: {error!r}") from error
    if token is None:
        return None
    if not isinstance(token, str) or not token.strip():
        raise client_error("unauthenticated", "fatal", "the token function must return a str that is not empty")
    # A proxy's login page or an error's body can be private, so it goes neither to the broker nor into the message.
    if token.lstrip().startswith(("<", "{")):
        message = "the token function returned HTML or JSON; return only the token, or None if the user is signed out"
        raise client_error("unauthenticated", "fatal", message)
    return token.strip()


def explain_rejection(error: FelixError, token: str, tenant: str) -> FelixError:
    """Adds what the token itself shows. Unless it adds a hint, the broker reports only "auth failed"."""
    if error.code != "unauthenticated" or error.reason == "revoked":
        return error
    claims = claims_of(token)
    expiry = _expiry(token)
    if expiry is not None and expiry < time.time():
        cause = "the token has expired; pass a function or token_file, so that the client can renew it"
    elif str(error).startswith("auth failed: "):
        return error
    elif token.lower().startswith("bearer "):
        cause = "remove the prefix Bearer from the token"
    elif not claims:
        cause = "the token is not a JWT; create one with 'felix token mint'"
    elif claims.get("tid", tenant) != tenant:
        cause = f"the token is for the tenant {claims['tid']!r}, not {tenant!r}"
    else:
        cause = "check the token's signing key; the broker logs the cause as 'token rejected'"
    return copy_of(error, f": {cause}")
