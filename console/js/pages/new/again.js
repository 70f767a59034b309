// "Run again" makes every call anew, so it asks first if a call of the earlier run may have had its effect.

import { param } from "../../address.js";
import { get, path } from "../../api.js";
import { count } from "../../format.js";
import { CHECK_FIRST, askToRepeat, placesIn } from "../../parts/effects.js";

const MOST_RUNS = 100;

/**
 * Calls `start`, unless a person must first confirm the calls of the run in `?from=` or of its children.
 * @param {() => Promise<unknown>} start
 */
export async function startAgain(start) {
  const open = [param("from")].filter(Boolean);
  const places = [];
  for (let read = 0; open.length && read < MOST_RUNS; read++) {
    const view = await get(path`/runs/${open.shift()}?view=steps`).catch((error) =>
      error.status === 404 ? null : Promise.reject(error),
    );
    if (!view) continue;
    const steps = [view.possible_effects, view.unknown_outcomes, view.calls_in_doubt].flatMap((some) => some ?? []);
    places.push(...placesIn(view.run_id, [...new Set(steps)]));
    for (const { child_run: child, status } of view.execution_log) {
      if (child) open[status === "completed" ? "push" : "unshift"](child);
    }
  }
  if (!places.length && !open.length) return start();
  const unread = open.length ? ` The console has not looked into ${count(open.length, "more child run")}.` : "";
  return askToRepeat(places, "Start run", start, `A new run makes all calls anew. ${CHECK_FIRST}${unread}`);
}
