// Starts a run for a user who is bound to a tenant, and who can only choose among the names in `starts`.

import { session } from "../../access.js";
import { param, runLink } from "../../address.js";
import { ApiError, get, path, post } from "../../api.js";
import { h } from "../../dom.js";
import { field, form, jsonField, submit } from "../../parts/forms.js";
import { startAgain } from "./again.js";

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export async function namedRunPage(root, signal) {
  const from = param("from");
  const earlier = from ? await get(path`/runs/${from}/input`, signal) : undefined;
  const options = (session.me?.starts ?? []).map((one) => h("option", { selected: one === param("name") }, one));
  const name = h("select", {}, options);
  const input = jsonField("Input", earlier, 'Its values by name, such as {"order": 17}.');
  input.input.rows = Math.max(input.input.rows, 6);
  /** @param {Record<string, string>} headers */
  const start = async (headers) =>
    (location.hash = runLink((await startByName(name.value, input.read(), headers)).run_id));
  root.classList.add("narrow");
  root.replaceChildren(
    h("h1", {}, "New run"),
    h(
      ".card",
      {},
      form(
        () => startAgain(from, start),
        field("What to start", name),
        input.element,
        h(".row", {}, submit("Start run")),
      ),
    ),
  );
}

/**
 * The lists of workflows and stored plans are closed to the user, so only the node's response tells which one a name is.
 * @param {string} name
 * @param {unknown} input
 * @param {Record<string, string>} headers
 */
async function startByName(name, input, headers) {
  for (const member of ["workflow", "plan_name"]) {
    try {
      return await post("/runs", { [member]: name, input }, headers);
    } catch (error) {
      /** @type {{path: string}[]} */
      const findings = (error instanceof ApiError && error.details.errors) || [];
      if (!findings.some((finding) => finding.path === member)) throw error;
    }
  }
  throw new Error(`The node has no workflow or stored plan ${name} that it can start. Tell whoever operates it.`);
}
