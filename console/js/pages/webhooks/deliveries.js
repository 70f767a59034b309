// The deliveries of one subscription. Each is a run, which only the label `subscription` finds.

import { may } from "../../access.js";
import { here, param, runLink, runsLink } from "../../address.js";
import { get, listRuns, path, post } from "../../api.js";
import { h } from "../../dom.js";
import { cut, waiting } from "../../format.js";
import { panel } from "../../parts/panel.js";
import { quoted, quotedWait } from "../../parts/quoted.js";
import { retry } from "../../parts/retry.js";
import { badge, button, card, chip, empty, moment, note, table } from "../../parts/widgets.js";

/**
 * @typedef {object} Delivery
 * @property {string} run_id
 * @property {number} seq
 * @property {string} status
 * @property {string} created_at
 * @property {Record<string, string>} labels
 * @property {number} [retrying]
 * @property {string | null} [error]
 * @property {Record<"kind" | "text" | "tool" | "model" | "origin" | "until" | "next_call_at", string>} [waiting_for]
 */

const PAGE = 20;
const STEP = "deliver";
const FILTERS = { "": "all", retrying: "retrying", failed: "failed", completed: "delivered" };

/** @param {AbortSignal} signal */
export function deliveriesPanel(signal) {
  /** The last error of each delivery on the page that is still tried, by run and `seq`. */
  let known = /** @type {Map<string, string | undefined>} */ (new Map());

  /** @param {Delivery[]} deliveries */
  async function readErrors(deliveries) {
    const read = async (/** @type {Delivery} */ run) => {
      const key = keyOf(run);
      const error = known.get(key) ?? (await get(path`/runs/${run.run_id}/steps/${STEP}`, signal)).error;
      return /** @type {const} */ ([key, error]);
    };
    known = new Map(await Promise.all(deliveries.filter(isRetrying).map(read)));
  }

  return panel("Deliveries", signal, async (refresh) => {
    const [name, status, before] = ["subscription", "status", "before"].map(param);
    if (!name) return card("Deliveries", empty("Choose a subscription, or type its name above."));
    const filter = { label: `subscription=${name}`, ...(status === "retrying" ? { retrying: "true" } : { status }) };
    const { items, next } = await listRuns({ ...filter, before, limit: PAGE }, signal);
    await readErrors(items);
    const rows = items.map((/** @type {Delivery} */ run) => row(run, run.error ?? known.get(keyOf(run)), refresh));
    const chips = Object.entries(FILTERS).map(([one, text]) =>
      chip(here({ status: one, before: "" }), one === status, text),
    );
    return card(
      `Deliveries of ${cut(name, 80)}`,
      h(".row", {}, chips, h("a.button.quiet.end", { href: runsLink(filter) }, "Show as runs")),
      rows.length ? table(["Event", "State", "Actions"], rows) : empty("No deliveries found."),
      pages("before", next ?? (items.length === PAGE && items.at(-1).run_id), "Newest", "Older"),
    );
  });
}

const keyOf = (/** @type {Delivery} */ run) => `${run.run_id}/${run.seq}`;
const hasStopped = (/** @type {Delivery} */ run) => run.status === "failed" || run.status === "cancelled";
const isRetrying = (/** @type {Delivery} */ run) => !!run.retrying && !hasStopped(run) && run.status !== "completed";

/**
 * @param {Delivery} run
 * @param {string | undefined} error
 * @param {() => void} refresh
 */
function row(run, error, refresh) {
  const { run_id: id, status, labels, waiting_for: wait } = run;
  const about = labels.subscription_run;
  const state = status === "completed" ? "delivered" : isRetrying(run) ? "retrying" : status;
  // The run may be that of a plan which handles the event, and makes payments.
  const action = hasStopped(run)
    ? button("Send again", () => retry(id, {}, refresh))
    : wait?.kind === "retry" && button("Try now", () => post(path`/runs/${id}/steps/${STEP}/try-now`).then(refresh));
  return [
    id,
    [
      h("a", { href: runLink(id) }, labels.subscription_event ?? id),
      note(moment(run.created_at), about && [" · ", h("a", { href: runLink(about) }, "Show its run")]),
    ],
    [
      badge(status, state),
      error && h("p.note.error", {}, quoted(cut(error, 300))),
      wait && note(quotedWait(wait, waiting(wait))),
    ],
    h(".row", {}, may("operate") && action),
  ];
}

/**
 * Links to the first and the next page of a list whose position is the parameter `name`.
 * @param {string} name
 * @param {string | false | null} next
 * @param {string} first
 * @param {string} more
 */
export function pages(name, next, first, more) {
  return h(
    ".row",
    {},
    param(name) ? h("a.button", { href: here({ [name]: "" }) }, first) : null,
    next && h("a.button", { href: here({ [name]: next }) }, more),
  );
}
