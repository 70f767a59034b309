// The list of runs, live. While somebody points at it or works in it, rows change but do not move.

import { address, here, param, runLink } from "../address.js";
import { follow, list, listRuns, may, query } from "../api.js";
import { h, patch } from "../dom.js";
import { ESTIMATED, cut, dollars, duration, milliseconds, number, sum, waiting } from "../format.js";
import { elapsed } from "../model.js";
import { paced, poll, sleep } from "../pace.js";
import {
  badge,
  button,
  chip,
  empty,
  labels,
  meter,
  moment,
  searchField,
  selector,
  sign,
  soft,
} from "../parts/widgets.js";
import { bulkActions } from "./runs/bulk.js";
import { figures } from "./runs/figures.js";
import { matchingButton } from "./runs/matching.js";

const PAGE = 50;
/** Counting reads all runs that match, so a slow count is followed by a pause of this many times its duration. */
const COUNT_PAUSE = 10;
const STATUSES = ["running", "waiting", "failed", "completed", "cancelled", "pending"];
const PERIODS = [
  ["", "Any time"],
  ["1h", "Last hour"],
  ["24h", "Last 24 hours"],
  ["7d", "Last 7 days"],
];

export function runsPage(root, signal) {
  const [period, body] = [h("div"), h(".stack")];
  const search = searchField("text", "Search name, label, error or id", signal);
  root.append(h(".row.spread", {}, h("h1", {}, "Runs"), h(".row.search", {}, search, period)), figures(signal), body);
  let filtered;
  const show = () => {
    filtered?.abort();
    filtered = new AbortController();
    patch(period, selector("within", "Period", PERIODS));
    period.firstChild.value = param("within");
    new RunList(body, AbortSignal.any([signal, filtered.signal]));
  };
  addEventListener("hashchange", show, { signal });
  show();
}

const refine = (changes) => here({ ...changes, before: "" });
const newestFirst = (a, b) => (a.created_at + a.run_id < b.created_at + b.run_id ? 1 : -1);

function cost({ usd, estimated }) {
  return estimated && usd != null ? h("abbr", { title: ESTIMATED }, `≈ ${dollars(usd)}`) : dollars(usd);
}

/** The runs that match the filters of the address. */
class RunList {
  /** The newest summary of each run that is shown or may be. */
  known = new Map();
  /** The ids of the rows. */
  shown = [];
  chosen = new Set();
  counts = {};

  constructor(root, signal) {
    const [text, tool, status, retrying, paused, before, within] = [
      "text",
      "tool",
      "status",
      "retrying",
      "paused",
      "before",
      "within",
    ].map(param);
    const since = within && new Date(Date.now() - milliseconds(within)).toISOString();
    const label = address().params.getAll("label");
    const parent = param("parent");
    this.root = root;
    this.filter = { text, tool, status, retrying, paused, before, since, label, parent };
    this.load = paced(signal, 2000, () => this.read(signal));
    const draw = paced(signal, 500, () => this.draw());
    // A search has no exact counts.
    const recount = paced(signal, 3000, async () => {
      const start = performance.now();
      for (const status of text || tool ? [] : STATUSES) {
        this.counts[status] = (
          await list(`/runs${query({ view: "summary", limit: 1, status, since, label, parent })}`, signal)
        ).total;
      }
      draw();
      const took = performance.now() - start;
      if (took > 1000) await sleep(Math.min(COUNT_PAUSE * took, 60_000));
    });
    // Without the status, so that the stream also has the runs that leave it.
    follow(`/runs/events${query({ text, tool, label, parent })}`, signal, (type, run) => {
      if (type !== "run") this.load();
      else if (!before || !this.page || this.known.has(run.run_id)) this.learn(run);
      recount();
      draw();
    });
    poll(signal, 1000, () => void draw());
  }

  async read(signal) {
    const stale = new Set(this.known.values());
    this.page = await listRuns({ limit: PAGE, ...this.filter }, signal);
    for (const [id, run] of this.known) if (stale.has(run) || this.filter.before) this.known.delete(id);
    for (const run of this.page.items) this.learn(run);
    this.shown = this.shown.filter((id) => this.known.has(id));
    this.draw();
  }

  learn(run) {
    if (!(this.known.get(run.run_id)?.seq > run.seq)) this.known.set(run.run_id, run);
  }

  matches(run) {
    const { status, retrying, paused, since } = this.filter;
    return (
      (!status || status.split(",").includes(run.status)) &&
      (!retrying || retrying === String(run.retrying > 0)) &&
      (!paused || paused === String(run.waiting_for?.kind === "paused")) &&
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
    const heads = ["Steps", "Time", "Cost", "Created"].map((text) => h("span.figure", {}, text));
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
      h(".row", {}, this.chips(), matchingButton(this.filter)),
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
        this.filter.before && h("a.button", { href: refine({}) }, "Newest"),
        older && h("a.button", { href: here({ before: older }), onclick: () => scrollTo(0, 0) }, "Older"),
      ),
      chosen.length > 0 && bulkActions(chosen, () => this.choose(this.shown, false)),
    );
  }

  nothing(older) {
    if (older) return empty("No runs found so far. Older runs have not been searched yet.");
    if (query(this.filter)) return empty("No runs found. ", h("a", { href: "#/runs" }, "Clear the filters"));
    return empty("No runs yet. ", may("submit") && h("a", { href: "#/new" }, "Start the first one"));
  }

  chips() {
    const { status, retrying, paused, tool, label, parent } = this.filter;
    const only = (state) => refine({ status: "", retrying: "", paused: "", ...state });
    const of = (one) =>
      chip(
        only({ status: one }),
        status.split(",").includes(one),
        sign(one),
        one,
        one in this.counts && h("b", {}, number(this.counts[one])),
      );
    return [
      chip(only({}), !status && !retrying && !paused, "all"),
      STATUSES.map(of),
      chip(only({ retrying: "true" }), retrying === "true", "retrying"),
      chip(only({ paused: "true" }), paused === "true", "paused"),
      parent && chip(refine({ parent: "" }), true, `children of ${parent} ×`),
      tool && chip(refine({ tool: "" }), true, `tool: ${tool} ×`),
      label.map((one) => chip(refine({ label: label.filter((other) => other !== one) }), true, `${one} ×`)),
    ];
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
    const { run_id: id, status, steps, spent } = run;
    const [done, total] = [steps.completed + steps.skipped, sum(Object.values(steps), Number)];
    const why = run.error ?? (run.waiting_for && waiting(run.waiting_for));
    const name = cut(run.goal || id, 120);
    const withLabel = (label) => refine({ label: [...new Set([...this.filter.label, label])] });
    return h(
      "li",
      { "data-key": id },
      this.checkbox(`Choose ${name}`, [id]),
      h("span", {}, badge(status, run.retrying && !run.completed_at ? "retrying" : status)),
      h(
        ".what",
        {},
        h(".row", {}, h("a.name", { href: runLink(id), "data-item": true }, name), labels(run.labels, withLabel)),
        h(run.error ? "p.note.error" : "p.note", {}, cut(why ?? id, 300)),
      ),
      h(
        "span.figure",
        {},
        `${number(done)}/${number(total)}`,
        meter(status === "completed" ? 1 : done / total, status),
      ),
      h("span.figure", {}, duration(elapsed(run))),
      h("span.figure", {}, spent?.model_calls > 0 && cost(spent)),
      h("span.figure", {}, soft(moment(run.created_at))),
    );
  }
}
