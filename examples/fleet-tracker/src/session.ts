import { useCallback, useEffect, useRef, useState } from "react";

export interface Account {
  user: string;
  customer: string;
  company: string;
}

export interface Session {
  /** Null if the user is signed out, and undefined until the backend has responded. */
  account: Account | null | undefined;
  /** Why the latest request to the backend failed. */
  failure: string | undefined;
  signIn: (user: string) => void;
  signOut: () => void;
  /** Reads the session again, because another tab may have changed it. */
  refresh: () => void;
}

const RETRY_MS = 2000;

async function request(method: string, query: string): Promise<Account | null> {
  const response = await fetch(`/api/session${query}`, { method, signal: AbortSignal.timeout(10_000) });
  if (response.status === 401 || response.status === 204) {
    return null;
  }
  if (!response.ok) {
    throw new Error(`the backend returned status ${response.status}`);
  }
  return (await response.json()) as Account;
}

/** Follows the login session in the backend's cookie. */
export function useSession(): Session {
  const [account, setAccount] = useState<Account | null>();
  const [failure, setFailure] = useState<{ method: string; message: string }>();
  // Requests run one at a time, so that a slow response cannot bring back the previous user.
  const queue = useRef(Promise.resolve());

  const send = useCallback((method: string, query = "") => {
    queue.current = queue.current.then(async () => {
      try {
        setAccount(await request(method, query));
        setFailure(undefined);
      } catch (error) {
        setFailure({ method, message: String(error) });
      }
    });
  }, []);
  const refresh = useCallback(() => send("GET"), [send]);

  useEffect(() => {
    refresh();
    window.addEventListener("focus", refresh);
    return () => window.removeEventListener("focus", refresh);
  }, [refresh]);

  useEffect(() => {
    const timer = failure?.method === "GET" ? setTimeout(refresh, RETRY_MS) : undefined;
    return () => clearTimeout(timer);
  }, [failure, refresh]);

  return {
    account,
    failure: failure?.message,
    signIn: (user) => send("POST", `?user=${encodeURIComponent(user)}`),
    signOut: () => send("DELETE"),
    refresh,
  };
}
