// The status of a run among others. An evaluation completes whatever it finds, so it shows its verdict instead.

import { get, path } from "../../api.js";
import { isEvaluation } from "../../model.js";
import { badge } from "../../parts/widgets.js";
import { verdictBadge } from "./verdict.js";

/** @type {Map<string, import("./verdict.js").Summary | null>} Verdicts do not change. `null` while one is unknown. */
const summaries = new Map();

/**
 * The verdict of a run that is a completed evaluation, and `false` for any other.
 * @param {{run_id: string, status: string, labels: Record<string, string>}} run
 * @param {() => void} redraw Is called when the verdict has arrived.
 */
export function verdictOf(run, redraw) {
  if (run.status !== "completed" || !isEvaluation(run)) return false;
  const id = run.run_id;
  if (!summaries.has(id)) {
    summaries.set(id, null);
    get(path`/evals/${id}`).then(
      ({ summary }) => {
        summaries.set(id, summary);
        redraw();
      },
      // Any run can have the label of an evaluation.
      (error) => error.isTemporary && summaries.delete(id),
    );
  }
  const summary = summaries.get(id);
  return summary ? verdictBadge(summary) : badge("pending", "completed");
}
