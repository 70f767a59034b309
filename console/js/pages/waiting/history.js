// What has led to a question: the run's input, and the steps before the one that asks. It is read when it is opened.

import { runLink } from "../../address.js";
import { get, path } from "../../api.js";
import { h } from "../../dom.js";
import { count, cut, duration, inWords, line } from "../../format.js";
import { Run, elapsed, isProxied, shortAddress } from "../../model.js";
import { quoted } from "../../parts/quoted.js";
import { badge, note, soft } from "../../parts/widgets.js";

const MOST_SHOWN = 6;
const VALUE_CHARS = 200;

const brief = (value) => cut(inWords(value), VALUE_CHARS);

/** An error or output in short. Of a model that is its text, or else the tools that it calls. */
function outcome({ error, output, tool_name: tool }) {
  const calls = tool === "llm" && Array.isArray(output?.calls) && output.calls.map((call) => call?.name).join(", ");
  const value = error ?? ((tool === "llm" && (output?.text || (calls && `Calls ${calls}`))) || output);
  return value != null && brief(value);
}

/** A request through the model proxy is stored as the provider's bytes, so its output is taken from its messages. */
async function readStep(url, signal) {
  const step = await get(url, signal);
  if (!isProxied(step) || step.error) return step;
  const last = (await get(`${url}/messages`, signal)).at(-1);
  return { ...step, output: last?.role === "assistant" ? last : null };
}

async function read(wait, signal) {
  const url = path`/runs/${wait.run_id}`;
  const [snapshot, [accepted]] = await Promise.all([
    get(`${url}?view=steps`, signal),
    get(`${url}/events?limit=1`, signal),
  ]);
  const all = new Run(snapshot).stepsBefore(wait.step, wait.since);
  const steps = await Promise.all(all.slice(-MOST_SHOWN).map(({ id }) => readStep(url + path`/steps/${id}`, signal)));
  const { prompt, input } = accepted.data;
  return {
    start: line(prompt && brief(prompt), Object.keys(input ?? {}).length > 0 && brief(input)),
    earlier: all.length - steps.length,
    steps: steps.map((step) => ({
      id: step.id,
      status: step.status,
      isError: Boolean(step.error),
      about: line(step.target ?? step.tool_name, step.started_at && duration(elapsed(step))),
      result: outcome(step),
    })),
  };
}

function content({ run_id: run, workflow, history }) {
  if (!history) return note("Loading…");
  if (history.error) return h("p.error", {}, quoted(history.error));
  const { start, earlier, steps } = history;
  const row = ({ id, status, about, result, isError }) =>
    h(
      "li",
      {},
      h(".row", {}, h("a", { href: runLink(run, id) }, shortAddress(id, workflow)), badge(status), soft(about)),
      result && note(isError ? quoted(result) : result),
    );
  return [
    start && note("Started with ", start),
    earlier > 0 && note(h("a", { href: runLink(run, "-") }, count(earlier, "earlier step"))),
    steps.length > 0 ? h("ul.stack.tight", {}, steps.map(row)) : note("No step comes before this one."),
  ];
}

/** The element for an entry of `GET /waits`. What it reads is kept in `wait.history`, and then it calls `draw`. */
export function history(wait, signal, draw) {
  const onclick = async () => {
    if (wait.history && !wait.history.error) return;
    wait.history = await read(wait, signal).catch((error) => ({ error: error.message }));
    if (!signal.aborted) draw();
  };
  return h("details.history", {}, h("summary", { onclick }, "What led here"), h(".stack.tight", {}, content(wait)));
}
