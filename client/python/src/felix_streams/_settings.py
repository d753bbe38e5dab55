"""Resolves settings as the felix command does: arguments, then environment variables, then the context file."""

import ipaddress
import os
import ssl
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeAlias
from urllib.parse import urlsplit

import yaml

from ._credentials import TokenFunction
from .errors import ConfigError

FilePath: TypeAlias = str | os.PathLike[str]

_MAX_TIMEOUT = 600
"""Brokers remember a message ID for 15 minutes, so a much later retry could store a duplicate."""


def read_text(path: FilePath, what: str) -> str:
    """Reads a user's file without its byte order mark and surrounding white space."""
    try:
        data = Path(path).expanduser().read_bytes()
        text = data.decode("utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig").strip()
    except OSError as error:
        raise ConfigError(f"cannot read the {what} {path}: {error.strerror}") from error
    except UnicodeDecodeError:
        raise ConfigError(f"the {what} {path} is not text; save it as UTF-8") from None
    if not text:
        raise ConfigError(f"the {what} {path} is empty")
    return text


def _user_config() -> Path:
    if sys.platform == "win32":
        return Path(os.environ.get("APPDATA", ""))
    if sys.platform == "darwin":
        return Path(os.path.expanduser("~/Library/Application Support"))
    return Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"))


def variable(name: str) -> str:
    """An environment file with CRLF line endings leaves a CR in each value."""
    return os.environ.get(f"FELIX_{name.upper()}", "").strip()


class Context:
    """The context file, which is empty if there is none."""

    def __init__(self, path: FilePath | None) -> None:
        defaults = (Path("data/dev/context.yaml"), _user_config() / "felix/context.yaml")
        named = path or variable("context") or next(filter(os.path.exists, defaults), None)
        self.path = Path(named).expanduser().absolute() if named else None
        self._fields: dict[str, object] = {}
        if not self.path:
            return
        try:
            fields = yaml.load(read_text(self.path, "context file"), yaml.BaseLoader)  # every scalar stays a string
        except yaml.YAMLError as error:
            # The parser's message quotes the line, which can contain the token.
            mark = getattr(error, "problem_mark", None)
            place = f" in line {mark.line + 1}" if mark else ""
            raise ConfigError(f"the context file {self.path} has invalid YAML{place}") from None
        if not isinstance(fields, dict):
            raise ConfigError(f"the context file {self.path} must have lines such as 'tenant: dev'")
        self._fields = fields

    def field(self, name: str) -> str:
        value = self._fields.get(name, "")
        if not isinstance(value, str):
            raise ConfigError(f"{name} in the context file {self.path} must be a string")
        return value.strip()

    def beside(self, name: str) -> Path:
        """Resolves a path in the context file."""
        return (self.path.parent if self.path else Path()) / Path(name).expanduser()

    def file(self, name: str, argument: FilePath | None) -> Path | None:
        named = argument or variable(name)
        if named:
            return Path(named).expanduser().absolute()
        return self.beside(self.field(name)) if self.field(name) else None

    def tenant(self, argument: str | None) -> str:
        tenant = variable("tenant") or self.field("tenant") if argument is None else argument
        if not isinstance(tenant, str) or not tenant:
            raise ConfigError("no tenant: pass tenant, set FELIX_TENANT, or use a context file")
        return tenant


class Tls:
    """Creates a context for each connection, so that renewed files take effect."""

    def __init__(
        self,
        context: Context,
        ca_file: FilePath | None,
        cert_file: FilePath | None,
        key_file: FilePath | None,
        server_name: str | None,
    ) -> None:
        self.server_name = server_name or context.field("server_name") or None
        self._ca_file = context.file("ca_file", ca_file)
        self._cert_file = context.file("cert_file", cert_file)
        self._key_file = context.file("key_file", key_file)
        if bool(self._cert_file) != bool(self._key_file):
            raise ConfigError("cert_file and key_file must be set together")

    def context(self) -> ssl.SSLContext:
        authorities = None
        if self._ca_file:
            # OpenSSL accepts only ASCII, and a bundle can have other characters in its comments.
            authorities = read_text(self._ca_file, "CA file").encode("ascii", "replace").decode()
        try:
            tls = ssl.create_default_context(cadata=authorities)
        except ssl.SSLError as error:
            raise ConfigError(f"the CA file {self._ca_file} has no valid PEM certificate") from error
        if self._cert_file:
            try:
                tls.load_cert_chain(self._cert_file, self._key_file, password="")
            except OSError as error:
                raise ConfigError(
                    f"cannot load the client certificate {self._cert_file} with the key {self._key_file}: "
                    f"{error.strerror}; they must be a matching pair of unencrypted PEM files in UTF-8"
                ) from error
        return tls


@dataclass(frozen=True, repr=False)
class Settings:
    urls: list[str]
    tenant: str
    token: str | TokenFunction
    tls: Tls
    timeout: float
    max_pending_bytes: int


def resolve(
    url: str | Sequence[str] | None = None,
    *,
    tenant: str | None = None,
    token: str | TokenFunction | None = None,
    token_file: FilePath | None = None,
    ca_file: FilePath | None = None,
    cert_file: FilePath | None = None,
    key_file: FilePath | None = None,
    server_name: str | None = None,
    context: FilePath | None = None,
    timeout: float = 30,
    max_pending_bytes: int = 32 << 20,
) -> Settings:
    if not isinstance(timeout, int | float) or not 0 < timeout <= _MAX_TIMEOUT:
        raise ConfigError(f"timeout must be more than 0 and at most {_MAX_TIMEOUT} seconds")
    if not isinstance(max_pending_bytes, int) or max_pending_bytes < 1:
        raise ConfigError("max_pending_bytes must be a positive integer")
    urls = [_websocket_url(text) for text in split_addresses(variable("http_url") if url is None else url, "url")]
    if not urls:
        raise ConfigError(
            "no URL: pass one or set FELIX_HTTP_URL. It names the broker's HTTP port, such as http://127.0.0.1:5080 "
            "for 'felix serve --http :5080', and not the port in FELIX_ADDR"
        )
    file = Context(context)
    tls = Tls(file, ca_file, cert_file, key_file, server_name)
    if any(url.startswith("wss:") for url in urls):
        tls.context()  # reports unusable files now
    return Settings(urls, file.tenant(tenant), _token_source(file, token, token_file), tls, timeout, max_pending_bytes)


def admin_urls(context: Context, admin: str | Sequence[str] | None) -> list[str]:
    addresses = split_addresses(variable("admin") or context.field("admin") if admin is None else admin, "admin")
    urls = [address.rstrip("/") if "://" in address else _with_scheme(address) for address in addresses]
    for url in urls:
        check_url(url, ("http", "https"), "http://127.0.0.1:5001")
    return urls


def _with_scheme(address: str) -> str:
    """Chooses plain HTTP only on loopback, because the requests carry a token that manages the tenant."""
    try:
        host = urlsplit(f"//{address}").hostname or ""
        is_loopback = host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        is_loopback = False
    return f"http://{address}" if is_loopback else f"https://{address}"


def split_addresses(addresses: str | Sequence[str], name: str) -> list[str]:
    parts = addresses.split(",") if isinstance(addresses, str) else addresses
    if not isinstance(parts, Sequence) or not all(isinstance(part, str) for part in parts):
        raise TypeError(f"{name} must be a str or a list of them")
    return [part.strip() for part in parts if part.strip()]


def check_url(url: str, schemes: Sequence[str], example: str) -> None:
    try:
        parts = urlsplit(url)
        valid = parts.scheme in schemes and parts.hostname and parts.hostname.encode("idna") and parts.port != 0
    except ValueError:
        valid = False
    if "@" in url or "?" in url:
        raise ConfigError("a URL must have neither credentials nor a query")
    if not valid or "#" in url or " " in url:
        raise ConfigError(f"{url!r} must be a URL such as {example}")


def _websocket_url(url: str) -> str:
    check_url(url, ("http", "https", "ws", "wss"), "http://127.0.0.1:5080 or https://felix.example.com")
    parts = urlsplit(url)
    path = parts.path.rstrip("/").removesuffix("/v1/websocket")
    return f"{parts.scheme.replace('http', 'ws')}://{parts.netloc}{path}/v1/websocket"


def _token_source(context: Context, token: str | TokenFunction | None, file: FilePath | None) -> str | TokenFunction:
    if token is not None and file is not None:
        raise ConfigError("token and token_file are mutually exclusive")
    if callable(token):
        return token
    if token is not None:
        # An empty token must not fall back to the environment's, which may have more permissions.
        if not isinstance(token, str) or not token.strip():
            raise ConfigError("token must be a function, or a str that is not empty")
        return token.strip()
    if file is not None:
        return _token_file(Path(file))
    if variable("token"):
        named = variable("token")
        return _token_file(Path(named[1:])) if named.startswith("@") else named
    if variable("token_file"):
        return _token_file(Path(variable("token_file")))
    if context.field("token").startswith("@"):
        return _token_file(context.beside(context.field("token")[1:]))
    if context.field("token"):
        return lambda: Context(context.path).field("token")  # a development broker with a new key rewrites the file
    raise ConfigError(
        "no token: pass token or token_file, set FELIX_TOKEN or FELIX_TOKEN_FILE, or use a context file, "
        "such as the one that 'felix serve --dev' creates"
    )


def _token_file(path: Path) -> TokenFunction:
    absolute = path.expanduser().absolute()

    def read() -> str:
        return read_text(absolute, "token file")

    read()  # reports an unusable file now
    return read
