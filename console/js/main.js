// The frame of the console: signing in, the top bar, and which page is shown.
//
// A page is a function `(root, signal, id)`. It draws into `root` and stops all its work when `signal` aborts.

import { address, here } from "./address.js";
import { get, list, may, session } from "./api.js";
import { h, patch } from "./dom.js";
import { onKey, showKeys } from "./keys.js";
import { paced, poll } from "./pace.js";
import { comparisonPage } from "./pages/comparison.js";
import { evaluationPage } from "./pages/evaluation.js";
import { evaluationsPage } from "./pages/evaluations.js";
import { newRunPage } from "./pages/new.js";
import { plansPage } from "./pages/plans.js";
import { runPage } from "./pages/run.js";
import { runsPage } from "./pages/runs.js";
import { schedulesPage } from "./pages/schedules.js";
import { systemPage } from "./pages/system.js";
import { tenantsPage } from "./pages/tenants.js";
import { threadPage } from "./pages/thread.js";
import { threadsPage } from "./pages/threads.js";
import { toolsPage } from "./pages/tools.js";
import { waitingPage } from "./pages/waiting.js";
import { webhooksPage } from "./pages/webhooks.js";
import { field, form, submit } from "./parts/forms.js";
import { FOR_PEOPLE } from "./parts/question.js";
import { button, notify } from "./parts/widgets.js";

const PAGES = [
  { name: "runs", title: "Runs", role: "read", show: runsPage, one: runPage },
  { name: "threads", title: "Threads", role: "read", show: threadsPage, one: threadPage },
  { name: "waiting", title: "Waiting", role: "read", show: waitingPage },
  { name: "plans", title: "Plans", role: "read", show: plansPage },
  { name: "evaluations", title: "Evaluations", role: "read", show: evaluationsPage, one: evaluationPage },
  { name: "schedules", title: "Schedules", role: "read", show: schedulesPage },
  { name: "webhooks", title: "Webhooks", role: "read", show: webhooksPage },
  { name: "tenants", title: "Tenants", role: "read", show: tenantsPage },
  { name: "tools", title: "Tools", role: "read", show: toolsPage },
  { name: "system", title: "System", role: "read", show: systemPage },
  { name: "new", title: "New run", role: "submit", show: newRunPage },
];
const THEMES = ["auto", "light", "dark"];
const MOST_COUNTED = 20;

const main = document.querySelector("main");
const signedIn = new AbortController();
let [shown, leave, questions] = [null, new AbortController(), 0];

const currentPage = () => PAGES.find((page) => page.name === (address().parts[0] || "runs"));

function drawTop() {
  const theme = (document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "auto");
  const nextTheme = () => {
    localStorage.setItem("theme", THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]);
    drawTop();
  };
  const counter = questions > 0 && h("span.counter", {}, questions < MOST_COUNTED ? questions : `${questions}+`);
  const link = (page) =>
    h(
      "a",
      { href: `#/${page.name}`, "aria-current": page === currentPage() && "page" },
      page.title,
      page.name === "waiting" && counter,
    );
  const links = PAGES.filter((page) => may(page.role)).map(link);
  patch(
    document.querySelector("#top"),
    h("a.brand", { href: "#/runs" }, h("img", { src: "console/icon.svg", alt: "", width: 22, height: 22 }), "Crane"),
    h("nav", { "aria-label": "Pages" }, links),
    h(
      ".row.end",
      {},
      button(`Theme: ${theme}`, nextTheme, ".quiet"),
      button("Keys", showKeys, ".quiet.wide-only"),
      h("a.button.quiet", { href: "docs" }, "API"),
      session.me?.token_required && button(`Sign out ${session.me.name ?? ""}`, () => useToken(""), ".quiet"),
    ),
    h(".trouble", { role: "status" }, session.trouble ? `${session.trouble}. Trying again…` : null),
  );
}

/** Takes the token out of an address that a script has printed. Returns whether it is a new one. */
function takeToken() {
  const token = address().params.get("token");
  if (!token) return false;
  history.replaceState(null, "", here({ token: "" }));
  const isNew = token !== sessionStorage.getItem("token");
  sessionStorage.setItem("token", token);
  return isNew;
}

function route() {
  const { parts } = address();
  if (!session.me || shown === parts.join("/")) return;
  shown = parts.join("/");
  const [page, root, signal] = [currentPage(), h(".stack"), clear()];
  const fail = (message) => root.replaceChildren(h("h1", {}, "This page cannot be shown"), h("p", {}, message));
  document.title = `${page?.title ?? "Not found"} · Crane`;
  main.append(root);
  if (!page) return fail("The address is unknown. Choose a page above.");
  if (!may(page.role)) return fail(`It needs the role ${page.role}, and your token has the role ${session.me.role}.`);
  paced(signal, 0, async () => {
    try {
      const show = parts[2] === "comparison" ? comparisonPage : (parts[1] && page.one) || page.show;
      await show(root, signal, parts[1]);
    } catch (error) {
      fail(error.message);
      if (error.isTemporary) throw error;
    }
  })();
}

/** Ends the current page, and returns the signal of the next. */
function clear() {
  leave.abort();
  leave = new AbortController();
  document.querySelector("dialog")?.close();
  main.replaceChildren();
  main.focus();
  scrollTo(0, 0);
  drawTop();
  return leave.signal;
}

function useToken(token) {
  sessionStorage.setItem("token", token);
  location.reload();
}

function signIn() {
  const wasRefused = Boolean(sessionStorage.getItem("token"));
  sessionStorage.removeItem("token");
  session.me = null;
  signedIn.abort();
  clear();
  const token = h("input", { type: "password", required: true, pattern: "[ -~]+", autocomplete: "current-password" });
  const content = form(
    () => useToken(token.value.trim()),
    h("h1", {}, "Sign in"),
    h("p.soft", {}, "This node needs an API token. It is kept in this tab until you close it."),
    field("Token", token),
    wasRefused && h("p.error", { role: "alert" }, "The node does not know this token."),
    submit("Sign in"),
  );
  main.append(h(".card.sign-in", {}, content));
  token.focus();
}

async function start() {
  session.me = await get("/me");
  route();
  if (!may("read")) return;
  const recount = poll(signedIn.signal, 5000, async () => {
    questions = (await list(`/waits?kind=${FOR_PEOPLE}&limit=${MOST_COUNTED}`)).items.length;
    drawTop();
  });
  session.addEventListener("answered", recount);
}

session.addEventListener("change", drawTop);
session.addEventListener("unauthorized", signIn, { once: true });
addEventListener("hashchange", () => (takeToken() ? location.reload() : route()));
addEventListener("error", ({ error }) => error && error.status !== 401 && notify(error.message));
document.addEventListener("keydown", onKey);
takeToken();
drawTop();
paced(signedIn.signal, 0, start)();
