// Code generated from client/js by "make js". DO NOT EDIT.

// src/encoding.ts
var encoder = new TextEncoder();
var decoder = new TextDecoder("utf-8", { ignoreBOM: true });
var Content = class {
  #value;
  constructor(value) {
    this.#value = value;
  }
  bytes() {
    return toBytes(this.#value);
  }
  /** Decodes UTF-8. Invalid bytes become U+FFFD. */
  text() {
    return toText(this.#value);
  }
  json() {
    return JSON.parse(this.text());
  }
};
function toBytes(value) {
  if (typeof value === "string") {
    return encoder.encode(value);
  }
  if (!(value instanceof Uint8Array)) {
    throw new TypeError("a key, payload or value must be a string or a Uint8Array; use JSON.stringify for other data");
  }
  return new Uint8Array(value);
}
function toText(value) {
  return typeof value === "string" ? value : decoder.decode(value);
}
function concat(parts) {
  const whole = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
function fromBase64(text) {
  return Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));
}
function contentOf(text, base64 = "") {
  return new Content(text ?? fromBase64(base64));
}
function percentEncode(value) {
  return Array.from(toBytes(value), (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}
function query(parameters) {
  const pairs = Object.entries(parameters).flatMap(
    ([name, values]) => values === void 0 ? [] : [values].flat().map((value) => `${name}=${percentEncode(value)}`)
  );
  return `?${pairs.join("&")}`;
}
function parseExact(text) {
  const quoted = text.replace(/"(offset|version|from|to|available)":(\d+)/g, '"$1":"$2"');
  return JSON.parse(quoted, (name, value) => /^(offset|version|from|to|available)$/.test(name) ? BigInt(value) : value);
}

// src/errors.ts
var FelixError = class extends Error {
  name = "FelixError";
  code;
  /** `outcome_unknown` means that a write may have been applied. With any other class, it was not. */
  retry;
  reason;
  retryAfterMs;
  /** The nearest valid offset, if the requested one is out of range. */
  available;
  /** The HTTP status, if the broker rejected a request. 412 is a failed cache condition. */
  status;
  /** @internal */
  constructor(body, status) {
    super(body.message);
    this.code = body.code;
    this.retry = body.retry;
    this.reason = body.detail?.reason;
    this.retryAfterMs = body.detail?.retry_after_ms;
    this.available = body.detail?.available;
    this.status = status;
  }
};
function clientError(code, retry, message) {
  return new FelixError({ code, retry, message });
}
function isTransient(error) {
  return error.code === "unauthenticated" || ["retry", "retry_after", "redirect", "outcome_unknown"].includes(error.retry);
}
function asError(thrown) {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

// src/options.ts
var FOLLOW_OPTIONS = "after bufferBytes signal";
function checkOptions(options, names) {
  const unknown = Object.keys(options).find((name) => !names.split(" ").includes(name));
  if (unknown !== void 0) {
    throw new TypeError(`unknown option ${unknown}; use one of: ${names}`);
  }
}

// src/events.ts
var EventParser = class {
  #decoder = new TextDecoder();
  #line = "";
  #event = {};
  push(chunk) {
    const complete = [];
    const [first = "", ...others] = this.#decoder.decode(chunk, { stream: true }).split("\n");
    this.#line += first;
    for (const next of others) {
      const name = /^(event|data|id): /.exec(this.#line)?.[1];
      if (name) {
        this.#event[name] = this.#line.slice(name.length + 2);
      } else if (this.#line === "") {
        complete.push(this.#event);
        this.#event = {};
      }
      this.#line = next;
    }
    return complete;
  }
};

// src/wait.ts
function backoff(failures, atLeast = 0) {
  return atLeast + Math.min(1e4, 250 * 2 ** failures) * (0.25 + 0.75 * Math.random());
}
function until(promise, signal) {
  return new Promise((resolve, reject) => {
    const abort = () => reject(asError(signal.reason));
    if (signal.aborted) {
      abort();
    }
    signal.addEventListener("abort", abort);
    void promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
function sleep(ms, signal) {
  let timer;
  return until(new Promise((resolve) => timer = setTimeout(resolve, ms)), signal).finally(() => clearTimeout(timer));
}
var Condition = class {
  #waiters = /* @__PURE__ */ new Set();
  async wait(signal) {
    let wake;
    const woken = new Promise((resolve) => this.#waiters.add(wake = resolve));
    try {
      await (signal ? until(woken, signal) : woken);
    } finally {
      this.#waiters.delete(wake);
    }
  }
  notify() {
    this.#waiters.forEach((wake) => wake());
  }
};

// src/subscription.ts
var ROUTINE_ENDS = ["disconnected", "draining", "unauthenticated", "lagged", "recreated"];
var Subscription = class {
  /** Resolves once the broker has fixed the start position. Rejects if the subscription ends before that. */
  ready;
  #connection;
  #path;
  #decode;
  #window;
  #controller = new AbortController();
  #changed = new Condition();
  /** Credit limits its size. Its first entry always has a value. */
  #queue = [];
  #position;
  #onStart;
  #starts = 0;
  #ended = false;
  #error;
  /** @internal */
  constructor(connection, path, decode3, { after, bufferBytes = 262144, signal }) {
    if (!Number.isInteger(bufferBytes) || bufferBytes < 1 || bufferBytes > 2 ** 30) {
      throw new RangeError("bufferBytes must be an integer from 1 to 1,073,741,824");
    }
    if (after !== void 0 && typeof after !== "string") {
      throw new TypeError("after must be a subscription's position or undefined");
    }
    this.#connection = connection;
    this.#path = path;
    this.#decode = decode3;
    this.#window = bufferBytes;
    this.#position = after;
    const close = () => this.close();
    signal?.addEventListener("abort", close);
    if (signal?.aborted) {
      close();
    }
    this.ready = new Promise((resolve, reject) => {
      this.#onStart = resolve;
      connection.run(this.#controller, () => this.#follow()).catch((thrown) => {
        const error = asError(thrown);
        signal?.removeEventListener("abort", close);
        reject(error);
        if (error instanceof FelixError && error.code === "closed") {
          close();
        } else if (!this.#ended) {
          this.#error = error;
          this.#ended = true;
          this.#changed.notify();
        }
      });
    });
    this.ready.catch(() => void 0);
  }
  /** The position after the last event that iteration returned. Pass it as `after` to continue there. */
  get position() {
    return this.#position;
  }
  /** Ends the subscription and its iteration, and discards buffered events. Leaving a `for await` loop does the same. */
  close() {
    this.#controller.abort(clientError("closed", "fatal", "the subscription is closed"));
    this.#queue = [];
    this.#error = void 0;
    this.#ended = true;
    this.#changed.notify();
  }
  async next() {
    while (this.#queue.length === 0 && !this.#ended) {
      await this.#changed.wait();
    }
    const value = this.#queue[0]?.value;
    if (value !== void 0) {
      do {
        this.#apply(this.#queue.shift());
      } while (this.#queue[0] && this.#queue[0].value === void 0);
      this.#changed.notify();
      return { value, done: false };
    }
    if (this.#error) {
      throw this.#error;
    }
    return { value: void 0, done: true };
  }
  return() {
    this.close();
    return this.next();
  }
  [Symbol.asyncIterator]() {
    return this;
  }
  #apply(entry) {
    this.#position = entry?.position ?? this.#position;
    entry?.returnCredit?.();
  }
  #enqueue(entry) {
    if (entry.value === void 0 && this.#queue.length === 0) {
      this.#apply(entry);
    } else {
      this.#queue.push(entry);
    }
  }
  /** Subscribes and resumes until the subscription is closed or fails permanently. */
  async #follow() {
    const { signal } = this.#controller;
    for (let failures = 0; ; failures++) {
      while (this.#queue.length > 0) {
        await this.#changed.wait(signal);
      }
      const socket = await this.#connection.socket(signal);
      const starts = this.#starts;
      let retryAfterMs;
      try {
        await this.#receive(socket, signal);
      } catch (error) {
        if (!(error instanceof FelixError) || !isTransient(error) || error.code === "not_found" && this.#starts === 0) {
          throw error;
        }
        this.#connection.observe(socket, error);
        retryAfterMs = error.retryAfterMs;
        if (this.#starts > starts ? !ROUTINE_ENDS.some((end) => end === error.code || end === error.reason) : error.status !== void 0) {
          this.#connection.report(error);
        }
      }
      if (this.#starts > starts) {
        failures = 0;
      }
      if (!socket.closed.aborted) {
        await sleep(backoff(failures, retryAfterMs), signal);
      }
    }
  }
  /** Queues the events of one request, until the request ends. */
  async #receive(socket, signal) {
    const parser = new EventParser();
    let failure;
    let consumed = 0;
    const request = { op: "GET", path: this.#path, credit: this.#window, headers: { "Last-Event-ID": this.#position } };
    const call = socket.start(request, (chunk) => {
      if (signal.aborted) {
        return;
      }
      for (const { event = "message", data, id } of parser.push(chunk)) {
        if (event === "start") {
          this.#starts++;
          this.#onStart();
        } else if (event === "end") {
          failure = new FelixError(parseExact(data ?? ""));
        }
        this.#enqueue({ value: data ? this.#decode(event, parseExact(data)) : void 0, position: id });
      }
      const size = chunk.length;
      const returnCredit = () => {
        if ((consumed += size) >= this.#window / 2) {
          call.addCredit(consumed);
          consumed = 0;
        }
      };
      this.#enqueue({ returnCredit });
      this.#changed.notify();
    });
    try {
      await until(call.ended, signal);
    } finally {
      call.cancel();
    }
    if (failure) {
      throw failure;
    }
  }
};

// src/cache.ts
var dateOf = (text) => text ? new Date(text) : void 0;
function decode(type, data) {
  const { shard, key, version, ...change } = data;
  if (type !== "message") {
    return type === "reset" || type === "synced" ? { type, shard } : void 0;
  }
  if (change.deleted) {
    return { type: "delete", shard, key, version };
  }
  return { type: "put", shard, key, version, value: contentOf(change.value, change.value_base64), expiresAt: dateOf(change.expires_at) };
}
function condition(version) {
  if (version === null) {
    return { "If-None-Match": "*" };
  }
  return version === void 0 ? {} : { "If-Match": `"${version}"` };
}
var Cache = class {
  #connection;
  #requester;
  #path;
  /** @internal */
  constructor(connection, requester, path) {
    this.#connection = connection;
    this.#requester = requester;
    this.#path = path;
  }
  /** Returns a key's entry, or undefined if it is absent. */
  async get(key) {
    try {
      const { body, version = 0n, expires_at } = await this.#send(key, { op: "GET" });
      return { value: new Content(body), version, expiresAt: dateOf(expires_at) };
    } catch (error) {
      if (error instanceof FelixError && error.reason === "key_not_found") {
        return void 0;
      }
      throw error;
    }
  }
  /** Stores a value and returns its version. */
  async put(key, value, options = {}) {
    checkOptions(options, "ttlMs ifVersion");
    const { ttlMs, ifVersion } = options;
    const ttl = ttlMs === void 0 ? void 0 : `${ttlMs}ms`;
    const { body } = await this.#send(key, { op: "PUT", headers: condition(ifVersion), body: toBytes(value) }, ttl);
    return parseExact(toText(body)).version;
  }
  /** Deletes a key and reports whether it existed. */
  async delete(key, options = {}) {
    checkOptions(options, "ifVersion");
    const { body } = await this.#send(key, { op: "DELETE", headers: condition(options.ifVersion) });
    return parseExact(toText(body)).deleted;
  }
  /** Starts a watch. If it cannot resume at its position, it delivers a reset and a snapshot. */
  watch(options = {}) {
    checkOptions(options, `key prefix snapshot ${FOLLOW_OPTIONS}`);
    const { key, prefix, snapshot } = options;
    return new Subscription(this.#connection, `${this.#path}/events${query({ key, prefix, snapshot: snapshot?.toString() })}`, decode, options);
  }
  #send(key, request, ttl) {
    const path = `${this.#path}/value`;
    return this.#requester.send({ ...request, path: path + query({ key, ttl }) }, path + query({ key }), request.op === "GET");
  }
};

// src/socket.ts
var DATA = 1;
var END = 2;
var MAX_LINE = 96 * 1024;
var MAX_IN_FLIGHT = 100;
var PING_INTERVAL_MS = 15e3;
var Socket = class {
  /** Aborts with a FelixError when the socket closes. */
  closed;
  #closer = new AbortController();
  #ws;
  #pending = /* @__PURE__ */ new Map();
  #unsent = /* @__PURE__ */ new Map();
  /** Sent requests without any response yet. */
  #inFlight = /* @__PURE__ */ new Set();
  #pinger;
  #lastId = 0;
  #quietIntervals = 0;
  constructor(url) {
    this.closed = this.#closer.signal;
    this.#ws = new WebSocket(url, "felix.v1");
    this.#pinger = setInterval(() => this.#checkLiveness(), PING_INTERVAL_MS);
    this.#ws.binaryType = "arraybuffer";
    this.#ws.onopen = () => this.#flush();
    this.#ws.onmessage = (event) => {
      try {
        this.#receive(event.data);
      } catch (error) {
        this.close(`invalid message from ${url}: ${String(error)}`);
      }
    };
    this.#ws.onerror = this.#ws.onclose = () => this.close(this.#ws.protocol ? `lost the connection to ${url}` : `cannot connect to ${url}; check the address, the certificate and http.allowed_origins`);
  }
  start({ body, ...fields }, onData) {
    const id = this.#newId();
    const ended = new Promise((resolve, reject) => {
      this.closed.throwIfAborted();
      const line = toBytes(`${JSON.stringify({ id, ...fields })}
`);
      if (line.length > MAX_LINE) {
        throw clientError("invalid_request", "fatal", `the request's keys, headers or token exceed ${MAX_LINE} bytes when encoded`);
      }
      this.#pending.set(id, { onData, resolve, reject });
      this.#unsent.set(id, concat(body ? [line, body] : [line]));
      this.#flush();
    });
    const control = (message) => {
      if (this.#pending.has(id)) {
        this.#ws.send(JSON.stringify({ id, ...message }));
      }
    };
    return {
      ended,
      addCredit: (credit) => control({ op: "credit", credit }),
      cancel: () => this.#unsent.delete(id) ? this.#pending.delete(id) : control({ op: "cancel" })
    };
  }
  /** Reports whether a request still awaits its first response. */
  get busy() {
    return this.#inFlight.size > 0;
  }
  close(cause) {
    if (this.closed.aborted) {
      return;
    }
    this.#closer.abort(clientError("disconnected", "retry", cause));
    clearInterval(this.#pinger);
    this.#ws.onopen = this.#ws.onmessage = this.#ws.onerror = this.#ws.onclose = null;
    this.#ws.close();
    for (const [id, pending] of this.#pending) {
      pending.reject(clientError("disconnected", this.#unsent.has(id) ? "retry" : "outcome_unknown", cause));
    }
    this.#pending.clear();
    this.#unsent.clear();
    this.#inFlight.clear();
  }
  #newId() {
    do {
      this.#lastId = this.#lastId % 4294967295 + 1;
    } while (this.#pending.has(this.#lastId));
    return this.#lastId;
  }
  #flush() {
    for (const [id, message] of this.#unsent) {
      if (this.#ws.readyState !== WebSocket.OPEN || this.#inFlight.size >= MAX_IN_FLIGHT) {
        return;
      }
      this.#unsent.delete(id);
      this.#inFlight.add(id);
      this.#ws.send(message);
    }
  }
  #receive(message) {
    this.#quietIntervals = 0;
    const view = new DataView(message);
    const [type, id, rest] = [view.getUint8(0), view.getUint32(1), new Uint8Array(message, 5)];
    const pending = this.#pending.get(id);
    if (type === DATA) {
      pending?.onData?.(rest);
    } else if (type === END) {
      const end = parseExact(toText(rest));
      this.#pending.delete(id);
      if (id === 0) {
        this.close(`the broker closed the connection: ${end.error?.message}`);
      } else if (end.error) {
        pending?.reject(new FelixError(end.error, end.status));
      } else {
        pending?.resolve(end);
      }
    }
    if (this.#inFlight.delete(id)) {
      this.#flush();
    }
  }
  #checkLiveness() {
    if (++this.#quietIntervals > 2) {
      this.close("the broker does not respond");
    } else if (this.#quietIntervals === 2 && this.#ws.readyState === WebSocket.OPEN) {
      this.#ws.send(JSON.stringify({ id: this.#newId(), op: "ping" }));
    }
  }
};

// src/connection.ts
var CONNECT_TIMEOUT_MS = 15e3;
var MAX_REJECTIONS = 3;
function expiryOf(token) {
  try {
    return Number(JSON.parse(toText(fromBase64(token.split(".")[1] ?? ""))).exp) * 1e3;
  } catch {
    return NaN;
  }
}
function renewalDelay(token, now) {
  const left = expiryOf(token) - now;
  return left <= 0 ? 3e4 : Math.min(Math.max(left * (0.6 + 0.2 * Math.random()), 500), 864e5) || void 0;
}
var Connection = class {
  #options;
  #url;
  #closer = new AbortController();
  #changed = new Condition();
  #operations = /* @__PURE__ */ new Set();
  #sockets = /* @__PURE__ */ new Set();
  #current;
  #connecting = false;
  #failures = 0;
  #connectedAt = Infinity;
  /** The reason for the latest failure to connect; undefined while connected. */
  lastError;
  constructor(options) {
    const url = new URL(options.url, globalThis.location?.href);
    if (!/^(http|ws)s?:$/.test(url.protocol)) {
      throw new TypeError(`url ${url.href} must start with http://, https://, ws:// or wss://`);
    }
    this.#url = `${url.protocol.replace("http", "ws")}//${url.host}${url.pathname.replace(/(\/v1\/websocket)?\/?$/, "")}/v1/websocket`;
    this.#options = options;
  }
  /** Runs an operation. Its controller aborts if the client closes or cannot authenticate. */
  async run(controller, operation) {
    this.#closer.signal.throwIfAborted();
    this.#operations.add(controller);
    try {
      return await operation();
    } finally {
      this.#operations.delete(controller);
    }
  }
  async socket(signal) {
    signal.throwIfAborted();
    while (!this.#current) {
      if (!this.#connecting) {
        void this.#connect();
      }
      await this.#changed.wait(signal);
    }
    return this.#current;
  }
  /** Replaces a socket if the error shows that its token has ended or its broker is shutting down. */
  observe(socket, error) {
    if (socket === this.#current && ["unauthenticated", "draining"].includes(error.code)) {
      this.#disconnect(socket, error);
      void this.#retire(socket, error.message);
    }
  }
  close() {
    const error = clientError("closed", "fatal", "the client is closed");
    this.#closer.abort(error);
    this.#current = void 0;
    this.#abortOperations(error);
    this.#sockets.forEach((socket) => socket.close(error.message));
  }
  #abortOperations(error) {
    this.#operations.forEach((controller) => controller.abort(error));
  }
  /** Tries to connect for as long as an operation needs it. */
  async #connect() {
    this.#connecting = true;
    const { signal } = this.#closer;
    for (let rejections = 0; !this.#current && this.#operations.size > 0 && !signal.aborted; this.#failures++) {
      try {
        if (this.#failures > 0) {
          await sleep(backoff(this.#failures - 1), signal);
        }
        await this.#open();
      } catch (thrown) {
        const error = this.lastError = asError(thrown);
        this.report(error);
        const rejected = error instanceof FelixError && error.retry === "fatal";
        if (rejected && (typeof this.#options.token === "string" || ++rejections >= MAX_REJECTIONS)) {
          this.#abortOperations(error);
          this.#failures++;
          break;
        }
      }
    }
    this.#connecting = false;
    this.#changed.notify();
  }
  async #open() {
    const token = await this.#fetchToken(this.#closer.signal);
    this.#closer.signal.throwIfAborted();
    const socket = new Socket(this.#url);
    this.#sockets.add(socket);
    socket.closed.addEventListener("abort", () => {
      this.#sockets.delete(socket);
      this.#disconnect(socket, asError(socket.closed.reason));
    });
    const timer = setTimeout(() => socket.close(`timed out connecting to ${this.#url}`), CONNECT_TIMEOUT_MS);
    try {
      await this.#authenticate(socket, token);
      socket.closed.throwIfAborted();
    } catch (error) {
      socket.close("authentication failed");
      throw error;
    } finally {
      clearTimeout(timer);
    }
    this.#current = socket;
    this.#connectedAt = Date.now();
    this.lastError = void 0;
    queueMicrotask(() => this.#options.onConnect?.());
    if (typeof this.#options.token === "function") {
      void this.#renew(socket, token);
    }
  }
  async #fetchToken(signal) {
    const { token } = this.#options;
    let timer;
    const fetched = new Promise((resolve, reject) => {
      timer = setTimeout(() => reject(new Error("the token callback timed out")), CONNECT_TIMEOUT_MS);
      Promise.resolve(typeof token === "string" ? token : token()).then(resolve, reject);
    });
    const result = await until(fetched, signal).finally(() => clearTimeout(timer));
    if (typeof result !== "string" || result.trim() === "") {
      throw clientError("unauthenticated", "fatal", "the token must be a string that is not empty");
    }
    return result.trim();
  }
  async #authenticate(socket, token) {
    try {
      await socket.start({ op: "auth", tenant: this.#options.tenant, token }).ended;
    } catch (error) {
      if (error instanceof FelixError && error.code === "unauthenticated" && expiryOf(token) < Date.now()) {
        error.message += ": the token has expired";
      }
      throw error;
    }
  }
  /** Renews a socket's token until the socket closes. A failed renewal leaves the old token in use. */
  async #renew(socket, token) {
    for (let failures = 0; !socket.closed.aborted; ) {
      const delay = failures > 0 ? backoff(failures) : renewalDelay(token, Date.now());
      if (delay === void 0) {
        return;
      }
      try {
        await sleep(delay, socket.closed);
        token = await this.#fetchToken(socket.closed);
        await this.#authenticate(socket, token);
        failures = 0;
      } catch (error) {
        failures++;
        if (socket === this.#current) {
          this.report(asError(error));
        }
      }
    }
  }
  /** Closes a socket after giving its requests up to 5 s to finish, so that their outcome is known. */
  async #retire(socket, cause) {
    for (let i = 0; i < 100 && socket.busy; i++) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    socket.close(cause);
  }
  #disconnect(socket, cause) {
    if (socket !== this.#current) {
      return;
    }
    this.#current = void 0;
    this.lastError = cause;
    if (Date.now() - this.#connectedAt > 1e4) {
      this.#failures = 1;
    }
    queueMicrotask(() => this.#options.onDisconnect?.(cause));
  }
  /** Passes an error that the client retries to `onError`. */
  report(error) {
    if (!this.#closer.signal.aborted) {
      queueMicrotask(() => this.#options.onError?.(error));
    }
  }
};

// src/shards.ts
var MAX_AGE_MS = 1e3;
var MAX_LAG_MS = 6e4;
var MAX_KNOWN = 1e4;
var ShardCounts = class {
  #lookUp;
  #known = /* @__PURE__ */ new Map();
  #counts = /* @__PURE__ */ new Map();
  #clearedAt = 0;
  constructor(lookUp) {
    this.#lookUp = lookUp;
  }
  get(stream) {
    if (Math.abs(Date.now() - this.#clearedAt) >= MAX_AGE_MS) {
      this.#counts.clear();
      this.#clearedAt = Date.now();
    }
    let count = this.#counts.get(stream);
    if (!count) {
      count = this.#lookUp(stream).then((reported) => this.#adopt(stream, reported));
      this.#counts.set(stream, count);
      count.catch(() => this.#counts.delete(stream));
    }
    return count;
  }
  /** Returns the count to use. A lower count from a lagging broker would send a key's newer records to its previous shard. */
  #adopt(stream, reported) {
    const known = this.#known.get(stream);
    let adopted = reported;
    if (known?.incarnation && known.incarnation === reported.incarnation && known.shards > reported.shards) {
      known.contradictedAt ??= Date.now();
      if (Date.now() - known.contradictedAt < MAX_LAG_MS) {
        adopted = known;
      }
    }
    this.#known.delete(stream);
    this.#known.set(stream, adopted);
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= MAX_KNOWN) {
        break;
      }
      this.#known.delete(oldest);
    }
    return adopted.shards;
  }
};

// src/requests.ts
var MAX_PENDING_BYTES = 32 << 20;
var REQUEST_BYTES = 512;
var Requester = class {
  #connection;
  #timeoutMs;
  /** For each key with pending requests, a promise that resolves when all have finished. */
  #tails = /* @__PURE__ */ new Map();
  #shardCounts = new ShardCounts(async (stream) => {
    const controller = new AbortController();
    const { body } = await this.#connection.run(controller, () => this.#retry({ op: "GET", path: `${stream}/shards` }, true, Promise.resolve(), controller));
    return JSON.parse(toText(body));
  });
  #pendingBytes = 0;
  constructor(connection, timeoutMs) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
  }
  /** Requests with the same orderKey run one at a time, so that a retry cannot reorder them. */
  async send(request, orderKey, idempotent) {
    const size = REQUEST_BYTES + (request.body?.length ?? 0);
    if (this.#pendingBytes > 0 && this.#pendingBytes + size > MAX_PENDING_BYTES) {
      throw clientError("overloaded", "retry", "the client has 32 MiB of pending requests; await some before sending more");
    }
    const controller = new AbortController();
    const previous = this.#tails.get(orderKey) ?? Promise.resolve();
    const response = this.#connection.run(controller, () => this.#retry(request, idempotent, previous, controller));
    const tail = Promise.allSettled([previous, response]).then(() => this.#tails.get(orderKey) === tail && this.#tails.delete(orderKey));
    this.#tails.set(orderKey, tail);
    this.#pendingBytes += size;
    try {
      return await response;
    } finally {
      this.#pendingBytes -= size;
    }
  }
  async #retry({ pin, ...request }, idempotent, previous, controller) {
    const { signal } = controller;
    const { path } = request;
    let lastError;
    let possiblyApplied = false;
    const timer = setTimeout(() => {
      const cause = (this.#connection.lastError ?? lastError)?.message ?? "no response";
      controller.abort(clientError("timeout", "retry", `${request.op} ${request.path} timed out after ${this.#timeoutMs} ms: ${cause}`));
    }, this.#timeoutMs);
    try {
      await until(previous, signal);
      for (let failures = 0; ; failures++) {
        if (pin && !possiblyApplied) {
          await this.#connection.socket(signal);
          request.path = `${path}&shards=${await until(this.#shardCounts.get(pin), signal)}`;
        }
        const socket = await this.#connection.socket(signal);
        const chunks = [];
        const call = socket.start(request, (chunk) => chunks.push(chunk));
        try {
          return { ...await until(call.ended, signal), body: concat(chunks) };
        } catch (error) {
          call.cancel();
          lastError = error;
          possiblyApplied ||= signal.aborted || lastError.retry === "outcome_unknown";
          this.#connection.observe(socket, lastError);
          if (!isTransient(lastError) || lastError.code === "not_found" || possiblyApplied && !idempotent) {
            throw error;
          }
          if (!socket.closed.aborted) {
            await sleep(backoff(failures, lastError.retryAfterMs), signal);
          }
        }
      }
    } catch (error) {
      if (possiblyApplied && request.op !== "GET" && error instanceof FelixError && error.retry !== "outcome_unknown") {
        const scope = lastError?.status !== void 0 && lastError.retry !== "outcome_unknown" ? "that applies to one attempt, and " : "";
        const message = `${error.message}; ${scope}the ${request.op === "POST" ? "record" : "change"} may be stored`;
        throw new FelixError({ code: error.code, message, retry: "outcome_unknown", detail: { reason: error.reason } }, error.status);
      }
      throw asError(error);
    } finally {
      clearTimeout(timer);
    }
  }
};

// src/stream.ts
function decode2(type, data) {
  if (type !== "message") {
    return type === "gap" ? { ...data, type } : void 0;
  }
  const body = data;
  const key = (body.key ?? body.key_base64) === void 0 ? void 0 : contentOf(body.key, body.key_base64);
  return {
    type: "record",
    shard: body.shard,
    offset: body.offset,
    time: body.time ? new Date(body.time) : void 0,
    key: key?.text(),
    keyBytes: key?.bytes(),
    headers: (body.headers ?? []).map((header) => [header.name, contentOf(header.value, header.value_base64)]),
    payload: contentOf(body.payload, body.payload_base64)
  };
}
function randomId() {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(18))));
}
var Stream = class {
  #connection;
  #requester;
  #path;
  /** @internal */
  constructor(connection, requester, path) {
    this.#connection = connection;
    this.#requester = requester;
    this.#path = path;
  }
  /**
   * Publishes a record and resolves after its commit. Publishes with the same key keep their order.
   * Retries store no duplicate.
   */
  async publish(payload, options = {}) {
    checkOptions(options, "key headers id");
    const { key, headers = [], id = randomId() } = options;
    if (id !== null && typeof id !== "string") {
      throw new TypeError("id must be a string or null");
    }
    const path = `${this.#path}/records${query({ key })}`;
    const pairs = (Array.isArray(headers) ? headers : Object.entries(headers)).map((pair) => pair.map(percentEncode).join("="));
    const fields = { "Idempotency-Key": id === null ? void 0 : `"${id}"`, "Felix-Headers": pairs.join(",") || void 0 };
    const pin = key === void 0 || id === null ? void 0 : this.#path;
    const { body } = await this.#requester.send({ op: "POST", path, headers: fields, body: toBytes(payload), pin }, path, id !== null);
    const { shard, offset, duplicate = false } = parseExact(toText(body));
    return { shard, offset, duplicate };
  }
  /** Starts a subscription that delivers each matching record once, or reports a gap. */
  subscribe(options = {}) {
    checkOptions(options, `key keyPrefix shard from since last ${FOLLOW_OPTIONS}`);
    const { key, keyPrefix, shard, from, since, last } = options;
    if ((key ?? keyPrefix) !== void 0 && [key ?? [], keyPrefix ?? []].flat().length === 0) {
      throw new RangeError("the key filter is empty; omit key and keyPrefix to receive all records");
    }
    const start = { from: from?.toString(), since: since?.toISOString(), last: last?.toString() };
    const parameters = query({ format: "json", key, key_prefix: keyPrefix, shard: shard?.toString(), ...start });
    return new Subscription(this.#connection, `${this.#path}/events${parameters}`, decode2, options);
  }
};

// src/client.ts
var Client = class {
  #tenant;
  #connection;
  #requester;
  constructor(options) {
    const { url, tenant, token, timeoutMs = 3e4 } = options;
    if (!url || !tenant || typeof tenant !== "string" || !["string", "function"].includes(typeof token)) {
      throw new TypeError("a Felix client requires the options url, tenant and token");
    }
    if (!(timeoutMs > 0 && timeoutMs < 2 ** 31)) {
      throw new RangeError("timeoutMs must be from 1 to 2,147,483,647");
    }
    if (typeof WebSocket === "undefined") {
      throw new Error("the Felix client requires WebSocket, which Node.js has from version 22");
    }
    this.#tenant = tenant;
    this.#connection = new Connection(options);
    this.#requester = new Requester(this.#connection, timeoutMs);
  }
  /** Returns the stream NAME or NAMESPACE/NAME, without contacting the broker. */
  stream(name) {
    return new Stream(this.#connection, this.#requester, this.#path("streams", name));
  }
  /** Returns the cache NAME or NAMESPACE/NAME, without contacting the broker. */
  cache(name) {
    return new Cache(this.#connection, this.#requester, this.#path("caches", name));
  }
  /** Closes the connection. Subscriptions end, and pending requests fail with the code `closed`. */
  close() {
    this.#connection.close();
  }
  #path(kind, name) {
    const [, namespace = "default", last] = /^(?:([^/]+)\/)?([^/]+)$/.exec(name || "") ?? [];
    if (!last) {
      throw new TypeError(`name "${name}" must be NAME or NAMESPACE/NAME`);
    }
    return `/v1/${kind}/${[this.#tenant, namespace, last].map(percentEncode).join("/")}`;
  }
};
export {
  Cache,
  Client,
  Content,
  FelixError,
  Stream,
  Subscription
};
