// Compact and pretty-printed forms of a payload.

/** @typedef {"raw" | "compact" | "pretty"} Layout */

const tokens = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
const maxIndent = 16;

/** @param {string} text */
function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Changes only the white space of JSON, because parsing it would round large numbers and drop repeated fields.
 * Other text is returned as it is.
 * @param {string} text
 * @param {Layout} layout
 */
export function layOut(text, layout) {
  if (layout === "raw" || !isJSON(text)) {
    return text;
  }
  const all = text.match(tokens) ?? [];
  if (layout === "compact") {
    return all.join("");
  }
  let depth = 0;
  const spaced = all.map((token, i) => {
    const opened = all[i - 1] === "{" || all[i - 1] === "[";
    const closes = token === "}" || token === "]";
    depth += Number(opened) - Number(closes);
    const startsLine = opened !== closes || all[i - 1] === ",";
    return (startsLine ? `\n${"  ".repeat(Math.min(depth, maxIndent))}` : "") + (token === ":" ? ": " : token);
  });
  return spaced.join("");
}
