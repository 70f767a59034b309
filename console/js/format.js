// Numbers, times and values as people read them.

const NUMBERS = new Intl.NumberFormat("en-US");
const SCORES = new Intl.NumberFormat("en-US", {
  maximumSignificantDigits: 3,
  roundingPriority: "morePrecision",
  maximumFractionDigits: 2,
});
const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export const number = (value) => NUMBERS.format(value);
export const score = (value) => (Number.isFinite(value) ? SCORES.format(value) : "–");
export const percent = (share) => share.toLocaleString("en-US", { style: "percent", maximumFractionDigits: 1 });
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const cut = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);
export const words = (name) => name.replaceAll("_", " ");
export const sum = (items, of) => items.reduce((total, item) => total + (of(item) ?? 0), 0);

/** The parts that are not empty, on one line. */
export const line = (...parts) => parts.filter(Boolean).join(" · ");

/** A caller's name without the digits that identify a person from an identity provider. */
export const shownName = (name) => name.replace(/ \[[0-9a-f]{16}\]$/, "");

/** Milliseconds in the unit that suits them. */
export function duration(ms) {
  if (!Number.isFinite(ms)) return "–";
  if (ms < 1) return "<1 ms";
  if (ms < UNITS.s) return `${Math.floor(ms)} ms`;
  if (ms < UNITS.m) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  if (ms < UNITS.h) return `${Math.floor(ms / UNITS.m)} min ${Math.floor(ms / 1000) % 60} s`;
  if (ms < UNITS.d) return `${Math.floor(ms / UNITS.h)} h ${Math.floor(ms / UNITS.m) % 60} min`;
  return `${Math.floor(ms / UNITS.d)} d ${Math.floor(ms / UNITS.h) % 24} h`;
}

/** Reads a duration of the API, such as `15m`. */
export const milliseconds = (text) =>
  sum([...text.matchAll(/([\d.]+)(ms|s|m|h|d)/g)], (part) => part[1] * UNITS[part[2]]);

/** Bytes in the unit that suits them. */
export function size(bytes) {
  if (bytes < 1000) return count(bytes, "byte");
  return bytes < 999_500 ? `${Math.round(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}

/** A time relative to now. People plan by one in the future, so that is rounded, and may have two units. */
export function relative(at) {
  const ms = Date.parse(at) - Date.now();
  if (ms < UNITS.s && ms > -UNITS.m) return "just now";
  if (ms < 0) return `${duration(-ms).split(" ", 2).join(" ")} ago`;
  const step = ms >= UNITS.d ? UNITS.h : ms >= UNITS.m ? UNITS.m : 1;
  return `in ${duration(Math.round(ms / step) * step).replace(/ 0 \w+$/, "")}`;
}

/** An unknown cost is never shown as zero, and neither is a tiny one. */
export function dollars(usd) {
  if (usd == null) return "unknown";
  return `$${usd === 0 || usd >= 0.1 ? usd.toFixed(2) : usd.toLocaleString("en-US", { maximumSignificantDigits: 3 })}`;
}

/** Why an amount that a run has spent is marked with `≈`. */
export const ESTIMATED = "Includes the reservation of a model call that was lost or reported no usage.";

/** `JSON.parse` that keeps integers above 2^53, such as ids, exactly. */
export function parse(text) {
  const raw = JSON["rawJSON"];
  if (!raw || !/(^|[:,[\s])-?\d{16}/.test(text)) return JSON.parse(text);
  const isInexact = (value) => Number.isInteger(value) && !Number.isSafeInteger(value);
  return JSON.parse(text, (_, value, context = undefined) => (isInexact(value) ? raw(context.source) : value));
}

const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Escapes the characters that reorder text: they could disguise what a person approves. */
export const undisguised = (text) => text.replace(/[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, escaped);

/** Indented JSON. */
export const json = (value) => undisguised(JSON.stringify(value ?? null, null, 2));

/** Any value as a string. `String` throws on some objects that JSON can describe. */
export const asText = (value) => (typeof value === "object" ? json(value) : String(value));

/** The text for an object that stands for one value: a file, a large value or a long integer. */
function standIn(value) {
  if (JSON["isRawJSON"]?.(value)) return value.rawJSON;
  if (Object.keys(value).length !== 1) return undefined;
  if (typeof value.$payload?.bytes === "number") return `${size(value.$payload.bytes)}, too large to show`;
  return value.$file && fileValue(JSON.stringify(value)) && `the file “${value.$file.name}”`;
}

/**
 * The members of an object, or the numbered items of a list.
 * @returns {[string, unknown][]}
 */
export function membersOf(value) {
  if (value == null || typeof value !== "object" || standIn(value)) return [];
  return Array.isArray(value) ? value.map((item, index) => [`${index + 1}.`, item]) : Object.entries(value);
}

/** A value without the notation of JSON, as in `who: (name: Ada), urgent: yes`. */
export function inWords(value) {
  if (value == null) return "none";
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (typeof value !== "object") return String(value).replace(/(?!\r?\n|\t)\p{Cc}/gu, escaped) || "empty";
  const inner = (one) => (membersOf(one).length ? `(${inWords(one)})` : inWords(one));
  const members = membersOf(value).map(([name, one]) => (Array.isArray(value) ? "" : `${name}: `) + inner(one));
  return standIn(value) || members.join(", ") || "empty";
}

/** The JSON of a file, as it stands in a text. */
const FILE = /(\{"\$file":\{(?:"(?:[^"\\]|\\.){0,1024}"|[^{}"]){0,128}\}\})/;

function fileValue(written) {
  try {
    const value = JSON.parse(written);
    return ["id", "name", "type"].every((key) => typeof value.$file[key] === "string") && value;
  } catch {
    return false;
  }
}

/** A question with the names of files in place of their JSON and without those at its end, and the files' values. */
export function withFileNames(question) {
  const pieces = question.split(FILE).map((text, index) => ({ text, value: index % 2 === 1 && fileValue(text) }));
  const end = pieces.findLastIndex(({ text, value }) => !value && text.trim()) + 1 || pieces.length;
  const shown = pieces.slice(0, end).map(({ text, value }) => (value ? `“${value.$file.name}”` : text));
  return { text: shown.join("").trimEnd(), values: pieces.map(({ value }) => value).filter(Boolean) };
}

/** What a run waits for, if anything. */
export function runWaiting({
  joined,
  delayed_until: due,
  completed_at: ended,
  waiting_for: own,
  asking,
  calls_in_doubt: doubts,
}) {
  const wait = own ?? asking;
  if (doubts && !ended && wait?.kind !== "paused") return waiting({ kind: "outcome", text: doubts.join(", ") });
  if (joined && !ended) return "Has joined a running turn, and ends as that does";
  return due && !ended && wait?.kind !== "paused" ? `Delayed · due ${relative(due)}` : wait && waiting(wait);
}

/** What a run or step waits for. */
export function waiting({ kind, text, tool, model, origin, until, next_call_at: nextCall, ...queued }) {
  const { turn, turn_waits_for: held, call } = queued;
  const name = model ? `the model ${model}` : (origin ?? tool ?? "the tool");
  const asked = call && !call.text ? `${call.target} (${inWords(call.arguments)})` : withFileNames(text ?? "").text;
  const reasons = {
    time: "Waits for a time",
    signal: `Waits for the signal ${text}`,
    approval: `Needs approval: ${asked}`,
    ask: `Needs an answer: ${asked}`,
    diverged: line("Held until a person decides", text),
    outcome: line("A call is in doubt, and may have had its effect", text),
    paused: "Paused",
    gathering: "Gathers messages",
    child: "Waits for a child run",
    retry: "Waits for the next attempt",
    breaker: `Calls of ${name} are blocked`,
    rate: line(`Waits for a rate limit or pause of ${name}`, text),
    all_busy: line(`Waits for a free slot of ${name}`, text),
    concurrency: turn
      ? line(`Queued behind a turn of the thread ${text}`, held && `that turn: ${waiting(held)}`)
      : `Queued behind other runs of ${text}`,
    no_worker: text ? `Waits for ${name}, since ${text}` : `No worker offers ${name}`,
    budget: text ?? "Waits for room in the budget",
  };
  const next = { breaker: "next check", retry: "due" }[kind] ?? "ends";
  const end = nextCall ? `next call ${relative(nextCall)}` : until && `${next} ${relative(until)}`;
  return undisguised(line(reasons[kind] ?? `Waits for: ${words(kind)}`, end));
}
