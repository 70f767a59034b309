// The dialog that starts an evaluation of the runs that match a filter.

import { may } from "../access.js";
import { evaluationLink } from "../address.js";
import { get, path, post } from "../api.js";
import { h, patch } from "../dom.js";
import { count, json } from "../format.js";
import { dialog, field, jsonField, problems } from "./forms.js";
import { button, facts, note, section } from "./widgets.js";

/**
 * @typedef {Record<string, string | string[]>} Filter
 * @typedef {{ element: Element, read: () => object | Promise<object> }} Part Some fields, and their members of the request.
 */

/** No stored plan can have this name. */
const EDITED = "(edited)";

/** @type {(name: string, options: string[][]) => HTMLSelectElement} */
const select = (name, options) =>
  h(
    "select",
    { name },
    options.map(([value, text]) => h("option", { value }, text ?? value)),
  );
/** @type {(name: string, more?: object) => HTMLInputElement} */
const numberInput = (name, more) => h("input", { name, type: "number", step: "any", min: 0, ...more });
/** @param {HTMLInputElement} input */
const numberOf = (input) => (input.value === "" ? undefined : Number(input.value));

/**
 * @param {Filter} filter Without empty values.
 * @param {string} [classes]
 */
export const evaluateButton = (filter, classes = "") =>
  may("operate", "/evals") && button("Evaluate…", () => open(filter), classes);

/** @param {Filter} filter */
async function open(filter) {
  const [plans, models] = await Promise.all([get("/plans?limit=100"), get("/models")]);
  const [stored, aliases] = [plans, models].map((all) => all.map((/** @type {{name: string}} */ one) => one.name));
  const parts = [cases(filter), changes(filter, stored, aliases), scorers(stored), thresholds()];
  dialog(
    "Evaluate these runs",
    parts.map((part) => part.element),
    "Start evaluation",
    async () => {
      const request = Object.assign({}, ...(await Promise.all(parts.map((part) => part.read()))));
      location.hash = evaluationLink((await post("/evals", request)).run_id);
    },
  );
}

/**
 * @param {Filter} filter
 * @returns {Part}
 */
function cases(filter) {
  const last = numberInput("last", { value: 100, min: 1, step: 1, required: true, oninput: preview });
  const usd = numberInput("usd", { value: 1, placeholder: "No limit" });
  const counted = h("div", { role: "status" }, "Counting…");
  const read = () => ({ filter, last: numberOf(last), usd: numberOf(usd) });
  let asked = 0;
  async function preview() {
    const mine = ++asked;
    const shown = await post("/evals?preview", { filter, last: numberOf(last) }).then(
      ({ count: found }) =>
        h(
          "b",
          {},
          found
            ? `${count(found, "run")} will be replayed.`
            : filter.status
              ? "No ended run matches."
              : "No completed run matches.",
        ),
      problems,
    );
    if (mine === asked) patch(counted, shown);
  }
  preview();
  const element = h(
    ".stack",
    {},
    note("A replay calls only models, and only where their request has changed. Tools are answered from the record."),
    facts(Object.entries(filter).map(([name, value]) => [name, [value].flat().join(", ")])),
    h(".fields", {}, field("Newest runs, at most", last), field("Budget in dollars", usd)),
    counted,
  );
  return { element, read };
}

/**
 * @param {Filter} filter
 * @param {string[]} stored
 * @param {string[]} models
 * @returns {Part}
 */
function changes(filter, stored, models) {
  const plan = select("source", [
    ["", "Unchanged"],
    [EDITED, "Edit that of the newest run…"],
    ...stored.map((name) => [name, `Stored plan ${name}`]),
  ]);
  const editor = jsonField("New plan", undefined, "Fill in any hidden credentials again.");
  Object.assign(editor.input, { rows: 12 });
  editor.element.hidden = true;
  plan.onchange = async () => {
    editor.element.hidden = plan.value !== EDITED;
    if (editor.element.hidden || editor.input.value) return;
    const text = await newestPlan(filter).catch(reportError);
    editor.input.value ||= text ?? "";
  };
  const [from, to] = ["from", "to"].map((name) => select(name, [["", "–"], ...models.map((one) => [one])]));
  async function read() {
    if (Boolean(from.value) !== Boolean(to.value))
      throw new Error("Choose both the model to replace and its replacement, or neither.");
    if (plan.value === EDITED && !editor.read()) throw new Error("Enter the new plan, or choose Unchanged.");
    return {
      plan:
        plan.value === EDITED ? editor.read() : plan.value ? (await get(path`/plans/${plan.value}`)).plan : undefined,
      models: from.value ? { [from.value]: to.value } : undefined,
    };
  }
  const element = section(
    "What to change",
    field("Plan", plan, "New code of a workflow is evaluated with crane eval run --work."),
    editor.element,
    models.length > 1 && h(".fields", {}, field("Replace the model", from), field("with", to)),
  );
  return { element, read };
}

/** @param {Filter} filter */
async function newestPlan(filter) {
  const [newest] = (await post("/evals?preview", { filter, last: 1 })).runs;
  const plan = newest && (await get(path`/runs/${newest}/events?limit=1`))[0].data.plan;
  return plan ? json(plan) : "";
}

/**
 * @param {string[]} stored
 * @returns {Part}
 */
function scorers(stored) {
  const boxes = stored.map((value) => h("input", { type: "checkbox", name: "scorer", value }));
  const element = section(
    "Scorers",
    h(
      ".row.choices",
      {},
      boxes.map((box) => h("label.row", {}, box, box.value)),
    ),
    note(
      stored.length ? "" : "None are stored. ",
      "A scorer is a stored plan that returns numbers by name. Its tools do run, twice for each case.",
    ),
  );
  return { element, read: () => ({ scorers: boxes.filter((box) => box.checked).map((box) => box.value) }) };
}

/** @returns {Part} */
function thresholds() {
  const name = h("input", { name: "score", placeholder: "helpful" });
  const [least, ratio] = [numberInput("min", { min: null }), numberInput("ratio")];
  const diverged = numberInput("diverged", { max: 100 });
  const [next, baseline] = ["next", "baseline"].map((one) => h("input", { type: "checkbox", name: one }));
  function read() {
    if (Boolean(name.value.trim()) !== Boolean(least.value))
      throw new Error("Enter both the score and its lowest mean, or neither.");
    return {
      min: least.value ? { [name.value.trim()]: numberOf(least) } : undefined,
      max_cost_ratio: numberOf(ratio),
      max_diverged: diverged.value ? Number(diverged.value) / 100 : undefined,
      on_miss: next.checked ? "next" : undefined,
      baseline: baseline.checked,
    };
  }
  const element = h(
    "details",
    {},
    h("summary", {}, "Thresholds and options"),
    h(
      ".stack",
      {},
      h(".fields", {}, field("Score", name), field("Its lowest mean", least)),
      h(
        ".fields",
        {},
        field("Highest cost ratio", ratio, "1.1 allows 10% more."),
        field("Most diverged or failed, in %", diverged),
      ),
      h("label", {}, next, " Answer a call with new arguments with that tool's next recorded result"),
      h("label", {}, baseline, " Also ask the unchanged plan again, to show the noise"),
    ),
  );
  return { element, read };
}
