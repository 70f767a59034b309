// The Markdown that models write, as elements: paragraphs, headings, lists, quotes, code and tables.
//
// The text is foreign. HTML in it stays text, and nothing is loaded because of it. As in CommonMark, each line first
// continues the quotes and list items that are open, then opens new ones, and gives its rest to a leaf. The depth is
// bounded, so the time is linear.

import { h } from "../dom.js";
import { inline } from "./markdown/inline.js";
import { Line } from "./markdown/line.js";
import { beginsTable, table } from "./markdown/table.js";

/** @typedef {{element: Element, continues: (line: Line) => unknown, sign?: string}} Container */
/** @typedef {{draw: (lines: string[]) => Element, lines: string[], fence?: {marks: string, indent: number}}} Leaf */

const MOST_DEPTH = 16;
const CODE_INDENT = 4;
const FENCE = /^(`{3,}(?=[^`]*$)|~{3,})(.*)/s;
const HEADING = /^(#{1,6})[ \t]+(\S.*)/s;
const ITEM = /^(?:[-+*]|(\d{1,9})[.)])(?=[ \t]|$)/;

/** @param {string} text */
export function markdown(text) {
  const blocks = new Blocks();
  for (const line of text.replace(/\r?\n$/, "").split(/\r?\n/)) blocks.read(new Line(line));
  return blocks.close(1);
}

class Blocks {
  /** @type {Container[]} */
  #open = [{ element: h(".markdown"), continues: () => true }];
  /** @type {Leaf | undefined} */
  #leaf;

  /** @param {Line} line */
  read(line) {
    let depth = 0;
    while (this.#open[depth]?.continues(line)) depth++;
    if (this.#continuesLeaf(line, depth)) return;
    while (depth < MOST_DEPTH && (this.#opensQuote(line, depth) || this.#opensItem(line, depth))) depth++;
    this.#readRest(line, depth);
  }

  /**
   * Ends the leaf and all containers but the first `depth`, and returns the element of the innermost that is left.
   * @param {number} depth
   */
  close(depth) {
    if (this.#leaf?.lines.length) this.#open.at(-1)?.element.append(this.#leaf.draw(this.#leaf.lines));
    this.#leaf = undefined;
    this.#open.length = depth;
    return this.#open[depth - 1].element;
  }

  /** @type {(depth: number, leaf: Leaf) => void} */
  #begin(depth, leaf) {
    this.close(depth);
    this.#leaf = leaf;
  }

  /**
   * The leaf, if the line has continued all containers around it.
   * @param {number} depth
   */
  #leafAt(depth) {
    return depth === this.#open.length ? this.#leaf : undefined;
  }

  /**
   * Reads a line of code, or one that turns the text above it into a table or a heading.
   * @type {(line: Line, depth: number) => boolean}
   */
  #continuesLeaf(line, depth) {
    const { draw, fence, lines = [] } = this.#leafAt(depth) ?? {};
    const marks = line.indent < CODE_INDENT ? line.text.trim() : "";
    if (fence && /^(`+|~+)$/.test(marks) && marks.startsWith(fence.marks)) this.close(depth);
    else if (fence) lines.push(line.outdent(fence.indent).text);
    else if (draw === indented && !marks) lines.push(line.outdent(CODE_INDENT).text);
    else if (draw === paragraph && beginsTable(lines[lines.length - 1], marks)) {
      this.#begin(depth, { draw: table, lines: [...lines.splice(-1), marks] });
    } else if (draw === paragraph && /^(-{2,}|={2,})$/.test(marks)) {
      const element = heading(marks[0] === "=" ? 1 : 2, lines.splice(0).join("\n"));
      this.close(depth).append(element);
    } else return false;
    return true;
  }

  /** @type {(line: Line, depth: number) => boolean} */
  #opensQuote(line, depth) {
    if (!unquoted(line)) return false;
    this.#open.push({ element: this.close(depth).appendChild(h("blockquote")), continues: unquoted });
    return true;
  }

  /**
   * An item holds the lines that are indented as far as its text. It keeps its number, which other text may refer to.
   * @type {(line: Line, depth: number) => boolean}
   */
  #opensItem(line, depth) {
    const { indent, content } = line;
    const [mark, value] = content.match(ITEM) ?? [];
    if (!mark || indent >= CODE_INDENT || isRule(content)) return false;
    const isEmpty = content.trim() === mark;
    if (this.#leafAt(depth)?.draw === paragraph && (isEmpty || Number(value ?? 1) !== 1)) return false;

    line.skip(indent + mark.length);
    const gap = isEmpty || line.indent > CODE_INDENT ? 1 : line.indent;
    line.outdent(gap);
    const [width, sign, previous] = [indent + mark.length + gap, mark.at(-1), this.#open[depth]];
    const parent = this.close(depth);
    const list = previous?.sign === sign ? previous.element.parentNode : parent.appendChild(h(value ? "ol" : "ul"));
    this.#open.push({
      element: list.appendChild(h("li", { value })),
      continues: (next) => (!next.content || next.indent >= width) && next.outdent(width),
      sign,
    });
    return true;
  }

  /**
   * A paragraph goes on also in a line that lacks the marks of its containers.
   * @type {(line: Line, depth: number) => void}
   */
  #readRest(line, depth) {
    const { indent, content } = line;
    const start = indent < CODE_INDENT ? content : "";
    const [[, marks, info], [, level, title]] = [start.match(FENCE) ?? [], start.match(HEADING) ?? []];
    if (!content) this.close(depth);
    else if (marks) this.#begin(depth, { draw: fenced, lines: [info.trim()], fence: { marks, indent } });
    else if (level) this.close(depth).append(heading(level.length, title));
    else if (isRule(start)) this.close(depth).append(h("hr"));
    else if (this.#leaf?.draw === paragraph) this.#leaf.lines.push(line.text);
    else if (!start) this.#begin(depth, { draw: indented, lines: [line.outdent(CODE_INDENT).text] });
    else if (this.#leafAt(depth)?.draw === table) this.#leaf?.lines.push(content);
    else this.#begin(depth, { draw: paragraph, lines: [content] });
  }
}

/** @param {Line} line */
const unquoted = (line) =>
  line.indent < CODE_INDENT && line.content[0] === ">" && line.skip(line.indent + 1).outdent(1);

/** @param {string} text */
const isRule = (text) => /^(-{3,}|\*{3,}|_{3,})$/.test(text.replace(/[ \t]/g, ""));

/** @param {string[]} lines */
const paragraph = (lines) => h("p", {}, inline(lines.join("\n")));

/** @param {string[]} lines */
const fenced = ([info, ...lines]) => h("pre", { tabindex: 0, title: info || null }, lines.join("\n"));

/** @param {string[]} lines */
const indented = (lines) => fenced(["", ...lines.slice(0, lines.findLastIndex((line) => line.trim()) + 1)]);

/**
 * All headings of a text are below those of the page.
 * @type {(level: number, text: string) => Element}
 */
const heading = (level, text) => h("h3", { "data-level": level }, inline(text));
