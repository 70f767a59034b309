// Messages and errors, which quote commands and names in backticks.

import { h } from "../dom.js";

/** A backtick inside a word or beside another one is no quotation mark. A text that was cut may end in a quotation. */
const QUOTATION = /(?<![\w`])`([^`\s][^`\n]*)(?:(?<!\s)`(?![\w`])|(?<=…)$)/;
/** The waits whose text Crane writes. That of the others is a user's question, key or name. */
const EXPLAINED_WAITS = ["diverged", "no_worker", "budget", "rate", "all_busy"];

/**
 * A message or an error with its quotations as code. It is not for questions and values, which keep each character.
 * @param {string | null | undefined} text
 */
export function quoted(text) {
  const pieces = typeof text === "string" ? text.split(QUOTATION) : [];
  if (pieces.length < 2) return text;
  return h("span", {}, ...pieces.map((piece, index) => (index % 2 ? h("code", {}, piece) : piece)));
}

/**
 * The description of a wait, with its quotations as code if they are Crane's.
 * @type {(wait: {kind: string} | null | undefined, description: string) => unknown}
 */
export const quotedWait = (wait, description) =>
  wait && EXPLAINED_WAITS.includes(wait.kind) ? quoted(description) : description;
