// The evaluations, newest first, each with its change and its verdict.

import { evaluationLink, here, param } from "../address.js";
import { get, listRuns, path } from "../api.js";
import { h } from "../dom.js";
import { cut, dollars, number, score } from "../format.js";
import { change } from "../parts/outcomes.js";
import { panel } from "../parts/panel.js";
import { badge, empty, meter, moment, note, soft, table } from "../parts/widgets.js";
import { tallyVerdicts } from "./evaluation/rehearsal.js";
import { changesOf, selectionOf } from "./evaluation/request.js";
import { tally, verdictBadge, withKnownCosts } from "./evaluation/verdict.js";

/**
 * @import { Evaluation } from "./evaluation/request.js"
 * @typedef {{run_id: string, status: string, created_at: string}} Run
 */

const PAGE = 20;
const HEADS = ["Evaluation", "Verdict", "Cases", "Mean scores", "Cost of the runs"];

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function evaluationsPage(root, signal) {
  /** @type {Map<string, Evaluation>} Those that have completed do not change. */
  const known = new Map();
  /** @param {Run} run */
  async function read(run) {
    // Any run can have the label of an evaluation.
    const evaluation = known.get(run.run_id) ?? (await get(path`/evals/${run.run_id}`, signal).catch(unlessTemporary));
    // Without a ratio, only the cases tell whether the costs are known.
    if (evaluation?.summary?.cost?.ratio === null && !known.has(run.run_id))
      evaluation.summary = withKnownCosts(await get(path`/runs/${run.run_id}/result`, signal));
    if (evaluation?.summary) known.set(run.run_id, evaluation);
    return evaluation && row(run, evaluation);
  }
  async function draw() {
    const before = param("before");
    const { items } = await listRuns({ label: "eval=run", limit: PAGE, before }, signal);
    const rows = (await Promise.all(items.map(read))).filter(Boolean);
    const hint = [
      "No evaluations yet. Filter the ",
      h("a", { href: "#/runs" }, "runs"),
      " and choose Evaluate, or use crane eval run.",
    ];
    return [
      h(".card.evaluations", {}, rows.length ? table(HEADS, rows) : empty(before ? "No older evaluations." : hint)),
      h(
        ".row",
        {},
        before !== "" && h("a.button", { href: here({ before: "" }) }, "Newest"),
        items.length === PAGE && h("a.button", { href: here({ before: items.at(-1).run_id }) }, "Older"),
      ),
    ];
  }
  root.append(h("h1", {}, "Evaluations"), panel("Evaluations", signal, draw));
}

/** @param {Error & {isTemporary?: boolean}} error */
const unlessTemporary = (error) => (error.isTemporary ? Promise.reject(error) : null);

/** @type {(run: Run, evaluation: Evaluation) => unknown[]} */
function row({ run_id: id, created_at: created }, { status, done, total, request, summary }) {
  const scores = Object.entries(summary?.scores ?? {}).map(([name, { before, after }]) =>
    h("p", {}, `${name} `, change(score(before), score(after), after - before)),
  );
  return [
    id,
    [
      h("a.name", { href: evaluationLink(id), "data-item": true }, changesOf(request)),
      note(moment(created), ` · ${cut(selectionOf(request), 160)}`),
    ],
    summary ? verdictBadge(summary) : badge(status),
    summary
      ? [number(total), note(request.open ? tallyVerdicts(/** @type {any} */ (summary)) : tally(summary))]
      : [`${number(done)} of ${number(total)}`, meter(done / total, status)],
    scores.length ? scores : soft("–"),
    summary?.cost ? change(dollars(summary.cost.before_usd), dollars(summary.cost.after_usd)) : soft("–"),
  ];
}
