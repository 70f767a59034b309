// One evaluation: its progress while it runs, and then its verdict and its cases.

import { may } from "../access.js";
import { runLink, runsLink } from "../address.js";
import { get, path, request } from "../api.js";
import { h, patch } from "../dom.js";
import { cut, duration, number, waiting } from "../format.js";
import { elapsed, hasEnded } from "../model.js";
import { poll } from "../pace.js";
import { dialog } from "../parts/forms.js";
import { quoted, quotedWait } from "../parts/quoted.js";
import { badge, button, meter, moment, soft, tile } from "../parts/widgets.js";
import { casesPanel } from "./evaluation/cases.js";
import { rehearsalFindings, verdictsPanel } from "./evaluation/rehearsal.js";
import { describe } from "./evaluation/request.js";
import { figures, tables, verdict, verdictBadge, withKnownCosts } from "./evaluation/verdict.js";

/**
 * @import { Evaluation } from "./evaluation/request.js"
 * @typedef {{run_id: string, status: string, created_at: string, error: string | null, waiting_for?: any}} Run
 */

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 * @param {string} id
 */
export async function evaluationPage(root, signal, id) {
  const [top, finished] = [h(".stack"), new AbortController()];
  async function refresh() {
    /** @type {[Evaluation, Run]} */
    const [evaluation, run] = await Promise.all([
      get(path`/evals/${id}`, signal),
      get(path`/runs/${id}?view=summary`, signal),
    ]);
    // One that has failed may be retried, so only a result ends the watch.
    const report = run.status === "completed" && (await get(path`/runs/${id}/result`, signal));
    const { open } = evaluation.request;
    const findings = () =>
      open ? rehearsalFindings(report) : [verdict(report), figures(withKnownCosts(report)), tables(report)];
    patch(
      top,
      head(open ? "Rehearsal" : "Evaluation", run, report ? verdictBadge(report) : badge(run.status)),
      describe(evaluation.request),
      report ? findings() : progress(evaluation, run),
    );
    if (!report) return;
    finished.abort();
    if (report.cases.length) root.append((open ? verdictsPanel : casesPanel)(report.cases, signal));
  }
  root.replaceChildren(top);
  await refresh();
  poll(AbortSignal.any([signal, finished.signal]), 1000, refresh);
}

/** @type {(title: string, run: Run, state: Element) => Element} */
function head(title, run, state) {
  const { run_id: id } = run;
  const kind = title.toLowerCase();
  const cancel = () =>
    dialog(`Cancel this ${kind}?`, h("p", {}, "It then has no verdict."), `Cancel ${kind}`, () =>
      request(path`/runs/${id}`, { method: "DELETE" }),
    );
  return h(
    ".row.spread",
    {},
    h(
      ".stack.tight",
      {},
      h(".row.title", {}, h("h1", {}, title), h("span", { role: "status" }, state)),
      h(".row.note", {}, h("code", {}, id), soft("created ", moment(run.created_at), ` · ${duration(elapsed(run))}`)),
    ),
    h(
      ".row",
      {},
      may("operate") && !hasEnded(run) && button("Cancel…", cancel),
      h("a.button", { href: runsLink({ label: `evaluation=${id}` }) }, "Its replays"),
      h("a.button", { href: runLink(id) }, "Its run"),
    ),
  );
}

/** @type {(evaluation: Evaluation, run: Run) => unknown} */
const progress = ({ done, total }, { status, error, waiting_for: wait }) => [
  error && h("p.callout", { "data-status": "failed" }, quoted(cut(error, 600))),
  wait && h("p.callout", { "data-status": "waiting" }, quotedWait(wait, waiting(wait))),
  h(
    ".tiles.progress",
    {},
    tile("Cases done", [number(done), soft(` of ${number(total)}`)], meter(done / total, status)),
  ),
];
