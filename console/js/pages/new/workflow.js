// The fields that start a workflow: its name, and one for each of its parameters.

import { param } from "../../address.js";
import { h } from "../../dom.js";
import { count } from "../../format.js";
import { field, jsonField, schemaFields } from "../../parts/forms.js";
import { badge, note } from "../../parts/widgets.js";

/**
 * `read` returns the members of a request, and `describe` what is known of the chosen workflow.
 * @param {{ name: string, description: string, workers: number, input_schema: { properties?: object } }[]} workflows
 * @param {{ workflow?: string, input?: unknown }} earlier What a run was started with that is to run again.
 */
export function workflowFields(workflows, earlier) {
  const wanted = param("name") || earlier.workflow;
  const options = workflows.map(({ name }) => h("option", { selected: name === wanted }, name));
  const [select, place] = [h("select", { onchange: arrange }, options), h("div")];
  const chosen = () => workflows.find(({ name }) => name === select.value);
  /** @type {{ element: Element, read: () => unknown }} */
  let parameters;

  function arrange() {
    const { name, input_schema: schema } = chosen() ?? {};
    const isAgain = name && name === earlier.workflow;
    parameters =
      isAgain || !schema?.properties ? jsonField("Input", isAgain ? earlier.input : {}) : schemaFields("Input", schema);
    // The browser would also ask for a required field while another kind of run is being started.
    for (const input of parameters.element.querySelectorAll("[required]")) input.removeAttribute("required");
    place.replaceChildren(parameters.element);
  }
  arrange();

  function read() {
    if (!chosen()) throw new Error("No workflows are declared. Start a worker that has one.");
    return { workflow: select.value, input: parameters.read() };
  }
  function describe() {
    const workflow = chosen();
    if (!workflow) return note("A workflow is listed here when a worker has declared it.");
    const { name, workers, description } = workflow;
    return [
      h(
        "p",
        {},
        workers > 0
          ? badge("completed", `Served by ${count(workers, "worker")}`)
          : badge("waiting", "No worker serves it"),
      ),
      description !== name && h("p.prose", {}, description),
      note("Its code decides which steps it has, so there is no graph before it runs."),
    ];
  }
  return { element: h(".stack", {}, field("Workflow", select), place), read, describe };
}
