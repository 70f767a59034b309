// Keyboard shortcuts. Pages mark what `j` and `k` visit with `data-item`, and its buttons with `aria-keyshortcuts`.

import { onlyApproves } from "./access.js";
import { h } from "./dom.js";
import { openPages } from "./pages.js";
import { dialog } from "./parts/forms.js";
import { facts } from "./parts/widgets.js";

const help = () => ({
  "/": !onlyApproves() && "Search",
  "j, k": "Next and previous run, turn, step, case or question",
  Enter: !onlyApproves() && "Open it",
  "a, e, r": "Approve, edit or reject the chosen question",
  ...Object.fromEntries(openPages().map(({ key, title }) => [`g ${key}`, `Go to ${title}`])),
  Esc: "Leave a field, close a dialog",
  "?": "This list",
});

let previous = "";

/** Lists the shortcuts, and lets users of speech input or screen readers turn them off. */
export function showKeys() {
  const onchange = ({ target }) => localStorage.setItem("keys", target.checked ? "on" : "off");
  const toggle = h("input", { type: "checkbox", checked: localStorage.getItem("keys") !== "off", onchange });
  dialog("Keyboard", [
    facts(Object.entries(help()).map(([key, text]) => [h("kbd", {}, key), text])),
    h("label.row", {}, toggle, "Use these keys"),
  ]);
}

/** Handles a `keydown` of the document. */
export function onKey(event) {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (target.matches("input:not([type=checkbox]), textarea, select")) {
    if (key !== "Escape") return;
    // The browser would also clear a search.
    event.preventDefault();
    return target.blur();
  }
  if (localStorage.getItem("keys") === "off") return;
  const isJump = previous === "g";
  previous = key;
  const item = target.closest("[data-item]");
  const button = item?.querySelector(`[aria-keyshortcuts="${CSS.escape(key)}"]`);
  if (isJump) jump(key);
  else if (key === "j" || key === "k") move(item, key === "j" ? 1 : -1);
  else if (key === "/" && !onlyApproves()) search();
  else if (key === "?") showKeys();
  else if (button && !event.repeat) button.click();
  else return;
  event.preventDefault();
}

function jump(key) {
  const page = openPages().find((one) => one.key === key);
  if (page) location.hash = `#/${page.name}`;
}

function move(current, by) {
  const items = [...document.querySelectorAll("[data-item]")];
  items[current ? items.indexOf(current) + by : 0]?.focus();
}

function search() {
  const focus = () => document.querySelector("[type=search]")?.focus();
  if (document.querySelector("[type=search]")) return focus();
  addEventListener("hashchange", focus, { once: true });
  location.hash = "#/runs";
}
