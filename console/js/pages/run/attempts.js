// The attempts of a step, and where in a tool's code they have failed.

import { h } from "../../dom.js";
import { cut, duration, line, words } from "../../format.js";
import { quoted } from "../../parts/quoted.js";
import { code, excerpt } from "../../parts/value.js";
import { badge, moment, note, section, soft } from "../../parts/widgets.js";

/**
 * @typedef {{traceback?: string, log?: string[]}} Details
 * @typedef {{attempt: number, round: number, status: string, duration_ms: number | null}} Progress
 * @typedef {{worker?: string, code_version?: string, model?: string}} Callee
 * @typedef {{error?: string, error_kind?: string, retry_at?: string}} Remarks
 * @typedef {Details & Progress & Callee & Remarks} Attempt
 * @typedef {{status: string, history: Attempt[], error_data?: {traceback?: unknown}}} Step
 */

/** @param {Details} one */
const hasDetails = (one) => Boolean(one.traceback || one.log?.length);

/**
 * The attempt whose traceback and log stand at the top: the one that has completed the step, or else the last failure.
 * @param {Step} step
 */
const featured = (step) =>
  step.status === "completed" ? step.history.at(-1) : step.history.findLast((one) => one.status === "failed");

/** @type {(details: Details, draw: (text: string) => unknown) => unknown[]} */
function details({ traceback, log = [] }, draw) {
  return [
    traceback && section("Traceback", h(".traceback", {}, draw(traceback))),
    log.length > 0 && section("Last lines of the log", h(".traceback", {}, draw(log.join("\n")))),
  ];
}

/**
 * The traceback and the log of that attempt. Those of an attempt are short, and their end matters most.
 * @param {Step} step
 */
export function featuredDetails(step) {
  const [last, traceback] = [featured(step), step.error_data?.traceback];
  if (last && hasDetails(last)) return details(last, code);
  return typeof traceback === "string" && details({ traceback }, excerpt);
}

/** @param {Step} step */
export function attempts(step) {
  const top = featured(step);
  /** @param {Attempt} one */
  const row = (one) =>
    h(
      "li",
      {},
      h(
        ".row",
        {},
        badge(one.status === "lost" ? "failed" : one.status, `${one.attempt}. ${one.status}`),
        soft(
          line(
            one.round > 1 && `round ${one.round}`,
            one.duration_ms != null && duration(one.duration_ms),
            one.worker,
            one.code_version && `version ${one.code_version}`,
            one.model,
            one.error_kind && words(one.error_kind),
          ),
        ),
      ),
      one.error && note(quoted(cut(one.error, 500))),
      one !== top &&
        hasDetails(one) &&
        h("details", {}, h("summary", {}, "Traceback and log"), h(".stack.tight", {}, details(one, code))),
      Date.parse(one.retry_at ?? "") > Date.now() && note("Next attempt ", moment(one.retry_at)),
    );
  return step.history.length > 0 && section("Attempts", h("ul.stack.tight", {}, step.history.map(row)));
}
