// Draws a graph that the node has laid out (`GET /runs/{id}/graph`).

import { s } from "../dom.js";
import { count, cut, number, words } from "../format.js";
import { isCode } from "../model.js";
import { SIGNS, note } from "./widgets.js";

const [WIDTH, HEIGHT, COLUMN, ROW, MARGIN] = [144, 42, 184, 60, 18];
const DETOURS = [0.5, -0.5, 1, -1, 1.5, -1.5, 2, -2, 3, -3];
const MOST_BOXES = 400;
const MOST_NEIGHBORS = 40;
/** Text is hard to read below this scale, so a wider graph scrolls. */
const SMALLEST_SCALE = 0.8;

/**
 * The picture of `graph`; of a large one only the part around the node `center`.
 * `describe(node)` returns any of `{status, counts, caption, href, isChosen, isCritical, isDimmed}`.
 */
export function picture(graph, describe, center = graph.nodes[0]) {
  const isLarge = graph.nodes.length > MOST_BOXES;
  const { nodes, edges, columns, rows } = isLarge ? neighborhood(graph, center) : graph;
  const boxes = new Map(nodes.map((node) => [node.id, { ...node, counts: [], ...place(node), ...describe(node) }]));
  const [width, height] = [(columns - 1) * COLUMN + WIDTH + 2 * MARGIN, rows * ROW + 6];
  const style = { maxWidth: `${width}px`, minWidth: `${width * SMALLEST_SCALE}px` };
  const all = [...boxes.values()];
  return [
    isLarge && note(`${nodes.length} of ${number(graph.nodes.length)} boxes: those around ${center.label}.`),
    s(
      "svg",
      { viewBox: `0 0 ${width} ${height}`, style },
      all.filter((box) => box.frame).map(drawBox),
      s(
        "g",
        {},
        edges.map(({ from, to }) => drawEdge(boxes.get(from), boxes.get(to), all, height)),
      ),
      all.filter((box) => !box.frame).map(drawBox),
    ),
  ];
}

function place({ column, row, columns, rows, depth, frame }) {
  const [x, y] = [MARGIN + column * COLUMN, row * ROW + 10];
  if (!frame) return { x, y, width: WIDTH, height: HEIGHT, port: y + HEIGHT / 2 };
  const pad = Math.max(12 - 4 * depth, 2);
  return {
    x: x - pad,
    y,
    width: (columns - 1) * COLUMN + WIDTH + 2 * pad,
    height: (rows - 1) * ROW + HEIGHT + pad,
    port: y + HEIGHT / 2,
  };
}

/** An edge that passes other columns takes the nearest lane without a box. */
function drawEdge(from, to, boxes, height) {
  const start = from.x + from.width;
  const between = boxes.filter((box) => box.parent === from.parent && box.x > start && box.x + box.width < to.x);
  const isFree = (y) => y > 0 && y < height && between.every((box) => y < box.y || y > box.y + box.height);
  const lane = [from.port, to.port, ...DETOURS.map((rows) => from.port + rows * ROW)].find(isFree) ?? from.port;
  const bend = Math.min(to.x - start, COLUMN - WIDTH);
  const curve = (down) => `c${bend / 2} 0 ${bend / 2} ${down} ${bend} ${down}`;
  const d = `M${start} ${from.port}${lane === from.port ? "" : curve(lane - from.port)}H${to.x - bend}${curve(to.port - lane)}`;
  return s(from.isCritical && to.isCritical ? "path.critical" : "path", { d });
}

function drawBox(box) {
  const { id, label, status, width, height, frame, href, steps, counts } = box;
  const kind = isCode(box) ? "function" : box.kind === "workflow" ? box.kind : (box.tool_name ?? words(box.kind));
  const detail =
    steps.length > 1 && counts.length ? counts.map(([one, many]) => `${number(many)} ${SIGNS[one]}`).join("  ") : "";
  const name = `${href ? "a" : "g"}.${frame ? "frame" : "box"}${box.isDimmed ? ".dimmed" : ""}`;
  return s(
    name,
    {
      href,
      "data-key": id,
      "data-status": status,
      "aria-current": box.isChosen,
      transform: `translate(${box.x} ${box.y})`,
    },
    s("title", {}, `${label}: ${kind}, ${status}${steps.length > 1 ? `, ${count(steps.length, "step")}` : ""}`),
    !frame && steps.length > 1 && s("rect", { x: 3, y: 3, width, height, rx: 7 }),
    s("rect", { width, height, rx: 7 }),
    s("text.sign", { x: 9, y: frame ? 19 : 25 }, SIGNS[status]),
    s("text", { x: 27, y: frame ? 19 : 18 }, cut(frame ? `${label} · ${kind}` : label, Math.floor((width - 30) / 7))),
    !frame && s("text.soft", { x: 27, y: 33 }, cut(box.caption || `${detail} ${kind}`.trim(), 19)),
  );
}

/** The nodes within two edges of `center`, moved together. */
function neighborhood(graph, center) {
  const near = new Set([center.id]);
  for (let hop = 0; hop < 2; hop++) {
    for (const { from, to } of graph.edges.filter((edge) => near.has(edge.from) || near.has(edge.to))) {
      if (near.size < MOST_NEIGHBORS) near.add(from).add(to);
    }
  }
  const found = graph.nodes.filter((node) => near.has(node.id)).sort((a, b) => a.column - b.column);
  const columns = [...Map.groupBy(found, (node) => node.column).values()];
  return {
    nodes: columns.flatMap((nodes, column) => nodes.map((node, row) => ({ ...node, column, row, frame: false }))),
    edges: graph.edges.filter(({ from, to }) => near.has(from) && near.has(to)),
    columns: columns.length,
    rows: Math.max(...columns.map((nodes) => nodes.length)),
  };
}
