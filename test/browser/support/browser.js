// Headless Chromium.

import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { eventually, timeout, which } from "./host.js";

export const phone = { width: 375, height: 720 };

export function launch() {
  const args = [
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  ];
  return chromium.launch({ executablePath: which("chromium"), args });
}

/** Opens a page for one test, which fails on an uncaught error, a policy violation or a request to another host. */
export async function open(t, browser, url) {
  const page = await browser.newPage({ viewport: { width: 1200, height: 720 }, ignoreHTTPSErrors: true });
  const problems = [];
  page.setDefaultTimeout(timeout);
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => /Content.Security.Policy/.test(message.text()) && problems.push(message.text()));
  page.on("request", (request) => new URL(request.url()).hostname !== "127.0.0.1" && problems.push(request.url()));
  t.after(async () => {
    await page.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(url);
  return page;
}

/** Waits until the page's text matches a pattern. */
export const shows = (page, pattern) => eventually(async () => assert.match(await page.innerText("body"), pattern));

/** Returns the text of a table's column. */
export function column(page, table, title) {
  return page.locator(`table[aria-label="${table}"]`).evaluate((element, title) => {
    const index = [...element.rows[0].cells].findIndex((cell) => cell.textContent === title);
    return [...element.tBodies[0].rows].map((row) => (row.cells[index].querySelector("pre") ?? row.cells[index]).textContent);
  }, title);
}

/** Waits until a table's column has the given values. */
export const showsColumn = (page, table, title, values) => eventually(async () => assert.deepEqual(await column(page, table, title), values));

/** Saves the page in both themes, at its own width and at a phone's, if SCREENSHOTS names a directory. */
export async function screenshot(page, name) {
  const sizes = process.env.SCREENSHOTS ? { "-phone": phone, "": page.viewportSize() } : {};
  for (const [suffix, size] of Object.entries(sizes)) {
    await page.setViewportSize(size);
    for (const colorScheme of ["dark", "light"]) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${colorScheme}${suffix}.png`), fullPage: true, caret: "initial" });
    }
  }
}
