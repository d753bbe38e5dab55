/** A string, which is sent as UTF-8, or binary data. */
export type Bytes = string | Uint8Array;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A payload, a header's value or a cache value. */
export class Content {
  readonly #value: Bytes;

  constructor(value: Bytes) {
    this.#value = value;
  }

  /** @internal Vue does not wrap an object with its own tag in a Proxy, through which the methods would fail. */
  get [Symbol.toStringTag](): string {
    return "Content";
  }

  bytes(): Uint8Array {
    return toBytes(this.#value);
  }

  /** @internal Returns the length of `bytes()` without the copy. */
  byteLength(): number {
    return typeof this.#value === "string" ? utf8Length(this.#value) : this.#value.length;
  }

  /** Decodes UTF-8. Invalid bytes become U+FFFD. */
  text(): string {
    return toText(this.#value);
  }

  json(): unknown {
    return JSON.parse(this.text());
  }
}

/** Returns the encoded length of well-formed text. Each half of a surrogate pair counts as two bytes. */
function utf8Length(text: string): number {
  let length = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    length += unit < 0x80 ? 1 : unit < 0x800 || (unit >= 0xd800 && unit < 0xe000) ? 2 : 3;
  }
  return length;
}

/** @internal Returns a copy, so that the caller may reuse its buffer. */
export function toBytes(value: Bytes): Uint8Array {
  if (typeof value === "string") {
    return encoder.encode(value);
  }
  if (!(value instanceof Uint8Array)) {
    throw new TypeError("a key, payload or value must be a string or a Uint8Array; use JSON.stringify for other data");
  }
  return new Uint8Array(value);
}

/** @internal */
export function toText(value: Bytes): string {
  return typeof value === "string" ? value : decoder.decode(value);
}

/** @internal */
export function concat(parts: Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** @internal Accepts both alphabets. */
export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));
}

/** @internal Returns the content of a JSON field that has a text form and a base64 form. */
export function contentOf(text: string | undefined, base64 = ""): Content {
  return new Content(text ?? fromBase64(base64));
}

/** @internal Also accepts the lone surrogates by which a table names a key that is not UTF-8. */
export function keyBytes(key: Bytes): Uint8Array {
  return typeof key === "string" && /^[\udc00-\udcff]+$/.test(key) ? Uint8Array.from(key, (c) => c.charCodeAt(0) - 0xdc00) : toBytes(key);
}

/** @internal */
export function percentEncode(value: Bytes): string {
  return Array.from(keyBytes(value), (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}

/** @internal Returns a query string. An array repeats its parameter, and undefined omits it. */
export function query(parameters: Record<string, Bytes | readonly Bytes[] | undefined>): string {
  const pairs = Object.entries(parameters).flatMap(([name, values]) =>
    values === undefined ? [] : [values].flat().map((value) => `${name}=${percentEncode(value)}`),
  );
  return `?${pairs.join("&")}`;
}

/** @internal Parses JSON from a broker. Offsets and versions become bigints, because they can exceed 2^53. */
export function parseExact(text: string): unknown {
  // The pattern cannot match inside a string, where quotes are escaped.
  const quoted = text.replace(/"(offset|version|from|to|available)":(\d+)/g, '"$1":"$2"');
  return JSON.parse(quoted, (name, value: unknown) => (/^(offset|version|from|to|available)$/.test(name) ? BigInt(value as string) : value));
}
