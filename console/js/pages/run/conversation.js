// The conversation of an agent or a model call.

import { editedArguments } from "../../compat.js";
import { h } from "../../dom.js";
import { count, cut, json } from "../../format.js";
import { attachments } from "../../parts/files.js";
import { dialog } from "../../parts/forms.js";
import { said } from "../../parts/message.js";
import { excerpt } from "../../parts/value.js";
import { button, sign, soft } from "../../parts/widgets.js";

const MOST_SHOWN = 30;
const SPEAKERS = { system: "Instructions", user: "User", assistant: "Model", tool: "Result of a tool" };
const HISTORY_LOST = "Earlier turns of this chat had been removed by the retention, so the model has not seen them.";

/** The last messages of `GET .../messages` of `step`, with the `steps` inside it. A call is shown with its result. */
export function conversation(messages, step, steps = []) {
  const edited = steps.some((inner) => inner.edited);
  const [turns, callers] = [[], new Map()];
  for (const message of messages) {
    // The request of a framework may hold a result without its call.
    const caller = message.role === "tool" && callers.get(message.call_id);
    if (caller) caller.results.set(message.call_id, message);
    else turns.push({ ...message, number: turns.length + 1, results: new Map(), edited });
    for (const call of message.calls ?? []) callers.set(call.id, turns.at(-1));
  }
  const earlier = turns.slice(0, -MOST_SHOWN);
  const showEarlier = () => dialog("Earlier messages", earlier.map(drawTurn));
  return (
    turns.length > 0 && [
      step.history_lost && h("p.callout", { "data-status": "waiting" }, HISTORY_LOST),
      earlier.length > 0 && button(`Show ${count(earlier.length, "earlier message")}`, showEarlier),
      turns.slice(-MOST_SHOWN).map(drawTurn),
    ]
  );
}

function drawTurn({ role, text, files, calls = [], number, results, edited }) {
  return h(
    ".message",
    { "data-key": number, "data-role": role },
    h("b.note", {}, SPEAKERS[role] ?? role),
    text && said(role, text),
    attachments(files),
    calls.map((call) => drawCall(call, results.get(call.id), edited)),
  );
}

function drawCall(call, result, hasEdits) {
  // The messages are what the model sees: its own arguments, and a note behind the result.
  const changed = hasEdits && editedArguments(result);
  const status = !result ? "waiting" : result.error ? "failed" : "completed";
  return h(
    "details",
    {},
    h(
      "summary",
      {},
      sign(status),
      " ",
      changed && h("b.note", {}, "edited: "),
      h("code", {}, call.name, " ", soft(cut(changed || JSON.stringify(call.arguments), 80))),
    ),
    h(
      ".stack.tight",
      {},
      soft(changed ? "Arguments that the model had asked for" : "Arguments"),
      excerpt(json(call.arguments)),
      result && [soft(result.error ? "Error" : "Result"), excerpt(result.text ?? ""), attachments(result.files)],
    ),
  );
}
