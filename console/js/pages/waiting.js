// The inbox: approvals, questions and signals that runs wait for, calls in doubt, and workflows that are held.
// The role approve gets only its approvals, and nothing that leads to a run.
//
// A card never moves, so that a click cannot land on another question: new cards come last, and one that is decided
// stays with its answer.

import { may, onlyApproves } from "../access.js";
import { here, param, runLink } from "../address.js";
import { get, path } from "../api.js";
import { h, patch } from "../dom.js";
import { cut } from "../format.js";
import { shortAddress } from "../model.js";
import { poll } from "../pace.js";
import { controls, deadline, listWaits, question, waitKey, withWholeCall } from "../parts/question.js";
import { badge, button, chip, empty, labels, moment, note, soft } from "../parts/widgets.js";
import { markChecked } from "./home/ended.js";
import { endingOf } from "./waiting/ending.js";
import { history } from "./waiting/history.js";

const PAGE = 25;
const MOST_CARDS = 200;
/** By the kind of wait. */
export const TITLES = {
  approval: "Approvals",
  ask: "Questions",
  outcome: "Calls in doubt",
  diverged: "Held runs",
  signal: "Signals",
};

/** The page of the role approve. */
export function approvalsPage(root, signal) {
  root.classList.add("narrow");
  showInbox(root, signal);
}

/** Keeps `root` up to date with the waits that the address asks for. */
export function showInbox(root, signal) {
  let filtered;
  const show = () => {
    filtered?.abort();
    filtered = new AbortController();
    inbox(root, AbortSignal.any([signal, filtered.signal]), show);
  };
  addEventListener("hashchange", show, { signal });
  show();
}

function inbox(root, signal, restart) {
  const [kind, label] = onlyApproves() ? ["approval"] : ["kind", "label"].map(param);
  const before = param("before");
  const waits = new Map();
  let page;

  async function settle(wait, own) {
    const ending = await endingOf(wait, signal, own);
    if (!ending || (wait.ending && !own)) return;
    wait.ending = ending;
    const element = root.querySelector(`[data-key="${CSS.escape(waitKey(wait))}"]`);
    wait.height = element?.getBoundingClientRect().height;
    if (element?.matches(":focus-within")) element.focus();
    draw();
  }

  function draw() {
    const all = [...waits.values()];
    const open = all
      .filter((wait) => !wait.ending)
      .map((wait) => wait.since)
      .sort();
    const needed = onlyApproves() ? "something needs your approval" : "a run needs an approval or an answer";
    patch(
      root,
      h(
        ".row.spread",
        {},
        onlyApproves()
          ? h("h1", {}, "Approvals")
          : h(
              ".row",
              {},
              chip(here({ kind: "", before: "" }), !kind, "For a person"),
              Object.entries(TITLES)
                .filter(([one]) => one === kind || one === "signal")
                .map(([one, text]) => chip(here({ kind: one, before: "" }), one === kind, text)),
              label && chip(here({ label: "", before: "" }), true, `${label} ×`),
            ),
        // It has its place from the start, so that no card moves when it appears.
        h(
          "span",
          { style: { visibility: all.some((wait) => wait.ending) ? "visible" : "hidden" } },
          button("Hide answered", restart, ".quiet"),
        ),
      ),
      all.length > 0 &&
        note(`${open.length} open on this page`, open.length > 0 && [", the oldest asked ", moment(open[0])]),
      all.map((wait) => drawWait(wait, !onlyApproves() && history(wait, signal, draw), (own) => settle(wait, own))),
      !all.length && h(".card", {}, empty(`Nothing is waiting. When ${needed}, it appears here.`)),
      h(
        ".row",
        {},
        before && h("a.button", { href: here({ before: "" }) }, "Newest"),
        page.next && h("a.button", { href: here({ before: page.next }) }, "Older"),
      ),
    );
  }

  poll(signal, 2000, async () => {
    page = await listWaits({ kind, label, before, limit: PAGE }, signal);
    // A rewind can bring a question back that this page shows as answered.
    for (const wait of page.items) if (wait.warning && !waits.get(waitKey(wait))?.warning) waits.delete(waitKey(wait));
    const fresh = page.items.filter((wait) => !waits.has(waitKey(wait)));
    if (waits.size + fresh.length > MOST_CARDS) return restart();
    const named = [...Map.groupBy(onlyApproves() ? [] : fresh, (wait) => wait.run_id)].map(async ([id, ofRun]) => {
      const { goal, workflow } = await get(path`/runs/${id}?view=summary`, signal);
      for (const wait of ofRun) Object.assign(wait, { goal, workflow });
    });
    await Promise.all(named);
    // Arguments do not change while a call waits, so a card reads the long ones only once.
    const completed = page.items.map(async (wait) => {
      const known = waits.get(waitKey(wait))?.call;
      const isRead = wait.call?.cut && known && !known.cut;
      if (isRead) wait.call = { ...known, warning: wait.call.warning };
      else Object.assign(wait, await withWholeCall(wait, signal));
    });
    await Promise.all(completed);
    for (const wait of page.items) waits.set(waitKey(wait), Object.assign(waits.get(waitKey(wait)) ?? {}, wait));
    draw();
    // A wait that is not listed anymore has ended, or is now on another page. A few are checked each time.
    const listed = new Set(page.items.map(waitKey));
    const missing = [...waits.values()].filter((wait) => !wait.ending && !listed.has(waitKey(wait)));
    for (const wait of missing.sort((a, b) => (a.checks ?? 0) - (b.checks ?? 0)).slice(0, 5)) {
      wait.checks = (wait.checks ?? 0) + 1;
      await settle(wait);
    }
  });
}

function drawWait(wait, before, done) {
  const { ending, height } = wait;
  const style = height && { minHeight: `${height}px` };
  return h(
    `article.card.stack${ending ? "" : ".question"}`,
    { "data-key": waitKey(wait), "data-item": true, tabindex: -1, style },
    h(
      ".row.spread",
      {},
      !onlyApproves() &&
        h(
          ".row",
          {},
          h("h2", {}, h("a", { href: runLink(wait.run_id, wait.step) }, cut(wait.goal || wait.run_id, 80))),
          !wait.divergence && soft(shortAddress(wait.step, wait.workflow)),
          labels(wait.labels, (label) => here({ label, before: "" })),
        ),
      h("span.note", {}, "asked ", moment(wait.since), deadline(wait.expires_at, wait.warning)),
    ),
    question(wait, ending?.edited),
    before,
    ending ? h("p", { role: "status", title: ending.by }, badge(ending.status, ending.text)) : controls(wait, done),
    !ending && wait.outcome?.ended && may("operate") && markButton(wait, done),
  );
}

/** A mark is for the whole run, and the node refuses it while the run is open. */
const markButton = (wait, done) =>
  h(
    ".row",
    {},
    button("Mark run as checked…", () => markChecked(wait.run_id, () => done()), ".quiet.end"),
  );
