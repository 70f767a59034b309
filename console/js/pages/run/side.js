// The side of a run's page: the chosen step, or else an overview of the run.

import { may } from "../../access.js";
import { here, runLink } from "../../address.js";
import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { count, cut, dollars, duration, line, number, sum, waiting, words } from "../../format.js";
import { elapsed, hasEnded, isCode, isInside, isProxied, standing, tokensOf } from "../../model.js";
import { paced, poll } from "../../pace.js";
import { SETTLEMENTS } from "../../parts/doubt.js";
import { writing } from "../../parts/message.js";
import { quoted, quotedWait } from "../../parts/quoted.js";
import { excerpt, value } from "../../parts/value.js";
import { badge, facts, meter, note, section, soft } from "../../parts/widgets.js";
import { attempts, featuredDetails } from "./attempts.js";
import { conversation } from "./conversation.js";
import { tryNowButton } from "./control.js";
import { forkButton } from "./fork.js";
import { spending } from "./head.js";
import { editButton } from "./warnings.js";

/** At least so much of a step comes into view when it is chosen. */
const SHOWN_PX = 300;

const stepLink = (run, step) => h("a", { href: here({ step }) }, run.nameOf(step));

export function sidePanel({ run, url, signal, chosen }) {
  const [above, live, below] = [h(".stack"), h(".stack"), h(".stack")];
  const element = h("section.card.stack", { id: "side" }, above, live, below);
  let accepted;
  let shown;
  /** Draws what was read last. The times in it grow while the run is open. */
  let content = () => [[], []];
  // In the run of an agent, conversations and the text that is being written have a panel of their own.
  const messagesOf = (step) =>
    !run.talker() && run.hasConversation(step) && get(url + path`/steps/${step.id}/messages`, signal);
  // The child may have been removed, or be on a node that does not respond.
  const childOf = ({ child_run: id }) => id && get(path`/runs/${id}?view=summary`, signal).catch(() => null);

  async function readStep(step) {
    const stepUrl = url + path`/steps/${step.id}`;
    const [detail, messages, child, code] = await Promise.all([
      get(stepUrl, signal),
      messagesOf(step),
      childOf(step),
      // The traceback and the attempts of a workflow are those of its function.
      run.byId.has(`${step.id}:code`) && get(stepUrl + path`${":code"}`, signal),
    ]);
    if (step.waiting_for?.kind === "outcome") detail.waiting_for = step.waiting_for;
    if (step.map) Object.assign(detail, { status: step.status, waiting_for: step.waiting_for });
    const title = step.status === "failed" && step.tool_name === "llm" ? "Request" : "Conversation";
    return () => [
      [
        stepFacts(detail, step.parent, run, child, featuredDetails(code || detail)),
        messages.length > 0 && section(title, conversation(messages, detail, run.children.get(step.id))),
      ],
      [stepValues({ ...step, ...detail, ...(code && { history: code.history }) }, stepUrl)],
    ];
  }

  async function readRun() {
    // The event has a reference in place of a large value, which `/input` would send whole.
    accepted ??= (await get(`${url}/events?limit=1`, signal))[0].data;
    const { input, prompt, trace_id: trace } = accepted;
    return () => [
      [h("h2", {}, "Overview")],
      [
        slowest(run),
        costs(run),
        prompt && section("Prompt", excerpt(prompt)),
        Object.keys(input ?? {}).length > 0 && value("Input", input, `${url}/input`),
        trace && facts([["Trace", h("code", {}, trace)]]),
        run.wrapper &&
          !run.view.joined &&
          note(h("a", { href: here({ step: run.wrapper.id }) }, "Attempts and workers of the workflow's function")),
        !run.view.joined && note("Choose a step to see its input, output and attempts."),
      ],
    ];
  }

  const refresh = paced(signal, 50, async () => {
    const step = chosen();
    const read = await (step ? readStep(step) : readRun());
    if (step?.id !== chosen()?.id) return;
    content = read;
    drawContent();
  });
  poll(signal, 1000, () => void (standing(run.view)[0] === "waiting" && drawContent()));

  function drawContent() {
    const [upper, lower] = content();
    patch(above, upper);
    patch(below, lower);
  }

  function draw() {
    const step = chosen();
    const texts = [...run.texts].filter(([id]) => !step || isInside(id, step.id));
    patch(live, !run.talker() && texts.slice(0, 3).map(writing));
  }

  function navigate(event) {
    if (event && shown === chosen()?.id) return;
    shown = chosen()?.id;
    refresh();
    // The conversation shows the chosen step, and must stay in view.
    if (run.talker()) return;
    const { top } = element.getBoundingClientRect();
    if (event && top < 0) element.scrollIntoView();
    else if (event && top > innerHeight - SHOWN_PX) scrollBy(0, top - innerHeight + SHOWN_PX);
  }
  return { element, draw, refresh, advance: drawContent, navigate };
}

/** To a fork, `page.3` is an item. With `child_runs: N` the step with that address is a slice of other items. */
const isSlice = (step) => step.options?.child_runs > 1 && /\.\d+$/.test(step.id);

/** How the time of a step divides. For a step with a child run, only the child knows that. */
function timeOf(run, step, child) {
  const { id, kind, child_run: childId, ran_ms: ran, waited_ms: waited } = step;
  // An agent or a group waits whenever a step inside of it does.
  if (run.children.has(id)) {
    return `${duration(elapsed(step))}${hasEnded(step) ? "" : " so far"}, of which it waited ${duration(run.waited().get(id) ?? 0)}`;
  }
  if (!hasEnded(step)) return undefined;
  if (kind === "wait") return `waited ${duration(ran + waited)}`;
  if (run.byId.get(id)?.map) return `took ${duration(ran + waited)}`;
  if (!childId) return `ran ${duration(ran)}, waited ${duration(waited)}`;
  const queued = child && Date.parse(child.started_at ?? child.completed_at) - Date.parse(child.created_at);
  return `took ${duration(ran + waited)}${queued >= 100 ? `; its child run was queued for ${duration(queued)}` : ""}`;
}

function stepFacts(step, parent, run, child, details) {
  const { view } = run;
  const link = (id) => stepLink(run, id);
  const { usage, depends_on: needs = [] } = step;
  const undoing = run.byId.get(step.id)?.undoing;
  const undo = undoing && run.byId.get(`${step.id}:undo`);
  const parts = step.id === run.wrapper?.id ? view.calls : step.parts;
  return [
    h(
      ".row.spread",
      {},
      h(
        ".row",
        {},
        h("h2", { title: step.id }, run.nameOf(step.id)),
        !(undoing && step.status === "completed") && badge(step.status),
        undoing && badge(undoing, words(undoing)),
        step.kept && soft("kept from the source"),
      ),
      h("a.button.quiet", { href: here({ step: "-" }) }, "Overview"),
    ),
    step.error && excerpt(step.error, (text) => h("p.callout", { "data-status": "failed" }, quoted(text))),
    undoing?.endsWith("_failed") &&
      h(
        "p.callout",
        { "data-status": "failed" },
        quoted(`The ${run.onlyCleansUp ? "clean-up" : "undo"} failed: ${cut(undo.error ?? "", 400)}`),
      ),
    details,
    isCode(step) &&
      step.status === "waiting" &&
      !step.waiting_for &&
      note("The function is suspended, and no worker holds it. It runs again from the top when one of its calls ends."),
    step.waiting_for &&
      h("p.callout", { "data-status": "waiting" }, quotedWait(step.waiting_for, cut(waiting(step.waiting_for), 400))),
    facts([
      ["Function", step.local && `${step.target}, in the workflow's process`],
      ["Label", step.called_by && step.name],
      ["Was in doubt", !step.in_doubt && SETTLEMENTS[step.settled]?.text],
      ["Dropped", step.dropped && "Its caller cancelled it after it had begun"],
      ["Signal returned", step.signal_returned && "The function did not read it, so another wait can take it"],
      // A person could take a workflow's reference for that of its payment, not find it, and pay again.
      [
        "Reference",
        step.kind !== "workflow" && !isCode(step) && step.reference && h("code.reference", {}, step.reference),
      ],
      ["Has changed", step.changes && h("code", {}, step.changes.join(", "))],
      ["Kind of error", step.status === "failed" && step.error_kind && words(step.error_kind)],
      ["Exception", step.error_type && h("code", {}, step.error_type)],
      [
        step.kind === "workflow" || isCode(step) ? "Workflow" : "Tool",
        step.tool_name &&
          !step.local &&
          !isProxied(step) &&
          (may("read", "/tools")
            ? h("a", { href: path`#/tools?find=${step.tool_name}` }, step.tool_name)
            : step.tool_name),
      ],
      ["Child run", step.child_run && h("a", { href: runLink(step.child_run) }, step.child_run)],
      ["Undo", undo && link(undo.id)],
      ["Part of", parent && link(parent)],
      [
        "After",
        needs.length &&
          h(".row", {}, needs.slice(0, 8).map(link), needs.length > 8 && `and ${number(needs.length - 8)} more`),
      ],
      ["Started", step.started_at && new Date(step.started_at).toLocaleString()],
      ["Time", step.started_at && step.kind !== "workflow" && timeOf(run, step, child)],
      [
        step.kind === "workflow" ? "Calls" : "Parts",
        parts &&
          line(
            `${number(parts.done ?? parts.completed)} of ${number(parts.total)} done`,
            parts.failed && `${number(parts.failed)} failed`,
          ),
      ],
      ["Model", step.model && line(step.model, step.stop && step.stop !== "end" && `stopped by: ${step.stop}`)],
      [
        "Tokens",
        usage &&
          line(
            `${number(usage.input)} in`,
            usage.cached && `${number(usage.cached)} of them cached`,
            `${number(usage.output)} out`,
          ),
      ],
      ["Cost", step.model && hasEnded(step) && dollars(step.cost_usd)],
    ]),
    step.spent && h(".tiles", {}, spending(step)),
    h(
      ".row",
      {},
      tryNowButton(view, step),
      run.byId.get(step.id)?.prompt_edited && editButton(run, run.byId.get(step.id)),
      !isSlice(step) && !isCode(step) && !view.replay && forkButton(view.run_id, step.id),
    ),
  ];
}

function stepValues(step, url) {
  const values = [
    step.status === "completed" && value("Output", step.output, `${url}/output`),
    step.tool_input != null &&
      value(step.edited ? "Input, changed by a person" : "Input", step.tool_input, `${url}/input`),
  ];
  return [
    // The conversation has the same in a form that people can read.
    isProxied(step) ? h("details", {}, h("summary", {}, "As it is stored"), h(".stack", {}, values)) : values,
    attempts(step),
    Object.keys(step.options ?? {}).length > 0 &&
      h(
        "details",
        {},
        h("summary", {}, step.called_by ? "Options of the call" : "As written in the plan"),
        value("Options", step.options),
      ),
  ];
}

/** The steps of the critical path that have worked longest, and apart from them those that have waited longest. */
function slowest(run) {
  const [chain, waited, whole] = [run.wrapper ? [run.wrapper] : run.criticalPath(), run.waited(), elapsed(run.view)];
  // A single step explains nothing, but the steps inside of it do.
  const inside = chain.length === 1 && run.children.get(chain[0].id)?.filter((step) => !isCode(step));
  const timed = (inside || chain).filter((step) => elapsed(step) >= 0);
  const waitOf = (step) => waited.get(step.id) ?? 0;
  // The calls of a workflow count together if they call the same.
  const longest = (steps, time) =>
    [...Map.groupBy(steps, (step) => step.target ?? step).values()]
      .map((same) => ({ step: same[0], many: same.length, ms: sum(same, time) }))
      .sort((a, b) => b.ms - a.ms)
      .slice(0, 5);
  const row = ({ step, many, ms }, status) =>
    h(
      ".share",
      {},
      many > 1
        ? h("a", { href: here({ find: step.target }) }, `${step.target}, ${count(many, "call")}`)
        : stepLink(run, step.id),
      meter(ms / whole, status),
      h("span.figure", {}, duration(ms)),
    );
  const workers = timed.filter((step) => step.kind !== "wait");
  const work = longest(workers, (step) => Math.max(elapsed(step) - waitOf(step), 0));
  // Each call waits a moment for its start.
  const waits = longest(timed, waitOf).filter(({ ms }) => ms > whole / 20);
  const list = (title, sums, status) =>
    sums.length > 0 &&
    section(
      title,
      sums.map((one) => row(one, status)),
    );
  return [list("Where the time went", work, "running"), list("Time spent waiting", waits, "waiting")];
}

function costs(run) {
  const calls = run.steps.filter((step) => step.model && hasEnded(step) && !run.children.has(step.id));
  const rows = [...Map.groupBy(calls, (step) => step.model)].map(([model, steps]) => {
    const usd = steps.some((step) => step.cost_usd == null) ? null : sum(steps, (step) => step.cost_usd);
    const tokens = sum(steps, tokensOf);
    return [model, line(dollars(usd), count(steps.length, "step"), count(tokens, "token"))];
  });
  return rows.length > 0 && section("Cost by model", facts(rows));
}
