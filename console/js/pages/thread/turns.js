// The turns of a thread: each message with those that have joined it, its reply, and what it cost.

import { may } from "../../access.js";
import { runLink } from "../../address.js";
import { path, request } from "../../api.js";
import { h } from "../../dom.js";
import { cut, dollars, duration, json, line } from "../../format.js";
import { hasEnded } from "../../model.js";
import { filesIn, gallery } from "../../parts/files.js";
import { dialog } from "../../parts/forms.js";
import { said } from "../../parts/message.js";
import { quoted } from "../../parts/quoted.js";
import { scoreTags } from "../../parts/scores.js";
import { excerpt } from "../../parts/value.js";
import { badge, button, moment, note, section } from "../../parts/widgets.js";

/**
 * @typedef {object} Turn
 * @property {number | null} number
 * @property {string} run_id
 * @property {string | null} workflow None if it replaces the state.
 * @property {string} status
 * @property {any} input
 * @property {any} result
 * @property {string | null} error
 * @property {string | null} joined
 * @property {string} created_at
 * @property {string | null} completed_at
 * @property {string | null} delayed_until
 * @property {number | null} cost_usd
 * @property {Record<string, number>} [scores]
 */

/**
 * @typedef {object} Thread
 * @property {string} name
 * @property {string} key
 * @property {string | null} tenant
 * @property {unknown} state
 * @property {number} turns
 * @property {Turn | null} running
 * @property {Turn[]} waiting
 * @property {Turn[]} delayed
 * @property {string | null} created_at
 * @property {string | null} updated_at
 * @property {string | null} expires_at
 */

/** The members in which inputs and results usually have their text. */
const TEXTS = ["text", "message", "prompt", "question", "content", "reply", "answer"];
const INTERRUPTED = "It has not changed the state. A later turn learns of it as an interrupted message.";

/** @type {(turn: Turn, thread: Thread) => boolean} */
export const isQueued = (turn, { running }) => !hasEnded(turn) && !turn.joined && turn.run_id !== running?.run_id;

/** @type {(turns: Turn[], thread: Thread) => Element[]} */
export function turnsOf(turns, thread) {
  const ids = new Set(turns.map((turn) => turn.run_id));
  return turns
    .filter(({ joined }) => !joined || !ids.has(joined))
    .map((turn) => {
      const taken = turns.filter(({ joined }) => joined === turn.run_id);
      return h(
        "article.turn",
        { "data-key": turn.run_id },
        [turn, ...taken].map((one) => message(one, thread, one.joined && joinedNote(one, one !== turn))),
        !turn.joined && outcome(turn, taken),
      );
    });
}

/** @type {(turn: Turn, isBelowIt: boolean) => unknown} */
const joinedNote = ({ run_id: id, number, joined }, isBelowIt) =>
  h(
    "a",
    { href: runLink(isBelowIt ? id : joined) },
    isBelowIt ? "joined this turn" : `Turn ${number} joined an earlier turn`,
  );

/**
 * The messages that wait for their turn or for their time.
 * @type {(thread: Thread, changed: () => void) => unknown}
 */
export function queue(thread, changed) {
  const { running, delayed } = thread;
  const waiting = thread.waiting.filter(({ joined }) => !joined);
  /** @type {(turn: Turn, why: unknown) => Element} */
  const draw = (turn, why) => {
    const cancel = () =>
      dialog("Cancel this message?", content("user", turn.input, thread.key), "Cancel message", () =>
        request(path`/runs/${turn.run_id}`, { method: "DELETE" }).then(changed),
      );
    const more = [h("a", { href: runLink(turn.run_id) }, why), may("operate") && button("Cancel…", cancel, ".quiet")];
    return h("article.turn.queued", { "data-key": turn.run_id }, message(turn, thread, more));
  };
  const ahead = (/** @type {number} */ index) => (waiting[index - 1] ?? running)?.number;
  return [
    waiting.length > 0 &&
      section(
        "Waiting",
        waiting.map((turn, index) => draw(turn, ahead(index) ? `waits for turn ${ahead(index)}` : "is next")),
      ),
    delayed.length > 0 &&
      section(
        "Delayed",
        delayed.map((turn) => draw(turn, ["due ", moment(turn.delayed_until)])),
      ),
  ];
}

/** @type {(turn: Turn, thread: Thread, more: unknown) => Element} */
function message({ workflow, input, created_at: at }, { name, key }, more) {
  return h(
    ".sent",
    {},
    h(
      ".message",
      { "data-role": workflow ? "user" : "system" },
      workflow ? content("user", input, key) : h("p", {}, "Replace the state"),
    ),
    h(".row.note", {}, workflow && workflow !== name && h("span.label", {}, workflow), moment(at), more),
  );
}

/**
 * A message keeps its number when it joins a turn, so an answer can stand for several numbers.
 * @param {number[]} numbers
 */
function turnsNamed(numbers) {
  const [first, last] = [Math.min(...numbers), Math.max(...numbers)];
  if (numbers.length === 1) return `Turn ${first}`;
  const isRange = numbers.length > 2 && last - first === numbers.length - 1;
  return `Turns ${isRange ? `${first} to ${last}` : new Intl.ListFormat("en").format(numbers.map(String))}`;
}

/** @type {(turn: Turn, taken: Turn[]) => Element} */
function outcome({ number, run_id: id, status, workflow, result, error, cost_usd: usd, scores, ...times }, taken) {
  const numbers = [number, ...taken.map((one) => one.number)].filter((one) => one !== null);
  const took = Date.parse(times.completed_at ?? "") - Date.parse(times.delayed_until ?? times.created_at);
  const values = Object.entries(scores ?? {}).map(([name, value]) => [name, { value }]);
  return h(
    ".replied",
    {},
    workflow && result != null && h(".message", { "data-role": "assistant" }, content("assistant", result)),
    ["failed", "cancelled"].includes(status) &&
      h(".callout", { "data-status": status }, error && h("p", {}, quoted(cut(error, 600))), note(INTERRUPTED)),
    h(
      ".row.note",
      {},
      h("a", { href: runLink(id), "data-item": true }, turnsNamed(numbers)),
      status !== "completed" && badge(status),
      h(
        "span",
        {},
        line(took >= 0 && duration(took), usd === null ? took >= 0 && "cost unknown" : usd > 0 && dollars(usd)),
      ),
      scoreTags(Object.fromEntries(values)),
    ),
  );
}

/**
 * An input or a result: its text if it has one, and its other members, except for the one that is the thread's key.
 * @type {(role: string, value: any, key?: string) => unknown}
 */
function content(role, value, key) {
  if (typeof value === "string") return said(role, value);
  if (value?.constructor !== Object) return excerpt(json(value));
  const members = Object.entries(value);
  const keyAt = members.findIndex(
    ([name, one]) => !TEXTS.includes(name) && typeof one !== "object" && `${one}` === key,
  );
  const shown = members.filter((_, index) => index !== keyAt);
  const text = shown.find(([name, one]) => typeof one === "string" && TEXTS.includes(name));
  const rest = Object.fromEntries(shown.filter((member) => member !== text));
  const brief = JSON.stringify(rest);
  const others =
    brief.length <= 80
      ? h("p", {}, h("code", {}, brief))
      : h("details", { open: !text }, h("summary", {}, h("code", {}, cut(brief, 80))), excerpt(json(rest)));
  return [text && said(role, text[1]), gallery(filesIn(value)), (!text || shown.length > 1) && others];
}
