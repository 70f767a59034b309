// Calls that may have had their effect, as a person sees them before anything repeats them.

import { isBound } from "../access.js";
import { runLink } from "../address.js";
import { get, path } from "../api.js";
import { h } from "../dom.js";
import { count, cut } from "../format.js";
import { dialog } from "./forms.js";
import { currentResults, lateResult } from "./late.js";
import { namedArguments } from "./named.js";
import { quoted } from "./quoted.js";
import { facts, note } from "./widgets.js";

/**
 * @typedef {{run_id: string, step: string, via?: string}} Place `via` is the step that a retry names for it.
 * @typedef {{arguments: unknown, reference?: string, error?: string, rewound?: boolean, problem?: string}} Attempt
 * @typedef {Attempt & {target: string, late_result?: import("./late.js").LateResult, found_result?: {output: unknown}}} Call
 */

const MOST_RUNS = 100;
export const MOST_CALLS = 10;
export const MAY_HAVE_ACTED = "These calls may have had their effect";
export const CHECK_FIRST = "An error can come after the effect. Check what each call has done before you repeat it.";
/** Makes the node refuse a retry or an undo that would repeat such a call. */
export const GUARD = { refuse_unknown_outcomes: true };

/** @type {(run: string, steps?: string[]) => Place[]} */
export const placesIn = (run, steps = []) => steps.map((step) => ({ run_id: run, step }));

/**
 * Such calls in a run, its children and its failed items. `unread` is a sentence if there are too many children to read them all.
 * @param {string} run
 */
export async function doubtfulCalls(run) {
  const open = [run];
  const places = [];
  let unlisted = 0;
  for (let read = 0; open.length && read < MOST_RUNS; read++) {
    const view = await get(path`/runs/${open.shift()}?view=steps`).catch((error) =>
      error.status === 404 ? null : Promise.reject(error),
    );
    if (!view) continue;
    const steps = [view.possible_effects, await unknownOutcomes(view), view.calls_in_doubt].flatMap(
      (some) => some ?? [],
    );
    places.push(...placesIn(view.run_id, [...new Set(steps)]));
    for (const { child_run: child, status } of view.execution_log) {
      if (child) open[status === "completed" ? "push" : "unshift"](child);
    }
    if (view.items?.failed) {
      const { items } = await get(path`/runs/${view.run_id}/items?status=failed&limit=${MOST_RUNS}`);
      open.unshift(...items.flatMap((/** @type {{run_id?: string}} */ item) => item.run_id ?? []));
      unlisted += Math.max(view.items.failed - items.length, 0);
    }
  }
  const rest = open.length + unlisted;
  const unread = rest ? `The console has not looked into ${count(rest, "more child run")}.` : "";
  return { places, unread };
}

/**
 * Only the whole view of a run names them. It is large, so it is read only where there can be any.
 * @param {{run_id: string, unknown_outcome_count?: number, execution_log: {status: string}[]}} view
 */
async function unknownOutcomes({ run_id: run, unknown_outcome_count: unchecked, execution_log: steps }) {
  const mayHave = unchecked || steps.some(({ status }) => ["failed", "cancelled"].includes(status));
  return mayHave ? (await get(path`/runs/${run}`)).unknown_outcomes : [];
}

/**
 * The options of a retry that repeats these calls. A user who is bound to a tenant cannot name any.
 * @param {Place[]} effects
 */
export const repeating = (effects) =>
  isBound() ? {} : { ...GUARD, repeat: [...new Set(effects.map(({ via }) => via))] };

/** @type {(place: Place) => Promise<Place & Call>} */
export async function readCall({ run_id: run, step }) {
  const url = path`/runs/${run}`;
  const [detail, { late, found }] = await Promise.all([get(url + path`/steps/${step}`), currentResults(url)]);
  return {
    run_id: run,
    step,
    target: detail.target ?? detail.tool_name,
    arguments: detail.tool_input,
    reference: detail.reference,
    error: detail.in_doubt?.error ?? detail.error,
    rewound: detail.in_doubt?.rewound,
    problem: detail.in_doubt?.problem,
    late_result: late.find((one) => one.step === step),
    found_result: found.find((one) => one.step === step),
  };
}

/**
 * What a person needs to find the call in another system.
 * @type {(call: Call) => unknown[]}
 */
export const evidence = ({ arguments: input, reference, error, rewound, problem, late_result: late }) => [
  namedArguments(input),
  facts([
    ["Reference", reference && h("code.reference", {}, reference)],
    rewound ? ["Cause", quoted(error)] : ["Error", error && h("span.error", {}, quoted(cut(error, 600)))],
    ["Last look-up", problem && quoted(cut(problem, 600))],
  ]),
  late && lateResult(late),
];

/** @param {Place & Call} call */
export function drawCall(call) {
  const link = h("a.note", { href: runLink(call.run_id, call.step) }, call.step);
  const found = call.found_result && h("code", {}, cut(JSON.stringify(call.found_result.output), 600));
  return h(
    ".effect.stack.tight",
    {},
    h(".row", {}, h("h3", {}, call.target), link),
    evidence(call),
    found && h("p", {}, "Its look-up has found ", found, ", which may be the effect of another run."),
  );
}

/**
 * Reads the first of these calls, and draws them.
 * @param {Place[]} places
 */
export async function callList(places) {
  // An item of a map is no step, and a run may have been removed. Those are only named.
  const read = (/** @type {Place} */ place) =>
    readCall(place).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
  const calls = await Promise.all(places.slice(0, MOST_CALLS).map(read));
  const rest = places.filter((_, index) => !calls[index]);
  const names = cut(rest.map(({ step }) => step).join(", "), 400);
  return [
    calls.map((call) => call && drawCall(call)),
    rest.length > 0 && note(`And ${count(rest.length, "more call")}: ${names}`),
  ];
}

/**
 * A checkbox, so that no stray click or key repeats a call.
 * @type {(text: string, attributes?: object) => {element: HTMLElement, input: HTMLInputElement}}
 */
export function consent(text, attributes = {}) {
  const input = h("input", { type: "checkbox", ...attributes });
  return { element: h("label.row.consent", {}, input, text), input };
}

/**
 * Opens a dialog with the calls, whose button `verb` runs `action`.
 * @type {(places: Place[], verb: string, action: () => unknown, remark?: string) => Promise<void>}
 */
export async function askToRepeat(places, verb, action, remark = CHECK_FIRST) {
  const { element } = consent("Make these calls again", { required: true });
  dialog(MAY_HAVE_ACTED, [h("p", {}, remark), await callList(places), element], verb, action);
}
