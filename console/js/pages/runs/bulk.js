// Cancels or retries several runs. It acts on the runs that its dialog lists, never on a filter.

import { runLink } from "../../address.js";
import { path, post, request } from "../../api.js";
import { h } from "../../dom.js";
import { count, cut } from "../../format.js";
import { hasEnded } from "../../model.js";
import { CHECK_FIRST, GUARD, callList, consent, repeating } from "../../parts/effects.js";
import { dialog } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { button, notify, soft } from "../../parts/widgets.js";

/** The bar of actions for the chosen `runs`; `clear` ends the choice. */
export function bulkActions(runs, clear) {
  const action = (verb, some, act) => {
    const title = `${verb} ${count(some.length, "run")}`;
    return some.length > 0 && button(`${title}…`, () => confirm(title, some, act, clear));
  };
  const active = runs.filter((run) => !hasEnded(run));
  const stopped = runs.filter((run) => hasEnded(run) && run.status !== "completed");
  return h(
    ".card.row.bulk",
    {},
    `${runs.length} chosen`,
    action("Cancel", active, (id) => request(path`/runs/${id}`, { method: "DELETE" })),
    action("Retry", stopped, (id, effects) => post(path`/runs/${id}/retry`, effects ? repeating(effects) : GUARD)),
    button("Clear", clear, ".quiet"),
  );
}

function confirm(title, runs, act, done) {
  const left = new Set(runs.map((run) => run.run_id));
  const names = runs.map((run) => h("li", {}, cut(run.goal, 60), " ", soft(run.run_id)));
  // For each run that has refused, the calls that a person has since allowed it to repeat.
  const allowed = new Map();
  async function refusal(id, { message, details: { steps = [], possible_effects: effects = [] } }) {
    const link = h("a", { href: runLink(id) }, id);
    const hasUnknown = steps.some((step) => !effects.some(({ via }) => via === step));
    if (!effects.length || hasUnknown) return h("p.error", {}, link, quoted(`: ${message}`));
    const onchange = ({ target }) => allowed.set(id, target.checked && effects);
    const { element } = consent("Make these calls again", { onchange });
    return h(
      ".stack.tight",
      { "data-key": id },
      h("p", {}, link, ` was not retried. ${CHECK_FIRST}`),
      await callList(effects),
      element,
    );
  }
  dialog(`${title}?`, h("ul", {}, names), title, async () => {
    const refusals = [];
    for (const id of left) {
      await act(id, allowed.get(id)).then(
        () => left.delete(id),
        async (error) => refusals.push(await refusal(id, error)),
      );
    }
    allowed.clear();
    return left.size
      ? h(".stack", {}, h("b", {}, `${runs.length - left.size} of ${runs.length} were accepted.`), refusals)
      : accepted(runs.length, done);
  });
}

/** The requests return before the runs end, and a retried run may fail again. */
function accepted(many, done) {
  notify(`Accepted for ${count(many, "run")}. The list shows how ${many === 1 ? "it ends" : "they end"}.`);
  done();
}
