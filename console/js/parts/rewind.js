// What the console says about a rewind, at the top of every page and on a run's, and how a person clears it.

import { may, session } from "../access.js";
import { get, path, post } from "../api.js";
import { h } from "../dom.js";
import { hasEnded } from "../model.js";
import { consent } from "./effects.js";
import { dialog } from "./forms.js";
import { button } from "./widgets.js";

/**
 * @typedef {{at: string, extent: string, cause: string}} Mark
 * @typedef {{run_id: string, status: string, rewound?: {extent: string, cleared: boolean}}} Run
 */

const CERTAIN = {
  title: "The store was rewound",
  doubt: "At-most-once calls may have been made before, so each is in doubt until a look-up or a person settles it.",
  standstill: " Deadlines and undos wait until the rewind is cleared.",
  clearing: "Deadlines that have passed expire at once, and undos start. Answer the open questions first.",
};
const POSSIBLE = {
  title: "The store may have been rewound",
  doubt:
    "Calls with the option reconcile may have been made before, so each is in doubt until a look-up or a person settles it.",
  standstill: "",
  clearing: "This only removes the warning.",
};

/** @param {{extent: string}} rewind */
export const wording = ({ extent }) => (extent === "certain" ? CERTAIN : POSSIBLE);

/**
 * The mark that nobody has cleared. A node of an earlier version has no such route.
 * @type {(signal: AbortSignal) => Promise<Mark | null>}
 */
export const shownMark = (signal) =>
  get("/rewind", signal).then(
    ({ shown }) => shown,
    (error) => (error.status === 404 ? null : Promise.reject(error)),
  );

/** @param {Mark} mark */
export function storeNotice(mark) {
  const link = h("a", { href: "#/rewind" }, "Show the rewound runs");
  return h("p.callout.rewind", { "data-status": "waiting" }, h("b", {}, `${wording(mark).title}. `), link);
}

/** @param {Run} run */
export function runNotice(run) {
  if (!run.rewound || run.rewound.cleared || hasEnded(run)) return null;
  const { title, doubt, standstill } = wording(run.rewound);
  return h(
    ".callout.row.spread.rewound",
    { "data-status": "waiting" },
    h("span", {}, h("b", {}, `${title}. `), doubt, standstill),
    clearButton(run.rewound, run.run_id),
  );
}

/**
 * Clears the rewind for one run, or else for all.
 * @param {{extent: string}} rewind
 * @param {string} [run]
 */
export function clearButton(rewind, run) {
  const clear = async () => {
    await post(run ? path`/runs/${run}/clear-rewind` : "/rewind/clear");
    session.dispatchEvent(new Event("cleared"));
  };
  const open = () => {
    const content = [
      h("p", {}, wording(rewind).clearing, " Calls stay in doubt."),
      run ? h("code", {}, run) : h("p", {}, "Requests that are sent again with their keys are no longer looked up."),
      consent("I have checked what happened in the lost time", { required: true }).element,
    ];
    dialog(run ? "Clear the rewind for this run?" : "Clear the rewind for all runs?", content, "Clear", clear);
  };
  return may("operate", "/rewind") && button(run ? "Clear…" : "Clear all…", open);
}
