// Code, emphasis and links within a paragraph of Markdown, in one pass. A mark without a partner stays text.

import { h } from "../../dom.js";

/** @typedef {string | Element | unknown[]} Piece */

const MOST_OPEN = 16;
const TOKEN = new RegExp(
  [
    /\\[!-/:-@[-`{-~]|`+|\*+|_+|~+|!?\[/,
    /\](?:\((?<target>(?:[^\s()]|\([^\s()]*\)){0,2000})(?: "[^"\n]{0,200}")?\))?/,
    /\bhttps?:\/\/[^\s<>[\]`]*[^\s<>[\]`.,;:!?*_~)'"]/,
  ]
    .map((part) => part.source)
    .join("|"),
  "g",
);
/** @type {Record<string, string>} */
const TAGS = { "*": "em", _: "em", "**": "strong", __: "strong", "~~": "del" };

/** @param {string} text */
export function inline(text) {
  const [marks, tokens, closerOf] = [new Marks(), new RegExp(TOKEN), codeClosers(text)];
  let at = 0;
  for (let match; (match = tokens.exec(text)); at = tokens.lastIndex) {
    const [token, end] = [match[0], tokens.lastIndex];
    marks.add(text.slice(at, match.index));
    if (token[0] === "\\") marks.add(token[1]);
    else if (token[0] === "`") {
      const closer = closerOf(token, end);
      marks.add(closer ? h("code", {}, text.slice(end, closer)) : token);
      if (closer) tokens.lastIndex = closer + token.length;
    } else if (token[0] === "h") marks.add((!marks.isInLink() && link(token, token)) || token);
    else if (token[0] === "]") marks.endLink(token, match.groups?.target);
    else if (token.endsWith("[")) marks.open(token);
    else marks.emphasize(token, text[match.index - 1] ?? " ", text[end] ?? " ");
  }
  marks.add(text.slice(at));
  return marks.close(0);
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

/**
 * A link to the web or to a mail address, whose tooltip says where it leads. Any other target gives none.
 * @type {(target: string, label: Piece) => Element | undefined}
 */
function link(target, label) {
  if (!/^(https?:\/\/|mailto:)/i.test(target) || !URL.canParse(target)) return undefined;
  const { href } = new URL(target);
  const element = h("a", { href, title: href, target: "_blank", rel: "noopener noreferrer" }, label);
  if (!element.textContent.trim()) element.append(href);
  return element;
}

/** The marks that are open, each with what has followed it. The first stands for the paragraph. */
class Marks {
  /** @type {{mark: string, pieces: Piece[], hasLink?: boolean}[]} */
  #open = [{ mark: "", pieces: [] }];

  /** @param {Piece} piece */
  add(piece) {
    const { pieces } = this.#open[this.#open.length - 1];
    if (typeof piece === "string" && typeof pieces.at(-1) === "string") pieces[pieces.length - 1] += piece;
    else if (piece) pieces.push(piece);
  }

  /** @param {string} mark */
  open(mark) {
    if (this.#open.length < MOST_OPEN) this.#open.push({ mark, pieces: [] });
    else this.add(mark);
  }

  /**
   * Removes a mark, and returns what has followed it.
   * @param {number} index
   */
  close(index) {
    const [{ pieces }, ...unclosed] = this.#open.splice(index);
    return [pieces, unclosed.map((one) => [one.mark, one.pieces])];
  }

  isInLink = () => this.#open.some(({ mark }) => mark.endsWith("["));

  /**
   * An image becomes a link too, since loading it would tell its host who reads, and whatever its address holds.
   * @param {string} token
   * @param {string | undefined} target
   */
  endLink(token, target) {
    const index = this.#open.findLastIndex(({ mark }) => mark.endsWith("["));
    if (index < 0) return this.add(token);
    const { mark, hasLink } = this.#open[index];
    const label = this.close(index);
    const element = target && !hasLink && link(target, mark === "[" ? label : ["Image: ", label]);
    if (element) for (const outer of this.#open) outer.hasLink = true;
    this.add(element || [mark, label, token]);
  }

  /**
   * A run of `*`, `_` or `~` closes after a word and opens before one. Within a word, `_` does neither.
   * @param {string} run
   * @param {string} before
   * @param {string} after
   */
  emphasize(run, before, after) {
    const isEdge = (/** @type {string} */ inner, /** @type {string} */ outer) =>
      /\S/.test(inner) && !(run[0] === "_" && /[\p{L}\p{N}]/u.test(outer));
    if (run.length > 3) return this.add(run);
    while (run && isEdge(before, after)) {
      const index = this.#open.findLastIndex(
        ({ mark }) => mark === run || (mark && run.length > 2 && mark[0] === run[0]),
      );
      if (index < 0) break;
      const { mark } = this.#open[index];
      this.add(h(TAGS[mark], {}, this.close(index)));
      run = run.slice(mark.length);
    }
    for (const mark of [run.slice(2), run.slice(0, 2)]) {
      if (TAGS[mark] && isEdge(after, before)) this.open(mark);
      else this.add(mark);
    }
  }
}
