// What a run asks of people, on the run's own page.

import { here } from "../../address.js";
import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { paced } from "../../pace.js";
import { readCall } from "../../parts/effects.js";
import { controls, deadline, question, waitKey, withWholeCall } from "../../parts/question.js";
import { note } from "../../parts/widgets.js";

const MOST_SHOWN = 3;

/** Whether a person can end a wait. A wait for a budget has a text only if it asks for more. */
export const isAnswerable = (wait) =>
  ["diverged", "outcome"].includes(wait?.kind) ||
  (["approval", "ask", "signal", "budget"].includes(wait?.kind) && wait.text != null);

/** `link` gives the address of the run's page with some parameters. */
export function questionsPanel({ run, url, signal, chosen, reload, link = here }) {
  const element = h(".questions");
  let waits = [];

  async function read({ id, waiting_for: { kind, since, warning }, in_doubt: doubt }) {
    const place = { run_id: run.id, step: id };
    if (kind === "outcome") {
      return { ...place, kind, outcome: { ...(await readCall(place)), ...doubt }, isLooking: !doubt.asked_at };
    }
    const known = waits.find((wait) => wait.step === id && wait.since === since && wait.warning === warning);
    if (known && !known.call?.cut) return known;
    const { waiting_for: wait, options, divergence } = await get(url + path`/steps/${id}`, signal);
    if (!isAnswerable(wait)) return null;
    // Only this list names the excluded people. A node of an earlier version does not have it.
    const approvals = wait.approvers?.not_submitter ? await get(`${url}/approvals`, signal).catch(() => []) : [];
    const shown = {
      ...approvals.find(({ step }) => step === id),
      ...wait,
      kind: wait.kind === "budget" ? "approval" : wait.kind,
      ...place,
      divergence,
      schema: options?.wait?.schema,
    };
    return withWholeCall(shown, signal);
  }

  const drawWait = (wait) =>
    h(
      ".card.stack.question",
      { "data-key": waitKey(wait), "data-item": true, tabindex: -1 },
      note(
        wait.divergence ? "Workflow " : "Step ",
        h("a", { href: link({ step: wait.step }) }, run.nameOf(wait.step)),
        deadline(wait.until, wait.warning),
      ),
      question(wait),
      controls(wait, reload),
    );

  const refresh = paced(signal, 200, async () => {
    const open = run.steps.filter((step) => isAnswerable(step.waiting_for) && !run.children.has(step.id));
    const current = chosen();
    const shown = open.filter((step, index) => index < MOST_SHOWN || step === current);
    waits = (await Promise.all(shown.map(read))).filter(Boolean);
    const more = open.length - shown.length;
    patch(
      element,
      waits.map(drawWait),
      more > 0 && note(h("a", { href: link({ status: "waiting" }) }, `${more} more in the timeline`)),
    );
  });
  return { element, refresh, navigate: refresh };
}
