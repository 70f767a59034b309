// Pauses and undos of a run, and the links to the runs that belong to it.

import { may } from "../../access.js";
import { runLink, runsLink } from "../../address.js";
import { path, post } from "../../api.js";
import { h } from "../../dom.js";
import { count, line } from "../../format.js";
import { hasEnded } from "../../model.js";
import { dialog } from "../../parts/forms.js";
import { button } from "../../parts/widgets.js";
import { currentLateResults, lateResult } from "./late.js";

export function relatives({ id, view, steps }) {
  const children = steps.filter((step) => step.child_run).length;
  return [
    view.forked_from && !view.replay && h("a", { href: runLink(view.forked_from) }, "Source of this fork"),
    view.parent && h("a", { href: runLink(view.parent) }, "Parent run"),
    children > 0 && h("a", { href: runsLink({ parent: id }) }, count(children, "child run")),
  ];
}

export function pauseButton(view) {
  const send = (order) => () => post(path`/runs/${view.run_id}/${order}`);
  if (!may("operate") || hasEnded(view)) return null;
  return view.waiting_for?.kind === "paused"
    ? button("Resume", send("resume"), ".primary")
    : button("Pause", send("pause"));
}

/** For a call that waits for the time of its next attempt. */
export function tryNowButton(view, { id, waiting_for: wait, parts }) {
  const isTimed = ["retry", "breaker", "rate"].includes(wait?.kind) && wait.until && !parts;
  if (!may("operate") || !isTimed || view.waiting_for?.kind === "paused") return null;
  return button("Try now", () => post(path`/runs/${view.run_id}/steps/${id}/try-now`), ".primary");
}

/** How far the run has taken its steps back. `reopened` is called when its failed undos are repeated. */
export function undos(view, reopened) {
  if (!view.undo) return null;
  const { completed, failed, pending } = view.undo;
  const url = path`/runs/${view.run_id}`;
  const send = () => post(`${url}/undo`).then(() => reopened());
  const repeat = async () => {
    const late = (await currentLateResults(url)).filter(({ step }) => step.endsWith(":undo"));
    if (late.length === 0) return send();
    dialog("These undos may have had their effect", late.map(lateResult), "Repeat them anyway", send);
  };
  return h(
    ".callout.row.spread",
    { "data-status": failed ? "failed" : "waiting" },
    line(`${count(completed, "step")} undone`, failed && `${failed} not undone`, pending && `${pending} to undo`),
    failed > 0 && hasEnded(view) && may("operate") && button("Repeat failed undos", repeat),
  );
}
