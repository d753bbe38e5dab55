// The settings of a stream or cache.

import { h } from "./dom.js";
import { bytes } from "./format.js";
import { hint, table } from "./widgets.js";

const nameFields = new Set(["tenant", "namespace", "stream", "cache"]);

/**
 * Returns the values of an object and of the objects in it, named as in the admin API.
 * @param {object} object
 * @param {string} prefix
 * @returns {{name: string, value: string}[]}
 */
function flatten(object, prefix) {
  return Object.entries(object).flatMap(([field, value]) => {
    if (typeof value === "object" && value !== null) {
      return flatten(value, `${prefix}${field}.`);
    }
    return [{ name: prefix + field, value: field.endsWith("bytes") ? bytes(value) : String(value) }];
  });
}

/** @param {object} spec */
export function settings(spec) {
  const rows = flatten(spec, "").filter((row) => !nameFields.has(row.name));
  return [
    h("h2", {}, "Settings"),
    table("Settings", rows, [
      { title: "Setting", cell: (row) => row.name },
      { title: "Value", cell: (row) => row.value },
    ]),
    hint("Settings that are not listed have their defaults."),
  ];
}
