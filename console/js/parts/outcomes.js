// How the cases of an evaluation can end.

import { h } from "../dom.js";
import { badge } from "./widgets.js";

/** @type {Record<string, {status: string, meaning: string}>} The status gives an outcome its sign and color. */
export const OUTCOMES = {
  same: { status: "completed", meaning: "The replay has the result and the tool calls of its source." },
  changed: { status: "running", meaning: "The replay has another result or other calls." },
  approximate: { status: "pending", meaning: "A call got the recorded result of one with another input." },
  diverged: { status: "waiting", meaning: "The replay has stopped, because the record has no answer to a call." },
  failed: { status: "failed", meaning: "The replay has failed." },
};

/** @param {string} outcome */
export const outcomeBadge = (outcome) => badge(OUTCOMES[outcome]?.status ?? "pending", outcome);

/**
 * A figure before and after, marked by sign and color if it is better or worse.
 * @param {string} before
 * @param {string} after
 * @param {number} [gain] Positive if it has risen, and 0 if that is neither good nor bad.
 */
export function change(before, after, gain = 0) {
  if (before === after) return h("span", {}, after);
  const [status, arrow, word] = gain > 0 ? ["completed", "▲", "better"] : ["failed", "▼", "worse"];
  const marked = gain
    ? h("b.toned", { "data-status": status }, after, " ", h("span", { role: "img", "aria-label": word }, arrow))
    : after;
  return h("span", {}, h("span.soft", {}, `${before} → `), marked);
}
