// The list of runs, live. While somebody points at it or works in it, rows change but do not move.

import { may, mayStart } from "../access.js";
import { evaluationLink, here, param, runLink } from "../address.js";
import { follow, listRuns, query } from "../api.js";
import { errorOf } from "../compat.js";
import { h, patch } from "../dom.js";
import { ESTIMATED, count, cut, dollars, duration, number, runWaiting } from "../format.js";
import { elapsed, hasBusyMap, isEvaluation, isHeld, progress, standing } from "../model.js";
import { paced, poll, sleep } from "../pace.js";
import { evaluateButton } from "../parts/evaluate.js";
import { PERIODS } from "../parts/figures.js";
import { callsBar, failures, progressBar } from "../parts/progress.js";
import { quoted, quotedWait } from "../parts/quoted.js";
import { scoreTags } from "../parts/scores.js";
import { badge, button, empty, labels, moment, searchField, selector, soft, threadLabel } from "../parts/widgets.js";
import { verdictOf } from "./evaluation/status.js";
import { bulkActions } from "./runs/bulk.js";
import { keyIn, pageOfKey } from "./runs/by-key.js";
import { showFigures } from "./runs/figures.js";
import { WAITS, currentFilter, isInternal, narrow, refine, removable, withoutEmpty } from "./runs/filter.js";
import { matchingButton } from "./runs/matching.js";
import { countStates, stateChips } from "./runs/states.js";

const PAGE = 50;
/** Counting reads all runs that match, so a slow count is followed by a pause of this many times its duration. */
const COUNT_PAUSE = 10;

export function runsPage(root, signal) {
  const [period, figures, body] = [h("div"), h("section.card.stack.figures", { "aria-label": "Figures" }), h(".stack")];
  const searches = [
    searchField("text", "Search text, id or key:VALUE", signal),
    searchField("content", "Search input and result", signal),
  ];
  root.append(h(".row.spread", {}, h("h1", {}, "Runs"), h(".row.search.of-runs", {}, searches, period)), figures, body);
  let filtered;
  const show = () => {
    filtered?.abort();
    filtered = new AbortController();
    patch(period, selector("within", "Period", PERIODS));
    period.firstChild.value = param("within");
    const [filter, shown] = [currentFilter(), AbortSignal.any([signal, filtered.signal])];
    figures.hidden = isInternal(filter) || Boolean(keyIn(filter.text));
    if (!figures.hidden) showFigures(figures, filter, shown);
    new RunList(body, filter, shown);
  };
  addEventListener("hashchange", show, { signal });
  show();
}

const newestFirst = (a, b) => (a.created_at + a.run_id < b.created_at + b.run_id ? 1 : -1);

function cost({ usd, estimated }) {
  return estimated && usd != null ? h("abbr", { title: ESTIMATED }, `≈ ${dollars(usd)}`) : dollars(usd);
}

function warningMark(warnings) {
  const title = [...new Set(warnings.map(({ kind }) => kind))].join(", ");
  return h("span.badge.warned", { "data-status": "waiting", title }, count(warnings.length, "warning"));
}

/** What a run was asked, and what came of it. Without either, its id tells it from others. */
function gist(run) {
  const { run_id: id, preview: { input, result } = {}, error } = run;
  const waitsForItems = hasBusyMap(run) && run.waiting_for?.kind === "child";
  const why = waitsForItems ? "" : cut(errorOf(run) ?? runWaiting(run) ?? "", 300);
  const drawn = error ? quoted(why) : quotedWait(run.waiting_for ?? run.asking, why);
  const part = (name, text) => text && h("p.note.preview", { title: text }, h("span.lead", {}, name), " ", text);
  return [
    part("in", input),
    why ? h(error ? "p.note.error" : "p.note", { title: why }, drawn) : part("out", result),
    !input && !why && !result && h("p.note", {}, id),
  ];
}

/** The items of a run that has maps, since each map is only one call, and otherwise its calls. */
function howFar(run, status) {
  const counts = run.items ?? progress(run.calls ?? run.steps);
  return (
    counts.total > 0 && [
      h("span", { title: run.items && "Items of its maps" }, `${number(counts.done)}/${number(counts.total)}`),
      run.items ? progressBar(counts) : callsBar(counts, run.status, status),
      failures(counts),
      run.inner_failures && h("span.error.failures", {}, `${number(run.inner_failures.count)} failed inside`),
    ]
  );
}

/** The runs that match a filter. */
class RunList {
  /** The newest summary of each run that is shown or may be. */
  known = new Map();
  /** The ids of the rows. */
  shown = [];
  chosen = new Set();
  counts = {};

  constructor(root, filter, signal) {
    const { text, content, tool, plan, code_version, label, score, parent } = filter;
    const indexed = { plan, code_version, label, score, parent };
    const before = param("before");
    Object.assign(this, { root, filter, before, key: keyIn(text) });
    this.load = paced(signal, 2000, () => this.read(signal));
    const draw = paced(signal, 500, () => this.draw());
    // The stream of changes knows no keys.
    if (this.key) return void poll(signal, 2000, () => void this.load());
    const recount = paced(signal, 3000, async () => {
      const start = performance.now();
      this.counts = await countStates(filter, signal);
      draw();
      const took = performance.now() - start;
      if (took > 1000) await sleep(Math.min(COUNT_PAUSE * took, 60_000));
    });
    // Without the status, so that the stream also has the runs that leave it.
    follow(`/runs/events${query({ text, content, tool, ...indexed })}`, signal, (type, run) => {
      // Only the node knows all that needs a person.
      if (type !== "run" || filter.needs_person) this.load();
      else if (!before || !this.page || this.known.has(run.run_id)) this.learn(run);
      recount();
      draw();
    });
    // Child runs need people too, and the stream does not have them.
    if (filter.needs_person) poll(signal, 5000, () => void this.load());
    poll(signal, 1000, () => void draw());
  }

  async read(signal) {
    const stale = new Set(this.known.values());
    this.page = await (this.key
      ? pageOfKey(this.key, signal)
      : listRuns({ limit: PAGE, ...this.filter, before: this.before }, signal));
    for (const [id, run] of this.known) if (stale.has(run) || this.before) this.known.delete(id);
    for (const run of this.page.items) this.learn(run);
    this.shown = this.shown.filter((id) => this.known.has(id));
    this.draw();
  }

  learn(run) {
    if (!(this.known.get(run.run_id)?.seq > run.seq)) this.known.set(run.run_id, run);
  }

  matches(run) {
    const { status, retrying, paused, warnings, waiting_for: waits, unknown_outcomes: unknown, since } = this.filter;
    const undos = this.filter.failed_undos;
    const kinds = [run.waiting_for?.kind, isHeld(run) && "diverged", run.calls_in_doubt && "outcome"];
    return (
      (!status || (status === "held" ? isHeld(run) : status.split(",").includes(run.status))) &&
      (!waits || waits.split(",").some((kind) => kinds.includes(kind))) &&
      (!unknown || unknown === String(run.unknown_outcome_count > 0)) &&
      (!undos || undos === String(Boolean(run.undo?.failed || run.undos_kept_back))) &&
      (!retrying || retrying === String(run.retrying > 0)) &&
      (!paused || paused === String(run.waiting_for?.kind === "paused")) &&
      (!warnings || warnings === String("warnings" in run)) &&
      run.created_at >= since
    );
  }

  /** Decides which rows are shown, and returns whether there are runs that are held back. */
  arrange(isForced) {
    const matching = [...this.known.values()].filter((run) => this.matches(run)).sort(newestFirst);
    const newest = matching.slice(0, PAGE).map((run) => run.run_id);
    const isInUse = this.chosen.size || scrollY > 200 || this.root.querySelector(".runs:is(:hover, :focus-within)");
    if (isForced || !isInUse || !this.shown.length) this.shown = newest;
    if (newest.length < PAGE && this.page.items.length === PAGE) this.load();
    this.known = new Map([...newest, ...this.shown].map((id) => [id, this.known.get(id)]));
    this.chosen = new Set(this.shown.filter((id) => this.chosen.has(id)));
    return newest.some((id) => !this.shown.includes(id));
  }

  draw(isForced = false) {
    if (!this.page) return;
    const hasNew = this.arrange(isForced);
    const runs = this.shown.map((id) => this.known.get(id));
    const older = runs.length === PAGE ? this.shown.at(-1) : this.page.next;
    const chosen = runs.filter((run) => this.chosen.has(run.run_id));
    const filter = withoutEmpty(this.filter);
    const heads = ["Done", "Time", "Cost", "Created"].map((text) => h("span.figure", {}, text));
    const head = h(
      "li.head",
      {},
      this.checkbox("Choose all runs shown", this.shown),
      h("span", {}, "Status"),
      h("span", {}, "Run"),
      heads,
    );
    patch(
      this.root,
      h(
        ".row",
        {},
        stateChips(this.filter, this.counts),
        removable(this.filter),
        !this.key &&
          h(".row.end", {}, matchingButton(filter), runs.length > 0 && !isInternal(filter) && evaluateButton(filter)),
      ),
      h(
        ".card.flush",
        {},
        hasNew && button("Show new runs", () => this.draw(true), ".primary.new-runs"),
        runs.length
          ? h(
              "ul.runs",
              {},
              head,
              runs.map((run) => this.row(run)),
            )
          : this.nothing(older),
      ),
      h(
        ".row",
        {},
        this.before && h("a.button", { href: refine({}) }, "Newest"),
        older && h("a.button", { href: here({ before: older }), onclick: () => scrollTo(0, 0) }, "Older"),
      ),
      chosen.length > 0 && bulkActions(chosen, () => this.choose(this.shown, false)),
    );
  }

  nothing(older) {
    if (this.page.problem) return empty(quoted(this.page.problem));
    if (older) return empty("No runs found so far. Older runs have not been searched yet.");
    if (query(this.filter) || this.before)
      return empty("No runs found. ", h("a", { href: "#/runs" }, "Clear the filters"));
    return empty("No runs yet. ", mayStart() && h("a", { href: "#/new" }, "Start the first one"));
  }

  choose(ids, isChosen) {
    for (const id of ids) this.chosen[isChosen ? "add" : "delete"](id);
    this.draw();
  }

  checkbox(label, ids) {
    const onchange = ({ target }) => this.choose(ids, target.checked);
    const checked = ids.every((id) => this.chosen.has(id));
    return h("span", {}, may("operate") && h("input", { type: "checkbox", "aria-label": label, checked, onchange }));
  }

  row(run) {
    const { run_id: id, spent } = run;
    const name = cut(run.goal || id, 120);
    const href = isEvaluation(run) ? evaluationLink(id) : runLink(id);
    const verdict = verdictOf(run, () => this.draw());
    return h(
      "li",
      { "data-key": id },
      this.checkbox(`Choose ${name}`, [id]),
      h("span", {}, verdict || badge(...standing(run))),
      h(
        ".what",
        {},
        h(
          ".row",
          {},
          h("a.name", { href, "data-item": true }, name),
          threadLabel(run),
          run.joined && h("a.label", { href: runLink(run.joined) }, "joined a turn"),
          labels(run.labels, (label) => narrow("label", label)),
          scoreTags(run.scores),
          run.calls_in_doubt && !run.completed_at && h("span.badge", { "data-status": "waiting" }, WAITS.outcome),
          run.unknown_outcome_count > 0 && h("span.badge", { "data-status": "waiting" }, "unknown outcome"),
          run.undo?.failed > 0 && h("span.badge", { "data-status": "failed" }, "failed undo"),
          run.undos_kept_back && h("span.badge", { "data-status": "waiting" }, "undos kept back"),
          run.rewound?.cleared === false &&
            !run.completed_at &&
            h("span.badge", { "data-status": "waiting" }, "rewound"),
          run.warnings && warningMark(run.warnings),
        ),
        gist(run),
      ),
      h("span.figure.how-far", {}, !run.joined && howFar(run, verdict ? "pending" : run.status)),
      h("span.figure", {}, duration(elapsed(run))),
      h("span.figure", {}, spent?.model_calls > 0 && cost(spent)),
      h("span.figure", {}, soft(moment(run.created_at))),
    );
  }
}
