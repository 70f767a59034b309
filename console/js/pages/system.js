// For operators: nodes, shards, the supervision tree, and what has happened to them.

import { may } from "../access.js";
import { here, param, runLink } from "../address.js";
import { get, list, query, request } from "../api.js";
import { h, s } from "../dom.js";
import { count, cut, duration, line, number, sum, words } from "../format.js";
import { dialog, field } from "../parts/forms.js";
import { panel } from "../parts/panel.js";
import { quoted } from "../parts/quoted.js";
import {
  badge,
  button,
  caller,
  card,
  chip,
  empty,
  incomplete,
  moment,
  note,
  notify,
  soft,
  table,
  tile,
} from "../parts/widgets.js";

const KINDS = { "": "all", restart: "restarts", takeover: "takeovers", breaker: "breakers", order: "by people" };
const SHARDS_IN_A_ROW = 128;
const COLORS = 6;

export function systemPage(root, signal) {
  // Each part loads and fails alone: this page is needed most when something is broken.
  const nodes = panel("Nodes", signal, async () => drawCluster(await get("/cluster", signal)));
  const tree = panel("Supervision", signal, async () =>
    drawTree(await get(`/supervision${query({ node: param("node") })}`, signal)),
  );
  const audit = panel("What happened", signal, async () =>
    drawAudit(await list(`/audit${query({ limit: 20, kind: param("kind"), before: param("before") })}`, signal)),
  );
  root.append(h("h1", {}, "System"), nodes, h(".halves", {}, tree, audit));
}

const isUp = (member) => member.state === "alive" && member.phase === "up";

function drawCluster(cluster) {
  const { members, shards, unowned, replication } = cluster;
  const rows = members.map((member, index) => memberRow(member, index, cluster));
  return [
    h(
      ".tiles",
      {},
      tile("Nodes up", [members.filter(isUp).length, soft(` of ${members.length}`)]),
      shards.length > 0 && tile("Shards with an owner", [shards.length - unowned, soft(` of ${shards.length}`)]),
      tile("Active runs", number(sum(members, (member) => member.load.runs))),
      tile("Queued runs", number(sum(members, (member) => member.load.queued))),
    ),
    card(
      "Nodes",
      note(cluster.about),
      table(["Node", "State", "Shards", "Load", "Actions"], rows),
      cluster.mode !== "single" && shardMap(cluster),
    ),
    replication && drawReplication(replication),
  ];
}

function drawReplication({ leader, term, applied, members, warning }) {
  const row = ({ node, address, role, lag, reachable }) => [
    node,
    [h("b", {}, node), note(address)],
    [role, reachable === false && h("p.note.error", {}, "not reachable")],
    lag === null ? "unknown" : number(lag),
  ];
  const advice = !leader && [" If this lasts, ", h("code", {}, "crane cluster status"), " prints what to do."];
  return card(
    "Replication",
    warning && h("p.callout", { "data-status": leader ? "waiting" : "failed" }, quoted(warning), advice),
    note(line(leader ? `Leader ${leader}` : "No leader", `term ${term}`, `entry ${number(applied)}`)),
    table(["Node", "Role", "Lag in entries"], members.map(row)),
  );
}

function memberRow(member, index, cluster) {
  const { node, state, phase, load, open_breakers: blocked } = member;
  const hasLeft = phase === "left";
  const status = isUp(member) ? "completed" : hasLeft ? "cancelled" : state === "down" ? "failed" : "waiting";
  const trouble =
    !hasLeft &&
    line(
      !member.store_ok && "cannot reach its store",
      !member.connected && "not connected",
      blocked.length && `blocks ${blocked.join(", ")}`,
    );
  return [
    node,
    [h("b", {}, node), note(line(member.this && "serves this page", member.zone, `version ${member.version}`))],
    [badge(status, state === "alive" || hasLeft ? phase : state), trouble && h("p.note.error", {}, quoted(trouble))],
    [cluster.mode !== "single" && h(`span.swatch.owner-${index % COLORS}`), member.shards],
    line(count(load.runs, "run"), cluster.mode !== "single" && `${load.cpu} % CPU`),
    h(
      ".row.actions",
      {},
      cluster.members.length > 1 &&
        state !== "down" &&
        !hasLeft &&
        h("a.button.quiet", { href: here({ node }) }, "Supervision"),
      may("admin") && isUp(member) && button("Drain…", () => drain(node, cluster), ".quiet"),
    ),
  ];
}

function shardMap({ members, shards, unowned }) {
  const cell = ({ shard, owner, epoch }) => {
    const index = members.findIndex((member) => member.node === owner);
    const place = { x: shard % SHARDS_IN_A_ROW, y: Math.floor(shard / SHARDS_IN_A_ROW), width: 0.8, height: 0.8 };
    return s(
      index < 0 ? "rect.error" : `rect.owner-${index % COLORS}`,
      place,
      s("title", {}, `Shard ${shard}: ${owner ?? "no owner"}, epoch ${epoch}`),
    );
  };
  const viewBox = `0 0 ${SHARDS_IN_A_ROW} ${Math.ceil(shards.length / SHARDS_IN_A_ROW)}`;
  return s(
    "svg.shards",
    { viewBox, role: "img", "aria-label": `Shards by owner; ${unowned} have none` },
    shards.map(cell),
  );
}

function drain(node, { mode, members }) {
  const typed = h("input", { autocomplete: "off" });
  const runs =
    mode !== "single" && members.filter(isUp).length > 1
      ? "Other nodes take over its runs."
      : "Its runs pause until it starts again.";
  const warning = h("p", {}, `The node finishes its running steps and exits. ${runs} You cannot start it from here.`);
  dialog(`Drain ${node}?`, [warning, field("Type its name to confirm", typed)], "Drain", async () => {
    if (typed.value.trim() !== node) throw new Error(`The name of the node is ${node}.`);
    await request(`/admin/drain${query({ node })}`, { method: "POST" });
    notify(`${node} is draining`);
  });
}

function drawTree({ node, kinds, uptime_seconds: seconds }) {
  const below = (parent) => kinds.filter((one) => (one.parent ?? null) === parent).map(branch);
  const branch = ({ kind, alive, restarts, given_up: givenUp, mailbox_depth: queued, last_failure: failure }) =>
    h(
      "li",
      {},
      h(
        ".row.spread",
        {},
        words(kind),
        soft(
          line(
            `${number(alive)} alive`,
            queued && `${number(queued)} queued`,
            restarts && count(restarts, "restart"),
            givenUp && `${givenUp} given up`,
          ),
        ),
      ),
      failure &&
        h(
          "p.note.error",
          {},
          moment(failure.at),
          ": ",
          quoted(cut(failure.reason, 300)),
          " ",
          failure.run_id && h("a", { href: runLink(failure.run_id) }, "Show the run"),
        ),
      h("ul", {}, below(kind)),
    );
  return card(
    `Supervision of ${node}`,
    note(
      line(
        `Up for ${duration(seconds * 1000)}`,
        count(
          sum(kinds, (kind) => kind.restarts),
          "restart",
        ),
      ),
    ),
    h("ul.tree", {}, below(null)),
  );
}

function drawAudit({ items, next, unreachable }) {
  const entry = ({ at, node, subject, detail, by, run_id: run }) =>
    h(
      "li",
      {},
      subject !== `run ${run}` && h("b", {}, cut(subject, 80), ": "),
      quoted(cut(detail, 400)),
      note(
        moment(at),
        " · ",
        node,
        by && [node && " · ", "by ", caller(by)],
        run && [" · ", h("a", { href: runLink(run) }, "Show the run")],
      ),
    );
  return card(
    "What happened",
    h(
      ".row",
      {},
      Object.entries(KINDS).map(([kind, text]) => chip(here({ kind, before: "" }), kind === param("kind"), text)),
    ),
    incomplete(unreachable),
    items.length ? h("ul.stack", {}, items.map(entry)) : empty("Nothing so far."),
    next && h(".row", {}, h("a.button", { href: here({ before: next }) }, "Older")),
  );
}
