// The limits that hold for the whole cluster, and how much of each is in use.

import { h } from "../../dom.js";
import { count, line, number } from "../../format.js";
import { badge, card, empty, meter, note, soft, table } from "../../parts/widgets.js";

/**
 * @typedef {object} Cap
 * @property {string} name
 * @property {string[]} on
 * @property {"cluster" | "tenant"} per
 * @property {number} [parallel]
 * @property {string} [rate]
 * @property {number} [burst]
 * @property {string} [tokens]
 * @property {string} [owner]
 * @property {number} [running]
 * @property {number} [waiting_tenants]
 */

const NO_OWNER = "No node keeps the caps at the moment, so the calls that they cover wait. See the page System.";

/** @param {Cap[]} caps */
export function capsCard(caps) {
  if (!caps.length) return card("Caps", empty("No caps. Limit a tool or a model for all nodes with crane caps put."));
  return card(
    "Caps",
    caps.some((cap) => !cap.owner) && h("p.callout", { "data-status": "failed" }, NO_OWNER),
    table(["Cap", "Limits", "Running", "Held back"], caps.map(row)),
  );
}

/** @param {Cap} cap */
function row({ name, on, per, parallel, rate, burst, tokens, running, waiting_tenants: waiting }) {
  const starts = rate && line(`${rate} starts`, burst && `bursts of ${number(burst)}`);
  const limits = [parallel && `${number(parallel)} at a time`, starts, tokens && `${tokens} tokens`].filter(Boolean);
  return [
    name,
    [h("b", {}, name), note(on.join(", "))],
    [limits.map((limit) => h("p", {}, limit)), note(per === "tenant" ? "for each tenant" : "for the cluster")],
    // The node counts running calls only for a limit on them, and adds up those of all tenants.
    parallel && running !== undefined ? [number(running), per !== "tenant" && meter(running / parallel)] : soft("–"),
    waiting ? badge("waiting", count(waiting, "tenant")) : soft(waiting === 0 ? "nobody" : "unknown"),
  ];
}
