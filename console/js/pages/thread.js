// One thread as a conversation: a page of its turns, what runs, waits and is delayed, and its state.

import { here, param } from "../address.js";
import { get, path, query } from "../api.js";
import { h, patch } from "../dom.js";
import { cut, dollars, number, sum, undisguised } from "../format.js";
import { poll } from "../pace.js";
import { plainChip } from "../parts/message.js";
import { quoted } from "../parts/quoted.js";
import { copy, value } from "../parts/value.js";
import { badge, button, empty, facts, moment, note } from "../parts/widgets.js";
import { actions } from "./thread/actions.js";
import { heldAmong } from "./thread/held.js";
import { runningTurn } from "./thread/running.js";
import { isQueued, queue, turnsOf } from "./thread/turns.js";

/** @typedef {import("./thread/turns.js").Turn} Turn */
/** @typedef {import("./thread/turns.js").Thread} Thread */
/** @typedef {{turns: Turn[], before: number | null}} Page */

const PAGE = 30;
const EVERY_MS = 1000;
/** While no turn changes, a large state is read again only at this rate. */
const STATE_CHARACTERS_A_MS = 100;

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 * @param {string} name As the address has it.
 */
export async function threadPage(root, signal, name) {
  let [shown, leave] = ["", new AbortController()];
  const show = async () => {
    const wanted = query({ key: param("key"), tenant: param("tenant"), before: param("before") });
    if (wanted === shown && shown) return;
    leave.abort();
    [shown, leave] = [wanted, new AbortController()];
    root.replaceChildren();
    await showThread(root, AbortSignal.any([signal, leave.signal]), decodeURIComponent(name));
  };
  await show();
  const fail = (/** @type {Error} */ error) =>
    error.name === "AbortError" || patch(root, h("p.error", {}, quoted(error.message)));
  addEventListener("hashchange", () => show().catch(fail), { signal });
}

/** @type {(root: HTMLElement, signal: AbortSignal, name: string) => Promise<void>} */
async function showThread(root, signal, name) {
  const [key, tenant, before] = ["key", "tenant", "before"].map(param);
  const url = (below = "", more = {}) => path`/threads/${name}` + below + query({ key, tenant, ...more });
  const read = reader(url(), url("/turns", { before, limit: PAGE }), signal);
  let { thread, page, isHeld } = await read(true);
  document.title = `${undisguised(cut(key, 60))} · ${name} · Crane`;

  const [top, heading, past, coming, side] = [h("div"), h(".row.spread"), h(".stack"), h(".stack"), h(".stack")];
  let isStale = false;
  const reload = () => {
    isStale = true;
    refresh();
  };
  const running = runningTurn(signal, reload);
  const turns = h(".turns", { tabindex: 0, role: "group", "aria-label": "Turns" });
  turns.append(h(".stack", {}, past, running.element, coming));
  const conversation = h("section.card.stack", { id: "conversation" }, heading, turns);
  root.replaceChildren(top, h(".thread", {}, conversation, side));

  function draw() {
    const begun = page.turns.filter((turn) => before || !isQueued(turn, thread));
    // The running turn is not on the latest page if a page of messages waits behind it.
    const isMissing = !before && !begun.some((turn) => turn.run_id === thread.running?.run_id);
    if (isMissing && thread.running) begun.push(thread.running);
    patch(top, head(thread, isHeld, actions(thread, url, reload)));
    patch(heading, h("h2", {}, "Conversation"), plainChip());
    patch(
      past,
      page.before != null && h("a.button.more", { href: here({ before: String(page.before) }) }, "Earlier turns"),
      turnsOf(begun, thread),
      !begun.length && !thread.waiting.length && empty("No turns."),
    );
    running.show(before ? undefined : thread.running?.run_id);
    patch(coming, before ? h("a.button.more", { href: here({ before: "" }) }, "Latest turns") : queue(thread, reload));
    patch(side, about(thread, page));
  }
  draw();
  const refresh = poll(signal, EVERY_MS, async () => {
    const isForced = isStale;
    isStale = false;
    ({ thread, page, isHeld } = await read(isForced));
    draw();
  });
  addEventListener("hashchange", draw, { signal });
}

/**
 * Returns a function that reads the turns, and after them the thread, so that its state is not older than they are.
 * @type {(url: string, turnsUrl: string, signal: AbortSignal) => (isForced: boolean) => Promise<{thread: Thread, page: Page, isHeld: boolean}>}
 */
function reader(url, turnsUrl, signal) {
  /** @type {Thread} */
  let thread;
  let [seen, due] = ["", 0];
  return async (isForced) => {
    /** @type {Page} */
    const page = await get(turnsUrl, signal);
    const statuses = page.turns.map((turn) => turn.run_id + turn.status).join();
    if (isForced || statuses !== seen || Date.now() >= due) {
      thread = await get(url, signal);
      [seen, due] = [statuses, Date.now() + JSON.stringify(thread).length / STATE_CHARACTERS_A_MS];
    }
    const held = await heldAmong(thread.running ? [thread.running.run_id] : [], signal);
    return { thread, page, isHeld: held.size > 0 };
  };
}

/** @type {(thread: Thread, isHeld: boolean, buttons: unknown) => Element} */
function head({ name, key, tenant, running, waiting }, isHeld, buttons) {
  const inTurn = isHeld ? badge("waiting", "held") : badge("running", "in a turn");
  const status = running ? inTurn : waiting.length ? badge("waiting") : badge("pending", "idle");
  return h(
    ".row.spread",
    {},
    h(
      ".stack.tight",
      {},
      h(".row.title", {}, h("h1", {}, cut(key, 160)), h("span", { role: "status" }, status)),
      h(
        ".row.note",
        {},
        h("span", {}, "A thread of ", h("a", { href: `#/threads${query({ name })}` }, name)),
        tenant && h("a.label", { href: `#/threads${query({ tenant })}` }, `tenant ${tenant}`),
        button("Copy key", () => copy(key), ".quiet"),
      ),
    ),
    h(".row", {}, buttons),
  );
}

/** @type {(thread: Thread, page: Page) => Element[]} */
function about({ state, turns, created_at: created, updated_at: updated, expires_at: expires }, page) {
  const usd = sum(page.turns, (/** @type {Turn} */ turn) => turn.cost_usd);
  const isPartial = page.turns.some((turn) => turn.cost_usd === null && turn.completed_at && !turn.joined);
  const isWhole = page.before == null && !param("before");
  return [
    h(
      "section.card.stack",
      {},
      h("h2", {}, "Overview"),
      facts([
        ["Turns", number(turns)],
        [isWhole ? "Cost" : "Cost of this page", usd > 0 && `${isPartial ? "at least " : ""}${dollars(usd)}`],
        ["Created", created && moment(created)],
        ["Last change", updated && moment(updated)],
        ["Expires", expires && moment(expires)],
      ]),
    ),
    h(
      "section.card.stack",
      { id: "state" },
      state === null ? [h("h3", {}, "State"), note("No turn has set a state.")] : value("State", state),
    ),
  ];
}
