// Starts a run from a plan, a prompt, a stored plan or a workflow. The node checks and draws a plan while it is typed.

import { session } from "../access.js";
import { choose, here, param, runLink } from "../address.js";
import { get, path, send } from "../api.js";
import { h, patch } from "../dom.js";
import { json, parse } from "../format.js";
import { workflowOf } from "../model.js";
import { paced } from "../pace.js";
import { field, form, jsonField, problems, submit } from "../parts/forms.js";
import { picture } from "../parts/graph.js";
import { copy } from "../parts/value.js";
import { badge, button, card, chip, note } from "../parts/widgets.js";
import { startAgain } from "./new/again.js";
import { workflowFields } from "./new/workflow.js";

const SOURCES = { workflow: "Workflow", plan: "Plan", stored: "Stored plan", prompt: "Prompt" };
const EXAMPLE = `name: order-total
input: { price: 41, quantity: 7 }
steps:
  - id: total
    tool: calculator
    input: { expression: "\${input.price} * \${input.quantity}" }
  - id: confirm
    wait: { approval: "Charge \${steps.total.output} EUR?" }
  - id: receipt
    tool: echo
    depends_on: [confirm]
    input: { charged: "\${steps.total.output}" }
`;

/** The typed plan survives a visit to another page. */
let draft = EXAMPLE;
/** What the form offers unless the address names a source. */
let usual = "plan";

const source = () => (Object.hasOwn(SOURCES, param("source")) ? param("source") : usual);

export async function newRunPage(root, signal) {
  // The form keeps its content when the address changes.
  const from = param("from");
  const [stored, tools, earlier] = await Promise.all([
    get("/plans?limit=100", signal),
    get("/tools", signal),
    earlierRequest(from, signal),
  ]);
  const workflows = tools.filter((tool) => tool.workflow);
  usual = earlier.workflow || (workflows.length && !from) ? "workflow" : "plan";
  if (earlier.prompt && !param("source")) choose({ source: "prompt" });
  const editor = requestEditor(stored, workflowFields(workflows, earlier), earlier);
  const [tabs, verdict] = [h(".row"), h(".stack.tight", { role: "status", id: "verdict" })];
  const drawing = h(".graph", { tabindex: 0, role: "group", "aria-label": "Graph" });
  let edits = 0;

  async function check() {
    const checked = edits;
    try {
      const graph = await send("/runs?plan=graph", ...editor.read());
      if (checked !== edits) return;
      patch(verdict, h("p", {}, badge("completed", "The plan is valid")));
      patch(
        drawing,
        picture(graph, () => ({})),
      );
    } catch (error) {
      if (checked !== edits) return;
      patch(verdict, problems(error));
      patch(drawing);
    }
  }
  // Planning a prompt may cost money, so that happens only on request.
  const checkSoon = paced(signal, 400, () => ["plan", "stored"].includes(source()) && check());

  function changed() {
    edits++;
    editor.arrange();
    patch(
      tabs,
      Object.entries(SOURCES).map(([name, text]) => chip(here({ source: name }), name === source(), text)),
    );
    if (source() === "workflow") patch(verdict, editor.describeWorkflow());
    else if (source() !== "prompt") return checkSoon();
    else
      patch(
        verdict,
        note("The planner turns the prompt into a plan. It may call a model for that."),
        h(".row", {}, button("Preview the plan", check)),
      );
    patch(drawing);
  }

  const start = async (headers) =>
    (location.hash = runLink((await send("/runs", ...editor.read(), { headers })).run_id));
  const buttons = h(
    ".row",
    {},
    submit("Start run"),
    button("Copy as curl", () => copy(curl(...editor.read()))),
  );
  root.replaceChildren(
    h("h1", {}, "New run"),
    h(
      ".halves",
      {},
      h(
        ".card",
        { oninput: changed },
        form(() => startAgain(from, start), tabs, editor.elements, buttons),
      ),
      card("Check", verdict, drawing),
    ),
  );
  addEventListener("hashchange", changed, { signal });
  changed();
}

/** What the run `from` was started with. */
async function earlierRequest(from, signal) {
  if (!from) return {};
  const url = path`/runs/${from}`;
  const [[accepted], input] = await Promise.all([get(`${url}/events?limit=1`, signal), get(`${url}/input`, signal)]);
  return { ...accepted.data, input, workflow: workflowOf(accepted.data.plan) };
}

/** The fields of a request. `read` returns its media type and body. */
function requestEditor(stored, workflow, earlier) {
  const plan = h(
    "textarea.code",
    { rows: 18, spellcheck: "false", name: "plan", oninput: () => (draft = plan.value) },
    earlier.plan ? json(earlier.plan) : draft,
  );
  const prompt = h("textarea", { rows: 4, name: "prompt", placeholder: "calculate (10 + 5) * 2" }, earlier.prompt);
  // The plan that the address names may be beyond the first page.
  const wanted = source() === "stored" && param("name");
  const names = new Set([...stored.map((one) => one.name), wanted].filter(Boolean));
  const name = h(
    "select",
    {},
    [...names].map((one) => h("option", { selected: one === wanted }, one)),
  );
  const input = jsonField("Input", earlier.input, "Optional. Replaces the defaults of the plan.");
  const labels = jsonField("Labels", earlier.labels, 'Optional, such as {"team": "travel"}.');
  const fields = {
    plan: field("Plan (YAML or JSON)", plan),
    prompt: field("Prompt", prompt),
    stored: field("Stored plan", name),
    workflow: workflow.element,
  };

  // A request in YAML is only the plan, without other input or labels.
  const isYaml = () => source() === "plan" && !/^\s*\{\s*"/.test(plan.value);
  function arrange() {
    for (const [key, element] of Object.entries(fields)) element.hidden = key !== source();
    labels.element.hidden = isYaml();
    input.element.hidden = isYaml() || source() === "workflow";
  }
  function read() {
    if (isYaml()) return ["application/yaml", plan.value];
    if (source() === "workflow")
      return ["application/json", JSON.stringify({ ...workflow.read(), labels: labels.read() })];
    if (source() === "stored" && !name.value) throw new Error("No plans are stored. Store one with crane plans put.");
    const what =
      source() === "plan"
        ? { plan: parse(plan.value) }
        : source() === "prompt"
          ? { prompt: prompt.value }
          : { plan_name: name.value };
    return ["application/json", JSON.stringify({ ...what, input: input.read(), labels: labels.read() })];
  }
  return {
    elements: [Object.values(fields), input.element, labels.element],
    arrange,
    read,
    describeWorkflow: workflow.describe,
  };
}

function curl(type, body) {
  const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
  const token = session.me.token_required ? ' -H "authorization: Bearer $CRANE_TOKEN"' : "";
  return `curl ${quote(new URL("api/v1/runs", location.href).href)}${token} -H 'content-type: ${type}' --data-raw ${quote(body)}`;
}
