// A run as the console knows it: a snapshot, and the events after it. This module neither draws nor sends requests.
//
// Events only move statuses and times. All that needs the rules of a run (what a retry reopens, what was spent, why the
// run waits) comes with the next snapshot, so these rules exist only in the node.

import { failedAddress, isRetrying, waitsForDoubt } from "./compat.js";

/** Statuses of steps. */
const STATUSES = ["failed", "running", "waiting", "cancelled", "pending", "completed", "skipped"];
/** What steps are drawn as, the most urgent first. */
const LOOKS = [
  "failed",
  "undo_failed",
  "clean_up_failed",
  "running",
  "waiting",
  "cancelled",
  "pending",
  "undone",
  "cleaned_up",
  "completed",
  "skipped",
];

/** The waits that only a person ends. A run shows them even while its items work. */
const WAITS_FOR_PEOPLE = ["approval", "ask", "diverged", "outcome", "paused"];

const STATUS_AFTER = {
  step_started: "running",
  step_taken: "running",
  step_waiting: "waiting",
  step_attempt_failed: "waiting",
  step_completed: "completed",
  step_kept: "completed",
  child_requested: "waiting",
  code_suspended: "waiting",
  code_diverged: "waiting",
  call_in_doubt: "waiting",
  step_failed: "failed",
  step_skipped: "skipped",
  step_cancelled: "cancelled",
};

export const isActive = ({ status }) => status === "running" || status === "waiting";
export const hasEnded = (item) => !isActive(item) && item.status !== "pending";
export const isInside = (address, outer) => address === outer || address.startsWith(`${outer}.`);
/** Whether a step runs the function of a workflow. */
export const isCode = ({ id }) => id.endsWith(":code");
/** Whether a step takes another one back. */
export const isUndo = ({ id }) => id.endsWith(":undo");
/** Whether a step is a request that a workflow's own client has sent through the model proxy. */
export const isProxied = (step) => step.target === "llm" && !step.local && !step.name && /\.model\.\d+$/.test(step.id);
const isInbox = (step) => step.kind === "wait" && (step.target === "inbox" || /\.\d+\.inbox$/.test(step.id));

/** Whether a run drives the replays of an evaluation. */
export const isEvaluation = ({ labels }) => labels.eval === "run";

/** The name of the workflow that is all of `plan`, as in a run that was started with a workflow's name. */
export const workflowOf = (plan) => (plan?.steps?.length === 1 ? plan.steps[0].workflow : undefined);

/** An address as the author of `workflow` knows it: `pay.1` for `order.pay.1`, and `order` for its function. */
export function shortAddress(address, workflow) {
  const short = address.replace(/:code$/, "");
  // Every call in the run of a workflow is inside of its one step.
  return (workflow ? short.slice(short.indexOf(".") + 1) : short).replace(/^(.*):undo$/, "undo of $1");
}

/**
 * Whether a function of the run is held, whatever else the run does.
 * @param {{waiting_for?: {kind: string}, asking?: {kind: string}}} run
 */
export const isHeld = (run) => [run.waiting_for, run.asking].some((wait) => wait?.kind === "diverged");

/**
 * Whether a run has items at work. To the node it is waiting, since its items are runs of their own.
 * @param {{status: string, items?: {running: number, asking: number}, waiting_for?: {kind: string}, calls_in_doubt?: string[]}} run
 */
export const hasBusyMap = ({ status, items, waiting_for: wait, calls_in_doubt: doubts }) =>
  status === "waiting" &&
  Boolean(items && items.running > items.asking) &&
  !doubts &&
  !WAITS_FOR_PEOPLE.includes(wait?.kind ?? "");

/** The status that a run is drawn with, and the word for it. */
export function standing(run) {
  if (hasEnded(run)) return [run.status, run.status];
  if (isHeld(run)) return ["waiting", "held"];
  // A function stays on its worker for a few seconds after it has asked, so the node still says "running".
  if (run.asking) return ["waiting", "waiting"];
  const status = hasBusyMap(run) ? "running" : run.status;
  return [status, isRetrying(run) ? "retrying" : status];
}

/** How far a run is, from its `calls`, or else from the numbers of its steps by status. */
export const progress = (counts) => ({
  failed: counts.failed ?? 0,
  done: counts.done ?? (counts.completed ?? 0) + (counts.skipped ?? 0),
  total: counts.total ?? STATUSES.reduce((all, status) => all + (counts[status] ?? 0), 0),
});

/** Milliseconds from the start of a run or step to its end, or to now. */
export const elapsed = (item) =>
  (hasEnded(item) ? Date.parse(item.completed_at) : Date.now()) - Date.parse(item.started_at);

/** The tokens that the model call of a step has read and written. */
export const tokensOf = ({ usage }) => (usage ? usage.input + usage.output : 0);

/**
 * The status that a step is drawn with. To the node, a step stays completed whatever has become of its undo.
 * @param {{status: string, undoing?: string}} step
 */
export const lookOf = ({ status, undoing }) => (status === "completed" && undoing) || status;

/** `[status, how many]` for each status that occurs, the most urgent first. */
export function tally(steps, statusOf = lookOf) {
  const counts = {};
  for (const status of steps.map(statusOf)) counts[status] = (counts[status] ?? 0) + 1;
  return LOOKS.filter((status) => counts[status]).map((status) => [status, counts[status]]);
}

export class Run {
  /** What models and tools are writing, by step. */
  texts = new Map();
  /** If the run is an item of a map: the address of that `map`, its `index` there, and the name of the map's `run`. */
  item = undefined;
  /** The events after the snapshot. The next snapshot may be older than some of them. */
  #recent = [];

  constructor(snapshot) {
    this.reset(snapshot);
  }

  /** Continues from a response of `GET /runs/{id}?view=steps`. */
  reset(snapshot) {
    if (snapshot.seq < this.view?.seq) return;
    this.view = snapshot;
    this.id = snapshot.run_id;
    /** All steps; those inside of a step follow it. */
    this.steps = [];
    this.byId = new Map();
    this.children = Map.groupBy(snapshot.execution_log, (step) => step.parent ?? "");
    this.#addChildren("", 0);
    /** The step that stands for the whole of a workflow's run. */
    this.wrapper = snapshot.workflow && this.steps[0];
    /** The steps that people see, and those among them that are counted. */
    this.shown = this.steps.filter((step) => !this.isMachinery(step.id));
    this.counted = snapshot.calls ? this.steps.filter((step) => step.own) : this.steps;
    this.#nameGathering();
    this.#nameDoubts();
    this.#nameUndos();
    this.#nameMaps();
    this.#recent = this.#recent.filter((event) => event.seq > snapshot.seq);
    for (const event of this.#recent) this.#fold(event);
  }

  /** Whether a step only runs a workflow, and is nothing that its author has called. */
  isMachinery(id) {
    return id === this.wrapper?.id || isCode({ id });
  }

  /** The name of a step for people. */
  nameOf(id) {
    return shortAddress(id, this.view.workflow);
  }

  /** To the node, an inbox waits for a time. People want to know that messages are gathered until then. */
  #nameGathering() {
    const inbox = this.steps.find((step) => isInbox(step) && step.waiting_for);
    for (const { waiting_for: wait } of inbox ? [this.view, ...this.steps] : []) {
      if (wait?.kind === "time" && wait.until === inbox.waiting_for.until) wait.kind = "gathering";
    }
  }

  /** Gives each call in doubt, and whatever waits for it, a wait of the kind "outcome". */
  #nameDoubts() {
    for (const call of this.steps.filter((step) => step.in_doubt && !hasEnded(step))) {
      call.waiting_for = { kind: "outcome", since: call.in_doubt.since };
      for (const around of [this.view, ...this.steps.filter((step) => isInside(call.id, step.id))]) {
        if (waitsForDoubt(around)) around.waiting_for = call.waiting_for;
      }
    }
  }

  /** Gives the step of each map its `map`. To the node, that step waits for a child while its items work. */
  #nameMaps() {
    for (const map of this.view.maps ?? []) {
      const step = Object.assign(this.byId.get(map.step) ?? {}, { map });
      if (step.waiting_for?.kind !== "child" || map.status !== "running") continue;
      Object.assign(step, { status: "running", waiting_for: null });
    }
  }

  /** Whether the items of a map may be starting and ending. */
  get hasOpenMap() {
    return !hasEnded(this.view) && (this.view.maps ?? []).some((map) => !hasEnded(map));
  }

  /** Whether the run has done its work, so that its undos are only clean-ups. */
  get onlyCleansUp() {
    return this.view.status === "completed" || (!hasEnded(this.view) && this.wrapper?.status === "completed");
  }

  /** Notes in `undoing` how the undo of a step has ended. After a retry, the node no longer counts earlier undos. */
  #nameUndos() {
    for (const step of this.steps) {
      const hasFailed = this.view.undo?.failed && this.byId.get(`${step.id}:undo`)?.status === "failed";
      if (step.undone) step.undoing = this.onlyCleansUp ? "cleaned_up" : "undone";
      else if (this.view.undos_in_doubt?.includes(`${step.id}:undo`)) step.undoing = "undo_failed";
      else if (hasFailed) step.undoing = this.onlyCleansUp ? "clean_up_failed" : "undo_failed";
    }
  }

  #addChildren(parent, depth) {
    for (const step of this.children.get(parent) ?? []) {
      this.#add(Object.assign(step, { depth }));
      this.#addChildren(step.id, depth + 1);
    }
  }

  #add(step) {
    this.steps.push(step);
    this.byId.set(step.id, step);
    return step;
  }

  /** Applies an event of the stream. */
  apply({ seq, type, step, at, attempt }) {
    if (!STATUS_AFTER[type]) return;
    // The attempt continues after these two, and its first text may precede `step_taken`.
    if (type !== "step_waiting" && type !== "step_taken") this.texts.delete(step);
    if (seq <= this.view.seq) return;
    this.#recent.push({ seq, type, step, at, attempt });
    this.#fold(this.#recent.at(-1));
  }

  #fold(event) {
    const step = this.byId.get(event.step);
    if (!step) return;
    step.status = STATUS_AFTER[event.type];
    step.attempts = event.attempt;
    step.waiting_for = null;
    if (isActive(step)) step.started_at ??= event.at;
    step.completed_at = hasEnded(step) ? event.at : null;
  }

  /** Applies a `step_delta`. Pieces have no gaps, and each connection and attempt begins at 0. */
  write({ step, from, text }) {
    this.texts.set(step, (from ? (this.texts.get(step) ?? "") : "") + text);
  }

  /** The step that made the run fail. Of a workflow that has raised an error of its own, that is the workflow. */
  culprit() {
    if (this.view.status !== "failed") return undefined;
    const step =
      this.byId.get(failedAddress(this.view)) ??
      this.steps.find((step) => step.status === "failed" && !this.children.has(step.id));
    return step && this.#origin(isCode(step) ? this.byId.get(step.parent) : step);
  }

  /** The innermost call whose error `step` has passed on. A call whose error was caught is not the cause. */
  #origin(step) {
    // Long errors are cut, each at another place.
    const isPassedOn = ({ error }) => error && step.error?.includes(error.slice(0, 200));
    const call = this.children
      .get(step.id)
      ?.findLast((one) => one.status === "failed" && !isCode(one) && !isUndo(one) && isPassedOn(one));
    return call ? this.#origin(call) : step;
  }

  /** Whether a step has messages. A loop over models has none of its own, and an agent has those of its turns. */
  hasConversation(step) {
    const isLoop = this.children.get(step.id)?.[0].tool_name === step.tool_name;
    const isTurn = step.tool_name === "llm" && this.byId.get(step.parent)?.tool_name === "agent";
    const hasBegun = step.attempts > 0 || step.kept;
    return ["agent", "llm"].includes(step.tool_name) && !step.local && hasBegun && !isLoop && !isTurn;
  }

  /** The step whose conversation tells the story of the run: its latest agent, or a framework's latest model call. */
  talker() {
    const isAgent = (step) => step.tool_name === "agent" && (!step.parent || step.called_by);
    return this.steps.findLast((step) => (isAgent(step) || isProxied(step)) && this.hasConversation(step));
  }

  /** The steps that a step depends on, directly or not, and that had ended at `since`; in the order of their ends. */
  stepsBefore(id, since) {
    // A set that grows while it is walked.
    const reached = new Set([this.byId.get(id)]);
    for (const step of reached) {
      const parent = this.byId.get(step?.parent);
      for (const need of step?.depends_on ?? []) reached.add(this.byId.get(need));
      reached.add(parent);
    }
    // The plan has no dependencies between the turns and calls of an agent, or the calls of a workflow.
    const grows = (step) => step?.tool_name === "agent" || step?.kind === "workflow";
    for (const around of [...reached].filter((step) => grows(step) && isInside(id.replace(/:code$/, ""), step.id))) {
      for (const step of this.children.get(around.id) ?? []) reached.add(step);
    }
    return this.steps
      .filter((step) => reached.has(step) && step.id !== id && hasEnded(step) && step.completed_at <= since)
      .sort((a, b) => Date.parse(a.completed_at) - Date.parse(b.completed_at));
  }

  /** From when to when a step has itself waited, such as for a person, a timer or a worker; or nothing. */
  waitOf(step) {
    if (!step.started_at || step.child_run || step.map || isCode(step)) return undefined;
    const start = Date.parse(step.started_at);
    const [end, inside] = [start + elapsed(step), this.children.get(step.id)];
    // The time of an agent's call begins with its approval.
    if (inside) return step.plan_name && inside[0].started_at && [start, Date.parse(inside[0].started_at)];
    if (step.kind === "wait" || step.error_kind === "rejected") return [start, end];
    if (step.waiting_for) return [Date.parse(step.waiting_for.since), end];
    return step.attempts === 1 && hasEnded(step) && step.duration_ms != null && [start, end - step.duration_ms];
  }

  /** The milliseconds for which each step, or anything inside of it, has waited, by address. */
  waited() {
    const waits = this.steps.map((step) => ({ id: step.id, period: this.waitOf(step) })).filter(({ period }) => period);
    const [sums, ends] = [new Map(), new Map()];
    for (const { id, period } of waits.sort((a, b) => a.period[0] - b.period[0])) {
      for (let address = id; address; address = this.byId.get(address)?.parent) {
        // Waits at the same time count once.
        const from = Math.max(period[0], ends.get(address) ?? 0);
        sums.set(address, (sums.get(address) ?? 0) + Math.max(period[1] - from, 0));
        ends.set(address, Math.max(period[1], from));
      }
    }
    return sums;
  }

  /** The chain of steps that has determined how long the run took, in order. */
  criticalPath() {
    const end = (step) => (isActive(step) ? Infinity : Date.parse(step.completed_at));
    const latest = (steps) =>
      steps
        .filter((step) => step?.started_at)
        .reduce((last, step) => (last && end(last) > end(step) ? last : step), null);
    const chain = [];
    let step = latest(this.children.get("") ?? []);
    while (step) {
      chain.push(step);
      step = latest((step.depends_on ?? []).map((id) => this.byId.get(id)));
    }
    return chain.reverse();
  }
}
