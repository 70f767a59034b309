// The time axis of the timeline: round times since the start of the run, as many as fit.

import { h, patch } from "../../dom.js";
import { number } from "../../format.js";

const LABEL_PX = 56;
/** @type {[name: string, ms: number, steps: number[]][]} */
const UNITS = [
  ["ms", 1, [1, 2, 5, 10, 20, 50]],
  ["s", 1000, [0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30]],
  ["min", 60_000, [1, 2, 5, 10, 15, 30]],
  ["h", 3_600_000, [1, 2, 3, 6, 12]],
  ["d", 86_400_000, [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000]],
];
const STEPS = UNITS.flatMap(([unit, ms, steps]) => steps.map((step) => ({ unit, step, ms: step * ms })));

/**
 * @param {HTMLElement} rows Its lanes get a line at each tick.
 * @param {() => number} whole The milliseconds that a lane stands for.
 * @param {AbortSignal} signal
 */
export function timeAxis(rows, whole, signal) {
  const lane = h("span.ticks");
  const element = h(".axis", { "aria-hidden": "true" }, h("span", {}, "Step"), lane, h("span.figure", {}, "Time"));

  function draw() {
    const span = Math.max(whole(), 1);
    const tick = STEPS.find(({ ms }) => (ms / span) * lane.clientWidth >= LABEL_PX);
    const share = tick ? tick.ms / span : 2;
    rows.style.setProperty("--tick", `${100 * share}%`);
    const label = (/** @type {unknown} */ _, /** @type {number} */ index) =>
      h(
        "span",
        { style: { left: `${100 * share * index}%` } },
        index && tick ? `${number(index * tick.step)} ${tick.unit}` : 0,
      );
    patch(lane, span > 0 && Array.from({ length: Math.floor(1 / share) + 1 }, label));
  }
  const sizes = new ResizeObserver(draw);
  sizes.observe(lane);
  signal.addEventListener("abort", () => sizes.disconnect());
  return { element, draw };
}
