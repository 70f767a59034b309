// What at-most-once calls have reported after the end of their attempts.

import { get } from "../api.js";
import { h } from "../dom.js";
import { cut, inWords, number } from "../format.js";
import { quoted } from "./quoted.js";

/**
 * @typedef {object} LateResult
 * @property {string} step
 * @property {number} attempt
 * @property {unknown} [output]
 * @property {number} [output_bytes]
 * @property {string} [error]
 */

/** @typedef {{late: LateResult[], found: {step: string, output: unknown}[]}} Results */

/** The requests under way, which all calls of a dialog share. */
const reading = new Map();

/**
 * The late results of a run's last attempts, and what look-ups have found after those. They are read anew, since no
 * event announces them.
 * @param {string} url
 * @returns {Promise<Results>}
 */
export function currentResults(url) {
  if (!reading.has(url))
    reading.set(
      url,
      read(url).finally(() => reading.delete(url)),
    );
  return reading.get(url);
}

/** @param {string} url */
async function read(url) {
  /** @type {{late_results?: LateResult[], found_results?: any[], execution_log: {id: string, attempts: number}[]}} */
  const { late_results: all = [], found_results: found = [], execution_log: steps } = await get(`${url}?view=steps`);
  const attempts = new Map(steps.map((step) => [step.id, step.attempts]));
  return { late: all.filter((late) => attempts.get(late.step) === late.attempt), found };
}

/** @param {LateResult} late */
export function lateResult({ step, attempt, output, output_bytes: bytes, error }) {
  const returned = bytes === undefined ? inWords(output) : `an output of ${number(bytes)} bytes`;
  const end = error === undefined ? `returned ${returned}` : `raised an error, perhaps after its effect: ${error}`;
  return h(
    "p.callout.late",
    { "data-status": "waiting" },
    h("b", {}, "Late result"),
    `: attempt ${attempt} of ${step} has `,
    error === undefined ? cut(end, 600) : quoted(cut(end, 600)),
  );
}
