// "Run again" makes every call anew, so it asks first if a call of the earlier run may have had its effect.

import { param } from "../../address.js";
import { CHECK_FIRST, askToRepeat, doubtfulCalls } from "../../parts/effects.js";

/**
 * Calls `start`, unless a person must first confirm the calls of the run in `?from=` or of its children.
 * @param {() => Promise<unknown>} start
 */
export async function startAgain(start) {
  if (!param("from")) return start();
  const { places, unread } = await doubtfulCalls(param("from"));
  if (!places.length && !unread) return start();
  return askToRepeat(places, "Start run", start, `A new run makes all calls anew. ${CHECK_FIRST} ${unread}`);
}
