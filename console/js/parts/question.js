// An approval, question, signal or decision that a run waits for, with the means to answer it.

import { may, onlyApproves, session } from "../access.js";
import { get, list, path, post, query } from "../api.js";
import { asksForBudget } from "../compat.js";
import { h } from "../dom.js";
import { withFileNames } from "../format.js";
import { approvers, whyNotDecide } from "./approvers.js";
import { choices, comparison } from "./divergence.js";
import { doubt, settling } from "./doubt.js";
import { filesIn, gallery } from "./files.js";
import { budgetFields, dialog, field, form, jsonField, schemaFields, submit } from "./forms.js";
import { namedArguments } from "./named.js";
import { quoted } from "./quoted.js";
import { button, moment, note } from "./widgets.js";

/** Reads a page of `GET /waits`. Without a `kind`, it has all that needs a person. */
export function listWaits({ kind, ...filter }, signal) {
  const url = `/waits${query({ kind: kind || "approval,ask,diverged", ...filter })}`;
  if (kind && kind !== "outcome") return list(url, signal);
  // During an upgrade, a load balancer may choose a node that does not know one of these parameters.
  const read = ([name, ...older]) =>
    list(name ? `${url}&${name}=true` : url, signal).catch((error) =>
      name && error.details?.parameter === name ? read(older) : Promise.reject(error),
    );
  return read(["all_doubts", "outcomes"]);
}

/** Returns a wait with the whole arguments of its call, which lists cut. If they cannot be read, it stays as it is. */
export async function withWholeCall(wait, signal) {
  if (!wait.call?.cut) return wait;
  const url = path`/runs/${wait.run_id}/approvals` + query({ step: wait.step });
  const approvals = await get(url, signal).catch(() => []);
  const whole = approvals.find((one) => waitKey(one) === waitKey(wait));
  return whole ? { ...wait, call: whole.call } : wait;
}

/** Identifies a wait. A step that asks again has a new one, but another look-up does not make one. */
export const waitKey = (wait) => `${wait.run_id}/${wait.step}/${wait.outcome?.attempt ?? wait.since}`;

/** When a wait ends by itself. The date is written out, since a phone shows no tooltips. */
export function deadline(at, warning) {
  if (warning && Date.parse(at) < Date.now()) return " · expires when the rewind is cleared";
  const date = at && new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
  return at && [" · ", h("span.deadline", {}, "expires ", moment(at), ` (${date})`)];
}

/** What is asked. It is never shortened, since a person decides by it. `edited` replaces the arguments of a call. */
export function question(wait, edited) {
  // The warning of a call includes that of its wait.
  const warning = wait.call?.warning ?? wait.warning;
  return [warning && h("p.error", {}, quoted(warning)), subject(wait, edited)];
}

function subject(wait, edited) {
  if (wait.divergence) return comparison(wait);
  if (wait.outcome) return doubt(wait);
  if (wait.kind === "signal") return h("p.asked", {}, "Waits for the signal ", h("code", {}, wait.text));
  const { call, run_id: run } = wait;
  const { text, values } = withFileNames((call ?? wait).text ?? "");
  return [
    h("p.asked", {}, call && (edited || !text) ? sentenceFor(call, edited) : text),
    call && namedArguments(edited ?? call.arguments),
    call?.cut && !edited && h("p.error", {}, `Only the beginning of ${call.cut.join(", ")} could be read.`),
    gallery(filesIn([values, edited ?? call?.files]).map((file) => ({ ...file, run }))),
    wait.approvers && approvers(wait),
  ];
}

function sentenceFor({ target, editable }, edited) {
  const name = h("code", {}, target);
  if (edited) return ["The call of ", name, " was changed to"];
  return editable ? ["The agent wants to call ", name, "."] : ["Approve this call of ", name, "?"];
}

/** The buttons or the form for an entry of `GET /waits`. Calls `done`, with any decision, when the answer is saved. */
export function controls(wait, done) {
  try {
    return buildControls(wait, done);
  } catch (error) {
    // A schema comes from a plan, and must not take the other questions off the page.
    return h("p.error", {}, `The form cannot be shown (${error.message}). Answer with: crane runs answer`);
  }
}

/** Where a signal is sent. No path can have the names "." and "..". */
const signalPath = (name) => (/^\.\.?$/.test(name) ? path`/signals?name=${name}` : path`/signals/${name}`);

function buildControls(wait, done) {
  const send = async (url, body, decided) => {
    await post(path`/runs/${wait.run_id}` + url, body);
    session.dispatchEvent(new Event("answered"));
    await done(decided);
  };
  const answer = (verb, body) => {
    const url = verb === "signal" ? signalPath(wait.text) : path`/steps/${wait.step}/${verb}?since=${wait.since}`;
    return send(url, body, wait.kind === "approval" && { ...body, approved: verb === "approve" });
  };
  if (wait.outcome) return settling(wait, send);
  if (wait.kind === "approval") return whyNotDecide(wait) ? note(whyNotDecide(wait)) : decision(wait, answer);
  const role = wait.divergence ? "operate" : "submit";
  if (!may(role)) return note(`To answer this, you need the role ${role}.`);
  if (wait.divergence) {
    const runAgain = () => send(path`/steps/${wait.step}/try-now`);
    return choices(wait, (choice) => answer("answer", choice), runAgain);
  }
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
  const { call } = wait;
  const mayEdit = call?.editable && !call.cut && may("submit");
  const isBudget = asksForBudget(wait);
  const name = onlyApproves() ? "this request" : wait.step;
  const decide = (title, verb, fields) => {
    const comment = h("input", { autofocus: !fields });
    const hint = call?.editable && verb === "Reject" && "The agent reads this, and continues without the call.";
    dialog(title, [fields?.element ?? question(wait), field("Comment (optional)", comment, hint)], verb, () => {
      const input = fields?.read();
      if (fields && input == null) throw new Error("Enter a value, or close this and approve without a change.");
      return answer(verb.toLowerCase(), { comment: comment.value || undefined, input });
    });
  };
  const edit = () => {
    if (mayEdit) decide(`Call ${call.target} with other arguments`, "Approve", jsonField("Arguments", call.arguments));
    else if (isBudget) decide("Add to the budget", "Approve", budgetFields());
    else decide(`Approve ${name}`, "Approve");
  };
  return h(
    ".row.answers",
    {},
    button("Approve", () => answer("approve"), ".primary", "a"),
    button(mayEdit || isBudget ? "Edit and approve…" : "Approve with comment…", edit, "", "e"),
    button("Reject…", () => decide(`Reject ${name}`, "Reject"), "", "r"),
  );
}
