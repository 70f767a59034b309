// The graph of a run. It loads after the rest of the page, and again only when the run has grown.

import { here, param } from "../../address.js";
import { get, query } from "../../api.js";
import { h, patch } from "../../dom.js";
import { duration, words } from "../../format.js";
import { elapsed, isActive, lookOf, tally } from "../../model.js";
import { paced } from "../../pace.js";
import { picture } from "../../parts/graph.js";
import { untouched } from "../../parts/rows.js";
import { empty } from "../../parts/widgets.js";
import { stepFilter } from "./timeline.js";

export function graphPanel({ run, url, signal, chosen }) {
  const [top, canvas] = [h(".row.spread"), h(".graph", { tabindex: 0, role: "group", "aria-label": "Graph" })];
  const isUntouched = untouched(canvas);
  let [graph, loaded, critical] = [null, { under: null, steps: 0 }, new Set()];

  const load = paced(signal, 200, async () => {
    critical = new Set(run.criticalPath().map((step) => step.id));
    const wanted = { under: param("under"), steps: run.steps.length, calls: run.counted.length };
    const isOther = wanted.under !== loaded.under;
    if (!wanted.steps || (!isOther && wanted.steps === loaded.steps && wanted.calls === loaded.calls)) return;
    const read = (view) => get(`${url}/graph${query({ under: wanted.under, view })}`, signal);
    // During an upgrade, a load balancer may choose a node that does not know the parameter.
    graph = await read(run.wrapper && !wanted.under && "calls").catch((error) =>
      error.details?.parameter === "view" ? read() : Promise.reject(error),
    );
    loaded = wanted;
    draw();
    if (isOther) reveal();
  });

  function draw() {
    const [current, matches, under] = [chosen()?.id, stepFilter(), param("under")];
    const nodeOf = (id) => id && graph?.nodes.find((node) => node.id === id || node.steps.includes(id));
    const selected = nodeOf(current);
    // The timeline has all calls of a workflow.
    const inner = ![under, run.wrapper?.id].includes(selected?.under) && selected?.under;
    patch(
      top,
      h("h2", {}, under ? `Graph of ${run.nameOf(under)}` : "Graph"),
      h(
        ".row.note",
        {},
        inner && h("a", { href: here({ under: inner }) }, `Look inside ${run.nameOf(inner)}`),
        under
          ? h("a", { href: here({ under: "" }) }, "Whole run")
          : !run.wrapper && critical.size > 1 && h("span.legend", {}, "critical path"),
      ),
    );
    if (!graph?.nodes.length)
      return patch(canvas, empty(graph || !run.steps.length ? "No steps to draw." : "Loading…"));
    const describe = (node) => {
      const steps = node.steps.map((id) => run.byId.get(id)).filter(Boolean);
      const [counts, own] = [tally(steps), run.byId.get(node.id)];
      const worst = steps.find((step) => lookOf(step) === counts[0][0]);
      // A loop stays completed when its items are undone.
      const hasUndos = worst?.undoing && own?.status === "completed";
      const step = worst?.status === "failed" || hasUndos ? worst : (own ?? worst);
      const time = own?.called_by && own.started_at && duration(elapsed(own));
      return {
        counts,
        caption: own?.undoing ? words(own.undoing) : time,
        status: step ? lookOf(step) : node.status,
        href: step && here({ step: step.id }),
        isChosen: node === selected,
        isCritical: critical.has(node.id) || node.steps.some((id) => critical.has(id)),
        isDimmed: matches && !steps.some(matches),
      };
    };
    patch(canvas, picture(graph, describe, selected ?? nodeOf(run.shown.find(isActive)?.id)));
    if (!selected && isUntouched()) reveal();
  }

  /** Scrolls the graph, but not the page, to the chosen or active box. */
  function reveal() {
    const box =
      canvas.querySelector("[aria-current]") ??
      canvas.querySelector(".box:is([data-status=running], [data-status=waiting])");
    if (!box) return;
    const [inner, outer] = [box.getBoundingClientRect(), canvas.getBoundingClientRect()];
    if (inner.left < outer.left || inner.right > outer.right)
      canvas.scrollLeft += inner.left - outer.left - outer.width / 3;
    if (inner.top < outer.top || inner.bottom > outer.bottom)
      canvas.scrollTop += inner.top - outer.top - outer.height / 3;
  }

  const navigate = () => {
    load();
    reveal();
  };
  return { element: h("section.card.stack", { id: "graph" }, top, canvas), draw, refresh: load, navigate };
}
