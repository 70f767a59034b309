// A call in doubt: what is known about it, and the ways in which a person settles it.

import { isBound, may } from "../access.js";
import { path } from "../api.js";
import { h } from "../dom.js";
import { cut } from "../format.js";
import { consent, drawCall, evidence, readCall } from "./effects.js";
import { dialog, field, jsonField } from "./forms.js";
import { quoted } from "./quoted.js";
import { button, facts, note, notify } from "./widgets.js";

/**
 * @typedef {import("./effects.js").Call & Checks & {attempt: number, ended?: boolean, found?: unknown}} Outcome
 * @typedef {{answered?: boolean, result_schema?: unknown, refused_result?: string}} Checks
 * @typedef {{run_id: string, step: string, outcome: Outcome, isLooking?: boolean}} Doubt
 */

/**
 * How a call was settled: a word for lists, and a sentence.
 * @type {Record<string, {word: string, status: string, text: string} | undefined>}
 */
export const SETTLEMENTS = {
  reconciled: { word: "reconciled", status: "completed", text: "Reconciled: the look-up has found its result" },
  late: { word: "late result", status: "completed", text: "Its result has arrived late" },
  no_effect: { word: "had no effect", status: "completed", text: "The attempt in doubt had no effect" },
  failed: { word: "settled as failed", status: "failed", text: "Settled as failed" },
  assumed: { word: "assumed", status: "completed", text: "Assumed to be done" },
  repeated: { word: "repeated", status: "completed", text: "A repeat was ordered" },
};

const CHOICES = {
  assume: {
    verb: "Assume it is done",
    consequence: "The call is not made again. The run continues with the output that you enter.",
  },
  repeat: {
    verb: "Repeat the call",
    consequence:
      "Unless one more look-up finds it, the call is made again with a new reference. If the first one still arrives, both take effect.",
  },
  fail: {
    verb: "Fail the call",
    consequence: "The call counts as having had no effect. Unless the run handles that, it fails and its undos run.",
  },
};

/** After a rewind, there may have been no first call. */
const MAKE = {
  verb: "Make the call",
  consequence: "The call is made with the reference below. If it was made before, it may take effect twice.",
};

const NOTES = {
  looking: "Crane is looking the call up, and asks a person only if it finds nothing.",
  asking:
    "The call is in doubt. Look for it in the other system before you answer. Until then, nothing is repeated or undone.",
  answered: "An answer was given. A repeat waits for one more look-up, and an assumed result for its workflow's check.",
};

/** A call that has ended cannot be repeated, and its caller keeps the error that it got. */
const AFTER_END = {
  assume: {
    verb: "Assume it is done",
    consequence: "The call counts as done. Undos that were kept back run, its own too. A retry gets this output.",
  },
  fail: {
    verb: "Fail the call",
    consequence: "The call counts as having had no effect, and is not undone. Other undos that were kept back run.",
  },
};

/** @param {Outcome} outcome */
const endedDoubt = (outcome) => [
  h("p.asked", {}, "Has this call of ", h("code", {}, outcome.target), " had its effect?"),
  evidence(outcome),
  "found" in outcome && h("p", {}, "Found: ", h("code", {}, cut(JSON.stringify(outcome.found), 600))),
  note(
    "found" in outcome
      ? "The call has ended in doubt. What its look-up has found may be the effect of another run, so check that."
      : "The call has ended in doubt. Look for it in the other system before you answer.",
  ),
];

/** @param {Doubt} wait */
export function doubt({ outcome, isLooking }) {
  if (outcome.ended) return endedDoubt(outcome);
  return [
    outcome.rewound
      ? h("p.asked", {}, "Was ", h("code", {}, outcome.target), " already called, in a time whose records may be lost?")
      : h("p.asked", {}, "Has this call of ", h("code", {}, outcome.target), " had its effect?"),
    evidence(outcome),
    resultFacts(outcome),
    note(outcome.answered ? NOTES.answered : isLooking ? NOTES.looking : NOTES.asking),
  ];
}

/** @param {Outcome} outcome */
const resultFacts = ({ result_schema: schema, refused_result: refused }) =>
  Boolean(schema) &&
  facts([
    ["Result type", h("code", {}, JSON.stringify(schema))],
    ["Refused result", refused && h("span.error", {}, quoted(cut(refused, 600)))],
  ]);

/**
 * No answer is the main button or has a shortcut, since none is safe without checking.
 * @param {Doubt} wait
 * @param {(url: string, body?: object) => Promise<void>} send Posts to an address below the run's.
 */
export function settling(wait, send) {
  if (wait.outcome.answered) return null;
  if (!may("operate")) return note("To answer this, you need the role operate.");
  const url = path`/steps/${wait.step}`;
  const look = () => send(`${url}/try-now`).then(() => notify("The call is being looked up."));
  const mayLook = !(wait.outcome.ended && isBound());
  const again = mayLook && Boolean(wait.isLooking || wait.outcome.problem) && button("Look again", look);
  if (isBound()) return h(".row", {}, again, note("An answer needs an operator of the whole installation."));

  /** @param {[string, {verb: string, consequence: string}]} choice */
  async function open([outcome, { verb, consequence }]) {
    const [call, comment] = [await readCall(wait), h("input")];
    const hint = 'What the call would have returned, such as {"id": 7}, or null if it returns nothing.';
    const known = call.late_result?.output ?? wait.outcome.found;
    const output = outcome === "assume" ? jsonField("Its output", known, hint) : undefined;
    const content = [
      h("p", {}, consequence),
      drawCall(call),
      output && resultFacts(wait.outcome),
      (output ?? consent("I have checked that it had no effect", { required: true })).element,
      field("Comment (optional)", comment),
    ];
    dialog(`${verb}?`, content, verb, () => {
      if (output && output.read() === undefined) throw new Error("Enter the output, or null if the call has none.");
      const { attempt } = wait.outcome;
      return send(`${url}/answer`, { outcome, attempt, output: output?.read(), comment: comment.value || undefined });
    });
  }
  const choices = wait.outcome.rewound ? { ...CHOICES, repeat: MAKE } : CHOICES;
  const answers = Object.entries(wait.outcome.ended ? AFTER_END : choices).map((choice) =>
    button(`${choice[1].verb}…`, () => open(choice)),
  );
  return h(".row.answers", {}, again, answers);
}
