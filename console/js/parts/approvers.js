// Who may decide an approval, and whether the user is among them.

import { may, session } from "../access.js";
import { caller, note } from "./widgets.js";

/**
 * @typedef {object} Approval An entry of `GET /waits`.
 * @property {{groups?: string[], not_submitter?: boolean}} [approvers]
 * @property {string[]} [excluded]
 * @property {boolean} [excludes_you]
 */

/** @param {Approval} approval */
export function approvers({ approvers: { groups = [], not_submitter: excludes } = {}, excluded = [] }) {
  const people = excluded.map((name, index) => [index > 0 && ", ", caller(name)]);
  return note(
    groups.length > 0 && `Only members of ${groups.join(" or ")} can decide this. `,
    excludes && ["Excluded from deciding: ", people.length ? people : "whoever has started the run", "."],
  );
}

/**
 * Why the user cannot decide, or an empty string.
 * @param {Approval} approval
 */
export function whyNotDecide({ approvers: { groups = [] } = {}, excludes_you: isExcluded }) {
  if (session.me?.decides_all) return "";
  if (isExcluded) return "You are excluded, so somebody else has to decide this.";
  if (!groups.length) return may("operate") ? "" : "To answer this, you need the role operate.";
  if (!groups.some((group) => session.me?.groups?.includes(group))) return "You are not a member.";
  return session.me?.approves || may("submit") ? "" : "To answer this, you need the role approve or submit.";
}
