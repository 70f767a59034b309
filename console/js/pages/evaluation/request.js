// What an evaluation was asked to do.

import { h } from "../../dom.js";
import { asText, count, dollars, line, number } from "../../format.js";
import { dialog } from "../../parts/forms.js";
import { value } from "../../parts/value.js";
import { button } from "../../parts/widgets.js";

/**
 * @typedef {object} Request The body of `POST /evals`.
 * @property {Record<string, unknown>} [filter]
 * @property {string[]} [runs]
 * @property {number} [last]
 * @property {{name?: string}} [plan]
 * @property {Record<string, string>} [models]
 * @property {(string | {name?: string})[]} [scorers]
 * @property {number} [usd]
 * @property {string} [on_miss]
 * @property {boolean} [baseline]
 * @property {string} [worker_group]
 * @property {boolean} [open] Whether it is a rehearsal.
 *
 * @typedef {{run_id: string, status: string, done: number, total: number, request: Request, summary?: import("./verdict.js").Summary}} Evaluation
 */

/** @param {Request} request */
export function changesOf({ plan, models, worker_group: group, open }) {
  if (open) return "rehearsal of new code";
  const swaps = Object.entries(models ?? {}).map(([from, to]) => `${from} → ${to}`);
  const changes = line(plan && `new plan ${plan.name ?? ""}`.trim(), group && "new code", ...swaps);
  return changes || "nothing changed";
}

/** @param {Request} request */
export function selectionOf({ filter, runs, last, open }) {
  const conditions = Object.entries(filter ?? {}).map(
    ([name, one]) => `${name === "plan" ? "of" : name} ${[one].flat().map(asText).join(", ")}`,
  );
  return (
    line(runs?.length && count(runs.length, "chosen run"), last && `newest ${number(last)}`, ...conditions) ||
    (open ? "all open runs" : "all runs")
  );
}

/** @param {Request} request */
export function describe(request) {
  const { scorers, usd, on_miss: onMiss, baseline } = request;
  const names = (scorers ?? []).map((one) => (typeof one === "string" ? one : (one.name ?? "a plan")));
  const pairs = [
    ["Change", !request.open && changesOf(request)],
    ["Runs", selectionOf(request)],
    ["Scorers", names.join(", ")],
    ["Budget", usd != null && dollars(usd)],
    ["Options", line(onMiss === "next" && "next result on a miss", baseline && "baseline")],
  ];
  return h(
    ".row.request",
    {},
    pairs.map(([name, text]) => text && h("span", {}, h("span.soft", {}, `${name}: `), text)),
    button("Whole request", () => dialog("Request", value("POST /evals", request)), ".quiet"),
  );
}
