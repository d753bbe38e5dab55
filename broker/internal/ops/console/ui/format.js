// Text forms of names and numbers.

/** @import { Name } from "./types.js" */

const numbers = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

/** @param {number} n */
export const count = (n) => numbers.format(n < 100 ? n : Math.round(n));

/** @param {number} n */
export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  return `${count(n / 1024 ** power)} ${units[power]}`;
}

/** @param {Name} name */
export const fullName = (name) => `${name.tenant}/${name.namespace}/${name.stream}`;

/** @param {Name} name */
export const encodeName = (name) => [name.tenant, name.namespace, name.stream].map(encodeURIComponent).join("/");
