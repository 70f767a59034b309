// A replay beside its source: their results, and their calls with the first difference marked.

import { runLink } from "../address.js";
import { h } from "../dom.js";
import { count, cut, dollars, json, line } from "../format.js";
import { asRead, sideBySide } from "./differences.js";
import { quoted } from "./quoted.js";
import { value } from "./value.js";
import { badge, button, note, section, soft } from "./widgets.js";

/**
 * @typedef {{step: string, tool: string, kind: string, model?: string, input: unknown, output: unknown, error?: string | null, kept?: boolean, approximate?: boolean}} Call
 * @typedef {{run_id: string, status: string, input: unknown, result: unknown, error?: string | null, turns: number, cost_usd: number | null, calls: Call[]}} Side
 * @typedef {{step: string, text: string, call?: {tool: string, input: unknown}, nearest?: {step: string, tool: string, input: unknown}}} Miss
 * @typedef {{source: Side, replay: Side, outcome: string, first_difference: number | null, miss?: Miss}} Comparison
 */

const TITLES = ["Source", "Replay"];
/** How many calls are shown at first before the first difference, and how many each click adds. */
const [CALLS_BEFORE, MORE_CALLS] = [5, 50];

/**
 * It keeps which calls are open, so it is inserted as it is and never patched.
 * @param {Comparison} compared
 */
export function comparison(compared) {
  const { source, replay, miss } = compared;
  const sides = [source, replay];
  const ending = (/** @type {Side} */ side) =>
    side.status === "completed" ? side.result : (side.error ?? side.status);
  const isBoth = sides.every((side) => side.status === "completed");
  const results = isBoth
    ? sideBySide(TITLES, sides.map(ending))
    : h(
        ".sides",
        {},
        sides.map((side, index) => h(".stack.tight", {}, note(TITLES[index]), plain(side, ending(side)))),
      );
  return h(
    ".stack.comparison",
    {},
    h(".sides.heads", {}, sides.map(sideHead)),
    h("details", {}, h("summary", {}, h("b", {}, "Input "), soft(oneLine(source.input))), value("Input", source.input)),
    miss && missed(miss, source),
    section("Result", results),
    calls(compared),
  );
}

/** @param {unknown} content */
const oneLine = (content) => cut(asRead(content), 400).replace(/\s+/g, " ");

/** @type {(side: Side, content: unknown) => Element} */
const plain = ({ status }, content) =>
  status === "completed"
    ? h("pre", { tabindex: 0 }, cut(asRead(content), 4096))
    : h("p.callout", { "data-status": status }, cut(asRead(content), 600));

/** @type {(side: Side, index: number) => Element} */
const sideHead = ({ run_id: id, status, turns, cost_usd: usd }, index) =>
  h(
    ".row",
    {},
    h("a", { href: runLink(id) }, h("b", {}, TITLES[index])),
    badge(status),
    turns > 0 && soft(line(count(turns, "turn"), dollars(usd))),
  );

/**
 * @param {Miss} miss
 * @param {Side} source
 */
function missed({ step, text, call, nearest }, source) {
  const titles = [
    nearest
      ? [
          "Nearest recorded call: ",
          h("code", {}, nearest.tool),
          " in ",
          h("a", { href: runLink(source.run_id, nearest.step) }, nearest.step),
        ]
      : "Nearest recorded call",
    ["New call, not made: ", h("code", {}, call?.tool), ` in ${step}`],
  ];
  return h(
    ".stack.tight.miss",
    {},
    h("h3", {}, "Where it diverged"),
    h("p.callout", { "data-status": "waiting" }, quoted(cut(text, 600))),
    call && sideBySide(titles, [nearest?.input, call.input]),
  );
}

/** @param {Comparison} compared */
function calls({ source, replay, first_difference: first }) {
  const total = Math.max(source.calls.length, replay.calls.length);
  let from = Math.max((first ?? 0) - CALLS_BEFORE, 0);
  let to = from;
  /** @type {(start: number, end: number) => Element[]} */
  const rows = (start, end) =>
    Array.from({ length: end - start }, (_, index) => start + index).map((index) =>
      pair([source.calls[index], replay.calls[index]], index === first),
    );
  const list = h(".calls");
  const earlier = button("Show earlier calls", () => extend(Math.max(from - MORE_CALLS, 0), to), ".quiet");
  const later = button("Show later calls", () => extend(from, Math.min(to + MORE_CALLS, total)), ".quiet");
  /** @type {(start: number, end: number) => void} */
  const extend = (start, end) => {
    list.prepend(...rows(start, from));
    list.append(...rows(to, end));
    [from, to, earlier.hidden, later.hidden] = [start, end, start === 0, end === total];
  };
  extend(from, Math.min(from + MORE_CALLS, total));
  return total > 0 && section("Calls", first === null && note("Both have made the same calls."), earlier, list, later);
}

/**
 * The calls of both runs at one place in their order.
 * @param {(Call | undefined)[]} both
 * @param {boolean} isFirstDifference
 */
function pair(both, isFirstDifference) {
  const inputs = both.map((call) => call?.input);
  const outputs = both.map((call) => call && (call.error ? { error: call.error } : call.output));
  const differs = (/** @type {unknown[]} */ [one, other]) => json(one) !== json(other);
  const isDifferent = [inputs, outputs, both.map((call) => call?.tool)].some(differs);
  const tag = isFirstDifference ? badge("waiting", "first difference") : soft(isDifferent ? "differs" : "same");
  /** @type {(call: Call | undefined, side: number) => Element} */
  const name = (call, side) =>
    h(
      "span.row",
      {},
      call
        ? [
            h("b", {}, call.tool),
            soft(
              line(
                call.model,
                call.step,
                call.approximate && "approximate",
                side === 1 && call.kind === "model" && (call.kept ? "kept" : "asked anew"),
              ),
            ),
          ]
        : soft("no call"),
      side === 1 && h("span.end", {}, tag),
    );
  const element = h(
    "details.pair",
    { open: isFirstDifference, "aria-current": isFirstDifference },
    h("summary", {}, both.map(name)),
  );
  /** @type {(what: string, values: unknown[]) => Element} */
  const block = (what, values) =>
    sideBySide(
      TITLES.map((side) => `${what} of the ${side.toLowerCase()}`),
      values,
    );
  // Comparing costs time, so it waits until somebody looks.
  const fill = () => element.append(h(".stack", {}, block("Input", inputs), block("Output", outputs)));
  if (isFirstDifference) fill();
  else element.addEventListener("toggle", fill, { once: true });
  return element;
}
