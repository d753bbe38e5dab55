// The user's token. Session storage is private to this origin and tab, and unlike a cookie
// it is never attached to requests that other sites trigger.

const key = "felix.token";

/** Dispatches "change" when the user signs in or out. */
export const session = new EventTarget();

/** Why the last session ended, unless the user ended it. */
export let signOutReason = "";

export const token = () => sessionStorage.getItem(key);

/** @param {string} text */
export function signIn(text) {
  const value = text.trim().replace(/^Bearer\s+/i, "");
  if (!/^[!-~]+$/.test(value)) {
    signOut("A token consists of ASCII characters without spaces. Check what you pasted.");
    return;
  }
  sessionStorage.setItem(key, value);
  session.dispatchEvent(new Event("change"));
}

export function signOut(reason = "") {
  signOutReason = reason;
  sessionStorage.removeItem(key);
  session.dispatchEvent(new Event("change"));
}

/** Removes the token of a sign-in link from the address bar and returns it. Browsers do not send fragments to servers. */
export function takeLinkToken() {
  const value = new URLSearchParams(location.hash.slice(1)).get("token");
  if (value !== null) {
    history.replaceState(null, "", "#/streams");
  }
  return value;
}
