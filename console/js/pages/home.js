// The first page: what needs a person. Open runs ask in the inbox, and ended runs that need a look stand beside it.

import { session } from "../access.js";
import { here, param, runsLink } from "../address.js";
import { h, patch } from "../dom.js";
import { poll } from "../pace.js";
import { listWaits } from "../parts/question.js";
import { ENDED, endedRuns } from "./home/ended.js";
import { TITLES, showInbox } from "./waiting.js";

/** @typedef {{items: any[], next?: string | null}} Found */

const KINDS = Object.entries(TITLES).filter(([kind]) => kind !== "signal");
const MOST_COUNTED = 20;

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function homePage(root, signal) {
  const [counts, inbox] = [h(".needs"), h(".stack")];
  /** @type {Record<string, Found>} By the kind of wait, or by the filter of runs. */
  const found = {};
  const draw = () =>
    patch(
      counts,
      KINDS.map(([kind, title]) => {
        const isChosen = kind === param("kind");
        return counter(title, found[kind], here({ kind: isChosen ? "" : kind, before: "" }), isChosen);
      }),
      Object.entries(ENDED)
        .filter(([filter]) => filter !== "unknown_outcomes" || found[filter]?.items.length)
        .map(([filter, { title }]) =>
          counter(title, found[filter], runsLink({ [filter]: "true", label: param("label") })),
        ),
    );
  /** @param {Record<string, Found>} more */
  const learn = (more) => {
    Object.assign(found, more);
    draw();
  };
  root.append(h("h1", {}, "What needs a person"), counts, h(".home", {}, inbox, endedRuns(signal, learn)));
  draw();
  showInbox(inbox, signal);
  const recount = poll(signal, 3000, async () => learn(await waitsByKind(signal)));
  addEventListener("hashchange", recount, { signal });
  session.addEventListener("answered", recount, { signal });
}

/**
 * One request is enough unless there are many waits, among which a rare kind could be missed.
 * @param {AbortSignal} signal
 */
async function waitsByKind(signal) {
  /** @type {(kind: string) => Promise<Found>} */
  const read = (kind) => listWaits({ kind, label: param("label"), limit: MOST_COUNTED }, signal);
  const all = await read("");
  /** @type {Record<string, Found>} */
  const found = {};
  for (const [kind] of KINDS) {
    found[kind] = all.next ? await read(kind) : { items: all.items.filter((wait) => wait.kind === kind) };
  }
  return found;
}

/** @type {(title: string, found: Found | undefined, href: string, isChosen?: boolean) => Element} */
const counter = (title, found, href, isChosen) =>
  h(
    "a.need",
    { href, "aria-current": isChosen, "data-status": found?.items.length ? "waiting" : "pending" },
    h("span", {}, title),
    h("strong", {}, found ? `${found.items.length}${found.next ? "+" : ""}` : "–"),
  );
