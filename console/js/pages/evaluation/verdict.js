// What an evaluation has found: its verdict, its figures, and what got better and worse.

import { h } from "../../dom.js";
import { count, dollars, line, number, percent, score } from "../../format.js";
import { OUTCOMES, change } from "../../parts/outcomes.js";
import { quoted } from "../../parts/quoted.js";
import { badge, card, soft, table, tile } from "../../parts/widgets.js";

/**
 * @typedef {{name: string, limit: number, value: number | null, passed: boolean}} Threshold
 * @typedef {Record<"before_usd" | "after_usd" | "ratio" | "spent_usd", number | null>} Sums
 * @typedef {{before: number, after: number, baseline?: number, better: number, worse: number}} Score
 *
 * @typedef {object} Summary The result of an evaluation without its cases.
 * @property {boolean} passed
 * @property {boolean} complete
 * @property {Record<string, number>} counts
 * @property {Sums & {has_unpriced_scorer?: boolean}} cost
 * @property {Record<string, Score>} scores
 * @property {Threshold[]} thresholds
 * @property {string[]} [errors] Why it is not complete.
 * @property {string[]} [warnings]
 */

/** @type {Record<string, string>} */
const THRESHOLDS = { max_cost_ratio: "Cost ratio", max_diverged: "Diverged or failed" };
/**
 * A threshold in words.
 * @param {Threshold} threshold
 */
function spelled({ name, limit, value }) {
  const format = name === "max_diverged" ? percent : score;
  // A value that has just missed its limit must not be rounded to it.
  const isClose = value !== null && value !== limit && format(value) === format(limit);
  return {
    title: THRESHOLDS[name] ?? name.replace(/^min\./, "Mean of "),
    limit: `${name.startsWith("min.") ? "at least" : "at most"} ${format(limit)}`,
    value: value === null ? "unknown" : isClose ? String(value) : format(value),
  };
}

/**
 * A report with `null` for each sum that lacks the cost of a model without a price.
 * @param {Summary & {cases: Record<string, any>[]}} report
 * @returns {Summary}
 */
export function withKnownCosts({ cases, cost, ...summary }) {
  /** @type {(usd: number | null, ...sides: string[]) => number | null} */
  const known = (usd, ...sides) =>
    cases.some((one) => sides.some((side) => one[side]?.turns > 0 && one[side].cost_usd == null)) ? null : usd;
  const sums = {
    before_usd: known(cost.before_usd, "before"),
    after_usd: known(cost.after_usd, "after"),
    spent_usd: cost.has_unpriced_scorer ? null : known(cost.spent_usd, "after", "baseline"),
  };
  return { ...summary, cost: { ...cost, ...sums } };
}

/** @param {Summary} summary */
export function verdictBadge({ passed, complete, thresholds }) {
  if (!complete) return badge("waiting", "incomplete");
  if (!passed) return badge("failed", "not passed");
  return badge("completed", thresholds?.length === 0 ? "finished" : "passed");
}

/** @param {Summary} summary */
export function verdict({ passed, complete, thresholds, errors = [], warnings = [] }) {
  const missed = thresholds.filter((one) => !one.passed).map(spelled);
  const all = count(thresholds.length, "threshold");
  const [status, title, text] = !complete
    ? ["waiting", "Incomplete, so it cannot pass.", errors.map((error) => quoted(`\n${error}`))]
    : !passed
      ? ["failed", "Not passed.", missed.map(({ title, limit, value }) => `${title}: ${value}, but must be ${limit}. `)]
      : thresholds.length
        ? ["completed", "Passed.", `It has met ${thresholds.length} of ${all}.`]
        : ["pending", "Finished.", "It has no thresholds, so the verdict is yours."];
  return [
    h("p.callout.verdict", { "data-status": status }, h("b", {}, title), " ", text),
    warnings.length > 0 && h("p.callout", { "data-status": "waiting" }, quoted(warnings.join("\n"))),
  ];
}

/** @param {Summary} summary */
export const tally = ({ counts }) =>
  line(...Object.keys(OUTCOMES).map((name) => counts[name] > 0 && `${number(counts[name])} ${name}`));

/** @param {Summary} summary */
export function figures(summary) {
  const { counts, cost } = summary;
  const outcomes = Object.entries(OUTCOMES).filter(([name]) => counts[name] > 0);
  const bar = outcomes.map(([name, { status }]) =>
    h("i", { "data-status": status, style: { flexGrow: counts[name] } }),
  );
  const rise = cost.ratio == null ? 0 : cost.ratio - 1;
  return h(
    ".tiles.of-evaluation",
    {},
    tile("Cases", number(counts.cases), h("span.shares", {}, bar), soft(tally(summary))),
    tile(
      "Cost of these runs",
      change(dollars(cost.before_usd), dollars(cost.after_usd)),
      Math.abs(rise) >= 0.001 && soft(`${percent(Math.abs(rise))} ${rise > 0 ? "more" : "less"}`),
    ),
    tile("Spent on this evaluation", dollars(cost.spent_usd)),
  );
}

/** @param {Summary} summary */
export function tables({ scores, thresholds }) {
  const hasBaseline = Object.values(scores).some((one) => one.baseline != null);
  /** @type {(cases: number, status: string) => Element} */
  const moved = (cases, status) =>
    cases ? h("b.toned", { "data-status": status }, count(cases, "case")) : soft("none");
  const scoreRows = Object.entries(scores).map(([name, { before, after, baseline, better, worse }]) => [
    name,
    name,
    change(score(before), score(after), after - before),
    ...(hasBaseline ? [score(baseline)] : []),
    moved(better, "completed"),
    moved(worse, "failed"),
  ]);
  const thresholdRows = thresholds.map((one) => {
    const { title, limit, value } = spelled(one);
    return [one.name, title, limit, value, one.passed ? badge("completed", "met") : badge("failed", "missed")];
  });
  return h(
    ".halves.findings",
    {},
    scoreRows.length > 0 &&
      card("Scores", table(["Score", "Mean", ...(hasBaseline ? ["Baseline"] : []), "Better", "Worse"], scoreRows)),
    thresholdRows.length > 0 && card("Thresholds", table(["Threshold", "Limit", "Value", "Verdict"], thresholdRows)),
  );
}
