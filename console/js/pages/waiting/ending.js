// How a wait of the inbox has ended.

import { onlyApproves } from "../../access.js";
import { get, path } from "../../api.js";
import { cut, line, shownName } from "../../format.js";
import { SETTLEMENTS } from "../../parts/doubt.js";
import { waitKey } from "../../parts/question.js";

/**
 * @typedef {{run_id: string, step: string, kind: string, since: string, outcome?: {attempt: number, ended?: boolean}}} Wait
 * @typedef {{status: string, text: string, by?: string, edited?: unknown}} Ending
 * @typedef {{approved?: boolean, comment?: string, input?: unknown}} Decision
 * @typedef {{type: string, at: string, step: string, attempt: number, by?: string, data: any}} RunEvent
 */

const GONE = { status: "cancelled", text: "No longer waiting" };

/** @type {(status: string, what: string, by?: string, comment?: string) => Ending} */
const ending = (status, what, by, comment) => ({
  status,
  by,
  text: line(by ? `${what} by ${shownName(by)}` : what, comment && cut(comment, 60)),
});

/** @type {(decision: Decision, by?: string) => Ending} */
function decided({ approved, comment, input }, by) {
  if (approved === undefined) return ending("completed", "Decided", by);
  if (!approved) return ending("failed", "Rejected", by, comment);
  return { ...ending("completed", input ? "Approved with changes" : "Approved", by, comment), edited: input };
}

/**
 * `null` while the wait is open. `own` is what the user has just decided, since the role approve cannot read it back.
 * @type {(wait: Wait, signal: AbortSignal, own?: Decision) => Promise<Ending | null>}
 */
export async function endingOf(wait, signal, own) {
  /** @param {string} url */
  const read = (url) =>
    get(path`/runs/${wait.run_id}` + url, signal).catch((error) => (error.status === 404 ? [] : Promise.reject(error)));
  if (onlyApproves()) {
    if (own) return decided(own);
    return (await read("/approvals")).map(waitKey).includes(waitKey(wait)) ? null : GONE;
  }
  const attempt = wait.outcome?.attempt;
  if (wait.outcome?.ended) {
    const run = await read("");
    /** @type {{step: string, attempt: number, how: string, by?: string, comment?: string}[]} */
    const settlements = run.late_settlements ?? [];
    const late = settlements.find((one) => one.step === wait.step && one.attempt === attempt);
    const how = late && SETTLEMENTS[late.how];
    if (late && how) return ending(how.status, how.text, late.by, late.comment);
    const isListed = [run.unknown_outcomes, run.possible_effects].flat().includes(wait.step);
    return isListed && !run.outcomes_checked ? null : GONE;
  }
  if (attempt) {
    const { status, in_doubt: doubt } = await read(path`/steps/${wait.step}`);
    if (status === "waiting" && doubt?.attempt === attempt) return null;
  }
  /** @type {RunEvent[]} */
  const events = await read(path`/events?step=${wait.step}&last=100`);
  const later = events.filter(({ step, at }) => step === wait.step && at >= wait.since);
  if (attempt) {
    const { data, by } = later.find((event) => event.type === "call_settled" && event.attempt === attempt) ?? {};
    const how = SETTLEMENTS[data?.how];
    return how ? ending(how.status, how.text, by, data.comment) : GONE;
  }
  const last = events.findLast(({ type }) => !["approvers_named", "approval_asked"].includes(type));
  if (last?.at === wait.since && ["step_waiting", "code_diverged"].includes(last.type)) return null;
  const answer = later.find(({ type }) => type === "signal_received");
  if (!answer) return GONE;
  if (wait.kind === "approval") return decided(answer.data.data, answer.by);
  return ending("completed", wait.kind === "diverged" ? `Answered "${answer.data.data}"` : "Answered", answer.by);
}
