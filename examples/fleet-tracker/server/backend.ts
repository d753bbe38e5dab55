// The application's backend. It keeps login sessions, mints each user's token, and revokes it at sign-out.

import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { issuer, setting, TOKEN_SECONDS } from "./settings.ts";

interface Account {
  user: string;
  customer: string;
  company: string;
}

interface Reply {
  status: number;
  body?: string | Account;
  cookie?: string;
}

const ACCOUNTS: Account[] = [
  { user: "ann", customer: "acme", company: "Acme Freight" },
  { user: "bob", customer: "borealis", company: "Borealis Couriers" },
];
const MAX_SESSIONS = 10_000;
const SIGNED_OUT: Reply = { status: 401, body: "not signed in" };

/** The account of each session ID, oldest first. */
const sessions = new Map<string, Account>();

function signIn(user: string | null, previous: string): Reply {
  // A real application checks a password or asks its identity provider here.
  const account = ACCOUNTS.find((account) => account.user === user);
  if (!account) {
    return { status: 403, body: "unknown user" };
  }
  void signOut(previous);
  const [oldest] = sessions.keys();
  if (oldest && sessions.size >= MAX_SESSIONS) {
    void signOut(oldest);
  }
  const session = randomUUID();
  sessions.set(session, account);
  return { status: 200, body: account, cookie: `session=${session}` };
}

/** Ends a session at once, and revokes its tokens. If the broker is down, it retries until they have expired anyway. */
async function signOut(session: string): Promise<void> {
  const account = sessions.get(session);
  if (!account) {
    return;
  }
  sessions.delete(session);
  const expiry = Date.now() + (TOKEN_SECONDS + 60) * 1000; // brokers allow a minute of clock skew
  while (Date.now() < expiry) {
    try {
      await issuer.signOut({ subject: account.user, session });
      return;
    } catch (error) {
      console.warn(`revoke the tokens of ${account.user}: ${String(error)}`);
      await sleep(5000);
    }
  }
}

/** Returns a token that can read only the vehicles of the user's customer. */
function mint({ user, customer }: Account, session: string): Promise<string> {
  return issuer.mint({ subject: user, session, read: { stream: "vehicles", keyPrefix: `${customer}/` } });
}

async function route(request: IncomingMessage): Promise<Reply> {
  const { pathname, searchParams } = new URL(request.url ?? "/", "http://backend");
  const session = /(?:^|; )session=([\w-]+)/.exec(request.headers.cookie ?? "")?.[1] ?? "";
  const account = sessions.get(session);
  // Browsers set this header, so another site cannot sign a visitor in or out.
  if ((request.headers["sec-fetch-site"] ?? "same-origin") !== "same-origin") {
    return { status: 403, body: "only the application's own page may call this route" };
  }
  switch (`${request.method} ${pathname}`) {
    case "GET /api/session":
      return account ? { status: 200, body: account } : SIGNED_OUT;
    case "POST /api/session":
      return signIn(searchParams.get("user"), session);
    case "DELETE /api/session":
      void signOut(session);
      return { status: 204, cookie: "session=; Max-Age=0" };
    case "GET /api/token":
      return account ? { status: 200, body: await mint(account, session) } : SIGNED_OUT;
    default:
      return { status: 404, body: "not found" };
  }
}

function failure(error: unknown): Reply {
  console.error(error);
  return { status: 500, body: "internal error" };
}

createServer((request, response) => {
  void route(request).catch(failure).then(({ status, body, cookie }) => {
    const isJson = typeof body === "object";
    if (cookie) {
      response.setHeader("Set-Cookie", `${cookie}; Path=/; HttpOnly; SameSite=Strict`);
    }
    response.writeHead(status, { "Content-Type": isJson ? "application/json" : "text/plain", "Cache-Control": "no-store" });
    response.end(isJson ? JSON.stringify(body) : body);
  });
}).listen(Number(setting("BACKEND_PORT")), "127.0.0.1");
