// Runs that ask nothing, but that somebody should look at: failed undos, unknown outcomes, and the latest failures.

import { may, mayStart, session } from "../../access.js";
import { param, runLink, runsLink } from "../../address.js";
import { listRuns, path, post } from "../../api.js";
import { errorOf } from "../../compat.js";
import { h } from "../../dom.js";
import { count, cut, line } from "../../format.js";
import { hasEnded } from "../../model.js";
import { callList, doubtfulCalls } from "../../parts/effects.js";
import { dialog, field } from "../../parts/forms.js";
import { panel } from "../../parts/panel.js";
import { listWaits } from "../../parts/question.js";
import { quoted } from "../../parts/quoted.js";
import { button, card, moment, note } from "../../parts/widgets.js";

/** @import { Found } from "../home.js" */

/** By the filter that finds the runs. */
export const ENDED = {
  failed_undos: {
    title: "Failed undos",
    advice: "A step of these runs has not been taken back. Open a run to start its undos.",
  },
  unknown_outcomes: {
    title: "Unknown outcomes",
    advice: "A call of these runs may have had its effect, and no answer can settle that. Check what it has done.",
  },
};
const [MOST_READ, MOST_SHOWN, MOST_WAITS] = [20, 5, 100];
/** A search for failed undos reads many runs. */
export const SEARCH_EVERY_MS = 15_000;

/**
 * `learn` gets what each filter has found.
 * @type {(signal: AbortSignal, learn: (found: Record<string, Found>) => void) => Element}
 */
export function endedRuns(signal, learn) {
  const searches = Object.entries(ENDED).map(([name, { title, advice }]) => {
    /** @param {() => void} refresh */
    const draw = async (refresh) => {
      const filter = { [name]: "true", label: param("label") };
      const found = await findEnded(name, filter.label, signal);
      learn({ [name]: found });
      return found.items.length ? card(title, note(advice), rows(found, filter, refresh)) : [];
    };
    return panel(title, signal, draw, SEARCH_EVERY_MS);
  });
  return h(
    ".stack.ended",
    {},
    searches,
    panel("Latest failures", signal, () => failures(signal)),
  );
}

/**
 * The runs that a filter of `ENDED` finds. Without a label, `session` emits their number as `counted`, for the top bar.
 * @type {(name: string, label: string, signal: AbortSignal) => Promise<Found>}
 */
export async function findEnded(name, label, signal) {
  const found = await listRuns({ [name]: "true", label, limit: MOST_READ }, signal);
  if (name === "unknown_outcomes") found.items = await withoutListedCalls(found.items, label, signal);
  if (!label) session.dispatchEvent(new CustomEvent("counted", { detail: { [name]: found.items.length } }));
  return found;
}

/**
 * Leaves out the runs whose calls the inbox shows. One that remains has had a late success of a call that was repeated.
 * @type {(runs: any[], label: string, signal: AbortSignal) => Promise<any[]>}
 */
async function withoutListedCalls(runs, label, signal) {
  if (!runs.length) return runs;
  const { items } = await listWaits({ kind: "outcome", label, limit: MOST_WAITS }, signal);
  const listed = new Set(items.map((/** @type {any} */ wait) => wait.run_id));
  return runs.filter((run) => !listed.has(run.run_id));
}

/** @param {AbortSignal} signal */
async function failures(signal) {
  const filter = { status: "failed", label: param("label") };
  const found = await listRuns({ ...filter, limit: MOST_SHOWN + 1 }, signal);
  if (found.items.length) return card("Latest failures", rows(found, filter));
  if ((await listRuns({ limit: 1 }, signal)).items.length) return card("Latest failures", note("No failed runs."));
  return card("No runs yet", mayStart() && h("a", { href: "#/new" }, "Start the first one"));
}

/**
 * With `checked`, each run can be marked as checked.
 * @type {(found: Found, filter: object, checked?: () => void) => unknown}
 */
function rows({ items, next }, filter, checked) {
  /** @param {any} run */
  const row = (run) => {
    const undone = run.status === "completed" ? "cleaned up" : "undone";
    const undos = line(
      run.undo?.failed && `${count(run.undo.failed, "step")} not ${undone}`,
      run.undos_kept_back && "undos kept back",
    );
    const mayCheck = checked && may("operate") && hasEnded(run);
    return h(
      "li",
      { "data-key": run.run_id },
      h(
        ".row.spread",
        {},
        h("a", { href: runLink(run.run_id) }, h("b", {}, cut(run.goal || run.run_id, 80))),
        h("span.note", {}, moment(run.completed_at ?? run.created_at)),
      ),
      run.preview?.input && note(cut(run.preview.input, 80)),
      run.error && h("p.note.error", {}, quoted(cut(errorOf(run), 160))),
      h(
        ".row.spread.note",
        {},
        undos || null,
        mayCheck && button("Mark as checked…", () => markChecked(run.run_id, checked), ".quiet.end"),
      ),
    );
  };
  return [
    h("ul", {}, items.slice(0, MOST_SHOWN).map(row)),
    (items.length > MOST_SHOWN || next) && h("a", { href: runsLink(filter) }, "Show all"),
  ];
}

/** @type {(run: string, checked: () => void) => Promise<void>} */
export async function markChecked(run, checked) {
  const comment = h("input", { required: true });
  const content = [
    h("p", {}, "Nothing is repeated or undone. The run no longer needs a person, and retention may then delete it."),
    await callList((await doubtfulCalls(run)).places),
    field("What have you found or done?", comment),
  ];
  dialog("Mark this run as checked?", content, "Mark as checked", async () => {
    await post(path`/runs/${run}/mark-checked`, { comment: comment.value });
    session.dispatchEvent(new Event("answered"));
    checked();
  });
}
