// The page that asks who the user is: a button for each identity provider, and a field for a token.

import { h } from "../dom.js";
import { field, form, submit } from "../parts/forms.js";
import { quoted } from "../parts/quoted.js";
import { note } from "../parts/widgets.js";
import { leaveFor, providers } from "../provider.js";

/**
 * Starts the console anew with a token that no provider renews; an empty one signs out.
 * @param {string} token
 */
export function useToken(token) {
  sessionStorage.setItem("token", token);
  sessionStorage.removeItem("provider");
  if (!token) askForAccount();
  location.reload();
}

/** Makes the provider ask who the person is. Its own session would otherwise sign the same account in again. */
export const askForAccount = () => sessionStorage.setItem("prompt", "login");

/**
 * @param {HTMLElement} root
 * @param {string} problem Why the last attempt has failed, or an empty string.
 */
export async function signInPage(root, problem) {
  const names = (await providers()).map(({ name }) => name);
  /** @param {string} name */
  const offer = (name) =>
    form(() => leaveFor(name, sessionStorage.getItem("prompt") ?? ""), submit(`Sign in with ${name}`));
  const token = h("input", { type: "password", required: true, pattern: "[ -~]+", autocomplete: "current-password" });
  const hasProviders = names.length > 0;
  const command = h("code", {}, "crane config token");
  const advice = ["This node needs an API token. Its administrator creates one with ", command, "."];
  document.title = "Sign in · Crane";
  root.replaceChildren(
    h(
      ".card.stack.sign-in",
      {},
      h("h1", {}, "Sign in"),
      problem && h("p.callout", { role: "alert", "data-status": "failed" }, quoted(problem)),
      names.map(offer),
      h(hasProviders ? "p.soft.or" : "p.soft", {}, hasProviders ? "or" : advice),
      form(
        () => useToken(token.value.trim()),
        field("Token", token),
        hasProviders ? h("button", { type: "submit" }, "Sign in with the token") : submit("Sign in"),
      ),
      note("You stay signed in until you close this tab."),
    ),
  );
  /** @type {HTMLElement | null} */ (root.querySelector("button, input"))?.focus();
}
