// Finds the web pages in the documentation.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./host.js";

/** Returns the files under a directory that have an extension. Paths are relative to the repository root. */
export function findFiles(dir, extension) {
  return readdirSync(join(root, dir), { recursive: true }).filter((file) => file.endsWith(extension)).map((file) => join(dir, file));
}

function runsInBrowser({ language, code }) {
  const subscribes = /^(m?js|javascript|ts|typescript)$/.test(language) && /new WebSocket|\.(subscribe|watch)\(/.test(code);
  return /<script|new EventSource/.test(code) || (subscribes && !/\bprocess\.|"node:/.test(code));
}

/**
 * Returns the code blocks that are pages, create pages or subscribe from a page. `name` has the file and line.
 * It omits exact copies of an example's script, which examples.test.js runs.
 */
export function findPages() {
  const scripts = findFiles("examples", ".js").map((file) => readFileSync(join(root, file), "utf8"));
  return ["README.md", ...findFiles("docs", ".md"), ...findFiles("examples", ".md")].flatMap((file) => {
    const text = readFileSync(join(root, file), "utf8");
    const blocks = [...text.matchAll(/^( *)```(\w*).*\n([^]*?)^\1```/gm)].map(({ 1: indent, 2: language, 3: code, index }) => ({
      name: `${file}:${text.slice(0, index).split("\n").length}`,
      language,
      code: code.replace(new RegExp(`^${indent}`, "gm"), ""),
    }));
    return blocks.filter((block) => runsInBrowser(block) && !scripts.includes(block.code));
  });
}
