// What at-most-once calls have reported after the end of their attempts.

import { get } from "../api.js";
import { h } from "../dom.js";
import { cut, inWords, number } from "../format.js";

/**
 * @typedef {object} LateResult
 * @property {string} step
 * @property {number} attempt
 * @property {unknown} [output]
 * @property {number} [output_bytes]
 * @property {string} [error]
 */

/** The requests under way, which all calls of a dialog share. */
const reading = new Map();

/**
 * The late results of a run's last attempts. They are read anew, since no event announces them.
 * @param {string} url
 * @returns {Promise<LateResult[]>}
 */
export function currentLateResults(url) {
  if (!reading.has(url))
    reading.set(
      url,
      read(url).finally(() => reading.delete(url)),
    );
  return reading.get(url);
}

/** @param {string} url */
async function read(url) {
  /** @type {{late_results?: LateResult[], execution_log: {id: string, attempts: number}[]}} */
  const { late_results: all = [], execution_log: steps } = await get(`${url}?view=steps`);
  const attempts = new Map(steps.map((step) => [step.id, step.attempts]));
  return all.filter((late) => attempts.get(late.step) === late.attempt);
}

/** @param {LateResult} late */
export function lateResult({ step, attempt, output, output_bytes: bytes, error }) {
  const returned = bytes === undefined ? inWords(output) : `an output of ${number(bytes)} bytes`;
  const end = error === undefined ? `returned ${returned}` : `raised an error, perhaps after its effect: ${error}`;
  return h(
    "p.callout.late",
    { "data-status": "waiting" },
    h("b", {}, "Late result"),
    `: attempt ${attempt} of ${step} has ${cut(end, 600)}`,
  );
}
