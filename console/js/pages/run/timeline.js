// All steps of a run over time, and the filter that the graph shares.

import { here, param } from "../../address.js";
import { h, patch } from "../../dom.js";
import { count, dollars, duration, line, number, words } from "../../format.js";
import { elapsed, isActive, isUndo, lookOf, tally, tokensOf } from "../../model.js";
import { SETTLEMENTS } from "../../parts/doubt.js";
import { untouched, virtualList } from "../../parts/rows.js";
import { chip, empty, searchField, sign } from "../../parts/widgets.js";
import { percent, timeAxis } from "./axis.js";
import { timeScale } from "./scale.js";

/** A call that has waited this long says so, also if it was a call inside of it that waited. */
const LONG_WAIT_MS = 1000;
const VISIBLE_ROWS = 16;
const NOT_FOUND =
  "No steps found. The search reads names, and how arguments and results begin, but not what models say.";
/** By the values of the parameter `sort`. */
const SIZES = { tokens: tokensOf, cost: (step) => step.cost_usd ?? 0, time: (step) => elapsed(step) || 0 };

/** A test for the steps that the address asks for; `null` if it asks for all. */
export function stepFilter() {
  const [text, status] = [param("find").toLowerCase(), param("status")];
  if (!text && !status) return null;
  const hasStatus = (step) =>
    status === "unfinished" ? !["completed", "skipped"].includes(lookOf(step)) : lookOf(step) === status;
  const textOf = ({ id, target, tool_name: tool, plan_name: plan, preview }) =>
    [id, target ?? tool ?? plan, preview?.input, preview?.result].join(" ").toLowerCase();
  return (step) => (!status || hasStatus(step)) && textOf(step).includes(text);
}

export function timelinePanel({ run, signal, chosen }) {
  let current, waited, scale, steps;
  const prepare = (inView) => {
    // Between rows that are filtered or sorted, other steps have worked, so those times are no gaps.
    const whole = periodOf(run.view);
    scale = steps === run.shown ? scaleFor(run, inView) : timeScale(whole, [whole]);
    axis.draw(scale, Date.parse(run.view.started_at));
  };
  const drawRow = (step) => row(run, step, { isChosen: step === current, waited: waited.get(step.id), scale });
  const rows = virtualList("Steps", drawRow, { visible: VISIBLE_ROWS, prepare });
  const axis = timeAxis(rows.element, () => steps && rows.draw(), signal);
  const isUntouched = untouched(rows.element);
  const [chips, nothing, heads] = [
    h(".row"),
    h("div"),
    ["tokens", "cost", "time"].map((name) => h(`span.figure.${name}`)),
  ];
  const columns = h(".axis", {}, h("span", {}, "Step"), heads[0], heads[1], axis.element, heads[2]);
  const search = searchField("find", "Find a step or a value", signal);
  const top = h(".row.spread", {}, h("h2", {}, "Timeline"), search);
  const element = h("section.card.stack", { id: "timeline" }, top, chips, h("div", {}, columns, rows.element), nothing);
  const toggle = (status, ...content) =>
    chip(here({ status: param("status") === status ? "" : status }), param("status") === status, content);

  function draw() {
    const [matches, size] = [stepFilter(), Object.hasOwn(SIZES, param("sort")) && SIZES[param("sort")]];
    steps = matches ? run.shown.filter(matches) : run.shown;
    if (size) steps = steps.toSorted((one, other) => size(other) - size(one));
    [current, waited] = [chosen(), run.waited()];
    patch(
      chips,
      toggle("", "all"),
      toggle("unfinished", "hide done"),
      tally(run.counted).map(([status, many]) => toggle(status, sign(status), words(status), h("b", {}, number(many)))),
    );
    patch(nothing, !steps.length && empty(run.wrapper && !matches ? "The workflow has made no calls." : NOT_FOUND));
    Object.keys(SIZES).forEach((name, index) => patch(heads[index], sorter(name)));
    element.classList.toggle(
      "with-costs",
      run.steps.some((step) => step.usage),
    );
    columns.hidden = !steps.length;
    rows.show(steps);
    if (!current && isUntouched()) navigate();
  }
  // Without a choice it shows where the run is, which for an agent is also where its conversation stands.
  const latest = () =>
    steps.find((step) => isActive(step) && !run.children.has(step.id)) ?? (run.talker() && steps.at(-1));
  let order = param("sort");
  function navigate() {
    const isReordered = order !== param("sort");
    order = param("sort");
    rows.reveal(order && (isReordered || !current) ? steps[0] : (current ?? latest()));
  }
  return { element, draw, navigate };
}

/** The title of a column, which puts the largest first. */
function sorter(name) {
  const [isChosen, text] = [param("sort") === name, name[0].toUpperCase() + name.slice(1)];
  const title = isChosen ? "Show the steps in their order" : `Sort by ${name}`;
  return h(
    "a",
    { href: here({ sort: isChosen ? "" : name }), title, "aria-current": isChosen },
    text,
    isChosen && " ↓",
  );
}

const periodOf = (item) => [Date.parse(item.started_at), Date.parse(item.started_at) + elapsed(item)];

/** The scale for these rows. If they are only some of all, it spans just them, or each bar would be a sliver. */
function scaleFor(run, steps) {
  const isPartial = steps.length < run.shown.length;
  const calls = steps.filter((step) => elapsed(step) >= 0 && !run.children.has(step.id));
  const work = calls.map((step) => {
    const [[start, end], wait] = [periodOf(step), run.waitOf(step)];
    return !wait ? [start, end] : wait[0] <= start ? [Math.max(wait[1], start), end] : [start, wait[0]];
  });
  const times = isPartial && calls.length ? calls.flatMap(periodOf) : periodOf(run.view);
  return timeScale([Math.min(...times), Math.max(...times)], work);
}

/** What a step calls, unless its address says so. */
function kindOf(step) {
  if (step.map) return `map of ${count(step.map.total, "item")}`;
  if (step.kind === "workflow") return "workflow";
  const kind = step.target ?? step.tool_name ?? step.plan_name ?? step.kind;
  return step.called_by && step.id.split(".").at(-2) === kind ? "" : kind;
}

/** Within a workflow, an address is shortened by that of the step around it. */
function nameOf(run, step) {
  const { id, parent, called_by: caller } = step;
  if (isUndo(step)) return run.nameOf(id);
  if (caller) return id.slice(caller.length + 1);
  return run.byId.get(parent)?.called_by ? id.slice(parent.length) : run.nameOf(id);
}

function row(run, step, { isChosen, waited, scale }) {
  const { id, started_at: start, attempts, usage, preview: { input, result } = {} } = step;
  const status = lookOf(step);
  const [left, right] = [0, elapsed(step)].map((ms) => scale.place(Date.parse(start) + ms));
  const style = { left: percent(left), width: percent(right - left) };
  const detail = line(
    step.undoing && words(step.undoing),
    step.prompt_edited && "prompt edited",
    !step.model && kindOf(step),
    step.map?.failed && `${number(step.map.failed)} failed`,
    step.edited && "edited",
    SETTLEMENTS[step.settled]?.word,
    step.dropped && "dropped",
    step.signal_returned && "signal returned",
    step.kind !== "wait" && waited >= LONG_WAIT_MS && `waited ${duration(waited)}`,
    step.model,
    attempts > 1 && count(attempts, "attempt"),
    step.waiting_for && (step.waiting_for.kind === "outcome" ? "in doubt" : words(step.waiting_for.kind)),
  );
  return h(
    "a.step",
    {
      href: here({ step: id }),
      title: line(id, step.status, detail, input, result && `→ ${result}`),
      "data-key": id,
      "data-item": true,
      "data-status": status,
      "aria-current": isChosen,
    },
    h(
      "span.call",
      { style: { paddingLeft: `${Math.max(step.depth - (run.wrapper ? 1 : 0), 0) * 12}px` } },
      sign(status),
      " ",
      h("span.address", {}, nameOf(run, step)),
      " ",
      detail && h("span.soft.detail", {}, detail),
      input && h("span.soft.detail", {}, input),
      result && h("span.detail.returned", {}, `→ ${result}`),
    ),
    usage && h("span.figure.soft.tokens", {}, number(tokensOf(step))),
    usage && h("span.figure.soft.cost", {}, step.cost_usd != null && dollars(step.cost_usd)),
    h("span.lane", {}, start && h("i", { style })),
    h("span.figure.soft.time", {}, start ? duration(elapsed(step)) : status),
  );
}
