// The figures of the runs that match the filters, with their course over time.

import { param } from "../../address.js";
import { h, patch, s } from "../../dom.js";
import { count, dollars, duration, number, percent, score } from "../../format.js";
import { costOf, partial, watchFigures } from "../../parts/figures.js";
import { quoted } from "../../parts/quoted.js";
import { soft, tile } from "../../parts/widgets.js";
import { breakdown, groupings } from "./breakdown.js";
import { scoreFilter } from "./filter.js";

/** @import { Point, Stats } from "../../parts/figures.js" */

/** @type {Record<string, {step: string, text: string}>} */
const CHARTS = {
  "1h": { step: "1m", text: "the last hour, by the minute" },
  "24h": { step: "30m", text: "the last 24 hours, by the half hour" },
  "7d": { step: "3h", text: "the last 7 days, by 3 hours" },
  "30d": { step: "12h", text: "the last 30 days, by 12 hours" },
};
const MOST_SCORES = 3;

/**
 * Keeps `root` up to date until `signal` aborts.
 * @param {HTMLElement} root
 * @param {import("./filter.js").Filter} filter
 * @param {AbortSignal} signal
 */
export function showFigures(root, filter, signal) {
  const window = Object.hasOwn(CHARTS, param("within")) ? param("within") : "24h";
  const { step, text } = CHARTS[window];
  // The figures of the last filter stay until the new ones come, so that the page does not jump.
  root.setAttribute("aria-busy", "true");
  if (!root.firstChild)
    patch(root, h(".tiles", {}, tile("Runs", "–", bars([], "accepted", number))), h(".row", {}, groupings()));
  watchFigures({ ...filter, by: param("by") || "status", window, step }, signal, (stats) => {
    root.removeAttribute("aria-busy");
    if (stats instanceof Error)
      return patch(root, h("p.error", {}, quoted(`No figures: ${stats.message}`)), h(".row", {}, groupings()));
    const { selection } = stats;
    patch(
      root,
      h(".tiles", {}, tiles(stats)),
      h(
        ".row",
        {},
        groupings(),
        scoreFilter(Object.keys(selection.total.scores ?? {})),
        h("span.note.end.wide-only", {}, `The bars show ${text}.`),
      ),
      partial(selection),
      param("by") !== "" && breakdown(selection),
    );
  });
}

/** @param {Stats} stats */
function tiles({ selection: { total, partial: isPartial }, points }) {
  const { runs, failed, p50_ms: p50, p95_ms: p95 } = total;
  const least = isPartial && "≥ ";
  const scores = Object.entries(total.scores ?? {}).sort(([, a], [, b]) => b.count - a.count);
  return [
    tile("Runs", [least, number(runs)], bars(points, "accepted", number)),
    tile(
      "Failed",
      [least, number(failed), failed > 0 && soft(` ${percent(failed / runs)}`)],
      bars(points, "failed", number),
    ),
    tile("Cost", [least, costOf(total)], bars(points, "cost_usd", dollars)),
    tile("Tokens", [least, number(total.tokens)], bars(points, "tokens", number)),
    tile("Median time", duration(p50), p95 != null && soft(`p95 ${duration(p95)}`)),
    scores
      .slice(0, MOST_SCORES)
      .map(([name, one]) => tile(name, score(one.mean), soft(`mean of ${count(one.count, "run")}`))),
  ];
}

/**
 * @param {Point[]} points
 * @param {"accepted" | "failed" | "tokens" | "cost_usd"} key
 * @param {(value: number) => string} format
 */
function bars(points, key, format) {
  const most = Math.max(...points.map((point) => point[key]));
  /** @type {(point: Point, x: number) => Element | false} */
  const bar = (point, x) => {
    const height = Math.max(point[key] / most, 0.05);
    const at = new Date(point.at).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
    const tip = s("title", {}, `${at}: ${format(point[key])}`);
    return point[key] > 0 && s("rect", { x: x + 0.1, y: 1 - height, width: 0.8, height }, tip);
  };
  const status = key === "failed" ? "failed" : "running";
  return s(
    "svg.bars.wide-only",
    { viewBox: `0 0 ${points.length} 1`, preserveAspectRatio: "none", "data-status": status, "aria-hidden": "true" },
    points.map(bar),
  );
}
