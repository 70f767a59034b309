// The warnings of a run, and the edit of a prompt as a difference of texts.

import { here } from "../../address.js";
import { get, path } from "../../api.js";
import { h } from "../../dom.js";
import { count, number } from "../../format.js";
import { sideBySide } from "../../parts/differences.js";
import { dialog } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { button, note, soft } from "../../parts/widgets.js";

/** @import { Run } from "../../model.js" */
/** @typedef {{kind: string, step: string, message: string, count: number}} Warning */
/** @typedef {{id: string, earlier_turn: string}} EditedCall */

const MOST_SHOWN = 3;

/** @param {Run} run */
export function warnings(run) {
  /** @type {Warning[]} */
  const all = run.view.warnings ?? [];
  const edits = (run.steps ?? []).filter((step) => step.prompt_edited).slice(0, MOST_SHOWN);
  const first = all.find(({ kind }) => kind === "changed_prompt");
  const rows = all.map((one) => row(run, one, one === first ? edits : []));
  const more = rows.slice(MOST_SHOWN);
  return [
    rows.slice(0, MOST_SHOWN),
    more.length > 0 &&
      h("details", {}, h("summary", {}, count(more.length, "more warning")), h(".stack.tight", {}, more)),
  ];
}

/** @type {(run: Run, warning: Warning, edits: EditedCall[]) => Element} */
function row(run, { kind, step, message, count: times }, edits) {
  return h(
    "p.warning",
    { "data-status": "waiting" },
    h("b", {}, "Warning"),
    " at ",
    h("a", { href: here({ step }) }, run.nameOf(step)),
    ": ",
    quoted(message),
    " ",
    soft("(", h("code", {}, kind), times > 1 && `, ${number(times)} times`, ")"),
    edits.map((call) => editButton(run, call)),
  );
}

/**
 * Opens the instructions of a call beside those of the call before it.
 * @type {(run: Run, call: EditedCall) => Element}
 */
export const editButton = (run, call) =>
  button(`Show the edit before ${run.nameOf(call.id)}`, () => showEdit(run, call), ".quiet");

/** @type {(run: Run, call: EditedCall) => Promise<void>} */
async function showEdit(run, { id, earlier_turn: earlier }) {
  const [before, after] = await Promise.all([earlier, id].map((step) => instructions(run, step)));
  dialog(
    "The edit of the prompt",
    before === after
      ? note("The instructions are the same, so the edit was one of the tools or the settings.")
      : sideBySide([`Up to ${run.nameOf(earlier)}`, `From ${run.nameOf(id)} on`], [before, after]),
  );
}

/** @type {(run: Run, step: string) => Promise<string>} */
async function instructions(run, step) {
  /** @type {{role: string, text?: string}[]} */
  const messages = await get(path`/runs/${run.id}/steps/${step}/messages`);
  return messages.flatMap(({ role, text }) => (role === "system" && text ? [text] : [])).join("\n\n");
}
