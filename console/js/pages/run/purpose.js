// Says so if a run is a replay, an evaluation or a message that has joined a turn, and leads to the page that explains it.

import { comparisonLink, evaluationLink, runLink } from "../../address.js";
import { h } from "../../dom.js";
import { isEvaluation } from "../../model.js";

/**
 * @param {object} run
 * @param {string} run.run_id
 * @param {Record<string, string>} run.labels
 * @param {string} [run.joined]
 * @param {{source: string, evaluation?: string, approximate: boolean, rehearses?: string}} [run.replay]
 */
export function purpose({ run_id: id, labels, joined, replay }) {
  /** @type {(text: unknown, ...links: unknown[]) => Element} */
  const banner = (text, ...links) =>
    h(".callout.row.spread.purpose", { "data-status": "running" }, h("span", {}, text), h(".row.links", {}, links));
  if (joined) {
    const text = [
      h("b", {}, "This message has joined a turn. "),
      "It has no steps of its own, and ends as the turn does.",
    ];
    return banner(text, h("a", { href: runLink(joined) }, "Show the turn"));
  }
  if (!replay) {
    const link = h("a", { href: evaluationLink(id) }, "Show its verdict and cases");
    return isEvaluation({ labels }) && banner(h("b", {}, "This run is an evaluation."), link);
  }
  const source = h("a", { href: runLink(replay.source) }, "Source");
  if (replay.rehearses && replay.evaluation) {
    const text = [h("b", {}, "This run is part of a rehearsal. "), "It calls nothing, and its result is a verdict."];
    return banner(text, source, h("a", { href: evaluationLink(replay.evaluation, id) }, "Rehearsal"));
  }
  return banner(
    [
      h("b", {}, "This run is a replay. "),
      "It calls only models; its tools are answered from the record of its source.",
      replay.approximate && " It is approximate: a call got the result of one with another input.",
    ],
    h("a", { href: comparisonLink(id) }, "Compare with the source"),
    source,
    replay.evaluation && h("a", { href: evaluationLink(replay.evaluation, id) }, "Evaluation"),
  );
}
