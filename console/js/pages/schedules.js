// Stored plans and workflows that start by the clock.

import { may } from "../access.js";
import { here, param, runLink, runsLink } from "../address.js";
import { list, path, post, query } from "../api.js";
import { h, patch } from "../dom.js";
import { count, line, number } from "../format.js";
import { poll } from "../pace.js";
import { dynamicSchedules } from "../parts/dynamic-schedules.js";
import { quoted } from "../parts/quoted.js";
import { badge, button, empty, moment, note, table } from "../parts/widgets.js";

const HEADS = ["Schedule", "Next tick", "Last run", "Skipped", "Actions"];

export function schedulesPage(root, signal) {
  const declared = h(".stack");
  root.append(h("h1", {}, "Schedules"), declared, dynamicSchedules(signal));
  const refresh = poll(signal, 2000, async () => {
    const before = param("before");
    const { items, next } = await list(`/schedules${query({ before, limit: 50 })}`, signal);
    const rows = items.map((schedule) => row(schedule, refresh));
    patch(
      declared,
      h(
        ".card",
        {},
        rows.length
          ? table(HEADS, rows)
          : empty("No declared schedules. A workflow or stored plan with the option schedule appears here."),
      ),
      h(
        ".row",
        {},
        before && h("a.button", { href: here({ before: "" }) }, "First"),
        next && h("a.button", { href: here({ before: next }) }, "More"),
      ),
    );
  });
  addEventListener("hashchange", refresh, { signal });
}

function row(schedule, refresh) {
  const { name, cron, every, timezone, paused, last_tick: last } = schedule;
  const [skip] = schedule.skipped;
  const toggle = () => post(path`/plans/${name}/${paused ? "resume" : "pause"}`).then(refresh);
  const run = async () => location.assign(runLink((await post(path`/plans/${name}/run`)).run_id));
  return [
    name,
    [h("a", { href: runsLink({ label: `schedule=${name}` }) }, name), note(line(cron ?? `every ${every}`, timezone))],
    paused ? badge("waiting", "paused") : moment(schedule.next_ticks[0]),
    last
      ? [h("a", { href: runLink(schedule.last_run_id) }, moment(last)), note(count(schedule.started_total, "run"))]
      : "none yet",
    [number(schedule.skipped_total), skip && note(moment(skip.at), quoted(`: ${skip.detail}`))],
    h(
      ".row",
      {},
      may("submit") && button("Run now", run),
      may("operate") && button(paused ? "Resume" : "Pause", toggle),
    ),
  ];
}
