// Values by name, for people who do not read JSON. Nothing is left out, since they decide by what they see.

import { h } from "../dom.js";
import { inWords, membersOf } from "../format.js";

/** @type {(value: unknown) => HTMLElement} */
export function namedValues(value) {
  const members = membersOf(value);
  // The word for `true` or `null` must not look like a string with the same letters.
  const isWord = typeof value !== "number" && (typeof value !== "string" || value === "");
  if (!members.length) return h(isWord ? "i" : "span", {}, inWords(value));
  /** @param {[string, unknown]} member */
  const row = ([name, inner]) => h("div", {}, h("dt", {}, inWords(name)), h("dd", {}, namedValues(inner)));
  return h("dl.named", {}, members.map(row));
}

/**
 * The arguments of a call. TypeScript records those without names as the list `args`.
 * @param {any} input
 */
export function namedArguments(input) {
  const names = Object.keys(input ?? {});
  if (typeof input === "object" && !names.length) return null;
  const isPositional = names.length === 1 && Array.isArray(input.args);
  /** @type {(value: unknown, index: number) => [string, unknown]} */
  const numbered = (value, index) => [`argument ${index + 1}`, value];
  return h(".arguments", {}, namedValues(isPositional ? Object.fromEntries(input.args.map(numbered)) : input));
}
