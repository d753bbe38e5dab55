"""Sends sign-outs to the admin API."""

import asyncio
import http.client
import io
import json
import ssl
import time
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from ._settings import Tls
from ._socket import certificate_error
from .errors import CertificateError, ConfigError, FelixError, broker_error, client_error, copy_of

_ATTEMPT_TIMEOUT = 10.0
"""A broker waits up to 6 s for confirmations."""
RETRY_TIME = 15.0
"""No attempt starts after this time, which covers an election or a restart."""
_RETRY_DELAY = 0.25
_MAX_RESPONSE_BYTES = 1 << 20


@dataclass(frozen=True)
class Unconfirmed:
    """A broker or relay that has not confirmed a sign-out. It applies it when it reaches the other brokers again."""

    kind: str
    name: str
    reason: str


class Admin:
    def __init__(self, urls: list[str], tls: Tls) -> None:
        self._urls = urls
        self._tls = tls
        self._preferred = 0

    async def sign_out(self, token: str, request: dict[str, str]) -> list[Unconfirmed]:
        """Stores a sign-out. Repeating one changes nothing, so every failure that is not fatal is retried."""
        if not self._urls:
            raise ConfigError("no admin address: pass admin, such as http://127.0.0.1:5001, or set FELIX_ADMIN")
        deadline = time.monotonic() + RETRY_TIME
        index = self._preferred
        while True:
            try:
                unconfirmed = await self._post(self._urls[index], token, json.dumps(request).encode())
                break
            except FelixError as error:
                if error.retry == "fatal" or isinstance(error, CertificateError) or time.monotonic() >= deadline:
                    raise
            index = (index + 1) % len(self._urls)
            await asyncio.sleep(_RETRY_DELAY)
        self._preferred = index
        for process in unconfirmed:
            if process.get("ignores"):
                raise client_error("unconfirmed", "fatal", f"the sign-out is stored, but {process['reason']}")
        return [Unconfirmed(process["kind"], process["name"], process["reason"]) for process in unconfirmed]

    async def _post(self, url: str, token: str, body: bytes) -> list[dict[str, Any]]:
        try:
            async with asyncio.timeout(_ATTEMPT_TIMEOUT):
                status, answer = await self._exchange(f"{url}/v1/revocations/sign-outs", token, body)
        except ssl.SSLCertVerificationError as error:
            raise certificate_error(url, error) from error
        except (OSError, http.client.HTTPException) as error:
            raise client_error("disconnected", "outcome_unknown", f"sign out at {url}: {error!r}") from error
        if status == 200 and "sign_out" in answer:
            return list(answer.get("unconfirmed", []))
        if status == 404:
            remedy = "check that this is the admin API and not the HTTP data API, and that brokers run 0.6.0 or later"
            raise client_error("unsupported", "fatal", f"{url} does not support sign-outs; {remedy}")
        if answer.keys() >= {"code", "retry", "message"}:
            raise copy_of(broker_error(answer, status), f" (sign out at {url})")
        message = f"sign out at {url}: the response with status {status} is not from a Felix admin API"
        raise client_error("disconnected", "outcome_unknown" if status >= 500 else "fatal", message)

    async def _exchange(self, url: str, token: str, body: bytes) -> tuple[int, dict[str, Any]]:
        """Sends one request. The standard library's HTTP client would need a thread, which cannot be cancelled."""
        parts = urlsplit(url)
        tls = self._tls.context() if parts.scheme == "https" else None
        reader, writer = await asyncio.open_connection(
            parts.hostname,
            parts.port or (443 if tls else 80),
            ssl=tls,
            server_hostname=self._tls.server_name if tls else None,
        )
        try:
            head = (
                f"POST {parts.path} HTTP/1.1\r\nHost: {parts.netloc}\r\nAuthorization: Bearer {token}\r\n"
                f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
            )
            writer.write(head.encode() + body)
            received = b""
            while not reader.at_eof() and len(received) < _MAX_RESPONSE_BYTES:
                received += await reader.read(_MAX_RESPONSE_BYTES)
        finally:
            writer.transport.abort()
        return _parse_response(received)


class _Received(io.BytesIO):
    """Stands in for the socket that HTTPResponse reads."""

    def makefile(self, _mode: str) -> io.BytesIO:
        return self


def _parse_response(received: bytes) -> tuple[int, dict[str, Any]]:
    with http.client.HTTPResponse(_Received(received)) as response:  # type: ignore[arg-type]
        response.begin()
        try:
            answer = json.loads(response.read())
        except ValueError:
            answer = None  # such as a proxy's error page
        return response.status, answer if isinstance(answer, dict) else {}
