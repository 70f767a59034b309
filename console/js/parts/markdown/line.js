// A line of Markdown, from which the quotes and list items around it take their marks and their indentation.

export class Line {
  #column = 0;

  /** @param {string} text */
  constructor(text) {
    /** What is left of the line. */
    this.text = text;
  }

  /** The text behind the indentation. */
  get content() {
    return this.text.replace(/^[ \t]+/, "");
  }

  /** The width of the indentation, in columns. */
  get indent() {
    let column = this.#column;
    for (const character of this.text) {
      if (character !== " " && character !== "\t") break;
      column += widthOf(character, column);
    }
    return column - this.#column;
  }

  /**
   * Removes columns. Only a tab that is removed in part becomes spaces.
   * @param {number} columns
   */
  skip(columns) {
    let [at, reached] = [0, this.#column];
    this.#column += columns;
    while (reached < this.#column) reached += widthOf(this.text[at++], reached);
    this.text = " ".repeat(reached - this.#column) + this.text.slice(at);
    return this;
  }

  /** @param {number} most */
  outdent(most) {
    return this.skip(Math.min(this.indent, most));
  }
}

/** @type {(character: string, column: number) => number} */
const widthOf = (character, column) => (character === "\t" ? 4 - (column % 4) : 1);
