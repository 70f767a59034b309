// The inbox: approvals, questions and signals that runs wait for, and workflows that are held.
//
// A card never moves, so that a click cannot land on another question: new cards come last, and one that is decided
// stays with its outcome.

import { here, param, runLink } from "../address.js";
import { get, list, path, query } from "../api.js";
import { h, patch } from "../dom.js";
import { cut, line, shownName } from "../format.js";
import { poll } from "../pace.js";
import { FOR_PEOPLE, controls, question, waitKey } from "../parts/question.js";
import { badge, button, chip, empty, labels, moment, note, soft } from "../parts/widgets.js";
import { history } from "./waiting/history.js";

const PAGE = 25;
const MOST_CARDS = 200;
const KINDS = {
  "": "for a person",
  approval: "approvals",
  ask: "questions",
  diverged: "held workflows",
  signal: "signals",
};

export function waitingPage(root, signal) {
  let filtered;
  const show = () => {
    filtered?.abort();
    filtered = new AbortController();
    inbox(root, AbortSignal.any([signal, filtered.signal]), show);
  };
  addEventListener("hashchange", show, { signal });
  root.classList.add("narrow");
  show();
}

function inbox(root, signal, restart) {
  const [kind, label, before] = ["kind", "label", "before"].map(param);
  const waits = new Map();
  let page;

  async function settle(wait) {
    wait.outcome ??= await outcomeOf(wait, signal);
    if (!wait.outcome) return;
    const element = root.querySelector(`[data-key="${CSS.escape(waitKey(wait))}"]`);
    wait.height = element?.getBoundingClientRect().height;
    if (element?.matches(":focus-within")) element.focus();
    draw();
  }

  function draw() {
    const all = [...waits.values()];
    const open = all
      .filter((wait) => !wait.outcome)
      .map((wait) => wait.since)
      .sort();
    patch(
      root,
      h(
        ".row.spread",
        {},
        h("h1", {}, "Waiting"),
        all.some((wait) => wait.outcome) && button("Hide answered", restart, ".quiet"),
      ),
      h(
        ".row",
        {},
        Object.entries(KINDS).map(([one, text]) => chip(here({ kind: one, before: "" }), one === kind, text)),
        label && chip(here({ label: "", before: "" }), true, `${label} ×`),
      ),
      note(`${open.length} open on this page`, open.length > 0 && [", the oldest asked ", moment(open[0])]),
      all.map((wait) => drawWait(wait, history(wait, signal, draw), () => settle(wait))),
      !all.length &&
        h(".card", {}, empty("Nothing is waiting. When a run needs an approval or an answer, it appears here.")),
      h(
        ".row",
        {},
        before && h("a.button", { href: here({ before: "" }) }, "Newest"),
        page.next && h("a.button", { href: here({ before: page.next }) }, "Older"),
      ),
    );
  }

  poll(signal, 2000, async () => {
    page = await list(`/waits${query({ kind: kind || FOR_PEOPLE, label, before, limit: PAGE })}`, signal);
    const fresh = page.items.filter((wait) => !waits.has(waitKey(wait)));
    if (waits.size + fresh.length > MOST_CARDS) return restart();
    const named = [...Map.groupBy(fresh, (wait) => wait.run_id)].map(async ([id, ofRun]) => {
      const { goal } = await get(path`/runs/${id}?view=summary`, signal);
      for (const wait of ofRun) wait.goal = goal;
    });
    await Promise.all(named);
    for (const wait of fresh) waits.set(waitKey(wait), wait);
    draw();
    // A wait that is not listed anymore has ended, or is now on another page. A few are checked each time.
    const listed = new Set(page.items.map(waitKey));
    const missing = [...waits.values()].filter((wait) => !wait.outcome && !listed.has(waitKey(wait)));
    for (const wait of missing.sort((a, b) => (a.checks ?? 0) - (b.checks ?? 0)).slice(0, 5)) {
      wait.checks = (wait.checks ?? 0) + 1;
      await settle(wait);
    }
  });
}

/** How a wait has ended, as `[status, text]`; `null` while it is open. Sets its `edited` and `answeredBy`. */
async function outcomeOf(wait, signal) {
  const events = await get(path`/runs/${wait.run_id}/events?step=${wait.step}&last=100`, signal).catch((error) =>
    error.status === 404 ? [] : Promise.reject(error),
  );
  const last = events.at(-1);
  if (["step_waiting", "code_diverged"].includes(last?.type) && last.at === wait.since) return null;
  const answer = events.find(
    (event) => event.type === "signal_received" && event.step === wait.step && event.at >= wait.since,
  );
  if (!answer) return ["cancelled", "No longer waiting"];
  const by = answer.by ? ` by ${shownName(answer.by)}` : "";
  wait.answeredBy = answer.by;
  if (wait.divergence) return ["completed", `Answered "${answer.data.data}"${by}`];
  if (wait.kind !== "approval") return ["completed", `Answered${by}`];
  const { approved, comment, input } = answer.data.data;
  if (approved === undefined) return ["completed", `Decided${by}`];
  wait.edited = approved && input;
  return [
    approved ? "completed" : "failed",
    line(
      `${approved ? "Approved" : "Rejected"}${wait.edited ? " with changes" : ""}${by}`,
      comment && cut(comment, 60),
    ),
  ];
}

function drawWait(wait, before, done) {
  const { outcome, height } = wait;
  const style = height && { minHeight: `${height}px` };
  return h(
    `article.card.stack${outcome ? "" : ".question"}`,
    { "data-key": waitKey(wait), "data-item": true, tabindex: -1, style },
    h(
      ".row.spread",
      {},
      h(
        ".row",
        {},
        h("h2", {}, h("a", { href: runLink(wait.run_id, wait.step) }, cut(wait.goal || wait.run_id, 80))),
        soft(wait.step),
        labels(wait.labels, (label) => here({ label, before: "" })),
      ),
      h("span.note", {}, "asked ", moment(wait.since), wait.expires_at && [" · expires ", moment(wait.expires_at)]),
    ),
    question(wait),
    before,
    outcome ? h("p", { role: "status", title: wait.answeredBy }, badge(...outcome)) : controls(wait, done),
  );
}
