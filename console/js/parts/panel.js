// A part of a page that loads and fails alone.

import { h, patch } from "../dom.js";
import { poll } from "../pace.js";
import { quoted } from "./quoted.js";
import { card } from "./widgets.js";

const EVERY_MS = 3000;

/**
 * Returns an element that shows what `draw` returns, or else its error. It is drawn again every few seconds, when the
 * address changes, and when `draw` calls its argument.
 * @param {string} title
 * @param {AbortSignal} signal
 * @param {(refresh: () => void) => Promise<unknown>} draw
 * @returns {HTMLElement}
 */
export function panel(title, signal, draw, everyMs = EVERY_MS) {
  const element = h(".stack");
  const failure = (/** @type {Error} */ error) => card(title, h("p.error", {}, quoted(error.message)));
  /** @type {() => void} */
  const refresh = poll(signal, everyMs, async () => patch(element, await draw(refresh).catch(failure)));
  addEventListener("hashchange", refresh, { signal });
  return element;
}
