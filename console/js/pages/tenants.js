// Who uses the cluster: the load, the oldest wait and today's cost of each tenant, and the caps that hold them back.

import { may, session } from "../access.js";
import { here, param, runsLink } from "../address.js";
import { get, list, path, put, query } from "../api.js";
import { h } from "../dom.js";
import { count, dollars, duration, number } from "../format.js";
import { dialog, field } from "../parts/forms.js";
import { panel } from "../parts/panel.js";
import { badge, button, card, chip, empty, incomplete, note, searchField, soft, table } from "../parts/widgets.js";
import { capsCard } from "./tenants/caps.js";

/**
 * @typedef {object} Tenant
 * @property {string | null} name
 * @property {number} weight
 * @property {number} active_runs
 * @property {number} pending_runs
 * @property {number} running_calls
 * @property {number} waiting_calls
 * @property {number | null} oldest_wait_ms
 * @property {number} cost_today_usd
 * @property {number} tokens_today
 */

const SHOWN = 50;
/** A wait from this length on is marked. */
const LONG_WAIT_MS = 60_000;
const SORTS = { "": "longest wait", runs: "most runs", cost: "highest cost", name: "by name" };
const HEADS = ["Tenant", "Runs", "Calls", "Oldest wait", "Cost today", "Weight"];

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function tenantsPage(root, signal) {
  const label = /** @type {{tenant_label?: string} | null} */ (session.me)?.tenant_label;
  const search = label && h(".row.search", {}, searchField("name", "Exact name of a tenant", signal));
  root.append(
    h(".row.spread", {}, h("h1", {}, "Tenants"), search),
    label ? panel("Load", signal, (refresh) => loadCard(label, signal, refresh)) : withoutTenants(),
    panel("Caps", signal, async () => capsCard(await get("/caps", signal))),
  );
}

function withoutTenants() {
  const setting = h("code", {}, '[tenants] label = "customer"');
  return card("Load", empty("There are no tenants. To share the cluster fairly, add ", setting, " to crane.toml."));
}

/**
 * @param {string} label
 * @param {AbortSignal} signal
 * @param {() => void} refresh
 */
async function loadCard(label, signal, refresh) {
  const [name, sort] = [param("name"), param("sort")];
  /** @type {{items: Tenant[], total: number, unreachable?: string | null}} */
  const { items, total, unreachable } = name
    ? { items: [await get(path`/tenants/${name}`, signal)], total: 1 }
    : await list(`/tenants${query({ sort: sort || "wait", limit: SHOWN })}`, signal);
  const sorts = Object.entries(SORTS).map(([one, text]) =>
    chip(here({ sort: one, name: "" }), !name && one === sort, text),
  );
  const rows = items.map((tenant) => row(tenant, label, refresh));
  return card(
    "Load",
    h(
      ".row",
      {},
      sorts,
      h("a.end", { href: runsLink({ by: `label:${label}`, within: "30d" }) }, "Cost in the last 30 days"),
    ),
    incomplete(unreachable),
    rows.length ? table(HEADS, rows) : empty("No tenant has open runs, a cost today or a weight."),
    note(total > items.length && `The first ${items.length} of ${number(total)}. `, "A day begins at 00:00 UTC."),
  );
}

/**
 * @param {Tenant} tenant
 * @param {string} label
 * @param {() => void} refresh
 */
function row(tenant, label, refresh) {
  const { name, weight, oldest_wait_ms: wait, cost_today_usd: usd, tokens_today: tokens } = tenant;
  const change = name !== null && may("admin") && button("Change…", () => changeWeight(tenant, refresh), ".quiet");
  return [
    JSON.stringify(name),
    name === null ? soft(`Runs without ${label}`) : h("a", { href: runsLink({ label: `${label}=${name}` }) }, name),
    [`${number(tenant.active_runs)} active`, tenant.pending_runs > 0 && note(`${number(tenant.pending_runs)} pending`)],
    [
      `${number(tenant.running_calls)} running`,
      tenant.waiting_calls > 0 && note(`${number(tenant.waiting_calls)} waiting`),
    ],
    wait === null ? soft("none") : wait < LONG_WAIT_MS ? duration(wait) : badge("waiting", duration(wait)),
    // Tokens without a cost are those of a model without a price.
    [dollars(tokens > 0 && usd === 0 ? null : usd), tokens > 0 && note(count(tokens, "token"))],
    h(".row", {}, number(weight), change),
  ];
}

/**
 * @param {Tenant} tenant
 * @param {() => void} refresh
 */
function changeWeight({ name, weight }, refresh) {
  const input = h("input", { type: "number", min: 1, max: 1000, required: true, value: weight });
  const hint = "When places are short, a tenant with the weight 3 gets three times as many as one with 1.";
  dialog(`Weight of ${name}`, field("Weight, from 1 to 1,000", input, hint), "Save", async () => {
    await put(path`/tenants/${name}`, { weight: Number(input.value) });
    refresh();
  });
}
