// The sign-in page.

import { h } from "./dom.js";
import { signIn, signOutReason } from "./session.js";
import { form, hint, notice } from "./widgets.js";

export function signInPage() {
  const input = h("input", { type: "password", required: "" });
  return [
    form(
      "card stack signin",
      () => signIn(input.value),
      h("h1", {}, "Sign in"),
      hint("Paste a token, or open the link printed by “felix serve --dev” or “kubectl felix console”. The token stays in this tab."),
      !isSecureContext && notice("warn", "This connection is not encrypted, so your token would be sent in clear text. Enable admin.tls on the broker."),
      signOutReason && notice("bad", signOutReason),
      h("label", {}, "Token", input),
      h("button", { class: "primary" }, "Sign in"),
    ),
  ];
}
