"""The exceptions of the client."""

from typing import Any

_TRANSIENT = ("retry", "retry_after", "redirect", "outcome_unknown")


class ConfigError(ValueError):
    """A setting is missing, or a file that it names is unusable."""


class FelixError(Exception):
    """An error from a broker or from the client. Test `outcome_unknown` before you repeat a write."""

    def __init__(
        self,
        message: str,
        *,
        code: str = "internal",
        retry: str = "fatal",
        reason: str | None = None,
        retry_after: float = 0,
        available: int | None = None,
        status: int | None = None,
    ) -> None:
        super().__init__(message)
        self.code = code
        self.retry = retry
        """The retry class: retry, retry_after, redirect, outcome_unknown or fatal."""
        self.reason = reason
        self.retry_after = retry_after
        """The seconds that the broker asks the client to wait."""
        self.available = available
        """The nearest valid offset, if the requested one is out of range."""
        self.status = status
        """The HTTP status, if a broker rejected the request."""

    @property
    def outcome_unknown(self) -> bool:
        """Whether the write may have been applied. Otherwise it was not."""
        return self.retry == "outcome_unknown"


class ConnectError(FelixError):
    """No broker could be reached, or the connection was lost."""


class CertificateError(ConnectError):
    """The broker's certificate could not be verified."""


class AuthenticationError(FelixError):
    """The token could not be obtained, or is invalid, expired or revoked."""


class SignedOutError(AuthenticationError):
    """The token function returned None."""


class UserChangedError(AuthenticationError):
    """The new token has another subject than the previous one."""


class ForbiddenError(FelixError):
    """The token lacks the permission."""


class NotFoundError(FelixError):
    """The stream does not exist."""


class InvalidRequestError(FelixError):
    """The request is malformed, or its record is too large."""


class LimitError(FelixError):
    """A limit or a budget of the broker is exhausted."""


class UnavailableError(FelixError):
    """No broker can serve the shard now."""


class UnsupportedError(FelixError):
    """The broker must be upgraded for this request."""


class TableFullError(FelixError):
    """The table exceeds its max_bytes."""


class RequestTimeoutError(FelixError, TimeoutError):
    """The operation did not succeed within the client's timeout. The message has the last cause."""


class ClosedError(FelixError):
    """The client, subscription or table is closed."""


_CLASSES: dict[str, type[FelixError]] = {
    "closed": ClosedError,
    "disconnected": ConnectError,
    "draining": UnavailableError,
    "feature_not_enabled": UnsupportedError,
    "forbidden": ForbiddenError,
    "invalid_request": InvalidRequestError,
    "limit_exceeded": LimitError,
    "no_leader": UnavailableError,
    "not_found": NotFoundError,
    "not_leader": UnavailableError,
    "overloaded": LimitError,
    "shard_unavailable": UnavailableError,
    "signed_out": SignedOutError,
    "table_full": TableFullError,
    "timeout": RequestTimeoutError,
    "unauthenticated": AuthenticationError,
    "unsupported": UnsupportedError,
    "user_changed": UserChangedError,
}


def client_error(code: str, retry: str, message: str) -> FelixError:
    """Returns an error that the client itself has detected."""
    return _CLASSES.get(code, FelixError)(message, code=code, retry=retry)


def broker_error(body: dict[str, Any], status: int | None = None) -> FelixError:
    """Converts the JSON form of a broker's error."""
    detail = body.get("detail", {})
    return _CLASSES.get(body["code"], FelixError)(
        body["message"],
        code=body["code"],
        retry=body["retry"],
        reason=detail.get("reason"),
        retry_after=detail.get("retry_after_ms", 0) / 1000,
        available=detail.get("available"),
        status=status,
    )


def copy_of(error: FelixError, suffix: str = "") -> FelixError:
    """Returns a copy to raise. An exception that many callers raise would collect all their tracebacks."""
    copy = type(error)(f"{error}{suffix}")
    copy.__dict__.update(error.__dict__)
    copy.__cause__ = error.__cause__
    return copy


def is_transient(error: FelixError) -> bool:
    """Reports whether another attempt can succeed, possibly with a new token."""
    return error.code == "unauthenticated" or error.retry in _TRANSIENT


def is_retryable(error: FelixError) -> bool:
    """Reports whether to send a request again. A missing stream is probably a mistake."""
    return is_transient(error) and error.code != "not_found"
