// The tables of Markdown.

import { h } from "../../dom.js";
import { inline } from "./inline.js";

/** @param {string} line */
const cellsOf = (line) =>
  line
    .trim()
    .replace(/^\||(?<!\\)\|$/g, "")
    .split(/(?<!\\)\|/)
    .map((cell) => cell.trim().replaceAll("\\|", "|"));

/** @type {(head: string, below: string) => boolean} */
export function beginsTable(head, below) {
  if (!head.includes("|") || !below.includes("|")) return false;
  const rules = cellsOf(below);
  return rules.every((cell) => /^:?-+:?$/.test(cell)) && rules.length === cellsOf(head).length;
}

/**
 * A long row keeps all its cells. Short rows are not filled up, since many of them below a wide head would take
 * quadratic space.
 * @param {string[]} lines
 */
export function table([head, rules, ...body]) {
  const aligns = cellsOf(rules).map((cell) => cell.endsWith(":") && (cell.startsWith(":") ? "center" : "right"));
  /** @type {(line: string, tag: string) => Element} */
  const row = (line, tag) =>
    h(
      "tr",
      {},
      cellsOf(line).map((cell, index) => h(cell ? tag : "td", { "data-align": aligns[index] }, inline(cell))),
    );
  const rows = body.map((line) => row(line, "td"));
  return h(".scrolls", { tabindex: 0 }, h("table", {}, h("thead", {}, row(head, "th")), h("tbody", {}, rows)));
}
