// What the user may do. The node decides that; the console only avoids offering what the node would refuse.

const ROLES = ["read", "submit", "operate", "admin"];
/** The paths of the API that a user who is bound to a tenant can use. As in the node, any other path is closed. */
const OF_A_TENANT = /^\/(me|sign-in|runs|waits|files|threads|stats)(\/|$)/;
const EXCEPT = /^\/runs\/(bulk|[^/]+\/(fork|case|comparison|clear-rewind))$|^\/(runs|threads)\/[^/]+\/erase$/;

/**
 * @typedef {object} Identity The response of `GET /me`.
 * @property {string | null} name
 * @property {string} role
 * @property {boolean} token_required
 * @property {string[]} [groups]
 * @property {boolean} [approves]
 * @property {boolean} [only_approves]
 * @property {boolean} [decides_all]
 * @property {string} [tenant_label]
 * @property {string} [tenant]
 * @property {string[]} [starts]
 */

/**
 * The user (`me`), and what is wrong with the connection (`trouble`). It emits `change` and `unauthorized`.
 * @type {EventTarget & {me: Identity | null, trouble: string}}
 */
export const session = Object.assign(new EventTarget(), { me: null, trouble: "" });

/** Whether the user is bound to one tenant. */
export const isBound = () => session.me?.tenant != null;

/** Whether the user has the role approve and no other. The console is then only an inbox. */
export const onlyApproves = () => Boolean(session.me?.only_approves);

/** The label that tells the tenants apart, if the user sees more than one. */
export const tenantLabel = () => (isBound() ? undefined : session.me?.tenant_label);

/**
 * Whether the user's tenant, if any, leaves an address below `/api/v1` open.
 * @param {string} url
 */
export function isOpen(url) {
  const [path] = url.split("?");
  return !isBound() || (OF_A_TENANT.test(path) && !EXCEPT.test(path));
}

/**
 * Whether the user's role includes `role`, and `url` is open to the user.
 * @param {string} role
 */
export const may = (role, url = "/runs") =>
  !onlyApproves() && ROLES.indexOf(session.me?.role ?? "") >= ROLES.indexOf(role) && isOpen(url);

/**
 * Whether the user may start the workflow or stored plan `name`, or without a name, anything at all.
 * @param {string} [name]
 */
export const mayStart = (name) =>
  may("submit") && (!isBound() || (session.me?.starts ?? []).some((one) => name === undefined || one === name));
