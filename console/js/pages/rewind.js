// The rewind of the store, with the runs that it concerns.

import { session } from "../access.js";
import { here, param, runLink } from "../address.js";
import { list, query } from "../api.js";
import { h } from "../dom.js";
import { cut, runWaiting } from "../format.js";
import { standing } from "../model.js";
import { panel } from "../parts/panel.js";
import { quotedWait } from "../parts/quoted.js";
import { clearButton, shownMark, wording } from "../parts/rewind.js";
import { badge, card, empty, facts, labels, moment, note, table } from "../parts/widgets.js";

const PAGE = 50;

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function rewindPage(root, signal) {
  const content = panel("Rewound runs", signal, async (refresh) => {
    session.addEventListener("cleared", refresh, { signal });
    const mark = await shownMark(signal);
    return mark ? [about(mark), await listed(mark, signal)] : h(".card", {}, empty("There is no rewind to clear."));
  });
  root.append(h("h1", {}, "Rewound runs"), content);
}

/** @param {import("../parts/rewind.js").Mark} mark */
function about(mark) {
  const { title, doubt, standstill } = wording(mark);
  return card(
    title,
    h("p", {}, "A rewound store has lost its latest records, for example because a backup was restored."),
    h("p", {}, "These runs may have come further than their records show. ", doubt, standstill),
    facts([
      ["Marked", moment(mark.at)],
      ["Cause", mark.cause],
    ]),
    h(".row", {}, h("a.button", { href: "#/waiting" }, "What needs a person"), clearButton(mark)),
  );
}

/**
 * @param {import("../parts/rewind.js").Mark} mark
 * @param {AbortSignal} signal
 */
async function listed(mark, signal) {
  const { items, next } = await list(`/rewind/runs${query({ before: param("before"), limit: PAGE })}`, signal);
  const rows = items.map((/** @type {any} */ run) => {
    const name = h("a.name", { href: runLink(run.run_id), "data-item": true }, cut(run.goal || run.run_id, 120));
    return [
      run.run_id,
      [
        h(".row", {}, name, labels(run.labels)),
        note(quotedWait(run.waiting_for ?? run.asking, cut(runWaiting(run) || "", 200))),
      ],
      badge(...standing(run)),
      moment(run.created_at),
      clearButton(run.rewound ?? mark, run.run_id),
    ];
  });
  const nothing = next || param("before") ? "No rewound runs on this page." : "No rewound run is open any more.";
  return [
    h(".card.rewound-runs", {}, rows.length ? table(["Run", "Status", "Created", "Rewind"], rows) : empty(nothing)),
    h(
      ".row",
      {},
      param("before") && h("a.button", { href: here({ before: "" }) }, "First"),
      next && h("a.button", { href: here({ before: next }), onclick: () => scrollTo(0, 0) }, "More"),
    ),
  ];
}
