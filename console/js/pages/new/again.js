// "Run again" makes every call anew, so it asks first if a call of the earlier run may have had its effect.

import { CHECK_FIRST, askToRepeat, doubtfulCalls } from "../../parts/effects.js";

/**
 * Calls `start`, unless a person must first confirm the calls of the run `from` or of its children. The headers make
 * `not_submitter` exclude the people of that run in the new one too.
 * @param {string} from Empty for a run that repeats none.
 * @param {(headers: Record<string, string>) => Promise<unknown>} start
 */
export async function startAgain(from, start) {
  if (!from) return start({});
  const again = () => start({ "crane-started-by": from });
  const { places, unread } = await doubtfulCalls(from);
  if (!places.length && !unread) return again();
  return askToRepeat(places, "Start run", again, `A new run makes all calls anew. ${CHECK_FIRST} ${unread}`);
}
