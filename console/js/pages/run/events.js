// The events of a run or of one step, the newest first. Older ones are loaded on demand.

import { here, param } from "../../address.js";
import { get, query } from "../../api.js";
import { h, patch } from "../../dom.js";
import { count, cut, duration, line, shownName, words } from "../../format.js";
import { isInside } from "../../model.js";
import { paced } from "../../pace.js";
import { SETTLEMENTS } from "../../parts/doubt.js";
import { dialog } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { virtualList } from "../../parts/rows.js";
import { value } from "../../parts/value.js";
import { button, chip } from "../../parts/widgets.js";

const PAGE = 100;
/** For a workflow and its function, these say nothing that the events of the run and of its calls do not. */
const ROUTINE = ["step_started", "step_taken", "step_completed", "step_failed", "step_cancelled", "code_suspended"];
/** What the events say that have no text or error of their own. */
const DETAILS = {
  run_delayed: ({ until }) => `until ${new Date(until).toLocaleString()}`,
  run_addressed: ({ name, key }) => `to the thread ${key} of ${name}`,
  message_sent: ({ pass, replaces }) => `with the pass ${pass}${replaces ? `, in place of the turn ${replaces}` : ""}`,
  run_joined: ({ turn }) => `the turn ${turn}`,
  run_released: () => "to wait for a turn of its own",
  turn_interrupted: () => "gets the messages that no turn has completed",
  messages_taken: ({ runs }) => count(runs.length, "message"),
  reconcile_set: () => "if the call is ever in doubt, it stays open",
  look_up_requested: ({ repeat }) => repeat && line("before the repeat that was ordered", repeat.comment),
  result_assumed: ({ comment }) => line("its workflow checks the result first", comment),
  assumption_refused: ({ problem }) => problem,
  look_up_ended: ({ problem }) => problem,
  outcome_asked: () => "a person has to say what has happened",
  call_settled: ({ how, comment }) => line(SETTLEMENTS[how]?.word ?? how, comment),
  call_dropped: () => "its caller has cancelled it",
  interruption_allowed: () => "a cancel may end its running attempt",
  signal_returned: () => "it was not read, and is kept for another wait",
  child_items_failed: ({ count: many }) => `${many} in its child run or below`,
  child_in_doubt: () => "so the undos are kept back",
  other_run_seen: ({ stands }) =>
    `${{ reconcile: "a call with reconcile", at_most_once: "an at-most-once call" }[stands] ?? "no call"} stands in its run`,
  run_rewound: ({ extent }) => (extent === "resent" ? "a lost run may have had its key" : `the rewind is ${extent}`),
  repeats_foreseen: ({ calls }) => calls.map(({ step }) => step).join(", "),
  earlier_turns_named: () => "so that it repeats none of their calls unnoticed",
  request_hashed: () => "so that no other request can use its idempotency key",
  signal_classes_named: ({ classes }) => classes.map((part) => part.class).join(", "),
  map_set: ({ parallel }) => `${parallel} items at a time`,
  value_changed: ({ message }) => message,
  people_named: ({ on_behalf_of: person, submitters = [], persons = [] }) =>
    line(person && `on behalf of ${person}`, [...submitters, ...persons].map(shownName).join(", ")),
};

export function eventsPanel({ run, url, signal, chosen }) {
  const read = (window) => get(`${url}/events${query(window)}`, signal);
  const open = async (seq) => dialog(`Event ${seq}`, value("Content", (await read({ after: seq - 1, limit: 1 }))[0]));
  const rows = virtualList("Events", (event) => row(run, event, open));
  const top = h(".row.spread");
  let [events, step, kept, hasOlder] = [[], null, PAGE, false];
  const isRoutine = ({ step, type }) =>
    type === "child_spent" || (step && run.isMachinery(step) && ROUTINE.includes(type));
  const listed = () => events.filter((event) => step || param("internal") || !isRoutine(event)).reverse();

  async function load(before) {
    const asked = step;
    const older = (await read({ last: PAGE, step, before, items: run.view.maps && "false" })).map(brief);
    if (asked !== step) return;
    events = [...new Map([...older, ...events].map((event) => [event.seq, event])).values()].sort(
      (a, b) => a.seq - b.seq,
    );
    [kept, hasOlder] = [Math.max(events.length, PAGE), older.length === PAGE && older[0].seq > 1];
    rows.show(listed());
    if (before) rows.reveal(listed().find((event) => event.seq < before));
    draw();
  }
  const loadNewest = paced(signal, 100, load);

  function draw() {
    const only = step || chosen()?.id;
    patch(
      top,
      h("h2", {}, "Events"),
      h(
        ".row",
        {},
        only && chip(here({ events: step ? "" : only }), Boolean(step), `only ${run.nameOf(only)}`),
        !step &&
          events.some(isRoutine) &&
          chip(here({ internal: param("internal") ? "" : "true" }), Boolean(param("internal")), "also internal"),
        hasOlder && button("Load older", () => load(events[0].seq), ".quiet"),
      ),
    );
    // New events do not push away those that somebody has scrolled to.
    if (!rows.isScrolled()) rows.show(listed());
  }
  rows.element.addEventListener("scroll", draw);

  function receive(event) {
    if (event.seq <= events.at(-1)?.seq || (step && !isInside(event.step ?? "", step))) return;
    events.push(brief(event));
    if (events.length > 2 * kept) [events, hasOlder] = [events.slice(-kept), true];
  }

  function navigate() {
    if (step === param("events")) return;
    [events, step, hasOlder] = [[], param("events"), false];
    loadNewest();
  }
  return { element: h("section.card.stack", { id: "events" }, top, rows.element), draw, receive, navigate };
}

/** An event without its values, which may be large. */
function brief({ seq, at, type, step, attempt, by, data = {} }) {
  const text =
    DETAILS[type]?.(data) ??
    data.error?.message ??
    data.error ??
    data.text ??
    data.model ??
    data.worker ??
    data.step ??
    data.reason ??
    data.groups?.join(", ") ??
    decision(data.data);
  const detail = cut(line(attempt > 1 && `attempt ${attempt}`, by && `by ${shownName(by)}`, text), 200);
  // A question and a person's comment keep each character.
  const isMessage = Boolean(data.error || data.problem || data.message || data.reason) || type === "replay_diverged";
  return { seq, at, type, step, by, detail, isMessage };
}

function decision(data) {
  if (typeof data?.approved !== "boolean") return null;
  return data.approved ? `approved${data.input ? " with changes" : ""}` : "rejected";
}

function row(run, { seq, at, type, step, by, detail, isMessage }, open) {
  const cells = [
    h("span.figure.soft", {}, seq),
    h(
      "span.figure.soft",
      { title: new Date(at).toString() },
      duration(Date.parse(at) - Date.parse(run.view.created_at)),
    ),
    h(
      "span",
      {},
      h(type.endsWith("failed") ? "span.error" : "span", {}, words(type)),
      " ",
      h("b", {}, step && (param("internal") ? step : run.nameOf(step))),
      " ",
      h("span.soft", { title: by }, isMessage ? quoted(detail) : detail),
    ),
  ];
  const element = button(cells, () => open(seq), ".event");
  element.dataset.key = seq;
  return element;
}
