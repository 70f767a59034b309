// The scores of a run: how they read, and the dialog that gives one.

import { may } from "../access.js";
import { path, put } from "../api.js";
import { h } from "../dom.js";
import { cut, score } from "../format.js";
import { dialog, field } from "./forms.js";
import { button, caller, moment, note, tile } from "./widgets.js";

/** @typedef {Record<string, {value: number, comment?: string, by?: string, at: string}>} Scores */

const MOST_IN_A_ROW = 3;

/** People give the same score to one run after another. */
let lastName = "";

/**
 * For a row of a list.
 * @param {Scores} [scores]
 */
export function scoreTags(scores = {}) {
  const all = Object.entries(scores);
  return [
    all
      .slice(0, MOST_IN_A_ROW)
      .map(([name, { value, comment }]) => h("span.score", { title: comment }, `${name} `, h("b", {}, score(value)))),
    all.length > MOST_IN_A_ROW && h("span.score", {}, `+${all.length - MOST_IN_A_ROW}`),
  ];
}

/**
 * For the page of a run.
 * @param {Scores} [scores]
 */
export function scoreTiles(scores = {}) {
  const tiles = Object.entries(scores).map(([name, { value, comment, by, at }]) =>
    tile(
      name,
      score(value),
      comment && h("p.prose", {}, cut(comment, 1000)),
      note(by && [caller(by), " · "], moment(at)),
    ),
  );
  return tiles.length > 0 && h("section.tiles.scores", { "aria-label": "Scores" }, tiles);
}

/**
 * @param {{run_id: string, scores?: Scores}} run
 * @param {() => void} saved
 */
export function scoreButton({ run_id: id, scores = {} }, saved) {
  const open = () => {
    const name = h("input", { name: "name", required: true, value: lastName || Object.keys(scores)[0] });
    const value = h("input", { name: "value", type: "number", step: "any", required: true });
    const comment = h("textarea", { rows: 2 });
    const fields = [
      h(
        ".fields",
        {},
        field("Name", name, "Such as helpful."),
        field("Value", value, "Such as 1 for good and 0 for bad."),
      ),
      field("Comment", comment, "Optional. The score replaces an earlier one of the same name."),
    ];
    dialog("Score this run", fields, "Save", async () => {
      const body = { value: Number(value.value), comment: comment.value.trim() || undefined };
      await put(path`/runs/${id}/scores/${name.value.trim()}`, body);
      lastName = name.value.trim();
      saved();
    });
    if (name.value) value.focus();
  };
  return may("submit") && button("Score…", open);
}
