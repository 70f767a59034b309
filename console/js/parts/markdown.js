// The Markdown that models write, as elements: paragraphs, headings, lists, quotes, code and tables.
//
// The text is foreign. HTML in it stays text, and nothing is loaded because of it. A line is read once for each list or
// quote around it, and their depth is bounded, so the time is linear.

import { h } from "../dom.js";
import { inline } from "./markdown/inline.js";

/** @typedef {[element: Element, end: number]} Block An element, and the index of the first line after it. */
/** @typedef {(lines: string[], at: number, depth: number) => Block | undefined} Reader */

const MOST_DEPTH = 8;
const FENCE = /^( *)(`{3,}(?=[^`]*$)|~{3,})/;
const HEADING = /^ {0,3}(#{1,6}) +(\S.*)/s;
const QUOTE = /^ {0,3}> ?/;
const ITEM = /^( *)(?:[-+*]|(\d{1,9})[.)]) +(?=\S)/;

/** @param {string} text */
export function markdown(text) {
  const lines = text.split(/\r?\n/).map((line) => line.replace(/^\t+/, (tabs) => "    ".repeat(tabs.length)));
  return h(".markdown", {}, blocks(lines, 0));
}

/** @type {(lines: string[], depth: number) => Element[]} */
function blocks(lines, depth) {
  const readers = depth < MOST_DEPTH ? [fenced, heading, rule, quote, list, table] : [];
  const elements = [];
  /** @type {string[]} */
  const paragraph = [];
  const endParagraph = () => paragraph.length && elements.push(h("p", {}, inline(paragraph.splice(0).join("\n"))));
  for (let at = 0; at < lines.length;) {
    let block;
    for (const read of readers) block ??= read(lines, at, depth);
    if (block || !lines[at].trim()) endParagraph();
    else paragraph.push(lines[at]);
    if (block) elements.push(block[0]);
    at = block?.[1] ?? at + 1;
  }
  endParagraph();
  return elements;
}

/**
 * The index of the first line from `at` on that does not belong.
 * @type {(lines: string[], at: number, belongs: (line: string) => unknown) => number}
 */
function endOf(lines, at, belongs) {
  while (at < lines.length && belongs(lines[at])) at++;
  return at;
}

/** @param {string} line */
const indentOf = (line) => line.length - line.trimStart().length;

/** @type {(lines: string[], most: number) => string[]} */
const outdented = (lines, most) => lines.map((line) => line.slice(Math.min(indentOf(line), most)));

/**
 * Code that is still being written has no closing fence.
 * @type {Reader}
 */
function fenced(lines, at) {
  const [, indent, fence] = lines[at].match(FENCE) ?? [];
  if (!fence) return undefined;
  const end = endOf(lines, at + 1, (line) => !(/^(`+|~+)$/.test(line.trim()) && line.trim().startsWith(fence)));
  return [h("pre", { tabindex: 0 }, outdented(lines.slice(at + 1, end), indent.length).join("\n")), end + 1];
}

/**
 * All headings of a text are below those of the page.
 * @type {Reader}
 */
function heading(lines, at) {
  const [, marks, text] = lines[at].match(HEADING) ?? [];
  return marks ? [h("h3", { "data-level": marks.length }, inline(text)), at + 1] : undefined;
}

/** @type {Reader} */
function rule(lines, at) {
  return /^(-{3,}|\*{3,}|_{3,})$/.test(lines[at].replaceAll(" ", "")) ? [h("hr"), at + 1] : undefined;
}

/** @type {Reader} */
function quote(lines, at, depth) {
  const end = endOf(lines, at, (line) => QUOTE.test(line));
  const inside = lines.slice(at, end).map((line) => line.replace(QUOTE, ""));
  return end > at ? [h("blockquote", {}, blocks(inside, depth + 1)), end] : undefined;
}

/**
 * An item holds the lines that are indented further than its mark. It keeps its number, which other text may refer to.
 * @type {Reader}
 */
function list(lines, at, depth) {
  const first = lines[at].match(ITEM);
  if (!first) return undefined;
  const items = [];
  for (let item; (item = lines[at]?.match(ITEM)) && !item[2] === !first[2] && !rule(lines, at, depth);) {
    const [mark, indent, value] = item;
    const end = endOf(lines, at + 1, (line) => !line.trim() || indentOf(line) > indent.length + 1);
    const inside = [lines[at].slice(mark.length), ...outdented(lines.slice(at + 1, end), mark.length)];
    items.push(h("li", { value }, blocks(inside, depth + 1)));
    at = end;
  }
  return [h(first[2] ? "ol" : "ul", {}, items), at];
}

/** @param {string} line */
const cellsOf = (line) =>
  line
    .trim()
    .replace(/^\||(?<!\\)\|$/g, "")
    .split(/(?<!\\)\|/)
    .map((cell) => cell.trim().replaceAll("\\|", "|"));

/**
 * Short rows are not filled up, since many of them below a wide head would take quadratic space.
 * @type {Reader}
 */
function table(lines, at) {
  if (!lines[at].includes("|") || !lines[at + 1]?.includes("|")) return undefined;
  const rules = cellsOf(lines[at + 1]);
  if (!rules.every((cell) => /^:?-+:?$/.test(cell))) return undefined;
  const aligns = rules.map((cell) => (cell.endsWith(":") ? (cell.startsWith(":") ? "center" : "right") : null));
  /** @type {(line: string, tag: string) => Element} */
  const row = (line, tag) =>
    h(
      "tr",
      {},
      cellsOf(line).map((cell, index) => h(cell ? tag : "td", { "data-align": aligns[index] }, inline(cell))),
    );
  const end = endOf(lines, at + 2, (line) => line.includes("|"));
  const rows = lines.slice(at + 2, end).map((line) => row(line, "td"));
  const element = h("table", {}, h("thead", {}, row(lines[at], "th")), h("tbody", {}, rows));
  return [h(".scrolls", { tabindex: 0 }, element), end];
}
