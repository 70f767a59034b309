// Pauses and undos of a run, and the links to the runs that belong to it.

import { may } from "../../access.js";
import { here, runLink, runsLink } from "../../address.js";
import { path, post, query } from "../../api.js";
import { h } from "../../dom.js";
import { count, cut, line } from "../../format.js";
import { hasEnded, isUndo } from "../../model.js";
import { GUARD, askToRepeat, callList, consent, doubtfulCalls } from "../../parts/effects.js";
import { dialog } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { button } from "../../parts/widgets.js";

export function relatives({ id, view, steps, item }) {
  const children = steps.filter((step) => step.child_run).length;
  return [
    view.forked_from && !view.replay && h("a", { href: runLink(view.forked_from) }, "Source of this fork"),
    view.parent && parentLink(view.parent, item),
    view.started_by && !view.parent && h("a", { href: runLink(view.started_by) }, "Run that started it"),
    children > 0 && h("a", { href: runsLink({ parent: id }) }, count(children, "child run")),
  ];
}

function parentLink(parent, item) {
  const href = runLink(parent) + query({ map: item?.map });
  return h("a", { href }, item ? `Item ${item.index} of a map in ${item.run}` : "Parent run");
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

const UNDO_ANYWAY = "These calls are undone too, unless one more look-up shows that they had no effect.";

function keptBack(view, undo) {
  const open = async () => {
    const { places, unread } = await doubtfulCalls(view.run_id);
    const content = [
      h("p", {}, `${UNDO_ANYWAY} `, unread),
      await callList(places),
      consent("I have checked what these calls have done", { required: true }).element,
    ];
    dialog("Run the undos?", content, "Run the undos", undo);
  };
  return h(
    ".callout.row.spread",
    { "data-status": "waiting" },
    "The undos are kept back, because the run has ended while a call was in doubt. They go on once it is settled.",
    hasEnded(view) && may("operate") && button("Run the undos…", open),
  );
}

/** The undos that a retry has left in doubt. They cannot be repeated, since the run has completed. */
function leftInDoubt(run) {
  const link = (step) => h("p", {}, h("a", { href: here({ step }) }, run.nameOf(step)));
  return h(
    ".callout",
    { "data-status": "failed" },
    "The run was retried while these undos were in doubt. Check whether they have taken a step back.",
    run.view.undos_in_doubt.map(link),
  );
}

/** How far the run has taken its steps back. `reopened` is called when a person has started undos. */
export function undos(run, reopened) {
  const { view } = run;
  const url = path`/runs/${view.run_id}`;
  const send = (options) => post(`${url}/undo`, options).then(() => reopened());
  /** `anyway` says that a person has agreed to undo calls that are still in doubt. */
  const repeat = async (anyway) => {
    const doubtful = (await doubtfulCalls(view.run_id)).places.filter(({ step }) => step.endsWith(":undo"));
    const ask = (places) => askToRepeat(places, "Repeat them anyway", () => send({ anyway }));
    if (doubtful.length) return ask(doubtful);
    await send({ ...GUARD, anyway }).catch(async (error) => {
      const { possible_effects: effects, calls_in_doubt: calls } = error.details ?? {};
      if (effects) return ask(effects);
      if (!calls) throw error;
      const { element } = consent("I have checked what these calls have done", { required: true });
      const content = [h("p", {}, UNDO_ANYWAY), await callList(calls), element];
      dialog("Undo calls in doubt?", content, "Undo them anyway", () => send({ ...GUARD, anyway: true }));
    });
  };
  if (view.undos_kept_back) return keptBack(view, () => repeat(true));
  if (!view.undo) return null;
  if (view.undos_in_doubt?.length === view.undo.failed) return leftInDoubt(run);
  const { completed, failed, pending } = view.undo;
  const [undo, undone, undos] = run.onlyCleansUp
    ? ["clean up", "cleaned up", "clean-ups"]
    : ["undo", "undone", "undos"];
  const failures = run.steps.filter((step) => isUndo(step) && step.status === "failed").slice(0, 3);
  const why = ({ id, error }) =>
    h("p", {}, h("a", { href: here({ step: id }) }, run.nameOf(id)), quoted(`: ${cut(error ?? "", 200)}`));
  return h(
    ".callout.row.spread",
    { "data-status": failed ? "failed" : run.onlyCleansUp && !pending ? "completed" : "waiting" },
    h(
      "div",
      {},
      line(
        `${count(completed, "step")} ${undone}`,
        failed && `${failed} not ${undone}`,
        pending && `${pending} to ${undo}`,
      ),
      failures.map(why),
    ),
    failed > 0 && hasEnded(view) && may("operate") && button(`Repeat failed ${undos}`, () => repeat(false)),
  );
}
