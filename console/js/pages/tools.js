// Tools, workflows, models, workers and code versions. Breakers are described by what happens to calls, since "open"
// reads like its opposite.

import { may } from "../access.js";
import { param, runsLink } from "../address.js";
import { get, path, post, request } from "../api.js";
import { h, patch } from "../dom.js";
import { count, cut, dollars, duration, line, number } from "../format.js";
import { poll } from "../pace.js";
import { dialog, field, schemaFields } from "../parts/forms.js";
import { quoted } from "../parts/quoted.js";
import { value } from "../parts/value.js";
import { badge, button, card, empty, facts, moment, note, searchField, section, table } from "../parts/widgets.js";

const STATES = { closed: ["completed", "available"], half_open: ["waiting", "testing"], open: ["failed", "blocked"] };
const ONLY_IN_RUNS = ["agent", "llm"];
const ORDERS = [
  { state: "auto", mode: "auto", text: "Automatic: block calls while many of them fail" },
  { state: "open", mode: "forced_open", text: "Block calls: steps wait" },
  { state: "closed", mode: "forced_closed", text: "Let calls through, even if they fail" },
];

export function toolsPage(root, signal) {
  const body = h(".stack");
  root.append(
    h(".row.spread", {}, h("h1", {}, "Tools, models and workers"), searchField("find", "Find by name", signal)),
    body,
  );
  const refresh = poll(signal, 3000, async () => {
    const urls = ["/tools", "/models", "/workers", "/stats?window=1h&step=1m", "/cluster"];
    // Only the versions need the store, and the rest matters most when that is down.
    const counted = get("/versions", signal).catch(() => []);
    const [tools, models, workers, stats, cluster] = await Promise.all(urls.map((url) => get(url, signal)));
    const versions = await counted;
    const matches = (item) =>
      line(item.name, item.worker, item.code_version, item.tools).toLowerCase().includes(param("find").toLowerCase());
    const listed = (title, all, heads, row, hint) =>
      card(
        title,
        all.some(matches) ? table(heads, all.filter(matches).map(row)) : empty(all.length ? "None found." : hint),
      );
    const workflows = tools.filter((tool) => tool.workflow);
    const usage = new Map(stats.tools.map((tool) => [tool.name, tool]));
    const others = cluster.members.filter((member) => !member.this && member.state !== "down");
    const blocking = (name) => others.filter((member) => member.open_breakers.includes(name)).map(({ node }) => node);
    for (const tool of tools) tool.blockedOn = blocking(tool.name);
    patch(
      body,
      others.length > 0 && note(`Each node has its own breakers. "State" and "Now" are those of ${cluster.node}.`),
      listed(
        "Workers",
        workers,
        ["Worker", "State", "Now", "Tools", "Last seen"],
        workerRow,
        "No workers are connected. Start one with an SDK or with crane work.",
      ),
      versions.length > 0 &&
        listed("Code versions", versions, ["Version", "State", "Open runs", "Workers"], versionRow),
      listed(
        "Models",
        models,
        ["Model", "State", "Now", "Per million tokens", "Actions"],
        (model) => modelRow(model, refresh),
        "No models are configured. Add [models.NAME] to crane.toml.",
      ),
      listed(
        "Tools",
        tools.filter((tool) => !tool.workflow),
        ["Tool", "State", "Now", "Last hour", "Actions"],
        (tool) => toolRow(tool, usage.get(tool.name), refresh),
        "No tools.",
      ),
      workflows.length > 0 &&
        listed("Workflows", workflows, ["Workflow", "State", "Now", "Settings", "Actions"], workflowRow),
    );
  });
  addEventListener("hashchange", refresh, { signal });
}

function health({ breaker, last_error: error, workers, origins = [], blockedOn = [] }) {
  const isClosed = breaker.state === "closed";
  const blocked = origins.filter((origin) => origin.breaker.state !== "closed");
  return [
    isClosed && workers === 0 ? badge("waiting", "no worker") : badge(...STATES[breaker.state]),
    breaker.mode !== "auto"
      ? note("set by hand ", !isClosed && breaker.transitions.length > 0 && moment(breaker.transitions.at(-1).at))
      : !isClosed &&
        note(
          quoted(breaker.transitions.at(-1)?.reason),
          breaker.open_until && [" · next try ", moment(breaker.open_until)],
        ),
    blockedOn.length > 0 && h("p.note.error", {}, `${isClosed ? "Blocked" : "Also"} on ${blockedOn.join(", ")}`),
    blocked.length > 0 && h("p.note.error", {}, cut(`Blocked: ${blocked.map((one) => one.origin).join(", ")}`, 120)),
    error && note("Failed ", moment(error.at), quoted(`: ${cut(error.message, 80)}`)),
  ];
}

const load = ({ running, waiting, concurrency, workers }) =>
  line(
    running && `${number(running)}${concurrency && workers == null ? ` of ${number(concurrency)}` : ""} running`,
    waiting && `${number(waiting)} waiting`,
  ) || "idle";

const summary = ({ name, description }) => description !== name && cut(description.split(/(?<=\.) /)[0], 100);

function toolRow(tool, usage, refresh) {
  const { name } = tool;
  return [
    name,
    [button(name, () => describe(tool), ".name"), note(summary(tool))],
    health(tool),
    [
      tool.waiting ? h("a", { href: runsLink({ tool: name, status: "running,waiting" }) }, load(tool)) : load(tool),
      tool.workers > 0 && note(count(tool.workers, "worker")),
    ],
    usage?.calls
      ? [
          line(count(usage.calls, "call"), usage.failures && `${number(usage.failures)} failed`),
          note(`p50 ${duration(usage.p50_ms)} · p99 ${duration(usage.p99_ms)}`),
        ]
      : "–",
    h(
      ".row.actions",
      {},
      h("a.button.quiet", { href: runsLink({ tool: name }) }, "Runs"),
      may("submit") &&
        !ONLY_IN_RUNS.includes(name) &&
        button("Try…", () => tryOut(name, path`/tools/${name}/test`, tool.input_schema), ".quiet"),
      may("operate") && button("Breaker…", () => force(tool, refresh), ".quiet"),
    ),
  ];
}

function workflowRow(tool) {
  const { name, outage, workflow: settings } = tool;
  const { schedule, concurrency, budget, timeout, strict } = settings;
  return [
    name,
    [button(name, () => describe(tool), ".name"), note(summary(tool))],
    health(tool),
    [load(tool), tool.workers > 0 && note(count(tool.workers, "worker"))],
    line(
      schedule && "scheduled",
      concurrency && "concurrency key",
      budget && "budget",
      timeout && `timeout ${timeout}`,
      outage && `outage ${outage}`,
      strict && "strict",
    ) || "–",
    h(
      ".row.actions",
      {},
      h("a.button.quiet", { href: runsLink({ tool: name }) }, "Runs"),
      may("submit") && h("a.button.quiet", { href: path`#/new?source=workflow&name=${name}` }, "Start…"),
    ),
  ];
}

const rates = (price) => `${dollars(price.input)} in · ${dollars(price.output)} out`;

function modelRow(model, refresh) {
  const { name, price, price_tiers: tiers = [] } = model;
  const schema = { properties: { prompt: { type: "string", default: "Hello!" } } };
  return [
    name,
    [h("b", {}, name), note(line(model.model, model.wire, model.default && "default"))],
    health(model),
    load(model),
    [
      price ? rates(price) : "no price",
      tiers.map((tier) => note(`${rates(tier.price)} above ${number(tier.above)} input tokens`)),
    ],
    h(
      ".row.actions",
      {},
      may("operate") && button("Try…", () => tryOut(name, path`/models/${name}/try`, schema), ".quiet"),
      may("operate") &&
        model.breaker.mode === "auto" &&
        model.breaker.state !== "closed" &&
        button("Let calls through", () => post(path`/models/${name}/reset`).then(refresh), ".quiet"),
      may("operate") && button("Breaker…", () => force({ ...model, name: "llm" }, refresh), ".quiet"),
    ),
  ];
}

function versionRow({ code_version: version, open_runs: runs, workers, new_runs: takesNewRuns }) {
  const state = () => {
    if (takesNewRuns) return badge("running", "takes new runs");
    if (!workers) return badge("cancelled", "no worker");
    return runs ? badge("waiting", "finishes its runs") : badge("completed", "can be stopped");
  };
  const link = runsLink({ code_version: version, status: "pending,running,waiting" });
  return [version, h("b", {}, version), state(), h("a", { href: link }, count(runs, "run")), number(workers)];
}

function workerRow({ worker, node, state, holding, slots, tools, last_seen: seen, code_version, new_runs }) {
  const status = { idle: "completed", busy: "running" }[state] ?? "waiting";
  return [
    null,
    [h("b", {}, worker ?? "unnamed"), note(line(`on ${node}`, code_version && `version ${code_version}`))],
    [badge(status, state), new_runs === false && note("takes no new runs")],
    line(count(holding, "task"), count(slots, "slot")),
    cut(tools.join(", "), 200),
    moment(seen),
  ];
}

function describe(tool) {
  const changes = tool.breaker.transitions
    .toReversed()
    .map(({ at, to, reason }) => [moment(at), `${STATES[to][1]}: ${reason}`]);
  dialog(tool.name, [
    h("p.prose", {}, tool.description),
    tool.workflow
      ? value("Settings", { ...tool.workflow, outage: tool.outage })
      : facts([
          ["Timeout", duration(tool.timeout_ms)],
          ["Calls at once", number(tool.concurrency)],
          ["Safe to repeat", tool.idempotent ? "yes" : "no"],
          ["Last error", quoted(tool.last_error?.message)],
        ]),
    changes.length > 0 && section("Breaker", facts(changes)),
    value("Input schema", tool.input_schema),
  ]);
}

function tryOut(name, url, schema) {
  const { element, read } = schemaFields("Input", schema);
  dialog(`Try ${name}`, [note("This is a real call, outside of any run."), element], "Call", async () => {
    const { success, output, text, error, duration_ms: ms } = await post(url, read());
    return success
      ? value(`Output after ${duration(ms)}`, text ?? output)
      : h("p.callout", { "data-status": "failed" }, quoted(error));
  });
}

function force({ name, breaker }, refresh) {
  const order = h(
    "select",
    {},
    ORDERS.map(({ state, mode, text }) => h("option", { value: state, selected: mode === breaker.mode }, text)),
  );
  const title = ONLY_IN_RUNS.includes(name) ? "Breakers of all models" : `Breaker of ${name}`;
  dialog(title, field("What happens to calls", order, "This applies to all nodes that are up."), "Apply", async () => {
    const options = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ state: order.value }),
    };
    const response = await request(path`/tools/${name}/breaker?all_nodes=true`, options);
    refresh();
    const missing = response.headers.get("x-crane-unreachable");
    if (missing) throw new Error(`No response from ${missing}. The other nodes have applied it.`);
  });
}
