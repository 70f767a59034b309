// What somebody has said in a conversation. Only a model's text is Markdown; that of others is shown as it is.

import { here, param } from "../address.js";
import { h } from "../dom.js";
import { markdown } from "./markdown.js";
import { excerpt } from "./value.js";
import { chip } from "./widgets.js";

const SHOWN_CHARACTERS = 16_000;

/** @param {string} text */
const prose = (text) => h("p.prose", {}, text);

/** @type {(role: string, text: string) => unknown} */
export const said = (role, text) =>
  excerpt(text, role === "assistant" && !param("plain") ? markdown : prose, SHOWN_CHARACTERS);

/** Switches between rendered Markdown and the characters that the model has written. */
export const plainChip = () => chip(here({ plain: param("plain") ? "" : "1" }), Boolean(param("plain")), "plain text");

/**
 * The text of a step so far. Its box stays at the end unless the user scrolls back.
 * @param {[string, string]} entry
 */
export function writing([step, text]) {
  const draw = text.length > SHOWN_CHARACTERS || param("plain") ? prose : markdown;
  return h(
    ".message",
    { "data-key": step, "data-role": "assistant" },
    h("b.note", {}, `${step} is writing…`),
    h(".writing", { tabindex: 0 }, h("div", {}, draw(text))),
  );
}
