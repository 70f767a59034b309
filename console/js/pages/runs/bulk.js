// Cancels or retries several runs. It acts on the runs that its dialog lists, never on a filter.

import { path, post, request } from "../../api.js";
import { h } from "../../dom.js";
import { count, cut } from "../../format.js";
import { hasEnded } from "../../model.js";
import { dialog } from "../../parts/forms.js";
import { button, soft } from "../../parts/widgets.js";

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
    action("Retry", stopped, (id) => post(path`/runs/${id}/retry`)),
    button("Clear", clear, ".quiet"),
  );
}

function confirm(title, runs, act, done) {
  const left = new Set(runs.map((run) => run.run_id));
  const names = runs.map((run) => h("li", {}, cut(run.goal, 60), " ", soft(run.run_id)));
  dialog(`${title}?`, h("ul", {}, names), title, async () => {
    const errors = [];
    for (const id of left) {
      await act(id).then(
        () => left.delete(id),
        (error) => errors.push(h("p.error", {}, `${id}: ${error.message}`)),
      );
    }
    return errors.length ? h("div", {}, `${runs.length - left.size} of ${runs.length} succeeded.`, errors) : done();
  });
}
