// The last hour in four figures, each with a bar for every minute.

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
  const draw = (points) =>
    patch(
      element,
      FIGURES.map((figure) => chart(figure, points)),
    );
  draw([]);
  poll(signal, 5000, async () => draw((await get("/stats?window=1h&step=1m", signal)).points));
  return element;
}

function chart({ name, key, status, format }, points) {
  const values = points.map((point) => point[key] ?? 0);
  const most = Math.max(...values) || 1;
  const d = values.map((value, index) => `M${index + 0.5} 1v${-value / most}`).join("");
  const bars = s(
    "svg.bars",
    { viewBox: `0 0 ${values.length} 1`, preserveAspectRatio: "none", "data-status": status, "aria-hidden": "true" },
    s("path", { d }),
  );
  const total = sum(values, Number);
  const isUnpriced = key === "cost_usd" && !total && points.some((point) => point.tokens);
  return tile(`${name}, last hour`, points.length ? format(isUnpriced ? null : total) : "–", bars);
}
