// Two values side by side, with the words marked in which they differ.

import { h } from "../dom.js";
import { json, number } from "../format.js";
import { dialog } from "./forms.js";
import { code } from "./value.js";
import { button } from "./widgets.js";

const SHOWN_CHARACTERS = 4096;
/** How much is shown before the first difference, so that nobody has to scroll to it. */
const [CONTEXT_CHARACTERS, CONTEXT_LINES] = [300, 7];

/**
 * A value as people read it: a text as it is, and anything else as JSON.
 * @param {any} value
 * @returns {string}
 */
export function asRead(value) {
  if (typeof value === "string") return value;
  return typeof value?.text === "string" && Object.keys(value).length === 1 ? value.text : json(value);
}

/**
 * Which words of each list are not part of their longest common subsequence.
 * @param {string[]} one
 * @param {string[]} other
 * @param {boolean[]} areCut Whether each list continues, so that the last words of the other may have their match there.
 */
function unmatched(one, other, areCut) {
  const marks = [one.map(() => true), other.map(() => true)];
  const longest = Array.from({ length: one.length + 1 }, () => new Uint16Array(other.length + 1));
  for (let i = one.length - 1; i >= 0; i--) {
    for (let j = other.length - 1; j >= 0; j--) {
      longest[i][j] = one[i] === other[j] ? longest[i + 1][j + 1] + 1 : Math.max(longest[i + 1][j], longest[i][j + 1]);
    }
  }
  let [i, j] = [0, 0];
  while (i < one.length && j < other.length) {
    if (one[i] === other[j]) marks[0][i++] = marks[1][j++] = false;
    else if (longest[i + 1][j] >= longest[i][j + 1]) i++;
    else j++;
  }
  if (areCut[1]) marks[0].fill(false, i);
  if (areCut[0]) marks[1].fill(false, j);
  return marks;
}

/**
 * Joins neighbors, so that a changed sentence is one mark.
 * @param {string[]} words
 * @param {boolean[]} marks
 */
function drawWords(words, marks) {
  /** @type {{text: string, isMarked: boolean}[]} */
  const pieces = [];
  for (const [index, text] of words.entries()) {
    const isMarked = marks[index] || (text === " " && Boolean(marks[index - 1] && marks[index + 1]));
    const last = pieces.at(-1);
    if (last?.isMarked === isMarked) last.text += text;
    else pieces.push({ text, isMarked });
  }
  return pieces.map(({ text, isMarked }) => (isMarked ? h("mark", {}, text) : text));
}

/**
 * The part of each text around the first difference, with its marks.
 * @param {string[]} texts
 */
function drawTexts(texts) {
  let equal = 0;
  while (equal < texts[0].length && texts[0][equal] === texts[1][equal]) equal++;
  const context = texts[0]
    .slice(Math.max(equal - CONTEXT_CHARACTERS, 0), equal)
    .split("\n")
    .slice(-CONTEXT_LINES);
  const from = texts[0] === texts[1] ? 0 : equal - context.join("\n").length;
  const areCut = texts.map((text) => text.length > from + SHOWN_CHARACTERS);
  const [one, other] = texts.map(
    (text) => text.slice(from, from + SHOWN_CHARACTERS).match(/[\p{L}\p{N}]+|\s+|./gsu) ?? [],
  );
  const shorter = Math.min(one.length, other.length);
  let [head, tail] = [0, 0];
  while (head < shorter && one[head] === other[head]) head++;
  while (!areCut.includes(true) && head + tail < shorter && one.at(-1 - tail) === other.at(-1 - tail)) tail++;
  const middles = [one, other].map((words) => words.slice(head, words.length - tail));
  const marks = unmatched(middles[0], middles[1], areCut);
  // The cut may have gone through the last word.
  for (const side of [0, 1]) if (areCut[side] && marks[side].length > 1) marks[side].fill(false, -1);
  return [one, other].map((words, side) => {
    const [text, isCut] = [texts[side], areCut[side]];
    const [start, end] = [words.slice(0, head).join(""), words.slice(words.length - tail).join("")];
    const showAll = () => dialog("Whole value", code(text));
    return [
      code([from > 0 && "…\n", start, drawWords(middles[side], marks[side]), end, isCut && "…"]),
      (from > 0 || isCut) && button(`Show all ${number(text.length)} characters`, showAll, ".quiet"),
    ];
  });
}

/**
 * Two values under their titles. A value that is `undefined` does not exist, and then nothing is marked.
 * @param {unknown[]} titles
 * @param {unknown[]} values
 * @returns {HTMLElement}
 */
export function sideBySide(titles, values) {
  // The text "1" and the number 1 differ.
  const read = asRead(values[0]) === asRead(values[1]) && json(values[0]) !== json(values[1]) ? json : asRead;
  const [one, other] = values.map((value) => (value === undefined ? undefined : read(value)));
  const drawn = drawTexts([one ?? other ?? "", other ?? one ?? ""]);
  /** @type {(value: unknown, side: number) => Element} */
  const column = (value, side) =>
    h(".stack.tight", {}, h("p.note", {}, titles[side]), value === undefined ? h("p.soft", {}, "none") : drawn[side]);
  return h(".sides.differences", {}, values.map(column));
}
