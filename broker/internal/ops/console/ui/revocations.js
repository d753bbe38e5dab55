// Revoked subjects, and the tokens and login sessions that are signed out.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { poll } from "./poll.js";
import { empty, form, hint, table } from "./widgets.js";

/** @import { Revocation, RevocationList, SignOut } from "./types.js" */
/** @typedef {{subject: string, revoked: Revocation[], moreRevoked: boolean, signOuts: SignOut[], signOutCount: number}} Lists */

const maxRows = 200;
/** The entries in a page of sign-outs. Without a subject, only a list that fits in one is loaded. */
const signOutsPerPage = 2000;
/** Limits the tenants whose sign-outs a refresh loads. */
const maxTenants = 20;

/** @param {AbortSignal} signal */
export function revocationsPage(signal) {
  const subject = h("input", { type: "search", "aria-label": "Subject", placeholder: "Exact subject" });
  let applied = "";
  const lists = poll(signal, () => load(signal, applied), render);
  const apply = () => {
    applied = subject.value;
    lists.refresh();
  };
  return [h("h1", {}, "Revocations"), form("row", apply, subject, h("button", {}, "Find")), lists.element];
}

/**
 * @param {AbortSignal} signal
 * @param {string} subject
 * @returns {Promise<Lists>}
 */
async function load(signal, subject) {
  /** @type {RevocationList} */
  const first = await request(`v1/revocations?${new URLSearchParams({ subject })}`, signal);
  const tenants = first.sign_outs ?? [];
  const listed = tenants.filter((t) => subject || t.count <= signOutsPerPage).slice(0, maxTenants);
  const pages = await Promise.all(listed.map(({ tenant }) => request(`v1/revocations/sign-outs?${new URLSearchParams({ tenant, subject })}`, signal)));
  /** @type {SignOut[]} */
  const signOuts = pages.flatMap((page) => page.sign_outs);
  return {
    subject,
    revoked: first.revocations,
    moreRevoked: !!first.next,
    signOuts: signOuts.toSorted((a, b) => Date.parse(b.revoked_at) - Date.parse(a.revoked_at)).slice(0, maxRows),
    signOutCount: tenants.reduce((sum, t) => sum + t.count, 0),
  };
}

/** @param {string} time */
const formatTime = (time) => (time.startsWith("9999") ? "forever" : new Date(time).toLocaleString());

/** @param {Lists} lists */
function render({ subject, revoked, moreRevoked, signOuts, signOutCount }) {
  if (revoked.length === 0 && signOuts.length === 0 && (subject || signOutCount === 0)) {
    return [empty("No revocations", "Revoked subjects and sign-outs appear here if your token can read every stream of their tenant.")];
  }
  const isPartial = !subject && signOuts.length < signOutCount;
  return [
    h("h2", {}, "Revoked subjects"),
    revoked.length === 0 ? hint("None.") : table("Revoked subjects", revoked, [
      { title: "Tenant", cell: (r) => r.tenant || "–" },
      { title: "Subject", cell: (r) => r.subject },
      { title: "Rejects tokens issued before", cell: (r) => formatTime(r.cutoff) },
      { title: "Revoked", cell: (r) => formatTime(r.revoked_at) },
      { title: "Ends", cell: (r) => (r.expires ? formatTime(r.expires) : "never") },
    ]),
    moreRevoked && hint(`Showing the first ${revoked.length}. Enter a subject to find another.`),
    h("h2", {}, "Sign-outs"),
    signOuts.length > 0 && table("Sign-outs", signOuts, [
      { title: "Tenant", cell: (s) => s.tenant },
      { title: "Subject", cell: (s) => s.subject },
      { title: "Token or session", cell: (s) => s.id },
      { title: "Revoked", cell: (s) => formatTime(s.revoked_at) },
      { title: "Expires", cell: (s) => formatTime(s.expires) },
    ]),
    hint(`Showing ${signOuts.length} of ${count(signOutCount)}, newest first.${isPartial ? " Enter a subject to find its sign-outs." : ""}`),
  ];
}
