// The page frame and navigation.

import { brokersPage } from "./brokers.js";
import { cachePage, cachesPage } from "./caches.js";
import { h, update } from "./dom.js";
import { groupPage } from "./group.js";
import { groupsPage } from "./groups.js";
import { revocationsPage } from "./revocations.js";
import { session, signIn, signOut, takeLinkToken, token } from "./session.js";
import { signInPage } from "./signin.js";
import { streamPage } from "./stream.js";
import { streamsPage } from "./streams.js";
import { subscribersPage } from "./subscribers.js";
import { themePicker } from "./theme.js";
import { button, empty } from "./widgets.js";

const sections = [
  { id: "streams", title: "Streams", page: streamsPage },
  { id: "subscribers", title: "Subscribers", page: subscribersPage },
  { id: "groups", title: "Groups", page: groupsPage },
  { id: "brokers", title: "Brokers", page: brokersPage },
  { id: "caches", title: "Caches", page: cachesPage },
  { id: "revocations", title: "Revocations", page: revocationsPage },
];

const nav = h("nav");
const main = h("main", { tabindex: "-1" });
const signOutButton = button("Sign out", () => signOut());
let currentPage = new AbortController();

/** Returns the segments of the route in the URL fragment, or none if it is malformed. */
function route() {
  try {
    const segments = (location.hash.slice(2) || "streams").split("/").map(decodeURIComponent);
    return segments.some((s) => /^\.{0,2}$/.test(s)) ? [] : segments;
  } catch {
    return [];
  }
}

/**
 * @param {string[]} segments
 * @param {AbortSignal} signal
 */
function openPage([id, ...rest], signal) {
  const [tenant, namespace, stream] = rest;
  if (id === "streams" && rest.length === 3) {
    return streamPage(signal, { tenant, namespace, stream });
  }
  if (id === "groups" && rest.length === 4) {
    return groupPage(signal, { tenant, namespace, stream }, rest[3]);
  }
  if (id === "caches" && rest.length === 3) {
    return cachePage(signal, { tenant, namespace, stream });
  }
  const section = sections.find((s) => s.id === id);
  return section && rest.length === 0 ? section.page(signal) : [empty("Page not found", "Choose a section above.")];
}

function navigate() {
  const linkToken = takeLinkToken();
  if (linkToken) {
    signIn(linkToken); // navigates again
    return;
  }
  currentPage.abort();
  currentPage = new AbortController();
  const segments = route();
  const links = sections.map(({ id, title }) => h("a", { href: `#/${id}`, "aria-current": id === segments[0] ? "page" : "false" }, title));
  update(nav, ...(token() ? links : []));
  signOutButton.hidden = !token();
  main.replaceChildren(...(token() ? openPage(segments, currentPage.signal) : signInPage()));
  document.title = `${main.querySelector("h1, h2")?.textContent} · Felix`;
  scrollTo(0, 0);
  (token() ? main : main.querySelector("input"))?.focus({ preventScroll: true });
}

/** @param {KeyboardEvent} event */
function shortcut(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) {
    return;
  }
  if (event.key === "Escape") {
    main.focus({ preventScroll: true });
  }
  if (document.activeElement?.matches("input, textarea, select")) {
    return;
  }
  const section = sections[Number(event.key) - 1];
  if (section) {
    location.hash = `#/${section.id}`;
  } else if (event.key === "/") {
    event.preventDefault();
    main.querySelector("input")?.focus();
  }
}

const logo = h("img", { src: "icon.svg", alt: "", width: "24", height: "24" });
document.body.append(h("header", {}, logo, h("strong", {}, "Felix"), nav, themePicker(), signOutButton), main);
addEventListener("hashchange", navigate);
addEventListener("keydown", shortcut);
session.addEventListener("change", navigate);
navigate();
