// A reader for the broker's Server-Sent Events. EventSource cannot send an Authorization header,
// so using it would put the user's token in a URL or a cookie.

/** @typedef {{event?: string, data?: string, id?: string}} ServerEvent */

/** Parses an event stream whose lines end in LF. */
export class EventParser {
  #decoder = new TextDecoder();
  #partial = "";
  /** @type {ServerEvent} */
  #event = {};

  /**
   * Returns the events that a chunk completes.
   * @param {Uint8Array} chunk
   */
  push(chunk) {
    const lines = this.#decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = this.#partial + lines[0];
    this.#partial = lines.pop() ?? "";
    const events = [];
    for (const line of lines) {
      const [prefix = "", field] = /^(event|data|id): ?/.exec(line) ?? [];
      const value = line.slice(prefix.length);
      if (field === "data") {
        this.#event.data = this.#event.data === undefined ? value : `${this.#event.data}\n${value}`;
      } else if (field === "event" || field === "id") {
        this.#event[field] = value;
      } else if (line === "" && Object.keys(this.#event).length > 0) {
        events.push(this.#event);
        this.#event = {};
      }
    }
    return events;
  }
}
