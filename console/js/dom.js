// Builds elements from strings and never from markup, so that no data of a run can become code.

import { asText, undisguised } from "./format.js";

const HANDLERS = ["onclick", "onchange", "oninput", "onsubmit"];
/** Attributes that people read. */
const LABELS = ["title", "aria-label", "placeholder"];

/** An HTML element. `name` is `tag.class.class`; `on...` are handlers, `style` is an object, the rest are attributes. */
export function h(name, attributes = {}, ...children) {
  return build("http://www.w3.org/1999/xhtml", name, attributes, children);
}

/** An SVG element, from the same arguments as `h`. */
export function s(name, attributes = {}, ...children) {
  return build("http://www.w3.org/2000/svg", name, attributes, children);
}

/** @returns {any} */
function build(namespace, name, attributes, children) {
  const [tag, ...classes] = name.split(".");
  const element = document.createElementNS(namespace, tag || "div");
  if (classes.length) element.setAttribute("class", classes.join(" "));
  for (const [key, value] of Object.entries(attributes)) {
    if (value == null || value === false) continue;
    if (HANDLERS.includes(key)) element[key] = value;
    else if (key === "style") Object.assign(element.style, value);
    else element.setAttribute(key, LABELS.includes(key) ? readable(value) : asText(value));
  }
  // The text of a textarea is sent back, so it keeps its characters.
  element.append(...nodes(children, tag === "textarea" ? asText : readable));
  return element;
}

/** Any text may be foreign, so none may reorder what a person reads. */
const readable = (value) => undisguised(asText(value));

/** A child that is left out becomes a comment, so that its siblings keep their places in `patch`. */
function nodes(children, text = readable) {
  return children.flat(Infinity).map((child) => {
    if (child instanceof Node) return child;
    return child == null || child === false ? new Comment() : new Text(text(child));
  });
}

/**
 * Makes the children of `parent` equal to `children` and changes only what differs, so that focus, selection and
 * scrolling survive. Elements are matched by `data-key`, or else by place. A form is left as the user has filled it in.
 */
export function patch(parent, ...children) {
  const wanted = nodes(children);
  const keys = new Set(wanted.map(keyOf));
  const kept = new Map();
  for (const old of [...parent.children].filter(keyOf)) {
    if (keys.has(keyOf(old))) kept.set(keyOf(old), old);
    else old.remove();
  }
  let cursor = parent.firstChild;
  for (const next of wanted) {
    const old = keyOf(next) ? kept.get(keyOf(next)) : !keyOf(cursor) && cursor;
    if (old && old === cursor) cursor = cursor.nextSibling;
    else parent.insertBefore(old || next, cursor);
    if (old) update(old, next);
  }
  while (cursor?.nextSibling) cursor.nextSibling.remove();
  cursor?.remove();
}

const keyOf = (node) => node?.getAttribute?.("data-key");

function update(old, next) {
  if (old.nodeName !== next.nodeName) return old.replaceWith(next);
  if (old.nodeName === "FORM") return;
  if (old instanceof CharacterData) {
    if (!next.data.startsWith(old.data)) old.data = next.data;
    else if (next.length > old.length) old.appendData(next.data.slice(old.length));
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  for (const name of HANDLERS) if (old[name] !== next[name]) old[name] = next[name];
  if (old.type === "checkbox") old.checked = next.checked;
  patch(old, [...next.childNodes]);
}
