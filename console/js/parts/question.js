// An approval, question, signal or decision that a run waits for, with the means to answer it.

import { may, session } from "../access.js";
import { path, post } from "../api.js";
import { h } from "../dom.js";
import { json, parse, withFileNames } from "../format.js";
import { choices, comparison } from "./divergence.js";
import { filesIn, gallery } from "./files.js";
import { budgetFields, dialog, field, form, jsonField, schemaFields, submit } from "./forms.js";
import { code } from "./value.js";
import { button, note } from "./widgets.js";

/** The kinds of waits that need a person, as `GET /waits` takes them. */
export const FOR_PEOPLE = "approval,ask,diverged";

/** Identifies a wait. A step that asks again has a new one. */
export const waitKey = (wait) => `${wait.run_id}/${wait.step}/${wait.since}`;

/** The call that an agent wants to make, if the wait is about one. Only such steps have addresses like `solve.2.1`. */
function callOf({ kind, step, text }) {
  const pattern = /^(?:(Warning: [^{]*?\.) )?Call (\S+) with (\{.*\})\?$/s;
  const match = kind === "approval" && /\.\d+\.\d+$/.test(step) && text.match(pattern);
  try {
    return match && { warning: match[1], tool: match[2], input: parse(match[3]) };
  } catch {
    return null;
  }
}

/** The same for a workflow's call, whose arguments cannot be edited. Its address is like `order.charge.1`. */
function workflowCallOf({ kind, step, text }) {
  const match = kind === "approval" && /\.\D[^.]*\.\d+$/.test(step) && text.match(/^Call (\S+) with (\{.*\})\?$/s);
  try {
    // A question that only looks like a call must lose nothing, such as a repeated name.
    return match && JSON.stringify(parse(match[2])) === match[2] && { tool: match[1], input: parse(match[2]) };
  } catch {
    return null;
  }
}

/** What is asked. It is never shortened, since a person decides by it. */
export function question(wait) {
  if (wait.divergence) return comparison(wait);
  const input = (value) => [code(json(value)), gallery(filesIn(value))];
  const own = workflowCallOf(wait);
  if (own) return [h("p.asked", {}, "Call ", h("code", {}, own.tool), " with this input?"), input(own.input)];
  const call = callOf(wait);
  if (call) {
    const tool = h("code", {}, call.tool);
    const words = wait.edited ? ["The call of ", tool, " was changed to"] : ["The agent wants to call ", tool];
    const warning = call.warning ? [h("p.error", {}, call.warning)] : [];
    return [...warning, h("p.asked", {}, words), input(wait.edited || call.input)];
  }
  if (wait.kind === "signal") return h("p.asked", {}, "Waits for the signal ", h("code", {}, wait.text));
  const { text, values } = withFileNames(wait.text);
  return [h("p.asked", {}, text), gallery(filesIn(values))];
}

/** The buttons or the form for an entry of `GET /waits`. Calls `done` when the answer is saved. */
export function controls(wait, done) {
  try {
    return buildControls(wait, done);
  } catch (error) {
    // A schema comes from a plan, and must not take the other questions off the page.
    return h("p.error", {}, `The form cannot be shown (${error.message}). Answer with: crane runs answer`);
  }
}

/** Who may decide an approval, in words. */
function named({ groups, not_submitter: notSubmitter }) {
  const members = groups?.length ? `Only members of ${groups.join(" or ")} can decide this` : "";
  if (!notSubmitter) return `${members}.`;
  return members
    ? `${members}, and not whoever has started the run.`
    : "Whoever has started the run cannot decide this.";
}

function buildControls(wait, done) {
  const groups = wait.approvers?.groups ?? [];
  if (groups.length && !groups.some((group) => session.me.groups?.includes(group))) return note(named(wait.approvers));
  const role = (wait.kind === "approval" && !groups.length) || wait.divergence ? "operate" : "submit";
  if (!may(role)) return note(`To answer this, you need the role ${role}.`);
  const answer = async (verb, body) => {
    const url = verb === "signal" ? path`/signals/${wait.text}` : path`/steps/${wait.step}/${verb}?since=${wait.since}`;
    await send(url, body);
  };
  const send = async (url, body) => {
    await post(path`/runs/${wait.run_id}` + url, body);
    session.dispatchEvent(new Event("answered"));
    await done();
  };
  if (wait.divergence) {
    const runAgain = () => send(path`/steps/${wait.step}/try-now`);
    return choices(wait, (choice) => answer("answer", choice), runAgain);
  }
  if (wait.kind === "approval") return decision(wait, answer);
  if (wait.kind === "signal") {
    const { element, read } = schemaFields("Data", wait.schema);
    return h(
      ".row",
      {},
      button("Send signal…", () =>
        dialog(`Send the signal ${wait.text}`, element, "Send", () => answer("signal", read())),
      ),
    );
  }
  const { element, read } = schemaFields("Answer", wait.schema ?? { type: "string" });
  const sendAnswer = () => {
    if (read() === undefined) throw new Error("Enter an answer first.");
    return answer("answer", read());
  };
  return form(sendAnswer, element, h(".row", {}, submit("Send answer")));
}

function decision(wait, answer) {
  const call = callOf(wait);
  const isBudget = wait.text.startsWith("budget exhausted");
  const decide = (title, verb, fields) => {
    const comment = h("input");
    const hint = call && verb === "Reject" && "The agent reads this, and continues without the call.";
    dialog(title, [fields?.element, field("Comment (optional)", comment, hint)], verb, () => {
      const input = fields?.read();
      if (fields && input == null) throw new Error("Enter a value, or close this and approve without a change.");
      return answer(verb.toLowerCase(), { comment: comment.value || undefined, input });
    });
  };
  const edit = () => {
    if (call) decide(`Call ${call.tool} with other arguments`, "Approve", jsonField("Arguments", call.input));
    else if (isBudget) decide("Add to the budget", "Approve", budgetFields());
    else decide(`Approve ${wait.step}`, "Approve");
  };
  return h(
    ".row",
    {},
    button("Approve", () => answer("approve"), ".primary", "a"),
    button(call || isBudget ? "Edit and approve…" : "Approve with comment…", edit, "", "e"),
    button("Reject…", () => decide(`Reject ${wait.step}`, "Reject"), "", "r"),
    wait.approvers && note(named(wait.approvers)),
  );
}
