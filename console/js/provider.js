// Signing in at an identity provider, by the code flow of OpenID Connect with PKCE.
//
//   leaveFor ──> the provider's pages ──> /?code=…&state=… ──> finishSignIn ──> the node exchanges the code

import { get, path, post } from "./api.js";

/**
 * @typedef {object} Provider An entry of `GET /sign-in`.
 * @property {string} name
 * @property {string} client_id
 * @property {string} [authorization_endpoint] Absent until the node has reached the provider.
 * @property {string} [scope]
 * @property {string} [issuer]
 *
 * @typedef {object} Attempt What the tab remembers while it shows the provider's pages.
 * @property {string} name
 * @property {string} [issuer]
 * @property {string} state
 * @property {string} nonce
 * @property {string} verifier
 * @property {string} prompt
 * @property {string} back The part of the address from the `#` on.
 */

export const EXPIRED = "Your sign-in has expired.";

/** @param {Uint8Array} bytes */
const base64url = (bytes) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
const secret = () => base64url(crypto.getRandomValues(new Uint8Array(32)));
const redirectUri = () => location.origin + location.pathname;

/**
 * During an upgrade, a load balancer may choose a node that does not know the route.
 * @returns {Promise<Provider[]>}
 */
export const providers = () => get("/sign-in").catch((error) => (error.isTemporary ? Promise.reject(error) : []));

/**
 * Sends the tab to the provider `name`. With the prompt `none` that shows nothing, and with `login` it asks who the
 * person is, even if it knows.
 * @param {string} name
 * @param {string} prompt
 */
export async function leaveFor(name, prompt) {
  if (!crypto.subtle)
    throw new Error(`To sign in with ${name}, open the console over https. Browsers allow http only for localhost.`);
  const provider = (await providers()).find((one) => one.name === name);
  if (!provider?.authorization_endpoint)
    throw new Error(`The node cannot reach the provider ${name}. Try again in a moment; the node's log says why.`);
  const [state, nonce, verifier] = [secret(), secret(), secret()];
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
  const url = new URL(provider.authorization_endpoint);
  const parameters = {
    response_type: "code",
    client_id: provider.client_id,
    redirect_uri: redirectUri(),
    scope: provider.scope,
    state,
    nonce,
    code_challenge: base64url(new Uint8Array(digest)),
    code_challenge_method: "S256",
    prompt,
  };
  for (const [key, value] of Object.entries(parameters)) if (value) url.searchParams.set(key, value);
  /** @type {Attempt} */
  const attempt = { name, issuer: provider.issuer, state, nonce, verifier, prompt, back: location.hash };
  sessionStorage.setItem("attempt", JSON.stringify(attempt));
  // A renewal that shows nothing adds nothing to the history.
  location[prompt === "none" ? "replace" : "assign"](url);
}

/**
 * If the address has a provider's answer, replaces it with the page that the person had asked for, and returns the
 * provider's name and the ID token. It throws an error that people can read if the answer does not lead to one.
 * @returns {Promise<{name: string, token: string} | null>}
 */
export async function finishSignIn() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has("code") && !answer.has("error")) return null;
  /** @type {Attempt | null} */
  const attempt = JSON.parse(sessionStorage.getItem("attempt") ?? "null");
  sessionStorage.removeItem("attempt");
  history.replaceState(null, "", redirectUri() + (attempt?.back ?? ""));
  // Anybody can write such an address, so nothing of it is used or shown before this check.
  if (!attempt || answer.get("state") !== attempt.state)
    throw new Error("The address does not belong to a sign-in that this tab has started, so it was ignored.");
  const { name, issuer, nonce, verifier, prompt } = attempt;
  if (issuer && answer.has("iss") && answer.get("iss") !== issuer)
    throw new Error(`The answer comes from another provider than ${name}, so it was ignored.`);
  if (answer.has("error")) {
    if (prompt === "none") throw new Error(EXPIRED);
    const why = [answer.get("error"), answer.get("error_description")].filter(Boolean).join(": ");
    throw new Error(`The provider ${name} has not signed you in (${why}).`);
  }
  const exchange = { code: answer.get("code"), code_verifier: verifier, redirect_uri: redirectUri(), nonce };
  return { name, token: (await post(path`/sign-in/${name}`, exchange)).id_token };
}
