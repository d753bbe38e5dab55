// Element construction. Strings always become text nodes and are never parsed as HTML.

/** @typedef {Node | string | false | undefined} Child */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string>} attributes
 * @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    element.setAttribute(name, value);
  }
  element.append(...children.filter((child) => child !== false && child !== undefined));
  return element;
}

/**
 * Replaces an element's children. Unchanged nodes stay in place, which preserves focus, selection
 * and scroll positions. The new children must not have event listeners.
 * @param {Node} parent
 * @param {Child[]} children
 */
export function update(parent, ...children) {
  patch(parent, h("div", {}, ...children));
}

/**
 * @param {Node} current
 * @param {Node} desired
 */
function patch(current, desired) {
  const before = [...current.childNodes];
  const after = [...desired.childNodes];
  before.slice(after.length).forEach((node) => node.remove());
  after.forEach((node, i) => {
    const old = before.at(i);
    if (!old) {
      current.appendChild(node);
    } else if (!old.cloneNode().isEqualNode(node.cloneNode())) {
      old.replaceWith(node);
    } else if (!old.isEqualNode(node)) {
      patch(old, node);
    }
  });
}
