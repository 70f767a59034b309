// What the running turn of a thread does: the text that it writes, what it asks of people, or why it waits.

import { runLink } from "../../address.js";
import { follow, get, path, query } from "../../api.js";
import { h, patch } from "../../dom.js";
import { cut, waiting } from "../../format.js";
import { Run, hasEnded } from "../../model.js";
import { paced } from "../../pace.js";
import { writing } from "../../parts/message.js";
import { quotedWait } from "../../parts/quoted.js";
import { isAnswerable, questionsPanel } from "../run/questions.js";

/**
 * `show` takes the id of the turn, if one runs. `changed` is called when the turn ends or takes messages.
 * @param {AbortSignal} signal
 * @param {() => void} changed
 */
export function runningTurn(signal, changed) {
  const element = h(".stack.running");
  let [shown, leave] = ["", new AbortController()];
  function show(id = "") {
    if (id === shown) return;
    leave.abort();
    [shown, leave] = [id, new AbortController()];
    element.replaceChildren();
    const until = AbortSignal.any([signal, leave.signal]);
    if (id) paced(until, 0, () => watch(element, id, until, changed))();
  }
  return { element, show };
}

/** @type {(element: HTMLElement, id: string, signal: AbortSignal, changed: () => void) => Promise<void>} */
async function watch(element, id, signal, changed) {
  const url = path`/runs/${id}`;
  const snapshot = () => get(`${url}?view=steps`, signal);
  const run = new Run(await snapshot());
  const reload = paced(signal, 500, async () => {
    run.reset(await snapshot());
    if (hasEnded(run.view)) changed();
    questions.refresh();
    draw();
  });
  const link = (/** @type {object} */ params) => runLink(id) + query(params);
  const questions = questionsPanel({ run, url, signal, chosen: () => undefined, reload, link });
  const live = h(".stack.replied");
  element.replaceChildren(live, questions.element);

  const draw = paced(signal, 250, () => {
    const waits = [run.view, ...(run.steps ?? [])].map((one) => one.waiting_for);
    const wait = waits[0] ?? waits.find((one) => one?.kind === "gathering");
    patch(
      live,
      [...run.texts].slice(0, 3).map(writing),
      wait &&
        !isAnswerable(wait) &&
        h("p.callout", { "data-status": "waiting" }, quotedWait(wait, cut(waiting(wait), 400))),
    );
  });
  /** @type {(type: string, event: any) => void} */
  const receive = (type, event) => {
    if (type === "step_delta") run.write(event);
    else if (event?.seq) {
      run.apply(event);
      (event.type === "messages_taken" ? changed : reload)();
    }
    draw();
  };
  follow(`${url}/events`, signal, receive, String(run.view.seq));
  questions.refresh();
  draw();
}
