// The schedules that applications have made for workflows at run time, in pages, by workflow and tenant.

import { may } from "../access.js";
import { here, param, runLink, runsLink } from "../address.js";
import { get, path, query, request } from "../api.js";
import { h, patch } from "../dom.js";
import { count, line, number } from "../format.js";
import { poll } from "../pace.js";
import { dialog } from "./forms.js";
import { quoted } from "./quoted.js";
import { value } from "./value.js";
import { button, card, empty, moment, note, searchField, table } from "./widgets.js";

/**
 * @typedef {object} DynamicSchedule
 * @property {string} id
 * @property {string} workflow
 * @property {string | null} tenant
 * @property {string | null} cron
 * @property {string | null} every
 * @property {string} timezone
 * @property {object} input
 * @property {Record<string, string>} labels
 * @property {string[]} next_ticks
 * @property {string | null} last_tick
 * @property {string} last_run_id
 * @property {number} started_total
 * @property {number} skipped_total
 * @property {{at: string, detail: string}[]} skipped
 */

const HEADS = ["Schedule", "Next tick", "Last run", "Skipped", "Actions"];

/**
 * Returns a card that keeps itself up to date.
 *
 * @param {AbortSignal} signal
 */
export function dynamicSchedules(signal) {
  const body = h(".stack");
  let chosen = filter();
  const refresh = poll(signal, 2000, async () => {
    const after = param("after");
    try {
      const { schedules, next } = await get(`/schedules/dynamic${query({ ...chosen, after, limit: 50 })}`, signal);
      const rows = schedules.map((/** @type {DynamicSchedule} */ schedule) => row(schedule, refresh));
      patch(
        body,
        rows.length ? table(HEADS, rows) : empty("No dynamic schedules. A program makes one with flow.schedule(…)."),
        h(
          ".row",
          {},
          after !== "" && h("a.button", { href: here({ after: "" }) }, "First"),
          next && h("a.button", { href: here({ after: next }) }, "More"),
        ),
      );
    } catch (error) {
      // The node refuses a filter that cannot match, and one of an earlier release has no such list.
      const { status, message } = /** @type {{status?: number, message: string}} */ (error);
      if (status !== 400 && status !== 404) throw error;
      patch(body, empty(quoted(message)));
    }
  });
  const follow = () => {
    const [before, now] = [chosen, filter()];
    chosen = now;
    // A position counts only within the list that has named it.
    if (param("after") !== "" && query(before) !== query(now)) location.replace(here({ after: "" }));
    else refresh();
  };
  addEventListener("hashchange", follow, { signal });
  const fields = h(".row", {}, searchField("workflow", "Workflow", signal), searchField("tenant", "Tenant", signal));
  return card("Dynamic schedules", fields, body);
}

const filter = () => ({ workflow: param("workflow"), tenant: param("tenant") });

/**
 * @param {DynamicSchedule} schedule
 * @param {() => unknown} refresh
 */
function row(schedule, refresh) {
  const { id, workflow, tenant, cron, every, timezone, last_tick: last } = schedule;
  const [skip] = schedule.skipped;
  const label = Object.entries({ ...schedule.labels, schedule: id }).map(([name, text]) => `${name}=${text}`);
  const remove = async () => {
    await request(path`/schedules/dynamic/${workflow}` + query({ id, tenant }), { method: "DELETE" });
    refresh();
  };
  const whose = tenant === null ? "" : ` for ${tenant}`;
  const warning = h("p", {}, `It will start no more runs of ${workflow}${whose}. Its active runs continue.`);
  return [
    JSON.stringify([workflow, tenant, id]),
    [
      h("a", { href: runsLink({ plan: workflow, label }) }, id),
      note(line(workflow, tenant, cron ?? `every ${every}`, timezone)),
    ],
    moment(schedule.next_ticks[0]),
    last
      ? [h("a", { href: runLink(schedule.last_run_id) }, moment(last)), note(count(schedule.started_total, "run"))]
      : "none yet",
    [number(schedule.skipped_total), skip && note(moment(skip.at), quoted(`: ${skip.detail}`))],
    h(
      ".row",
      {},
      button("Input", () => dialog(id, value("Input", schedule.input))),
      may("submit") && button("Remove…", () => dialog(`Remove ${id}?`, warning, "Remove", remove)),
    ),
  ];
}
