/** @internal A Server-Sent Event. */
export interface RawEvent {
  event?: string;
  data?: string;
  id?: string;
}

/** @internal Splits a subscription's bytes into events. A chunk can end anywhere, even inside a character. */
export class EventParser {
  readonly #decoder = new TextDecoder();
  #line = "";
  #event: RawEvent = {};

  push(chunk: Uint8Array): RawEvent[] {
    const complete = [];
    const [first = "", ...others] = this.#decoder.decode(chunk, { stream: true }).split("\n");
    this.#line += first;
    for (const next of others) {
      const name = /^(event|data|id): /.exec(this.#line)?.[1] as keyof RawEvent | undefined;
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
}
