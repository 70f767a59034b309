// Runs in a page of another origin than `own`, and returns the attempts that it could read a response to.
const api = `${own}/api/v1`;
const succeeded = [];
const attempt = (name, promise) =>
  promise.then(
    () => succeeded.push(name),
    () => {},
  );
const loaded = (element) =>
  new Promise((onload, onerror) => document.body.append(Object.assign(element, { onload, onerror })));

const changes = [
  ["POST", "/runs", { prompt: "calculate 1 + 1" }],
  ...["steps/pay/approve", "steps/pay/reject", "retry"].map((action) => ["POST", `/runs/${id}/${action}`]),
  ["POST", `/runs/${id}/signals/pay`, { approved: true }],
  ["POST", "/tools/echo/breaker", { state: "open" }],
  ["PUT", "/plans/planted", { steps: [{ id: "a", tool: "echo", input: {} }] }],
  ["DELETE", `/runs/${id}`],
];
for (const [method, path, value] of changes) {
  const body = JSON.stringify(value);
  await attempt(path, fetch(api + path, { method, body, headers: { "content-type": "application/json" } }));
  if (method === "POST") await fetch(api + path, { method, body, mode: "no-cors" });
}
for (const path of ["/me", `/runs/${id}`, `/runs/${id}/graph`, "/runs/events", "/waits", "/stats", "/audit"]) {
  await attempt(path, fetch(api + path));
}
await attempt(
  "stream",
  new Promise((onopen, onerror) => Object.assign(new EventSource(`${api}/runs/events`), { onopen, onerror })),
);
await attempt("script", loaded(Object.assign(document.createElement("script"), { src: `${api}/runs` })));
await loaded(Object.assign(document.createElement("iframe"), { src: `${own}/#/waiting` }));
return succeeded.join();
