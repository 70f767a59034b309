// Forks a run: a dialog for the edits, with what the fork would call.

import { may } from "../../access.js";
import { runLink } from "../../address.js";
import { get, path, post } from "../../api.js";
import { h, patch } from "../../dom.js";
import { count, cut, json, number } from "../../format.js";
import { workflowOf } from "../../model.js";
import { GUARD, callList, consent, placesIn } from "../../parts/effects.js";
import { dialog, jsonField, problems } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { button, note } from "../../parts/widgets.js";

/** The button that forks the run `id`; with `from`, that step and all behind it run again. */
export function forkButton(id, from) {
  const url = path`/runs/${id}`;
  return may("submit", `${url}/fork`) && button(from ? "Fork from here…" : "Fork…", () => open(id, url, from));
}

async function open(id, url, from) {
  const [{ data }] = await get(`${url}/events?limit=1`);
  const isCode = Boolean(workflowOf(data.plan));
  const fields = {
    input: jsonField("Input", data.input?.$payload ? {} : data.input, "A name that you remove keeps its value."),
    plan: jsonField("Plan", data.plan ?? undefined, "If you change it, fill in any hidden credentials again."),
  };
  // Only edits are sent: the node has the rest, with the credentials that are hidden here.
  const edited = ({ input, read }) => (input.value === input.defaultValue ? undefined : read());
  const edits = () => ({ from, input: changes(edited(fields.input), data.input), plan: edited(fields.plan) });
  const { verdict, oninput, preview, start } = guardedFork(id, edits);
  const content = h(
    ".stack",
    { oninput },
    note(
      isCode
        ? "A new run executes the code from the top, and keeps each call that it makes in the same way. "
        : "A new run keeps each step that gets the same input. ",
      "This run does not change.",
    ),
    fields.input.element,
    !isCode && h("details", {}, h("summary", {}, "Change the plan"), fields.plan.element),
    verdict,
  );
  dialog(from ? `Fork from ${from}` : "Fork this run", content, "Start fork", start);
  await preview();
}

/**
 * The parts of a dialog that forks the run `id` with `edits()`. `verdict` shows the `preview`, which `oninput` renews,
 * and `start` refuses until a person has confirmed the calls that may have had their effect.
 */
export function guardedFork(id, edits) {
  const url = path`/runs/${id}`;
  const verdict = h(".stack.tight", { role: "status" });
  const doubtful = (outcome) => [
    ...placesIn(id, outcome.unknown_outcomes),
    ...(outcome.possible_effects ?? []),
    ...(outcome.completed_calls ?? []),
  ];
  // A confirmation holds only for the calls that it was given for.
  let [allowed, timer] = ["", undefined];
  const show = (outcome, calls) => {
    const listed = json(doubtful(outcome));
    const onchange = ({ target }) => void (allowed = target.checked ? listed : "");
    const { element } = consent("Make these calls again", { checked: allowed === listed, onchange });
    return [describe(outcome), doubtful(outcome).length > 0 && [calls, element]];
  };
  const preview = async () => {
    const asked = timer;
    const render = await Promise.resolve()
      .then(() => post(`${url}/fork?preview`, edits()))
      .then(async (outcome) => [outcome, await callList(doubtful(outcome))])
      .then(
        (found) => () => show(...found),
        (error) => () => problems(error),
      );
    if (asked === timer) patch(verdict, render());
  };
  const oninput = ({ target }) => {
    if (verdict.contains(target)) return;
    clearTimeout(timer);
    timer = setTimeout(preview, 400);
  };
  const start = async () => {
    // The source or the edits may have changed since the last preview, and the node does not guard failed calls.
    const request = edits();
    const outcome = await post(`${url}/fork?preview`, request);
    if (doubtful(outcome).length > 0 && allowed !== json(doubtful(outcome))) {
      await preview();
      throw new Error("No fork was started. Check the calls that may have had their effect, and confirm that above.");
    }
    const repeat = [...(outcome.unknown_outcomes ?? []), ...(outcome.completed_calls ?? []).map(({ via }) => via)];
    const fork = await post(`${url}/fork`, { ...request, ...GUARD, repeat: [...new Set(repeat)] });
    location.hash = runLink(fork.run_id);
  };
  return { verdict, oninput, preview, start };
}

/** The members of `input` that differ from those of `before`; the node refuses what is not an object. */
function changes(input, before) {
  if (!input || typeof input !== "object" || Array.isArray(input)) return input;
  return Object.fromEntries(Object.entries(input).filter(([name, value]) => json(value) !== json(before[name])));
}

function describe(outcome) {
  const { items, kept, called, uncertain, error, unknown_outcomes: unknown, possible_effects: effects } = outcome;
  return [
    items && h("p", {}, `Keeps ${count(items.kept, "item")} and runs ${number(items.run)}.`),
    items?.removed > 0 &&
      note(`${count(items.removed, "failed item")} cannot run again, since their runs were removed.`),
    h("p", {}, `Keeps ${count(kept.length, "step")} and runs ${number(called.length)}.`),
    called.length > 0 && note(cut(called.join(", "), 400)),
    uncertain.length > 0 && note("Steps that depend on a new output may still be kept or skipped."),
    unknown?.length > 0 &&
      h(
        "p.error",
        {},
        `The fork may repeat calls whose outcome is unknown: ${cut(unknown.join(", "), 400)}. `,
        "Check first that they had no effect.",
      ),
    effects?.length > 0 && h("p.error", {}, "The fork may repeat calls that have failed, perhaps after their effect."),
    outcome.completed_calls && h("p.error", {}, "The fork may repeat at-most-once calls that have completed."),
    error && h("p.error", {}, quoted(`It would fail: ${cut(error, 400)}`)),
  ];
}
