// A workflow that is held because it may repeat an effect or skip a recorded call: both sides, and the choices.

import { isBound } from "../access.js";
import { runLink } from "../address.js";
import { h } from "../dom.js";
import { json, line } from "../format.js";
import { dialog } from "./forms.js";
import { quoted } from "./quoted.js";
import { code } from "./value.js";
import { button, note, soft } from "./widgets.js";

/**
 * @typedef {{ step?: string, target: string, name: string | null, input: unknown }} Call
 * @typedef {{ reason: string, call: Call | null, error: string | null, recorded: Call[], may_keep?: boolean }} Divergence
 * @typedef {{ run_id: string, divergence: Divergence }} Hold
 */

/** @param {Call} call */
const linesOf = (call) => json(call.input).split("\n");
/** @param {string} text A line of JSON, which keeps its meaning when a member is added behind it. */
const bare = (text) => text.replace(/,$/, "");

/**
 * The input of a call, with a mark on each line that `other` does not have.
 * @param {Call} call
 * @param {Call | null} [other]
 */
function drawCall(call, other) {
  const known = other && new Set(linesOf(other).map(bare));
  /** @param {string} text */
  const marked = (text) => [known && !known.has(bare(text)) ? h("mark", {}, text) : text, "\n"];
  return code(linesOf(call).map(marked));
}

/** @type {(heading: string, ...more: Element[]) => Element} */
const title = (heading, ...more) => h(".row", {}, h("b", {}, heading), more);
/** @param {Call} call */
const nameOf = ({ target, name }) => h("code", {}, line(target, name));

/**
 * The recorded calls beside what the code does instead.
 * @param {Hold} hold
 */
export function comparison({ run_id: run, divergence: { reason, call, error, recorded, may_keep: mayKeep = true } }) {
  // Without a result to keep, the new call stands for none of another target.
  const twin = recorded.find((one) => one.target === call?.target) ?? (mayKeep ? recorded[0] : null);
  /** @param {Call} one */
  const before = (one) => [
    title("Recorded", nameOf(one), h("a.note", { href: runLink(run, one.step) }, one.step)),
    drawCall(one, one === twin ? call : null),
  ];
  const instead = call
    ? [title("New call", nameOf(call), h("span.note", {}, "not made")), drawCall(call, twin)]
    : error
      ? [title("The code raises instead"), h("p.callout", { "data-status": "failed" }, quoted(error))]
      : [title("The code returns instead"), note("It ends without these calls.")];
  return [
    h("p.asked", {}, h("b", {}, "This workflow is held: "), soft(quoted(`${reason}.`))),
    h(".sides", {}, recorded.length > 0 && h(".stack.tight", {}, recorded.map(before)), h(".stack.tight", {}, instead)),
  ];
}

/**
 * The buttons of a held workflow.
 * @param {Hold} hold
 * @param {(choice: string) => Promise<void>} answer
 * @param {() => Promise<void>} runAgain
 */
export function choices({ divergence: { call, error, may_keep: mayKeep = true } }, answer, runAgain) {
  const again = button("Run the code again", runAgain, ".primary");
  if (isBound()) return [h(".row", {}, again), note("Any other choice needs an operator of the whole installation.")];
  /** @type {(text: string, question: string, consequence: string, choice: string) => Element} */
  const confirmed = (text, question, consequence, choice) =>
    button(`${text}…`, () => dialog(question, h("p", {}, consequence), text, () => answer(choice)));
  const ways = call
    ? [
        mayKeep &&
          confirmed(
            "Keep the recorded result",
            "Keep the recorded result?",
            `The new call of ${call.target} is not made. The code gets the result of the recorded call, and continues.`,
            "keep",
          ),
        confirmed(
          "Make the new call",
          mayKeep ? "Make the new call as well?" : "Make the new call all the same?",
          `${call.target} is called with the new input. Nothing that the run has done is undone.`,
          "repeat",
        ),
      ]
    : error == null &&
      confirmed(
        "Continue without them",
        "Continue without the recorded calls?",
        "The code runs again, and may end without them. What they have done is not undone.",
        "repeat",
      );
  return [
    h(
      ".row",
      {},
      again,
      ways,
      confirmed("Fail the workflow", "Fail this workflow?", "Calls that have an undo are taken back.", "fail"),
    ),
    note("If the difference is a mistake, fix the code first, and then run it again. No finished call is repeated."),
  ];
}
