// The frame of the console: signing in, the top bar, and which page is shown.

import { isBound, may, mayStart, onlyApproves, session } from "./access.js";
import { address, here } from "./address.js";
import { get } from "./api.js";
import { h, patch } from "./dom.js";
import { cut, shownName, sum } from "./format.js";
import { onKey, showKeys } from "./keys.js";
import { paced, poll } from "./pace.js";
import { obstacle, openPages, pageAt } from "./pages.js";
import { ENDED, SEARCH_EVERY_MS, findEnded } from "./pages/home/ended.js";
import { askForAccount, signInPage, useToken } from "./pages/sign-in.js";
import { listWaits } from "./parts/question.js";
import { quoted } from "./parts/quoted.js";
import { shownMark, storeNotice } from "./parts/rewind.js";
import { button, chip, notify } from "./parts/widgets.js";
import { EXPIRED, finishSignIn, leaveFor } from "./provider.js";

const THEMES = ["auto", "light", "dark"];
const MOST_COUNTED = 20;

const main = document.querySelector("main");
const signedIn = new AbortController();
let [shown, leave] = [null, new AbortController()];
/** How much needs a person: the open `waits`, and the runs that each filter of `ENDED` finds. */
const needs = {};
/** The button that signs in again, while a page stays on the screen although its token has expired. */
let renewal = null;
/** The mark of a rewind that nobody has cleared. */
let rewind = null;

function drawTop() {
  const theme = (document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "auto");
  const nextTheme = () => {
    localStorage.setItem("theme", THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]);
    drawTop();
  };
  const needed = sum(Object.values(needs), (many) => many);
  const counter = needed > 0 && h("span.counter", {}, needed < MOST_COUNTED ? needed : `${MOST_COUNTED}+`);
  const link = (page) =>
    h(
      "a",
      { href: `#/${page.name}`, "aria-current": page.name === pageAt(address().parts)?.tab && "page" },
      page.title,
      page.name === "home" && counter,
    );
  const links = openPages()
    .filter((page) => page.tab === page.name)
    .map(link);
  const { name, tenant, token_required: hasToken } = session.me ?? {};
  const signOut = ["Sign out ", name && h("span", { title: name }, cut(shownName(name), 32))];
  const trouble = renewal ?? (session.trouble ? `${session.trouble}. Trying again…` : null);
  patch(
    document.querySelector("#top"),
    h("a.brand", { href: "#/" }, h("img", { src: "console/icon.svg", alt: "", width: 22, height: 22 }), "Crane"),
    links.length > 0 && h("nav", { "aria-label": "Pages" }, links),
    h(
      ".row.end",
      {},
      isBound() && h("span.label", { title: tenant }, `tenant ${cut(tenant, 32)}`),
      mayStart() && h("a.button.start", { href: "#/new" }, "New run"),
      button(["Theme", h("span.wide-only", {}, `: ${theme}`)], nextTheme, ".quiet"),
      button("Keys", showKeys, ".quiet.wide-only"),
      !onlyApproves() && h("a.button.quiet.wide-only", { href: "docs" }, "API"),
      hasToken && button(signOut, () => useToken(""), ".quiet"),
    ),
    h(".trouble", { role: "status" }, quoted(trouble)),
    session.me && rewind && address().parts[0] !== "rewind" && storeNotice(rewind),
  );
}

/** Takes the token out of an address that a script has printed. Returns whether it is a new one. */
function takeToken() {
  const token = address().params.get("token");
  if (!token) return false;
  history.replaceState(null, "", here({ token: "" }));
  const isNew = token !== sessionStorage.getItem("token");
  sessionStorage.setItem("token", token);
  if (isNew) sessionStorage.removeItem("provider");
  return isNew;
}

/** Links to the pages that share a tab with `page`, if there are any. */
function siblings(page) {
  const pages = openPages().filter(({ tab }) => tab && tab === page?.tab);
  const links = pages.map(({ name, title }) => chip(`#/${name}`, name === page.name && "page", title));
  return pages.length > 1 ? [h("nav.row.siblings", { "aria-label": `Pages under ${pages[0].title}` }, links)] : [];
}

function route() {
  const { parts } = address();
  if (!session.me || shown === parts.join("/")) return;
  shown = parts.join("/");
  const [page, root, signal] = [pageAt(parts), h(".stack"), clear()];
  const fail = (message) => root.replaceChildren(h("h1", {}, "This page cannot be shown"), h("p", {}, quoted(message)));
  document.title = `${page?.title ?? "Not found"} · Crane`;
  main.append(...siblings(page), root);
  if (!page) return fail("The address is unknown. Choose a page above.");
  if (obstacle(page)) return fail(obstacle(page));
  paced(signal, 0, async () => {
    try {
      await page.show(root, signal, parts[1]);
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

function signIn(problem) {
  sessionStorage.removeItem("token");
  [session.me, renewal] = [null, null];
  signedIn.abort();
  paced(clear(), 0, () => signInPage(main, problem))();
}

/** The node has refused the tab's token. If that came from a provider, the provider is asked for a new one. */
function onUnauthorized() {
  const provider = sessionStorage.getItem("provider");
  if (!provider) return signIn(sessionStorage.getItem("token") ? "The node does not know this token." : "");
  signedIn.abort();
  const renew = () => {
    for (const key of ["token", "provider"]) sessionStorage.removeItem(key);
    return leaveFor(provider, "none").catch(({ message }) => signIn(`${EXPIRED} ${message}`));
  };
  const fields = [...document.querySelectorAll("form :is(textarea, input:not([type=checkbox]))")];
  if (fields.every((field) => field.value === field.defaultValue)) return renew();
  // Leaving the page would lose what the person has typed.
  renewal = [`${EXPIRED} Copy what you have typed, and then `, button("Sign in again", renew)];
  drawTop();
}

/** Keeps the number beside Home equal to the sum of that page's figures. */
function countNeeds(signal) {
  const learn = (counts) => {
    Object.assign(needs, counts);
    drawTop();
  };
  const countWaits = async () => learn({ waits: (await listWaits({ limit: MOST_COUNTED })).items.length });
  // Home shows why a search fails, as on a node of an earlier release. The other pages need not.
  const countEnded = () => Promise.allSettled(Object.keys(ENDED).map((name) => findEnded(name, "", signal)));
  session.addEventListener("counted", ({ detail }) => learn(detail));
  session.addEventListener("answered", poll(signal, 5000, countWaits));
  session.addEventListener("answered", poll(signal, SEARCH_EVERY_MS, countEnded));
}

/** `provider` is the name of the one that has just signed the person in. */
async function start(provider) {
  try {
    session.me = await get("/me");
  } catch (error) {
    if (error.status !== 403) throw error;
    return signIn(`You have no access: ${error.message}`);
  }
  // Only a token that has worked is renewed, so that the tab cannot go back and forth without end.
  if (provider) sessionStorage.setItem("provider", provider);
  sessionStorage.removeItem("prompt");
  route();
  if (!may("read")) return;
  countNeeds(signedIn.signal);
  if (isBound()) return;
  const recheck = poll(signedIn.signal, 15_000, async () => {
    rewind = await shownMark(signedIn.signal);
    drawTop();
  });
  session.addEventListener("cleared", recheck);
}

async function enter() {
  let granted;
  try {
    granted = await finishSignIn();
  } catch (error) {
    const problem = error.status === undefined ? error.message : `Signing in has failed: ${error.message}`;
    if (error.status === 403) askForAccount();
    // A link with a made-up answer signs nobody out.
    if (!sessionStorage.getItem("token")) return signIn(problem);
    notify(problem);
  }
  if (granted) sessionStorage.setItem("token", granted.token);
  session.addEventListener("unauthorized", onUnauthorized, { once: true });
  paced(signedIn.signal, 0, () => start(granted?.name))();
}

session.addEventListener("change", drawTop);
addEventListener("hashchange", () => (takeToken() ? location.reload() : route()));
addEventListener("error", ({ error }) => error && error.status !== 401 && notify(error.message));
document.addEventListener("keydown", onKey);
takeToken();
drawTop();
enter();
