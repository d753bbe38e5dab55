"""A client for Felix streams, over the WebSocket protocol.

Client blocks, and AsyncClient is for asyncio. Both publish, subscribe and follow live tables. TokenIssuer mints and
revokes the tokens of an application's users. Retries and reconnects are logged to the logger "felix_streams".
"""

from ._admin import Unconfirmed
from ._permissions import Grant
from ._publish import AsyncPendingPublish
from .aio import AsyncClient, AsyncStream, AsyncSubscription, AsyncTable
from .blocking import Client, PendingPublish, Stream, Subscription, Table
from .errors import (
    AuthenticationError,
    CertificateError,
    ClosedError,
    ConfigError,
    ConnectError,
    FelixError,
    ForbiddenError,
    InvalidRequestError,
    LimitError,
    NotFoundError,
    RequestTimeoutError,
    SignedOutError,
    TableFullError,
    UnavailableError,
    UnsupportedError,
    UserChangedError,
)
from .records import Change, Event, Gap, Receipt, Record, Reset, Synced
from .tokens import AsyncTokenIssuer, TokenIssuer

__all__ = [
    "AsyncClient",
    "AsyncPendingPublish",
    "AsyncStream",
    "AsyncSubscription",
    "AsyncTable",
    "AsyncTokenIssuer",
    "AuthenticationError",
    "CertificateError",
    "Change",
    "Client",
    "ClosedError",
    "ConfigError",
    "ConnectError",
    "Event",
    "FelixError",
    "ForbiddenError",
    "Gap",
    "Grant",
    "InvalidRequestError",
    "LimitError",
    "NotFoundError",
    "PendingPublish",
    "Receipt",
    "Record",
    "RequestTimeoutError",
    "Reset",
    "SignedOutError",
    "Stream",
    "Subscription",
    "Synced",
    "Table",
    "TableFullError",
    "TokenIssuer",
    "UnavailableError",
    "Unconfirmed",
    "UnsupportedError",
    "UserChangedError",
]
