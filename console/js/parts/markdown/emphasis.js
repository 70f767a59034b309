// Pairs the runs of `*`, `_` and `~` by the rules of CommonMark, section 6.2.

import { h } from "../../dom.js";

/** @typedef {{run: string, opens: boolean, closes: boolean}} Delimiter */
/** @typedef {string | Element | Delimiter} Piece */

/** Bounds both the search for a partner and the depth of the elements. The oldest opener stays text. */
const MOST_OPEN = 32;

/**
 * Says what a run can do, by the characters on its sides. Unlike in CommonMark, a run between digits or of more than
 * three marks is text, since `2*3*4` is a product and `555-****` a mask.
 * @type {(text: string, start: number, end: number) => Piece}
 */
export function delimiter(text, start, end) {
  const run = text.slice(start, end);
  const before = [...text.slice(Math.max(start - 2, 0), start)].at(-1) ?? " ";
  const [after = " "] = text.slice(end, end + 2);
  if (run.length > 3 || /\d\d/.test(before + after) || (run[0] === "~" && run !== "~~")) return run;
  /** @type {(inner: string, outer: string) => boolean} */
  const isEdge = (inner, outer) => /\S/.test(inner) && (!isOfWord(outer) || (isOfWord(inner) && run[0] !== "_"));
  return { run, opens: isEdge(after, before), closes: isEdge(before, after) };
}

/** @param {string} character */
const isOfWord = (character) => /[^\s\p{P}\p{S}]/u.test(character);

/** @type {(opener: Delimiter, closer: Delimiter) => boolean} */
const isPair = (opener, closer) =>
  opener.run[0] === closer.run[0] && !((opener.closes || closer.opens) && opener.run.length + closer.run.length === 3);

/** @param {Piece[]} pieces */
export function emphasized(pieces) {
  /** @type {(string | Element)[]} */
  const done = [];
  /** @type {(Delimiter & {at: number, unused: string})[]} */
  const openers = [];
  for (const piece of pieces) {
    if (typeof piece === "string" || piece instanceof Element) {
      done.push(piece);
      continue;
    }
    let unused = piece.run;
    while (unused && piece.closes) {
      const index = openers.findLastIndex((opener) => isPair(opener, piece));
      if (index < 0) break;
      const opener = openers[index];
      const count = Math.min(opener.unused.length, unused.length, 2);
      const tag = unused[0] === "~" ? "del" : count === 2 ? "strong" : "em";
      done.push(h(tag, {}, joined(done.splice(opener.at + 1))));
      done[opener.at] = opener.unused = opener.unused.slice(count);
      openers.length = opener.unused ? index + 1 : index;
      unused = unused.slice(count);
    }
    if (unused && piece.opens && openers.push({ ...piece, at: done.length, unused }) > MOST_OPEN) openers.shift();
    done.push(unused);
  }
  return joined(done);
}

/**
 * Joins neighboring strings, so that they become one node.
 * @param {(string | Element)[]} pieces
 */
function joined(pieces) {
  const nodes = [];
  for (const piece of pieces) {
    if (typeof piece === "string" && typeof nodes.at(-1) === "string") nodes[nodes.length - 1] += piece;
    else if (piece) nodes.push(piece);
  }
  return nodes;
}
