// Finds the web pages in the documentation.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./host.js";

/** Returns the files under a directory that have an extension, without installed and built ones. Paths are relative to the repository root. */
export function findFiles(dir, extension) {
  const entries = readdirSync(join(root, dir), { withFileTypes: true }).filter(({ name }) => !["node_modules", "dist"].includes(name));
  const files = entries.flatMap((entry) => (entry.isDirectory() ? findFiles(join(dir, entry.name), extension) : join(dir, entry.name)));
  return files.filter((file) => file.endsWith(extension));
}

/** Matches the first line of a block that is a file of a project, such as `// App.jsx`. */
const FILE_NAME = /^(?:\/\/|<!--) ([\w.]+\.\w+)(?: -->)?\n/;

/** Returns the code blocks of a page of the manual. `file` is the name in a block's first line. */
export function blocksOf(page) {
  const text = readFileSync(join(root, page), "utf8");
  return [...text.matchAll(/^( *)```(\w*).*\n([^]*?)^\1```/gm)].map(({ 1: indent, 2: language, 3: code, index }) => ({
    name: `${page}:${text.slice(0, index).split("\n").length}`,
    language,
    code: code.replace(new RegExp(`^${indent}`, "gm"), ""),
    file: FILE_NAME.exec(code)?.[1],
  }));
}

function runsInBrowser({ language, code }) {
  const subscribes = /^(m?js|javascript|ts|typescript)$/.test(language) && /new WebSocket|\.(subscribe|watch)\(/.test(code);
  return /<script|new EventSource/.test(code) || (subscribes && !/\bprocess\.|"node:/.test(code));
}

/**
 * Returns the code blocks that are pages, create pages or subscribe from a page. `name` has the file and line.
 * It omits exact copies of an example's script, which examples.test.js runs, and the files of projects, which frameworks.test.js runs.
 */
export function findPages() {
  const scripts = findFiles("examples", ".js").map((file) => readFileSync(join(root, file), "utf8"));
  const blocks = ["README.md", ...findFiles("docs", ".md"), ...findFiles("examples", ".md")].flatMap(blocksOf);
  return blocks.filter((block) => runsInBrowser(block) && !block.file && !scripts.includes(block.code));
}
