// Sends sign-outs to the admin API.

import { FelixError } from "@felix/client";
import type { ErrorBody } from "./errors.js";

/** A broker or relay that has not confirmed a sign-out. It applies the sign-out when it reaches the other brokers again. */
export interface Unconfirmed {
  kind: "broker" | "relay";
  name: string;
  reason: string;
}

export interface SignOutResult {
  unconfirmed: Unconfirmed[];
}

interface SignOutRequest {
  tenant: string;
  subject: string;
  id: string;
  expires: Date;
}

interface SignOutResponse {
  sign_out: object;
  unconfirmed?: (Unconfirmed & { ignores?: boolean })[];
}

/** A broker waits up to 6 s for confirmations. */
const ATTEMPT_TIMEOUT_MS = 10_000;
/** No attempt starts after this time, which covers an election or a restart. */
const RETRY_TIME_MS = 15_000;
const RETRY_DELAY_MS = 250;

/** @internal */
export class Admin {
  readonly #urls: readonly string[];
  readonly #token: () => Promise<string>;
  readonly #fetch: typeof fetch;
  /** The index of the URL to try first. */
  #preferred = 0;

  constructor(urls: readonly string[], token: () => Promise<string>, send: typeof fetch) {
    for (const url of urls) {
      if (!/^https?:\/\/[^/]/.test(url) || !URL.canParse(url)) {
        throw new TypeError(`admin ${JSON.stringify(url)} must be a URL such as http://127.0.0.1:5001`);
      }
    }
    this.#urls = urls.map((url) => url.replace(/\/+$/, ""));
    this.#token = token;
    this.#fetch = send;
  }

  /** Stores a sign-out. Repeating one changes nothing, so every failure that is not fatal is retried. */
  async signOut(request: SignOutRequest): Promise<SignOutResult> {
    const { unconfirmed = [] } = await this.#postWithRetries(JSON.stringify(request));
    const ignoring = unconfirmed.find((process) => process.ignores);
    if (ignoring !== undefined) {
      throw new FelixError({ code: "unconfirmed", retry: "fatal", message: `the sign-out is stored, but ${ignoring.reason}` });
    }
    return { unconfirmed };
  }

  async #postWithRetries(body: string): Promise<SignOutResponse> {
    const token = await this.#token();
    const deadline = Date.now() + RETRY_TIME_MS;
    for (let index = this.#preferred; ; index = (index + 1) % this.#urls.length) {
      const url = this.#urls[index];
      if (url === undefined) {
        throw new TypeError("signOut and revoke require the option admin, such as http://127.0.0.1:5001");
      }
      const result = await this.#post(url, token, body);
      if (!(result instanceof FelixError)) {
        this.#preferred = index;
        return result;
      }
      if (result.retry === "fatal" || Date.now() >= deadline) {
        throw result;
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
    }
  }

  async #post(url: string, token: string, body: string): Promise<SignOutResponse | FelixError> {
    const send = this.#fetch; // some runtimes reject a fetch that is called as a method
    try {
      const response = await send(`${url}/v1/revocations/sign-outs`, {
        method: "POST",
        headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" },
        body,
        signal: AbortSignal.timeout(ATTEMPT_TIMEOUT_MS),
      });
      return interpret(url, response.status, parseObject(await response.text()));
    } catch (error) {
      const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
      return new FelixError({ code: "disconnected", retry: "outcome_unknown", message: `sign out at ${url}: ${String(cause)}` });
    }
  }
}

function parseObject(text: string): object {
  try {
    return Object(JSON.parse(text)) as object;
  } catch {
    return {}; // such as a proxy's error page
  }
}

function interpret(url: string, status: number, body: Partial<SignOutResponse & ErrorBody>): SignOutResponse | FelixError {
  const { sign_out, code, message, retry, detail } = body;
  if (status === 200 && sign_out !== undefined) {
    return { ...body, sign_out };
  }
  if (status === 404) {
    const remedy = "check that this is the admin API and not the HTTP data API, and that all brokers run 0.6.0 or later";
    return new FelixError({ code: "unsupported", retry: "fatal", message: `${url} does not support sign-outs; ${remedy}` }, status);
  }
  if (code !== undefined && retry !== undefined) {
    return new FelixError({ code, retry, detail, message: `sign out at ${url}: ${message}` }, status);
  }
  const unexpected = `sign out at ${url}: the response with status ${status} is not from a Felix admin API`;
  return new FelixError({ code: "disconnected", retry: status >= 500 ? "outcome_unknown" : "fatal", message: unexpected }, status);
}
