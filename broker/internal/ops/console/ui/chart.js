// Rate charts.

import { h } from "./dom.js";
import { count } from "./format.js";

/** @import { Point } from "./rates.js" */

/** @param {Point[]} points */
function extent(points) {
  const end = points.at(-1)?.at ?? 0;
  return { end, spanMs: Math.max(30_000, end - (points.at(0)?.at ?? 0)), peak: Math.max(0, ...points.map((p) => p.rate)) };
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 */
function shape(tag, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  return element;
}

/** @param {Point[]} points */
export function sparkline(points) {
  const { end, spanMs, peak } = extent(points);
  const label = `Publish rate, peak ${count(peak)} records per second`;
  const svg = shape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label });
  if (points.length > 1) {
    const line = points.map((p) => [100 - (100 * (end - p.at)) / spanMs, 98 - (92 * p.rate) / (peak || 1)]);
    const area = [[line[0][0], 100], ...line, [100, 100]];
    svg.append(shape("polygon", { points: area.join(" ") }), shape("polyline", { points: line.join(" ") }));
  }
  return svg;
}

/** @param {Point[]} points */
export function chart(points) {
  const { spanMs, peak } = extent(points);
  const labels = [`${Math.round(spanMs / 1000)} s ago`, points.length > 1 ? `Peak ${count(peak)} records/s` : "Measuring the rate…", "now"];
  return h("figure", {}, sparkline(points), h("figcaption", { class: "muted" }, ...labels.map((text) => h("span", {}, text))));
}
