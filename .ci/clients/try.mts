// Submits runs to the node at argv[2] with the generated types, reads one back, and serves a tool.
import type { components } from "./api.js";

type NewRun = components["schemas"]["NewRun"];
type Run = components["schemas"]["Run"];

declare const process: { argv: string[] };
const runs = `${process.argv[2]}/api/v1/runs`;

async function read(request: Promise<Response>): Promise<Run> {
    const response = await request;
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as Run;
}

function submit(run: NewRun): Promise<Run> {
    const headers = { "content-type": "application/json" };
    return read(fetch(`${runs}?wait=30s`, { method: "POST", headers, body: JSON.stringify(run) }));
}

function check(run: Run, result: unknown): void {
    const is = JSON.stringify(run.result) === JSON.stringify(result);
    if (run.status !== "completed" || !is) throw new Error(JSON.stringify(run));
}

check(await submit({ prompt: "calculate 2 + 3" }), 5);
const input = { x: [1, null] };
const run = await submit({ plan: { steps: [{ id: "a", tool: "echo", input, timeout: "5s" }] } });
check(run, input);
// @ts-expect-error: one of them is needed
export const nothing: NewRun = { labels: {} };

const again = await read(fetch(`${runs}/${run.run_id}`));
check(again, input);
if (again.plan?.steps[0]?.timeout !== "5s") throw new Error(JSON.stringify(again));
console.log(`submitted and read ${run.run_id}`);

async function send(method: string, path: string, body: unknown): Promise<unknown> {
    const request = { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    return read(fetch(`${process.argv[2]}/api/v1${path}`, request));
}

async function work(request: components["schemas"]["WorkRequest"]) {
    return (await send("POST", "/work", request)) as components["schemas"]["WorkResponse"];
}

const declaration: components["schemas"]["ToolDeclaration"] = { input_schema: { type: "object" } };
await send("PUT", "/tools/copy", declaration);
const served = submit({ plan: { steps: [{ id: "a", tool: "copy", input }] } });
const { tasks } = await work({ tools: ["copy"], wait: "30s" });
await work({ results: tasks.map(({ task, input }) => ({ task, output: input })) });
check(await served, input);
