// Single sign-on: the way to the provider and back. What finishes a login stays in this tab.

import { post, request } from "./api.js";
import { begin, end, login } from "./login.js";

export async function goToProvider() {
  const { url, flow, state } = await post(["sign-on", "begin"], { redirect_uri: `${location.origin}/ui/` });
  sessionStorage.setItem("sign-on", JSON.stringify({ flow, state, screen: location.hash }));
  location.assign(url);
}

/** Finishes the login if the provider has sent the browser here, and takes its code out of the address. */
export async function returnFromProvider() {
  const { code, state, error, error_description } = Object.fromEntries(new URLSearchParams(location.search));
  if (!code && !error) return;
  const begun = JSON.parse(sessionStorage.getItem("sign-on"));
  history.replaceState(null, "", `/ui/${begun?.screen ?? ""}`);
  dispatchEvent(new Event("hashchange"));
  if (!begun || state !== begun.state) throw new Error("This login was not begun in this tab. Begin it again.");
  sessionStorage.removeItem("sign-on");
  if (error) throw new Error(`The provider has refused the login: ${error_description ?? error}`);
  begin((await post(["sign-on", "finish"], { flow: begun.flow, code })).login);
}

export async function logOut() {
  const { token, single_sign_on } = login.value;
  end(token, "You have logged out.");
  if (single_sign_on) await request(["logout"], {}, { method: "POST", token, keepalive: true }).catch(() => {});
}
