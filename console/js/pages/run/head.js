// The top of a run's page: its status, why it failed or waits, what it has spent, and the actions.

import { isBound, may, mayStart } from "../../access.js";
import { here, param, runLink, runsLink } from "../../address.js";
import { path, query, request } from "../../api.js";
import { errorOf, exhaustedLimit } from "../../compat.js";
import { h } from "../../dom.js";
import { ESTIMATED, count, cut, dollars, duration, milliseconds, number, runWaiting } from "../../format.js";
import { elapsed, hasEnded, progress, standing, tally, tokensOf } from "../../model.js";
import { budgetFields, dialog } from "../../parts/forms.js";
import { lateResult } from "../../parts/late.js";
import { callsBar, failures } from "../../parts/progress.js";
import { quoted, quotedWait } from "../../parts/quoted.js";
import { retry } from "../../parts/retry.js";
import { runNotice } from "../../parts/rewind.js";
import { scoreButton, scoreTiles } from "../../parts/scores.js";
import { copy } from "../../parts/value.js";
import { badge, button, labels, meter, moment, note, soft, threadLabel, tile } from "../../parts/widgets.js";
import { verdictOf } from "../evaluation/status.js";
import { pauseButton, relatives, undos } from "./control.js";
import { forkButton } from "./fork.js";
import { redoesByRetry } from "./map/redo.js";
import { purpose } from "./purpose.js";
import { isAnswerable } from "./questions.js";
import { warnings } from "./warnings.js";

/** What stands above the result. `retried` is called after a retry, and `reload` after a new score or verdict. */
export function head(run, retried, reload) {
  const { view } = run;
  return [
    h(
      ".run-head",
      {},
      h(
        ".stack.tight",
        {},
        h(
          ".row.title",
          {},
          h("h1", {}, cut(view.goal || "Run", 160)),
          h("span", { role: "status" }, verdictOf(view, reload) || badge(...standing(view))),
        ),
        h(
          ".row.note",
          {},
          h("code", {}, run.id),
          button("Copy", () => copy(run.id), ".quiet"),
          soft("created ", moment(view.created_at), view.node && ` · on ${view.node}`),
          view.on_behalf_of && soft(`· on behalf of ${view.on_behalf_of}`),
          view.priority && soft(`· ${view.priority} priority`),
          view.code_version &&
            h("a.label", { href: runsLink({ code_version: view.code_version }) }, `version ${view.code_version}`),
          threadLabel(view),
          relatives(run),
          labels(view.labels),
        ),
      ),
      h(".row.orders", {}, actions(view, retried), scoreButton(view, reload)),
    ),
    purpose(view),
    runNotice(view),
    why(run),
  ];
}

/** What stands below the result. */
export function particulars(run, retried) {
  const { view } = run;
  const calls = progress(view.calls ?? Object.fromEntries(tally(run.steps, (step) => step.status)));
  return [
    view.late_results?.filter(({ step }) => !view.calls_in_doubt?.includes(step)).map(lateResult),
    undos(run, retried),
    innerFailures(view),
    !view.joined &&
      h(
        ".tiles.of-run",
        {},
        tile("Time", duration(elapsed(view))),
        tile(
          view.workflow ? "Calls done" : !view.calls && run.children.size > 1 ? "Steps, also nested" : "Steps done",
          [number(calls.done), soft(` of ${number(calls.total)}`, calls.failed > 0 && " · "), failures(calls)],
          callsBar(calls, view.status, standing(view)[0]),
        ),
        spending(view),
        costliest(run),
      ),
    warnings(run),
    view.spent?.estimated && note(`≈ ${ESTIMATED}`),
    scoreTiles(view.scores),
  ];
}

function why(run) {
  const { error, waiting_for: wait } = run.view;
  const step = run.culprit()?.id;
  const isHidden = step && !["", step].includes(param("step"));
  const isNamed = run.wrapper && step && !run.isMachinery(step);
  if (error)
    return h(
      "p.callout",
      { "data-status": "failed" },
      isNamed && h("b", {}, `${run.nameOf(step)} failed: `),
      quoted(cut(isNamed ? errorOf(run.view).replace(`${step}: `, "") : errorOf(run.view), 600)),
      " ",
      isHidden && h("a", { href: here({ step }) }, "Show the step"),
    );
  // The banner of a joined run says it all.
  const text =
    !run.view.joined &&
    !isAnswerable(wait) &&
    // The map's panel says how far its items are.
    !(wait?.kind === "child" && run.hasOpenMap) &&
    runWaiting({ ...run.view, asking: undefined, calls_in_doubt: undefined });
  const holder = wait?.turn && [" ", h("a", { href: runLink(wait.turn) }, "Show that turn")];
  return text && h("p.callout", { "data-status": "waiting" }, quotedWait(wait, cut(text, 600)), holder);
}

/** The items that have failed further down, which the run's own counts show as done. */
function innerFailures({ inner_failures: inner }) {
  return (
    inner &&
    h(
      "p.callout",
      { "data-status": "waiting" },
      `${count(inner.count, "item")} failed inside its items or child runs. `,
      h("a", { href: runLink(inner.run_id) }, "Show a run that has some"),
    )
  );
}

/** A tile for the model call that has cost the most; by its tokens, if no cost is known. */
function costliest(run) {
  const calls = run.steps.filter((step) => step.usage && !run.children.has(step.id));
  const size = calls.some((step) => step.cost_usd) ? (step) => step.cost_usd ?? 0 : tokensOf;
  const call = calls.length > 1 && calls.reduce((most, step) => (size(step) > size(most) ? step : most));
  return (
    call &&
    tile("Costliest call", [
      h("a", { href: here({ step: call.id }) }, run.nameOf(call.id)),
      soft(" ", call.cost_usd ? dollars(call.cost_usd) : count(tokensOf(call), "token")),
    ])
  );
}

/** Tiles for what a run or step has spent, each against its limit. */
export function spending({ spent, budget }) {
  const limited = (name, key, format, read = (value) => value) => {
    if (budget?.[key] == null) return spent.model_calls > 0 && key !== "time" && tile(name, format(spent[key]));
    const [used, most] = [read(spent[key]), read(budget[key])];
    return tile(
      name,
      [format(used), soft(` of ${format(most)}`)],
      meter(used / most, used < 0.8 * most ? "running" : "waiting"),
    );
  };
  const about = (name) => (spent?.estimated ? `${name} ≈` : name);
  return [
    limited(about("Cost"), "usd", dollars),
    limited(about("Tokens"), "tokens", number),
    limited("Model calls", "model_calls", number),
    limited("Tool calls", "tool_calls", number),
    limited("Time budget", "time", duration, milliseconds),
  ];
}

function actions(view, retried) {
  const url = path`/runs/${view.run_id}`;
  const cancel = () =>
    dialog(
      "Cancel this run?",
      [
        h("p", {}, "Running steps are stopped. Finished steps are kept unless they have an undo. You can retry later."),
        view.calls_in_doubt &&
          h("p.error", {}, "A call is in doubt. It ends with an unknown outcome, and the undos are kept back."),
      ],
      "Cancel run",
      () => request(url, { method: "DELETE" }),
    );
  const raise = () => {
    const limit = exhaustedLimit(view);
    const { element, read } = budgetFields({ [limit]: view.budget?.[limit] });
    dialog("Add to the budget", [h("p.note", {}, quoted(view.error)), element], "Retry", () => {
      // The budget of a label is not the run's own, and has room again the next day.
      if (limit && !read()) throw new Error("Enter how much to add.");
      return retry(view.run_id, { budget: read() }, retried);
    });
  };
  const retryButton =
    view.reason === "budget_exhausted" && !isBound()
      ? button("Retry with more budget…", raise, ".primary")
      : button("Retry unfinished steps", () => retry(view.run_id, {}, retried), ".primary");
  const cancelButton = may("operate") && !hasEnded(view) && button("Cancel…", cancel);
  // A replay promises to call no tool, so it offers nothing that would.
  if (view.replay) return cancelButton;
  // Only the turn that it has joined can be cancelled or retried.
  if (view.joined) return null;
  const name = view.plan?.name ?? view.goal;
  const again = `#/new${query({ from: view.run_id, name: isBound() && name })}`;
  return [
    may("operate") && hasEnded(view) && view.status !== "completed" && !redoesByRetry(view) && retryButton,
    cancelButton,
    pauseButton(view),
    forkButton(view.run_id),
    mayStart(name) && h("a.button", { href: again }, "Run again…"),
  ];
}
