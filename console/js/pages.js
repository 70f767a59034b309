// The pages of the console, and which of them are open to the user.
//
// A page is a function `(root, signal, id)`. It draws into `root` and stops all its work when `signal` aborts.

import { isBound, isOpen, may, mayStart, onlyApproves, session } from "./access.js";
import { comparisonPage } from "./pages/comparison.js";
import { evaluationPage } from "./pages/evaluation.js";
import { evaluationsPage } from "./pages/evaluations.js";
import { homePage } from "./pages/home.js";
import { newRunPage } from "./pages/new.js";
import { namedRunPage } from "./pages/new/named.js";
import { rewindPage } from "./pages/rewind.js";
import { runPage } from "./pages/run.js";
import { runsPage } from "./pages/runs.js";
import { schedulesPage } from "./pages/schedules.js";
import { systemPage } from "./pages/system.js";
import { tenantsPage } from "./pages/tenants.js";
import { threadPage } from "./pages/thread.js";
import { threadsPage } from "./pages/threads.js";
import { toolsPage } from "./pages/tools.js";
import { approvalsPage } from "./pages/waiting.js";
import { webhooksPage } from "./pages/webhooks.js";
import { workflowsPage } from "./pages/workflows.js";

/**
 * @typedef {(root: HTMLElement, signal: AbortSignal, id: string) => unknown} Show
 *
 * @typedef {object} Page
 * @property {string} name The first part of its address.
 * @property {string} [alias] Another name for it in addresses.
 * @property {string} [tab] The tab that it belongs to. A page whose name this is stands in the top bar.
 * @property {string} title
 * @property {string} key Its shortcut, after `g`.
 * @property {string} api The path of the API that it cannot do without.
 * @property {Show} show
 * @property {Show} [one] Shows the item that the second part of the address names.
 */

/** @type {Show} */
const startPage = (root, signal) => (isBound() ? namedRunPage : newRunPage)(root, signal);

/** @type {Page[]} */
const PAGES = [
  { name: "home", alias: "waiting", tab: "home", title: "Home", key: "w", api: "/waits", show: homePage },
  { name: "runs", tab: "runs", title: "Runs", key: "r", api: "/runs", show: runsPage, one: runPage },
  {
    name: "workflows",
    alias: "plans",
    tab: "workflows",
    title: "Workflows",
    key: "p",
    api: "/plans",
    show: workflowsPage,
  },
  { name: "schedules", tab: "workflows", title: "Schedules", key: "c", api: "/schedules", show: schedulesPage },
  { name: "webhooks", tab: "workflows", title: "Webhooks", key: "h", api: "/refused-hooks", show: webhooksPage },
  { name: "threads", tab: "threads", title: "Threads", key: "d", api: "/threads", show: threadsPage, one: threadPage },
  {
    name: "evaluations",
    tab: "evaluations",
    title: "Evaluations",
    key: "v",
    api: "/evals",
    show: evaluationsPage,
    one: evaluationPage,
  },
  { name: "system", tab: "system", title: "System", key: "s", api: "/cluster", show: systemPage },
  { name: "tools", tab: "system", title: "Tools and workers", key: "t", api: "/tools", show: toolsPage },
  { name: "tenants", tab: "system", title: "Tenants", key: "u", api: "/tenants", show: tenantsPage },
  { name: "new", title: "New run", key: "n", api: "/runs", show: startPage },
];

/**
 * The only page of the role approve. Every address leads to it, such as that of a run in a notification.
 * @type {Page}
 */
const INBOX = { name: "waiting", title: "Approvals", key: "w", api: "/waits", show: approvalsPage };

/**
 * It has no tab, since the notice of a rewind leads to it.
 * @type {Page}
 */
const REWIND = { name: "rewind", title: "Rewound runs", key: "", api: "/rewind", show: rewindPage };

/**
 * The page for the parts of an address.
 * @param {string[]} parts
 * @returns {Page | undefined}
 */
export function pageAt([name, id, view]) {
  if (onlyApproves()) return INBOX;
  const page = [...PAGES, REWIND].find((one) => [one.name, one.alias].includes(name || "home"));
  if (page && view === "comparison") return { ...page, api: `/runs/${id}/comparison`, show: comparisonPage };
  return page && { ...page, show: (id && page.one) || page.show };
}

/**
 * Why the user cannot open a page, or an empty string.
 * @param {Page} page
 */
export function obstacle({ name, api }) {
  if (onlyApproves()) return "";
  const role = name === "new" ? "submit" : "read";
  if (!isOpen(api)) return `It is about all tenants, and you have access only to the tenant ${session.me?.tenant}.`;
  if (!may(role)) return `It needs the role ${role}, and you have the role ${session.me?.role}.`;
  return name === "new" && !mayStart() ? "No workflow or stored plan has been allowed for you to start." : "";
}

/** The pages among which the user can choose. */
export const openPages = () => (onlyApproves() ? [] : PAGES.filter((page) => !obstacle(page)));
