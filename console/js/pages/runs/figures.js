// The last hour in four figures, each with a bar for every minute. A node counts only from its start.

import { get } from "../../api.js";
import { h, patch, s } from "../../dom.js";
import { dollars, number, sum } from "../../format.js";
import { poll } from "../../pace.js";
import { tile } from "../../parts/widgets.js";

const FIGURES = [
  { name: "Runs", key: "accepted", status: "running", format: number },
  { name: "Failed", key: "failed", status: "failed", format: number },
  { name: "Tool calls", key: "tool_calls", status: "running", format: number },
  { name: "Cost", key: "cost_usd", status: "running", format: dollars },
];

export function figures(signal) {
  const element = h(".tiles.wide-only");
  const draw = ({ points, since = null }) =>
    patch(
      element,
      FIGURES.map((figure) => chart(figure, points, since)),
    );
  draw({ points: [] });
  poll(signal, 5000, async () => draw(await get("/stats?window=1h&step=1m", signal)));
  return element;
}

function chart({ name, key, status, format }, points, since) {
  // Other nodes may have counted for longer, but only their part.
  const isComplete = (point) => !since || Date.parse(point.at) + 60_000 > Date.parse(since);
  const values = points.map((point) => (isComplete(point) && point[key]) || 0);
  const most = Math.max(...values) || 1;
  const d = values.map((value, index) => `M${index + 0.5} 1v${-value / most}`).join("");
  const bars = s(
    "svg.bars",
    { viewBox: `0 0 ${values.length} 1`, preserveAspectRatio: "none", "data-status": status, "aria-hidden": "true" },
    s("path", { d }),
  );
  const total = sum(values, Number);
  const isUnpriced = key === "cost_usd" && !total && points.some((point) => point.tokens);
  const start = since && new Date(since).toLocaleTimeString([], { timeStyle: "short" });
  const period = start ? `since the start at ${start}` : "last hour";
  return tile(`${name}, ${period}`, points.length ? format(isUnpriced ? null : total) : "–", bars);
}
