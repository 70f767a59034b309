// One action for all runs that match the filters. The node repeats the count, and does nothing if it differs.

import { may } from "../../access.js";
import { runLink } from "../../address.js";
import { post, query } from "../../api.js";
import { h } from "../../dom.js";
import { count } from "../../format.js";
import { dialog, field } from "../../parts/forms.js";
import { button, facts, notify } from "../../parts/widgets.js";

const ACTIONS = {
  "": "Choose…",
  cancel: "Cancel",
  retry: "Retry",
  pause: "Pause",
  resume: "Resume",
  "try-now": "Try now",
  keep: "Held runs: keep the recorded result",
  repeat: "Held runs: make the new call as well",
};

/** The button for the filters of a list, if it has any. */
export function matchingButton(filter) {
  return may("operate", "/runs/bulk") && query(filter) !== "" && button("Act on all matching…", () => confirm(filter));
}

async function confirm(filter) {
  const { count: expect } = await post("/runs/bulk?preview", { action: "cancel", filter });
  if (!expect) return notify("No runs match.");
  const action = h(
    "select",
    { required: true },
    Object.entries(ACTIONS).map(([value, text]) => h("option", { value }, text)),
  );
  const conditions = facts(Object.entries(filter).map(([name, value]) => [name, [value].flat().join(", ")]));
  dialog("All runs that match", [conditions, field("Action", action)], `Apply to ${count(expect, "run")}`, async () => {
    location.hash = runLink((await post("/runs/bulk", { action: action.value, filter, expect })).run_id);
  });
}
