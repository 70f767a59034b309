// What goes out and what comes in: subscriptions with their deliveries, and the hooks that nodes have refused.

import { may } from "../access.js";
import { here, param } from "../address.js";
import { list, path, post, query } from "../api.js";
import { h } from "../dom.js";
import { cut, words } from "../format.js";
import { panel } from "../parts/panel.js";
import { quoted } from "../parts/quoted.js";
import {
  badge,
  button,
  card,
  chip,
  empty,
  incomplete,
  labels,
  moment,
  note,
  searchField,
  table,
} from "../parts/widgets.js";
import { deliveriesPanel, pages } from "./webhooks/deliveries.js";

/**
 * @typedef {object} Subscription
 * @property {string} name
 * @property {string | null} url
 * @property {string | null} plan
 * @property {string[]} events
 * @property {Record<string, string>} labels
 * @property {boolean} paused
 * @property {string | null} paused_reason
 */

/** @typedef {{at: string, node: string, hook: string, reason: string, detail: string}} RefusedHook */

const PAGE = 20;

/**
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function webhooksPage(root, signal) {
  const search = h(".row.search", {}, searchField("subscription", "Exact name of a subscription", signal));
  root.append(h(".row.spread", {}, h("h1", {}, "Webhooks"), search));
  // The address of a receiver is often a secret.
  if (may("admin")) root.append(panel("Subscriptions", signal, () => subscriptionsCard(signal)));
  root.append(
    deliveriesPanel(signal),
    panel("Refused hooks", signal, () => refusedCard(signal)),
  );
}

/** @param {AbortSignal} signal */
async function subscriptionsCard(signal) {
  const { items, next } = await list(`/subscriptions${query({ before: param("from"), limit: PAGE })}`, signal);
  return card(
    "Subscriptions",
    items.length
      ? table(["Subscription", "Events", "State", "Actions"], items.map(subscriptionRow))
      : empty("No subscriptions. To be told when a run fails or waits, add one with crane subscriptions put."),
    pages("from", next, "First", "More"),
  );
}

/** @param {Subscription} subscription */
function subscriptionRow({ name, url, plan, events, labels: filter, paused, paused_reason: reason }) {
  const deliveries = here({ subscription: name, status: "", before: "" });
  const test = async () => {
    await post(path`/subscriptions/${name}/test`);
    location.assign(deliveries);
  };
  return [
    name,
    [h("a", { href: deliveries }, name), note(url ? cut(url, 120) : `starts the plan ${plan}`)],
    [events.join(", "), h(".row", {}, labels(filter))],
    paused
      ? [badge("failed", "paused"), h("p.note.error", {}, quoted(cut(reason ?? "", 300)))]
      : badge("completed", "active"),
    h(".row", {}, button("Send a test", test)),
  ];
}

/** @param {AbortSignal} signal */
async function refusedCard(signal) {
  const [hook, before] = [param("hook"), param("refused")];
  const { items, next, unreachable } = await list(`/refused-hooks${query({ hook, before, limit: PAGE })}`, signal);
  return card(
    "Refused hooks",
    hook && h(".row", {}, chip(here({ hook: "", refused: "" }), true, `${cut(hook, 80)} ×`)),
    incomplete(unreachable),
    items.length ? table(["Hook", "Reason", "When"], items.map(refusedRow)) : empty("No request has been refused."),
    pages("refused", next, "Newest", "Older"),
  );
}

/**
 * Anybody can send a request, so all of its text is foreign.
 * @param {RefusedHook} refusal
 */
function refusedRow({ at, node, hook, reason, detail }) {
  return [
    null,
    h("a", { href: here({ hook, refused: "" }) }, cut(hook, 80)),
    [h("b", {}, words(reason)), note(quoted(cut(detail, 300)))],
    [moment(at), note(node)],
  ];
}
