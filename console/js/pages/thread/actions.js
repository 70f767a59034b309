// Stopping and erasing a thread, and replacing its state.

import { may, mayStart } from "../../access.js";
import { runLink } from "../../address.js";
import { post, put } from "../../api.js";
import { h } from "../../dom.js";
import { count } from "../../format.js";
import { dialog, jsonField } from "../../parts/forms.js";
import { button, note, notify } from "../../parts/widgets.js";

/** @typedef {import("./turns.js").Thread} Thread */
/** @typedef {(thread: Thread, url: (below: string) => string, changed: () => void) => void} Action */

/** @type {(...args: Parameters<Action>) => unknown} */
export function actions(thread, url, changed) {
  /** @type {(text: string, action: Action) => Element} */
  const offer = (text, action) => button(text, () => action(thread, url, changed));
  const isBusy = Boolean(thread.running || thread.waiting.length || thread.delayed.length);
  return [
    may("operate") && isBusy && offer("Stop…", stop),
    may("operate") && mayStart(thread.name) && offer("Replace state…", replaceState),
    may("admin") && thread.created_at && offer("Erase…", erase),
  ];
}

/**
 * It names the turn that the user has seen, so that a later one is not stopped in its place.
 * @type {Action}
 */
function stop({ running }, url, changed) {
  const all = h("input", { type: "checkbox", checked: !running, required: !running });
  const content = [
    running && h("p", {}, `Turn ${running.number} is cancelled, and its undos run. The state stays as it was.`),
    h("label.row", {}, all, "Cancel all waiting and delayed messages"),
  ];
  dialog("Stop this thread?", content, "Stop", async () => {
    const { stopped } = await post(url("/stop"), { turn: running?.run_id, all: all.checked });
    notify(stopped.length ? `Stopped ${count(stopped.length, "run")}` : "Nothing was left to stop");
    changed();
  });
}

/** @type {Action} */
function replaceState({ state }, url, changed) {
  const { element, read } = jsonField("State", state);
  const hint = note("This is a turn of its own. It waits behind the open turns, and overwrites what they have set.");
  dialog("Replace the state", [element, hint], "Replace", async () => {
    if (read() === undefined) throw new Error("Enter a state, such as null or [].");
    await put(url("/state"), { state: read() });
    changed();
  });
}

/** @type {Action} */
function erase({ turns }, url) {
  const text = `Its state, its ${count(turns, "turn")} and their runs are removed, and its delayed messages are cancelled.`;
  dialog("Erase this thread?", h("p", {}, text, " This cannot be undone."), "Erase", async () => {
    location.assign(runLink((await post(url("/erase"))).run_id));
  });
}
