// What a rehearsal has found: a verdict for each open run, the worst first, and the grounds of the chosen one.

import { here, param, runLink } from "../../address.js";
import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { count, dollars, line, number } from "../../format.js";
import { sideBySide } from "../../parts/differences.js";
import { quoted } from "../../parts/quoted.js";
import { value } from "../../parts/value.js";
import { badge, chip, note, soft } from "../../parts/widgets.js";

/**
 * @typedef {{source: string, verdict: string, workflow: string | null, replay: string | null, reason?: string}} Case
 * @typedef {{passed: boolean, verdicts: Record<string, number>, cost_usd: number | null}} Summary
 * @typedef {{target: string, step: string | null, input: unknown}} Call
 */

const PAGE = 25;

/** @type {Record<string, {status: string, meaning: string}>} */
const VERDICTS = {
  continues: { status: "completed", meaning: "The new code reaches the end of the record." },
  cannot_tell: { status: "pending", meaning: "A rehearsal cannot follow this run to the end of its record." },
  pays_again: { status: "waiting", meaning: "The run would ask a model anew, and leave a paid answer unused." },
  repeats_a_step: { status: "waiting", meaning: "The run would make a recorded call again, with another input." },
  asks_again: { status: "waiting", meaning: "The run would ask again for an approval, an answer or a signal." },
  would_be_held: { status: "failed", meaning: "Crane would hold the run until a person decides." },
  cannot_start: { status: "failed", meaning: "No worker with the new code would take the run." },
};

/** @param {string} verdict */
const spelled = (verdict) => verdict.replaceAll("_", " ");
/** @param {string} verdict */
const verdictOf = (verdict) => badge(VERDICTS[verdict]?.status ?? "pending", spelled(verdict));

/** @param {Summary} summary */
export const tallyVerdicts = ({ verdicts }) =>
  line(...Object.entries(verdicts).map(([name, runs]) => `${spelled(name)}: ${number(runs)}`));

/** @param {Summary & {cases: Case[]}} report */
export function rehearsalFindings(report) {
  const { passed, verdicts, cost_usd: usd, cases } = report;
  return h(
    "p.callout.verdict",
    { "data-status": passed ? "completed" : "failed" },
    h("b", {}, passed ? "Passed." : "Not passed."),
    ` With the new code, ${number(verdicts.continues ?? 0)} of ${count(cases.length, "open run")} would continue.`,
    verdicts.pays_again > 0 && ` The estimated cost of asking models again is ${dollars(usd)}.`,
  );
}

/**
 * @param {Case[]} cases
 * @param {AbortSignal} signal
 */
export function verdictsPanel(cases, signal) {
  const [chips, list] = [h(".row"), h(".card.flush")];
  const detail = h("section.card.stack", { id: "case", "aria-label": "The chosen run" });
  const names = [...new Set(cases.map((one) => one.verdict))];
  /** @type {Case | undefined} */
  let shown;
  function draw() {
    const view = names.includes(param("show")) ? param("show") : "";
    /** @param {string} name */
    const having = (name) => cases.filter((one) => !name || one.verdict === name);
    const matching = having(view);
    const chosen = matching.findIndex((one) => [one.source, one.replay].includes(param("case")));
    const place = Math.max(chosen, 0);
    const start = place - (place % PAGE);
    /** @type {(index: number, text: string) => unknown} */
    const turn = (index, text) =>
      matching[index] && h("a.button.quiet", { href: here({ case: matching[index].source }) }, text);
    /** @param {string} name */
    const choice = (name) =>
      chip(
        here({ show: name, case: "" }),
        name === view,
        spelled(name || "all"),
        h("b", {}, number(having(name).length)),
      );
    patch(chips, h("h2", {}, "Open runs"), ["", ...names].map(choice));
    patch(
      list,
      h(
        "ul.cases",
        {},
        matching.slice(start, start + PAGE).map((one) => row(one, one === matching[place])),
      ),
      matching.length > PAGE &&
        h(
          ".row.spread.pager",
          {},
          note(`${number(start + 1)} to ${number(Math.min(start + PAGE, matching.length))}`),
          h(".row", {}, turn(start - PAGE, "Previous"), turn(start + PAGE, "Next")),
        ),
    );
    if (shown !== matching[place]) open((shown = matching[place]));
  }

  /** @param {Case} one */
  async function open(one) {
    /** @type {{reason?: string, call?: Call | null, recorded?: Call[]}} */
    const { reason, call, recorded } = one.replay
      ? await get(path`/runs/${one.replay}/result`, signal).catch((error) => ({
          reason: `The grounds cannot be read: ${error.message}`,
        }))
      : one;
    if (one !== shown) return;
    const calls = changedCalls(call, recorded ?? []);
    const link = h("a.end", { href: runLink(one.source) }, "Show the run");
    const head = h(".row", {}, verdictOf(one.verdict), note(VERDICTS[one.verdict]?.meaning), link);
    detail.replaceChildren(h(".stack", {}, head, reason && h("p", {}, quoted(reason)), calls));
  }

  addEventListener("hashchange", draw, { signal });
  draw();
  return h(".stack", {}, chips, h(".chooser", {}, list, detail));
}

/**
 * The new call beside the recorded call of the same target, and then the other recorded calls.
 * @type {(call: Call | null | undefined, recorded: Call[]) => unknown}
 */
function changedCalls(call, recorded) {
  const earlier = recorded.find((old) => old.target === call?.target);
  const others = recorded.filter((old) => old !== earlier).map((old) => value(`Recorded call ${old.step}`, old.input));
  if (!call) return others;
  const title = `New call of ${call.target}`;
  if (!earlier) return [value(title, call.input), others];
  return [sideBySide([`Recorded call ${earlier.step}`, title], [earlier.input, call.input]), others];
}

/** @type {(one: Case, isChosen: boolean) => Element} */
const row = ({ source, workflow, verdict }, isChosen) =>
  h(
    "li",
    { "data-key": source },
    h(
      "a",
      { href: here({ case: source }), "aria-current": isChosen, "data-item": true },
      h("span.row.spread", {}, h("b", {}, workflow), verdictOf(verdict)),
      h("span.gist", {}, soft(source)),
    ),
  );
