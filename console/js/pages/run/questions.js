// What a run asks of people, on the run's own page.

import { here } from "../../address.js";
import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { paced } from "../../pace.js";
import { controls, question, waitKey } from "../../parts/question.js";
import { moment, note } from "../../parts/widgets.js";

const MOST_SHOWN = 3;

/** Whether a person can end a wait. A wait for a budget has a text only if it asks for more. */
export const isAnswerable = (wait) =>
  wait?.kind === "diverged" || (["approval", "ask", "signal", "budget"].includes(wait?.kind) && wait.text != null);

/** `link` gives the address of the run's page with some parameters. */
export function questionsPanel({ run, url, signal, chosen, reload, link = here }) {
  const element = h(".questions");
  let waits = [];

  async function read({ id, waiting_for: { since } }) {
    const known = waits.find((wait) => wait.step === id && wait.since === since);
    if (known) return known;
    const { waiting_for: wait, options, divergence } = await get(url + path`/steps/${id}`, signal);
    if (!isAnswerable(wait)) return null;
    return {
      ...wait,
      kind: wait.kind === "budget" ? "approval" : wait.kind,
      run_id: run.id,
      step: id,
      divergence,
      schema: options?.wait?.schema,
    };
  }

  const drawWait = (wait) =>
    h(
      ".card.stack.question",
      { "data-key": waitKey(wait), "data-item": true, tabindex: -1 },
      note(
        "Step ",
        h("a", { href: link({ step: wait.step }) }, wait.step),
        wait.until && [" · expires ", moment(wait.until)],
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
