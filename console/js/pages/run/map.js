// A map of a run: how far it is, what it has cost, why items have failed, and the items.
//
// The node sums the items up, so the page reads and draws the same amount for ten items as for a million.

import { choose, here, param, runLink } from "../../address.js";
import { errorOf } from "../../compat.js";
import { h, patch } from "../../dom.js";
import { count, cut, dollars, duration, line, number, percent, score } from "../../format.js";
import { hasEnded } from "../../model.js";
import { progressBar } from "../../parts/progress.js";
import { quoted } from "../../parts/quoted.js";
import { badge, note, sign, soft, tile } from "../../parts/widgets.js";
import { itemList, showItems } from "./map/items.js";
import { redoButton } from "./map/redo.js";

/**
 * @typedef {{error: string, type?: string, count: number, example: {index: number, run_id?: string, message: string}}} Cause
 * @typedef {{usd?: number | null, model_calls?: number, estimated?: boolean}} Spent
 * @typedef {{total: number, done: number, failed: number, running: number, pending: number, kept: number, asking: number}} Counts
 * @typedef {{per_second?: number, seconds_left?: number, spent?: Spent, errors: Cause[], other_errors: number}} Figures
 * @typedef {Counts & Figures & {step: string, workflow: string, status: string, parallel: number, tolerated: number}} MapView
 * @typedef {{run: import("../../model.js").Run, url: string, signal: AbortSignal, retried: () => void}} Context
 */

/** @param {Context} context */
export function mapPanel(context) {
  const { run } = context;
  const shown = () => chosenMap(run.view.maps ?? []);
  const items = itemList(context, shown);
  const summary = h(".stack");
  const element = h("section.card.stack", { id: "map" }, summary, items.element);

  function draw() {
    const map = shown();
    element.hidden = !map;
    if (map) patch(summary, title(context, map), progress(map), causes(map));
  }
  return { element, draw, refresh: items.refresh, advance: items.refresh, navigate: items.refresh };
}

/**
 * The map that the address names, or else the one that a person most likely wants to see.
 * @param {MapView[]} maps
 */
const chosenMap = (maps) =>
  maps.find(({ step }) => step === param("map")) ??
  maps.find((map) => !hasEnded(map)) ??
  maps.findLast(({ failed }) => failed > 0) ??
  maps.at(-1);

/** @type {(context: Context, map: MapView) => Element} */
function title({ run, retried }, map) {
  /** @type {MapView[]} */
  const maps = run.view.maps;
  const tolerated = map.tolerated >= map.total ? "all failures" : count(map.tolerated, "failure").replace(/^0/, "no");
  /** @param {{target: HTMLSelectElement}} event */
  const onchange = ({ target }) => choose({ map: target.value, items: "", error: "", after: "" });
  /** @param {MapView} one */
  const option = ({ step, failed }) =>
    h(
      "option",
      { value: step, selected: step === map.step },
      line(run.nameOf(step), failed && `${number(failed)} failed`),
    );
  return h(
    ".row.spread",
    {},
    h(
      ".row.title",
      {},
      h("h2", {}, "Map of ", h("a", { href: here({ step: map.step }) }, map.workflow)),
      maps.length > 1 && h("select", { "aria-label": "Map", onchange, "data-key": map.step }, maps.map(option)),
      hasEnded(map) && badge(map.status),
      h("span.note", {}, line(`${number(map.parallel)} at a time`, `tolerates ${tolerated}`)),
    ),
    redoButton(run.view, retried),
  );
}

/** @param {MapView} map */
function progress(map) {
  const { total, done, failed, running, pending, kept, asking, per_second: rate, seconds_left: left, spent } = map;
  const isOpen = !hasEnded(map);
  /** @type {(status: string, many: number, word: string) => Element} */
  const part = (status, many, word) => h("span", {}, sign(status), " ", h("b", {}, number(many)), ` ${word}`);
  const value = { "aria-valuemin": 0, "aria-valuemax": total, "aria-valuenow": done + failed };
  const share = total ? Math.floor((1000 * (done + failed)) / total) / 1000 : 1;
  const each = spent?.usd && done + failed > kept && !running && spent.usd / (done + failed - kept);
  return [
    h(
      ".stack.tight",
      {},
      h(".batch-bar", { role: "progressbar", "aria-label": "Items that have ended", ...value }, progressBar(map)),
      h(
        ".row.counts",
        {},
        part("completed", done, "done"),
        part("failed", failed, "failed"),
        isOpen && part("running", running - asking, "running"),
        asking > 0 &&
          h("a", { href: showItems(map, { items: "running" }) }, part("waiting", asking, "waiting for a person")),
        (isOpen || pending > 0) && part("pending", pending, "pending"),
        kept > 0 && soft(`${number(kept)} kept from the source`),
      ),
    ),
    h(
      ".tiles.of-run",
      {},
      tile("Progress", [percent(share), soft(` of ${count(total, "item")}`)]),
      (isOpen || rate) && tile("Rate", rate ? perTime(rate) : "–"),
      isOpen && tile("Time left", left == null ? "–" : duration(Math.max(left, 1) * 1000).replace(".0 ", " ")),
      Boolean(spent?.model_calls) &&
        tile(spent?.estimated ? "Cost ≈" : "Cost", [
          dollars(spent?.usd),
          each ? soft(` · ${dollars(each)} each`) : null,
        ]),
    ),
  ];
}

/** @param {number} perSecond */
function perTime(perSecond) {
  const [many, unit] =
    perSecond >= 1
      ? [perSecond, "second"]
      : perSecond >= 1 / 60
        ? [60 * perSecond, "minute"]
        : [3600 * perSecond, "hour"];
  return [score(Number(many.toPrecision(2))), soft(` per ${unit}`)];
}

/** @param {MapView} map */
function causes(map) {
  /** @param {string} error */
  const shown = (error) => cut(errorOf({ error, workflow: map.workflow }), 300);
  /** @param {Cause} cause */
  const row = ({ error, count: many, example }) =>
    h(
      "li",
      { "data-key": `cause ${error}` },
      h("a.many", { href: showItems(map, { items: "failed", error }), title: "List these items" }, count(many, "item")),
      h(
        "div",
        {},
        h("p.cause", {}, quoted(shown(error))),
        note(
          example.run_id ? h("a", { href: runLink(example.run_id) }, `Item ${example.index}`) : `Item ${example.index}`,
          example.message !== error && quoted(`: ${shown(example.message)}`),
        ),
      ),
    );
  return (
    map.failed > 0 &&
    h(
      ".stack.tight",
      {},
      h("h3", {}, "Failures by error"),
      h("ul.causes", {}, map.errors.map(row)),
      map.other_errors > 0 && note(`And ${count(map.other_errors, "item")} with other errors.`),
    )
  );
}
