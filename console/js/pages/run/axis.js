// The time axis of the timeline: round times, as many as fit, and the lengths of the gaps that it compresses.

import { h, patch } from "../../dom.js";
import { duration, number } from "../../format.js";

/** @import { Scale } from "./scale.js" */
/** @typedef {{at: number, text: string}} Label */

const [LABEL_PX, CHARACTER_PX] = [56, 7];
/** @type {[name: string, ms: number, steps: number[]][]} */
const UNITS = [
  ["ms", 1, [1, 2, 5, 10, 20, 50]],
  ["s", 1000, [0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30]],
  ["min", 60_000, [1, 2, 5, 10, 15, 30]],
  ["h", 3_600_000, [1, 2, 3, 6, 12]],
  ["d", 86_400_000, [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000]],
];
const STEPS = UNITS.flatMap(([unit, ms, steps]) => steps.map((step) => ({ unit, step, ms: step * ms })));

/** @param {number} share */
export const percent = (share) => `${(100 * share).toFixed(2)}%`;

/**
 * @param {HTMLElement} rows Its lanes get a line at each tick, and a band for each gap.
 * @param {() => void} resized
 * @param {AbortSignal} signal
 */
export function timeAxis(rows, resized, signal) {
  const element = h("span.ticks", { "aria-hidden": "true" });

  /** @type {(scale: Scale, start: number) => void} `start` is that of the run. */
  function draw(scale, start) {
    const width = element.clientWidth;
    const ticks = roundTimes(scale, width);
    rows.style.setProperty("--ticks", lines(ticks));
    rows.style.setProperty("--gaps", bands(scale));
    const offset = scale.from - start;
    /** @param {Label} label It is centered on its place, so near the beginning it would reach into the column before. */
    const inside = ({ at, text }) => ({ at: Math.max(at, (CHARACTER_PX * text.length) / 2 / width), text });
    const origin = inside({ at: 0, text: offset > 0 ? duration(offset) : "0" });
    const lengths = scale.gaps.map((gap) => ({ at: gap.left + gap.width / 2, text: `⋯ ${duration(gap.ms)}` }));
    const gaps = apart(lengths.map(inside), LABEL_PX / width);
    /** @param {Label} label */
    const isBesideGaps = ({ at, text }) =>
      gaps.every((gap) => Math.abs(gap.at - at) * width >= (CHARACTER_PX * (gap.text.length + text.length)) / 2);
    const times = ticks.map(({ at, text, isAfterGap }) => ({ at, text: offset > 0 || isAfterGap ? `+${text}` : text }));
    // The time at which a later part of the run begins is written to the right of its tick, and needs the room there.
    const later = times.filter(
      ({ at }) => offset <= 0 || at * width > CHARACTER_PX * origin.text.length + LABEL_PX / 2,
    );
    const labels = [...[origin, ...later].filter(isBesideGaps), ...gaps];
    /** @param {Label} label */
    const label = ({ at, text }) => h("span", { style: { left: percent(at) } }, text);
    patch(element, Number.isFinite(scale.to - scale.from) && labels.map(label));
  }
  const sizes = new ResizeObserver(resized);
  sizes.observe(element);
  signal.addEventListener("abort", () => sizes.disconnect());
  return { element, draw };
}

/**
 * The ticks of an axis that is `width` pixels wide. Those after a gap count from its end.
 * @type {(scale: Scale, width: number) => (Label & {isAfterGap: boolean})[]}
 */
export function roundTimes({ stretches, sharePerMs, place }, width) {
  const tick = STEPS.find(({ ms }) => ms * sharePerMs * width >= LABEL_PX);
  if (!tick) return [];
  return stretches.flatMap(([from, to], stretch) =>
    Array.from({ length: Math.floor((to - from) / tick.ms) }, (_, index) => ({
      at: place(from + (index + 1) * tick.ms),
      text: `${number((index + 1) * tick.step)} ${tick.unit}`,
      isAfterGap: stretch > 0,
    })),
  );
}

/** @param {Label[]} ticks */
function lines(ticks) {
  const stops = [0, ...ticks.map(({ at }) => at)].map(
    (at) => `transparent 0 ${percent(at)}, var(--line) 0 calc(${percent(at)} + 1px)`,
  );
  return `linear-gradient(to right, ${stops.join(", ")}, transparent 0)`;
}

/** @type {(labels: Label[], distance: number) => Label[]} */
function apart(labels, distance) {
  let last = -Infinity;
  return labels.filter(({ at }) => at - last >= 1.5 * distance && (last = at) >= 0);
}

/** @param {Scale} scale */
function bands({ gaps }) {
  const stops = gaps.map(({ left, width }) => `transparent 0 ${percent(left)}, var(--line) 0 ${percent(left + width)}`);
  return gaps.length ? `linear-gradient(to right, ${stops.join(", ")}, transparent 0)` : "none";
}
