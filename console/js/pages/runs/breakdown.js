// The figures of the runs that match the filters, by tenant, workflow, model, error or any label.

import { tenantLabel } from "../../access.js";
import { here, param } from "../../address.js";
import { h } from "../../dom.js";
import { count } from "../../format.js";
import { HEADS, cells } from "../../parts/figures.js";
import { dialog, field } from "../../parts/forms.js";
import { quoted } from "../../parts/quoted.js";
import { button, chip, empty, note, soft, table } from "../../parts/widgets.js";
import { narrow, refine } from "./filter.js";

/** @param {string} by A value of the parameter `by`. */
const nameOf = (by) => (by === "plan" ? "workflow" : by.replace(/^label:/, ""));

/** The choices for the parameter `by`. A click on the chosen one closes the table. */
export function groupings() {
  const tenant = tenantLabel();
  const chosen = param("by");
  const all = new Set([tenant ? `label:${tenant}` : "", "plan", "model", "error", chosen].filter(Boolean));
  return [
    soft("Break down by"),
    [...all].map((by) => chip(here({ by: by === chosen ? "" : by }), by === chosen, nameOf(by), by === chosen && " ×")),
    button("A label…", askForLabel, ".quiet"),
  ];
}

function askForLabel() {
  const input = h("input", { required: true });
  dialog("Break down by a label", field("Name of the label", input, "Such as customer or team."), "Show", () => {
    location.hash = here({ by: `label:${input.value.trim()}` });
  });
}

/** @param {import("../../parts/figures.js").Selection} selection */
export function breakdown({ groups, more_groups: more }) {
  const by = param("by");
  const mostUsd = Math.max(...groups.map((group) => group.cost_usd));
  /** @param {string | null} key */
  const title = (key) => {
    if (key === null)
      return soft(
        { plan: "Without a name", model: "No model, or in child runs", error: "Not failed" }[by] ??
          `Without ${nameOf(by)}`,
      );
    if (by === "error") return quoted(key);
    if (by === "model") return key;
    const href = by.startsWith("label:") ? narrow("label", `${nameOf(by)}=${key}`) : refine({ [by]: key });
    return h("a", { href }, key);
  };
  const rows = groups.map((group) => [JSON.stringify(group.key), title(group.key), ...cells(group, mostUsd)]);
  const head = { plan: "Workflow", model: "Model", error: "Error" }[by] ?? nameOf(by);
  return h(
    ".breakdown.with-figures",
    { role: "group", tabindex: 0, "aria-label": `Figures by ${nameOf(by)}` },
    rows.length ? table([head, ...HEADS], rows) : empty("No runs match."),
    more > 0 && note(`Not shown: ${count(more, "smaller group")}. The totals above include them.`),
  );
}
