// What can be started by its name: workflows and stored plans, with the figures of their runs.

import { may } from "../access.js";
import { here, param, runsLink } from "../address.js";
import { get, list, path, query } from "../api.js";
import { h, patch } from "../dom.js";
import { count, cut, line, relative } from "../format.js";
import { poll } from "../pace.js";
import { evaluateButton } from "../parts/evaluate.js";
import { HEADS, PERIODS, cells, none, partial, periodStart, watchFigures } from "../parts/figures.js";
import { dialog } from "../parts/forms.js";
import { quoted } from "../parts/quoted.js";
import { value } from "../parts/value.js";
import { badge, button, card, empty, note, selector, table } from "../parts/widgets.js";

/**
 * @import { Selection, Stats } from "../parts/figures.js"
 * @typedef {{name: string, version: string, steps: number, stored_at: string, schedule?: object | null}} Plan
 * @typedef {{name: string, description: string, workers: number, workflow?: {schedule?: object}}} Tool
 */

/** @type {Map<string, string | undefined>} By version. Runs are counted under a plan's own name, if it has one. */
const ownNames = new Map();

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function workflowsPage(root, signal) {
  const [period, body] = [selector("within", "Period", PERIODS), h(".stack.plans.with-figures")];
  root.append(h(".row.spread", {}, h("h1", {}, "Workflows"), period), body);
  let shown = new AbortController();
  const show = () => {
    shown.abort();
    shown = new AbortController();
    period.value = param("within");
    watch(body, AbortSignal.any([signal, shown.signal]));
  };
  addEventListener("hashchange", show, { signal });
  show();
}

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
function watch(root, signal) {
  /** @type {Stats | Error | undefined} */
  let stats;
  /** @type {[{items: Plan[], next: string | null}, Tool[]] | undefined} */
  let listed;
  const before = param("before");
  const draw = () => {
    if (!listed) return;
    const [{ items, next }, tools] = listed;
    const selection = stats instanceof Error ? undefined : stats?.selection;
    const plans = items.map((plan) => planRow(plan, selection));
    const workflows = tools.filter((tool) => tool.workflow).map((tool) => workflowRow(tool, selection));
    patch(
      root,
      stats instanceof Error && h("p.error", {}, quoted(`No figures: ${stats.message}`)),
      selection && partial(selection),
      h(
        ".card",
        {},
        workflows.length
          ? table(["Workflow", ...HEADS, "Actions"], workflows)
          : empty("No workflows yet. A workflow appears here when a program that defines it connects to this node."),
      ),
      (plans.length > 0 || before !== "") &&
        card(
          "Stored plans",
          table(["Plan", ...HEADS, "Actions"], plans),
          h(
            ".row",
            {},
            before !== "" && h("a.button", { href: here({ before: "" }) }, "First"),
            next && h("a.button", { href: here({ before: next }) }, "More"),
          ),
        ),
    );
  };
  poll(signal, 5000, async () => {
    const latest = await Promise.all([list(`/plans${query({ before, limit: 50 })}`, signal), get("/tools", signal)]);
    await Promise.all(latest[0].items.map((/** @type {Plan} */ plan) => learnName(plan, signal)));
    listed = latest;
    draw();
  });
  watchFigures({ by: "plan", since: periodStart() }, signal, (latest) => {
    stats = latest;
    draw();
  });
}

/** @type {(plan: Plan, signal: AbortSignal) => Promise<void>} */
async function learnName({ name, version }, signal) {
  if (!ownNames.has(version)) ownNames.set(version, (await get(path`/plans/${name}`, signal)).plan.name);
}

/**
 * @param {string} name
 * @param {Selection} [selection]
 */
function figuresOf(name, selection) {
  const group = selection?.groups.find(({ key }) => key === name);
  if (selection && group) return cells(group, Math.max(...selection.groups.map((one) => one.cost_usd)));
  // A plan with few runs may be among the groups that the node has left out.
  const isKnown = selection && !selection.more_groups && !selection.partial;
  return HEADS.map((_, index) => (index === 0 && isKnown ? "0" : none()));
}

/** @type {(plan: string, start: object, ...more: unknown[]) => Element} */
const actions = (plan, start, ...more) =>
  h(
    ".row.actions",
    {},
    h("a.button.quiet", { href: runsLink({ plan, within: param("within") }) }, "Runs"),
    may("submit") && h("a.button.quiet", { href: `#/new${query(start)}` }, "Start…"),
    more,
  );

/**
 * @param {Plan} plan
 * @param {Selection} [selection]
 */
function planRow({ name, version, steps, stored_at: stored, schedule }, selection) {
  const show = async () => dialog(name, value("Plan", (await get(path`/plans/${name}`)).plan));
  const [own, since] = [ownNames.get(version) ?? name, periodStart()];
  return [
    name,
    [
      button(name, show, ".name"),
      note(
        line(
          own !== name && `runs as ${own}`,
          count(steps, "step"),
          schedule && "scheduled",
          `stored ${relative(stored)}`,
        ),
      ),
    ],
    ...figuresOf(own, selection),
    actions(own, { source: "stored", name }, evaluateButton({ plan: own, ...(since && { since }) }, ".quiet")),
  ];
}

/**
 * @param {Tool} tool
 * @param {Selection} [selection]
 */
function workflowRow({ name, description, workers, workflow }, selection) {
  const about = line(
    workers > 0 && count(workers, "worker"),
    workflow?.schedule && "scheduled",
    description !== name && cut(description.split("\n")[0], 100),
  );
  return [
    name,
    [h(".row", {}, h("b", {}, name), workers === 0 && badge("waiting", "no worker")), note(about)],
    ...figuresOf(name, selection),
    actions(name, { source: "workflow", name }),
  ];
}
