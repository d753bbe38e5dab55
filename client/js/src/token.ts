import { fromBase64, toText } from "./encoding.js";
import { clientError, FelixError } from "./errors.js";
import type { ClientOptions } from "./types.js";
import { until } from "./wait.js";

const CALLBACK_TIMEOUT_MS = 15_000;

/** @internal The reason of the error for a token function that returned a page or an error's body. */
export const NOT_A_TOKEN = "not_a_token";

/** @internal Returns a token's subject and its expiry in Unix milliseconds. They are undefined and NaN if it is not a JWT. */
export function claimsOf(token: string): { subject?: string; expiry: number } {
  try {
    const { sub, exp } = JSON.parse(toText(fromBase64(token.split(".")[1] ?? ""))) as { sub?: string; exp?: number };
    return { subject: sub, expiry: Number(exp) * 1000 };
  } catch {
    return { expiry: NaN };
  }
}

/** @internal Returns the milliseconds after which to renew a token, or undefined if it has no readable expiry. */
export function renewalDelay(token: string, now: number): number | undefined {
  const left = claimsOf(token).expiry - now;
  // The broker has just accepted the token, so an expiry in the past means that the local clock is ahead.
  return left <= 0 ? 30_000 : Math.min(Math.max(left * (0.6 + 0.2 * Math.random()), 500), 86_400_000) || undefined;
}

/** @internal Returns the fixed token, or a new one from the callback. Null means that the user is signed out. */
export async function fetchToken(token: ClientOptions["token"], signal: AbortSignal): Promise<string | null> {
  signal.throwIfAborted();
  let timer: number | undefined;
  const fetched = new Promise<string | null>((resolve, reject) => {
    timer = setTimeout(() => reject(new Error("the token callback timed out")), CALLBACK_TIMEOUT_MS);
    Promise.resolve(typeof token === "string" ? token : token()).then(resolve, reject);
  });
  const result = await until(fetched, signal).finally(() => clearTimeout(timer));
  if (result === null) {
    return null;
  }
  if (typeof result !== "string" || result.trim() === "") {
    const remedy = typeof token === "function" ? "; return only the token from the token function, or null if the user is signed out" : "";
    throw clientError("unauthenticated", "fatal", `the token must be a string that is not empty, but is ${typeof result === "string" ? "empty" : typeof result}${remedy}`);
  }
  // A proxy's login page or an error's body can be private, so it goes neither to the broker nor into the message.
  if (typeof token === "function" && /^\s*[<{]/.test(result)) {
    const message = "the token function returned HTML or JSON; return only the token, or null if the user is signed out";
    throw new FelixError({ code: "unauthenticated", retry: "fatal", message, detail: { reason: NOT_A_TOKEN } });
  }
  return result.trim();
}
