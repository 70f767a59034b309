// One replay beside its source.

import { evaluationLink } from "../address.js";
import { get, path } from "../api.js";
import { h } from "../dom.js";
import { cut } from "../format.js";
import { hasEnded } from "../model.js";
import { sleep, visible } from "../pace.js";
import { comparison } from "../parts/comparison.js";
import { OUTCOMES, outcomeBadge } from "../parts/outcomes.js";
import { empty, note } from "../parts/widgets.js";

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 * @param {string} id
 */
export async function comparisonPage(root, signal, id) {
  const url = path`/runs/${id}`;
  let run;
  while (!hasEnded((run = await get(`${url}?view=summary`, signal)))) {
    root.replaceChildren(
      h("h1", {}, "Comparison"),
      h(".card", {}, empty("The comparison appears when the run has ended.")),
    );
    await sleep(1000);
    await visible();
  }
  const compared = await get(`${url}/comparison`, signal);
  const evaluation = run.replay?.evaluation ?? run.labels.evaluation;
  document.title = "Comparison · Crane";
  root.replaceChildren(
    h(
      ".stack.tight",
      {},
      h(".row.title", {}, h("h1", {}, `Replay of ${cut(run.goal || "a run", 120)}`), outcomeBadge(compared.outcome)),
      note(
        OUTCOMES[compared.outcome]?.meaning,
        " ",
        evaluation && h("a", { href: evaluationLink(evaluation, id) }, "Show its evaluation"),
      ),
    ),
    h("section.card.stack", {}, h("h2", {}, "Side by side"), comparison(compared)),
  );
}
