// Code, links and emphasis within a paragraph of Markdown. A mark without a partner stays text.

import { h } from "../../dom.js";
import { delimiter, emphasized } from "./emphasis.js";

const TOKEN = new RegExp(
  [
    /\\[!-/:-@[-`{-~]|`+|\*+|_+|~+|!?\[/,
    /\](?:\((?<target>(?:[^\s()]|\([^\s()]*\)){0,2000})(?: "(?<title>[^"\n]{0,200})")?\))?/,
    /<https?:\/\/[^\s<>]+>|\bhttps?:\/\/[^\s<>[\]`"“”、。，（）]+/,
  ]
    .map((part) => part.source)
    .join("|"),
  "g",
);

/** @param {string} text */
export function inline(text) {
  const [tokens, closerOf] = [new RegExp(TOKEN), codeClosers(text)];
  /** @type {import("./emphasis.js").Piece[]} */
  const pieces = [];
  /** @type {number[]} The places of the open brackets among the pieces. */
  const brackets = [];
  let at = 0;
  for (let match; (match = tokens.exec(text)); tokens.lastIndex = at) {
    const token = match[0][0] === "h" ? bareAddress(match[0]) : match[0];
    pieces.push(text.slice(at, match.index));
    at = match.index + token.length;
    if (token[0] === "\\") pieces.push(token[1]);
    else if (token[0] === "`") {
      const closer = closerOf(token, at);
      pieces.push(closer ? code(text.slice(at, closer)) : token);
      if (closer) at = closer + token.length;
    } else if (token[0] === "h" || token[0] === "<") {
      const address = token.replace(/^<|>$/g, "");
      pieces.push(isSafe(address) ? link(address, address) : token);
    } else if (token[0] === "]") {
      const [start, { target, title }] = [brackets.pop(), match.groups ?? {}];
      if (start !== undefined && target && isSafe(target)) {
        // An image becomes a link too, since loading it would tell its host who reads, and whatever its address holds.
        const [mark, ...label] = pieces.splice(start);
        pieces.push(link(target, emphasized([mark === "[" ? "" : "Image: ", ...label]), title));
        brackets.length = 0;
      } else pieces.push(token);
    } else if (token.endsWith("[")) brackets.push(pieces.push(token) - 1);
    else pieces.push(delimiter(text, match.index, at));
  }
  return emphasized([...pieces, text.slice(at)]);
}

/**
 * Returns a function that finds the next run of as many backticks. It must be asked from left to right.
 * @param {string} text
 * @returns {(run: string, from: number) => number | undefined}
 */
function codeClosers(text) {
  const places = new Map();
  for (const { 0: run, index } of [...text.matchAll(/`+/g)].reverse()) {
    if (!places.has(run)) places.set(run, []);
    places.get(run).push(index);
  }
  return (run, from) => {
    const later = places.get(run) ?? [];
    while (later.at(-1) < from) later.pop();
    return later.at(-1);
  };
}

/** @param {string} text */
function code(text) {
  const line = text.replaceAll("\n", " ");
  return h("code", {}, line.trim() ? line.replace(/^ (.*) $/s, "$1") : line);
}

/**
 * An address without the punctuation of the sentence around it. It keeps the parentheses that it has opened.
 * @param {string} text
 */
function bareAddress(text) {
  let [end, unopened] = [text.length, text.split(")").length - text.split("(").length];
  while (".,;:!?*_~'".includes(text[end - 1]) || (text[end - 1] === ")" && unopened-- > 0)) end--;
  return text.slice(0, end);
}

/** @param {string} target */
const isSafe = (target) => /^(https?:\/\/|mailto:)/i.test(target) && URL.canParse(target);

/**
 * A link whose tooltip says where it leads.
 * @type {(target: string, label: unknown, title?: string) => Element}
 */
function link(target, label, title = "") {
  const { href } = new URL(target);
  const element = h(
    "a",
    { href, title: `${href} ${title}`.trim(), target: "_blank", rel: "noopener noreferrer" },
    label,
  );
  for (const inner of element.querySelectorAll("a")) inner.replaceWith(inner.textContent);
  if (!element.textContent.trim()) element.append(href);
  return element;
}
