"""The application's backend in Python. It keeps login sessions, mints each user's token, and revokes it at sign-out.

It has the same routes as ../server/backend.ts. The sessions are in memory, so run one worker. Start it with
`BACKEND=python examples/fleet-tracker/run.sh`.
"""

import asyncio
import logging
import os
import secrets
import time
from dataclasses import dataclass
from typing import Annotated

from fastapi import BackgroundTasks, Cookie, Depends, FastAPI, Header, HTTPException, Response
from fastapi.responses import PlainTextResponse
from felix_streams import AsyncTokenIssuer, FelixError, Grant

TOKEN_SECONDS = 300
MAX_SESSIONS = 10_000


@dataclass(frozen=True)
class Account:
    user: str
    customer: str
    company: str


ACCOUNTS = {
    "ann": Account("ann", "acme", "Acme Freight"),
    "bob": Account("bob", "borealis", "Borealis Couriers"),
}

# The tenant and the admin API come from FELIX_TENANT and FELIX_ADMIN, or from the context file.
issuer = AsyncTokenIssuer(signing_key_file=os.environ["SIGNING_KEY_FILE"], lifetime=TOKEN_SECONDS)
sessions: dict[str, Account] = {}
"""The account of each session ID, oldest first."""

Session = Annotated[str, Cookie()]


async def check_site(response: Response, sec_fetch_site: Annotated[str, Header()] = "same-origin") -> None:
    """Browsers set this header, so another site cannot sign a visitor in or out."""
    if sec_fetch_site != "same-origin":
        raise HTTPException(403, "only the application's own page may call this route")
    response.headers["Cache-Control"] = "no-store"


app = FastAPI(dependencies=[Depends(check_site)])


@app.get("/api/session")
async def get_account(session: Session = "") -> Account:
    if session not in sessions:
        raise HTTPException(401, "not signed in")
    return sessions[session]


@app.post("/api/session")
async def sign_in(response: Response, tasks: BackgroundTasks, user: str = "", session: Session = "") -> Account:
    # A real application checks a password or asks its identity provider here.
    if user not in ACCOUNTS:
        raise HTTPException(403, "unknown user")
    end_session(session, tasks)
    if len(sessions) >= MAX_SESSIONS:
        end_session(next(iter(sessions)), tasks)
    new_session = secrets.token_urlsafe()
    sessions[new_session] = ACCOUNTS[user]
    response.set_cookie("session", new_session, httponly=True, samesite="strict")
    return ACCOUNTS[user]


@app.delete("/api/session", status_code=204)
async def sign_out(response: Response, tasks: BackgroundTasks, session: Session = "") -> None:
    end_session(session, tasks)
    response.delete_cookie("session", httponly=True, samesite="strict")


@app.get("/api/token", response_class=PlainTextResponse)
async def mint(session: Session = "") -> str:
    """Returns a token that can read only the vehicles of the user's customer."""
    account = await get_account(session)
    return issuer.mint(account.user, session=session, read=Grant("vehicles", key_prefix=f"{account.customer}/"))


def end_session(session: str, tasks: BackgroundTasks) -> None:
    """Ends a session at once, and revokes its tokens after the response."""
    account = sessions.pop(session, None)
    if account:
        tasks.add_task(revoke, account.user, session)


async def revoke(user: str, session: str) -> None:
    """Retries while the broker is down, until the tokens have expired anyway."""
    expiry = time.monotonic() + TOKEN_SECONDS + 60  # brokers allow a minute of clock skew
    while time.monotonic() < expiry:
        try:
            await issuer.sign_out(user, session=session)
            return
        except FelixError as error:
            logging.warning("revoke the tokens of %s: %s", user, error)
            await asyncio.sleep(5)
