// The cases of an evaluation, the worst first, and the chosen one side by side.

import { here, param, runLink } from "../../address.js";
import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { cut, number, score } from "../../format.js";
import { paced } from "../../pace.js";
import { comparison } from "../../parts/comparison.js";
import { OUTCOMES, change, outcomeBadge } from "../../parts/outcomes.js";
import { quoted } from "../../parts/quoted.js";
import { chip, empty, note } from "../../parts/widgets.js";

/**
 * @typedef {{scores?: Record<string, number>, turns: number, cost_usd: number | null}} Side
 * @typedef {{source: string, replay?: string | null, outcome: string, reason?: string, before?: Side, after?: Side}} Case
 */

const PAGE = 25;

/**
 * Each score of a case before and after. One that is missing counts as 0, as it does in the means.
 * @param {Case} one
 */
function scoresOf({ before, after }) {
  const names = Object.keys({ ...before?.scores, ...after?.scores });
  return names.map((name) => {
    const [was, is] = [before?.scores?.[name], after?.scores?.[name]];
    return { name, was, is, gain: (is ?? 0) - (was ?? 0) };
  });
}

/**
 * A gain in one score does not make up for a loss in another.
 * @param {Case} one
 */
const worstGain = (one) => Math.min(0, ...scoresOf(one).map(({ gain }) => gain));

/** @type {Record<string, (one: Case) => boolean>} The values of the parameter `show`. */
const VIEWS = {
  worse: (one) => scoresOf(one).some(({ gain }) => gain < 0),
  better: (one) => scoresOf(one).some(({ gain }) => gain > 0),
  ...Object.fromEntries(
    Object.keys(OUTCOMES).map((outcome) => [outcome, (/** @type {Case} */ one) => one.outcome === outcome]),
  ),
};

/** @param {Case} one */
const keyOf = (one) => one.replay ?? one.source;

/**
 * @param {Case[]} cases
 * @param {AbortSignal} signal
 */
export function casesPanel(cases, signal) {
  const order = Object.keys(OUTCOMES);
  const sorted = cases
    .map((one) => ({ one, gain: worstGain(one) }))
    .sort((a, b) => a.gain - b.gain || order.indexOf(b.one.outcome) - order.indexOf(a.one.outcome))
    .map(({ one }) => one);
  const views = new Map(Object.entries(VIEWS).map(([name, test]) => [name, sorted.filter(test)]));
  const [chips, list, detail] = [
    h(".row"),
    h(".card.flush"),
    h("section.card.stack", { id: "case", "aria-label": "The chosen case" }),
  ];
  /** @type {Case | undefined | null} */
  let shown = null;
  /** @type {Map<string, string>} An evaluation holds no data of its sources, so their previews are read one by one. */
  const titles = new Map();
  const drawSoon = paced(signal, 100, () => draw());

  /** @param {Case} one */
  function titleOf({ source }) {
    if (!titles.has(source)) {
      titles.set(source, "…");
      get(path`/runs/${source}?view=summary`, signal)
        .then(
          (run) => run.preview?.input || run.goal,
          () => "",
        )
        .then((title) => titles.set(source, title || source))
        .then(drawSoon);
    }
    return titles.get(source) ?? source;
  }

  /** @param {Event} [event] */
  function draw(event) {
    const matching = views.get(param("show")) ?? sorted;
    const place = Math.max(
      matching.findIndex((one) => keyOf(one) === param("case")),
      0,
    );
    const start = place - (place % PAGE);
    /** @type {(name: string, some: Case[]) => unknown} */
    const view = (name, some) =>
      (some.length > 0 || some === matching) &&
      chip(here({ show: name, case: "" }), some === matching, name || "all", h("b", {}, number(some.length)));
    /** @type {(index: number, text: string) => unknown} */
    const turn = (index, text) =>
      matching[index] && h("a.button.quiet", { href: here({ case: keyOf(matching[index]) }) }, text);
    patch(
      chips,
      h("h2", {}, "Cases"),
      view("", sorted),
      [...views].map(([name, some]) => view(name, some)),
    );
    patch(
      list,
      h(
        "ul.cases",
        {},
        matching.slice(start, start + PAGE).map((one) => row(one, titleOf(one), one === matching[place])),
      ),
      matching.length === 0 && empty("No such cases."),
      matching.length > PAGE &&
        h(
          ".row.spread.pager",
          {},
          note(`${number(start + 1)} to ${number(Math.min(start + PAGE, matching.length))}`),
          h(".row", {}, turn(start - PAGE, "Previous"), turn(start + PAGE, "Next")),
        ),
    );
    if (shown !== matching[place]) open((shown = matching[place]), Boolean(event && param("case")));
  }

  /**
   * @param {Case | undefined} one
   * @param {boolean} wasChosen
   */
  async function open(one, wasChosen) {
    if (!one) return detail.replaceChildren(empty("No case is chosen."));
    detail.setAttribute("aria-busy", "true");
    const body = one.replay
      ? await get(path`/runs/${one.replay}/comparison`, signal).then(comparison, (error) =>
          h("p.error", {}, quoted(`The runs cannot be compared: ${error.message}`)),
        )
      : h(
          "p.callout",
          { "data-status": "waiting" },
          quoted(one.reason),
          " ",
          h("a", { href: runLink(one.source) }, "Show the source"),
        );
    if (one !== shown) return;
    const isExplained = !one.reason || !one.replay || one.outcome === "diverged";
    detail.removeAttribute("aria-busy");
    detail.replaceChildren(
      h(
        ".row",
        {},
        outcomeBadge(one.outcome),
        note(one.replay ? OUTCOMES[one.outcome]?.meaning : "This run was not replayed."),
        h(".row.end", {}, scoreChanges(one)),
      ),
      ...(isExplained ? [] : [h("p.error", {}, quoted(one.reason))]),
      body,
    );
    const { top } = detail.getBoundingClientRect();
    if (wasChosen && (top < 0 || top > innerHeight - 200)) detail.scrollIntoView();
  }

  addEventListener("hashchange", draw, { signal });
  draw();
  return h(".stack", {}, chips, h(".chooser", {}, list, detail));
}

/** @param {number | undefined} value */
const orNone = (value) => (value === undefined ? "none" : score(value));

/**
 * The scores that have changed, the greatest loss first.
 * @param {Case} one
 */
const scoreChanges = (one) =>
  scoresOf(one)
    .filter(({ gain }) => gain !== 0)
    .sort((a, b) => a.gain - b.gain)
    .map(({ name, was, is, gain }) => h("span.note", {}, `${name} `, change(orNone(was), orNone(is), gain)));

/** @type {(one: Case, title: string, isChosen: boolean) => Element} */
const row = (one, title, isChosen) =>
  h(
    "li",
    { "data-key": keyOf(one) },
    h(
      "a",
      { href: here({ case: keyOf(one) }), "aria-current": isChosen, "data-item": true },
      h("span.gist", {}, cut(title, 200)),
      h("span.row", {}, outcomeBadge(one.outcome), scoreChanges(one)[0]),
    ),
  );
