// The items of a map, a page at a time. The address has the filter and the page.

import { here, param, runLink } from "../../../address.js";
import { get, query } from "../../../api.js";
import { errorOf } from "../../../compat.js";
import { h, patch } from "../../../dom.js";
import { count, cut, dollars, inWords, line, membersOf, number } from "../../../format.js";
import { paced } from "../../../pace.js";
import { quoted } from "../../../parts/quoted.js";
import { badge, chip, empty, sign, soft, table } from "../../../parts/widgets.js";

/**
 * @import { Context, MapView, Spent } from "../map.js"
 * @typedef {{index: number, key?: string, status: string, run_id?: string, attempts: number, input: unknown}} Identity
 * @typedef {{asking?: string, failed_inside?: number}} Attention
 * @typedef {Identity & Attention & {output?: unknown, error?: {message: string}, spent?: Spent, kept?: boolean, removed?: boolean}} Item
 */

const PAGE = 10;
const CHARACTERS = 200;
/** @type {Record<string, string>} The status of a step that each status of an item looks like. */
const LOOKS = { failed: "failed", running: "running", done: "completed", pending: "pending" };
/** @type {Record<string, string>} The words for an item that waits for a person, by the kind of its wait. */
const ASKING = { approval: "needs approval", ask: "needs an answer", diverged: "held", outcome: "in doubt" };

/**
 * A link to the first page of the items that a filter selects.
 * @type {(map: MapView, filter: {items?: string, error?: string}) => string}
 */
export const showItems = ({ step }, filter) => here({ map: step, items: "", error: "", after: "", ...filter });

/** @type {(context: Context, shown: () => MapView | undefined) => {element: HTMLElement, refresh: () => void}} */
export function itemList({ url, signal }, shown) {
  const element = h(".stack.tight.items");
  const refresh = paced(signal, 200, async () => {
    const map = shown();
    if (!map) return;
    const asked = { step: map.step, status: param("items"), error: param("error"), after: param("after"), limit: PAGE };
    const content = await get(`${url}/items${query(asked)}`, signal).then(
      (page) => rows(map, page),
      (error) => (error.isTemporary ? Promise.reject(error) : h("p.error", {}, quoted(error.message))),
    );
    patch(element, h(".row.spread", {}, h("h3", {}, "Items"), filters(map)), content);
  });
  return { element, refresh };
}

/** @param {MapView} map */
function filters(map) {
  const [status, error] = [param("items"), param("error")];
  return h(
    ".row",
    {},
    chip(showItems(map, {}), !status, "all"),
    Object.entries(LOOKS).map(([items, look]) => chip(showItems(map, { items }), items === status, sign(look), items)),
    error !== "" &&
      chip(showItems(map, { items: status }), true, quoted(cut(errorOf({ error, workflow: map.workflow }), 40)), " ×"),
  );
}

/** @type {(map: MapView, page: {items: Item[], next?: string}) => unknown} */
function rows(map, { items, next }) {
  const hasCost = Boolean(map.spent?.model_calls);
  const heads = ["Item", "Status", "Result or error", ...(hasCost ? ["Cost"] : [])];
  const cells = items.map((item) => cellsOf(map, item).slice(0, heads.length + 1));
  return [
    items.length ? table(heads, cells) : empty("No items found."),
    h(
      ".row",
      {},
      param("after") !== "" && h("a.button", { href: here({ after: "" }) }, "First items"),
      next != null &&
        h("a.button", { href: here({ map: map.step, after: String(next) }), "data-key": "next" }, "Next items"),
    ),
  ];
}

/** @type {(map: MapView, item: Item) => unknown[]} */
function cellsOf({ workflow }, item) {
  const { index, key, status, run_id: id, attempts, input, output, error, spent, kept, removed } = item;
  const { asking, failed_inside: inside } = item;
  // The name of a workflow's only parameter would be the same in each row.
  const members = membersOf(input);
  const name = cut(key ?? inWords(members.length === 1 ? members[0][1] : input), CHARACTERS);
  const remarks = line(attempts > 1 && count(attempts, "attempt"), kept && "kept", removed && "run removed");
  return [
    String(index),
    [h("span.soft.index", {}, index), id && !removed ? h("a", { href: runLink(id) }, name) : name],
    [
      asking ? badge("waiting", ASKING[asking] ?? "waiting") : badge(LOOKS[status] ?? "pending", status),
      " ",
      inside && h("span.error", {}, `${number(inside)} failed inside `),
      soft(remarks),
    ],
    status === "failed" && error
      ? h("span.error", {}, quoted(cut(errorOf({ error: error.message, workflow }), CHARACTERS)))
      : status === "done" && cut(inWords(output), CHARACTERS),
    Boolean(spent?.model_calls) && dollars(spent?.usd),
  ];
}
