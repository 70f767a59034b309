// Small elements that all pages use.

import { isBound, session } from "../access.js";
import { choose, param, runsLink, threadLink } from "../address.js";
import { h } from "../dom.js";
import { cut, relative, shownName } from "../format.js";
import { quoted } from "./quoted.js";

/** A status is shown by sign, word and color, never by color alone. */
export const SIGNS = {
  pending: "○",
  running: "●",
  waiting: "◔",
  completed: "✓",
  failed: "✕",
  skipped: "–",
  cancelled: "■",
  undone: "↶",
  undo_failed: "!",
  cleaned_up: "✓",
  clean_up_failed: "!",
};

export const sign = (status) => h("span.sign", { "data-status": status, "aria-hidden": "true" }, SIGNS[status]);
export const badge = (status, text = status) => h("span.badge", { "data-status": status }, sign(status), text);
export const soft = (...children) => h("span.soft", {}, children);
export const note = (...children) => h("p.note", {}, children);
export const empty = (...children) => h("p.empty", {}, children);
export const card = (title, ...children) => h("section.card.stack", {}, h("h2", {}, title), children);
export const section = (title, ...children) => h(".stack.tight", {}, h("h3", {}, title), children);
export const chip = (href, isChosen, ...children) => h("a.chip", { href, "aria-current": isChosen }, children);

/** A warning for a list that lacks the entries of some nodes. */
export const incomplete = (nodes) =>
  nodes && h("p.callout", { "data-status": "waiting" }, `This list is incomplete. No response from: ${nodes}`);

/** A relative time; its tooltip has the local time with the zone. */
export function moment(at) {
  return h("time", { datetime: at, title: new Date(at).toString() }, relative(at));
}

/** The name of a caller. Two people can have the same, so its tooltip has what tells them apart. */
export const caller = (name) => h("span", { title: name }, shownName(name));

/** Labels as links; by default to the runs that have them. A bound user does not need those that say so. */
export function labels(all, link = (label) => runsLink({ label })) {
  const implied = isBound() ? [session.me.tenant_label, "tenant_bound"] : [];
  return Object.entries(all)
    .filter(([key]) => !implied.includes(key))
    .map(([key, value]) => h("a.label", { href: link(`${key}=${value}`) }, `${key}=${value}`));
}

/** A link to the thread of a run, if it has one. */
export function threadLabel({ thread, labels }) {
  const href = thread && threadLink({ ...thread, tenant: labels[session.me.tenant_label] });
  return thread && h("a.label.of-thread", { href }, `thread ${cut(thread.key, 60)}`);
}

/** A bar that is filled to `share`, from 0 to 1. */
export function meter(share, status = "running") {
  return h("span.meter", { "data-status": status }, h("i", { style: { width: `${Math.min(share || 0, 1) * 100}%` } }));
}

/** Pairs of name and value, without those that have no value. */
export function facts(pairs) {
  return h(
    "dl",
    {},
    pairs.filter(([, value]) => value).map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );
}

/** A figure with its name. */
export const tile = (name, value, ...more) => h(".tile", {}, soft(name), h("strong", {}, value), more);

/** A table of `[key, ...cells]`. On a phone each row becomes a block. */
export function table(heads, rows) {
  const cell = (content, index) => h("td", { "data-head": heads[index] }, h("div", {}, content));
  const row = ([key, ...cells]) => h("tr", { "data-key": key }, cells.map(cell));
  const head = (text) => h("th", { scope: "col" }, text);
  return h("table", {}, h("thead", {}, h("tr", {}, heads.map(head))), h("tbody", {}, rows.map(row)));
}

const busy = new WeakSet();

/** A button that ignores clicks while its action runs, and shows the error if that fails. */
export function button(text, action, classes = "", key = null) {
  const onclick = async ({ currentTarget, detail }) => {
    // The second half of a double click could land on the next question.
    if (busy.has(currentTarget) || (key && detail > 1)) return;
    busy.add(currentTarget);
    try {
      await action();
    } catch (error) {
      notify(error.message);
    }
    busy.delete(currentTarget);
  };
  return h(`button${classes}`, { type: "button", onclick, "aria-keyshortcuts": key }, text);
}

/** A search field for the parameter `name` of the address. */
export function searchField(name, label, signal) {
  let timer;
  const oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => signal.aborted || choose({ [name]: input.value.trim(), before: "" }), 250);
  };
  const input = h("input", { type: "search", placeholder: label, "aria-label": label, value: param(name), oninput });
  addEventListener("hashchange", () => input.matches(":focus") || (input.value = param(name)), { signal });
  return input;
}

/** A choice among `[value, text]` for the parameter `name` of the address. */
export function selector(name, label, options) {
  const onchange = ({ target }) => choose({ [name]: target.value, before: "" });
  const option = ([value, text]) => h("option", { value, selected: value === param(name) }, text);
  return h("select", { "aria-label": label, onchange }, options.map(option));
}

/** Shows a message for a few seconds. */
export function notify(text) {
  const message = h("p", {}, quoted(text));
  document.querySelector("#notice").replaceChildren(message);
  setTimeout(() => message.remove(), 2500 + 60 * text.length);
}
