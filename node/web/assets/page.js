// Helpers for the pages that the cluster serves, as opposed to the widget on other sites.

export const $ = (id) => document.getElementById(id);

const TOKEN_KEY = `kaiwa:${location.pathname}:token`;

/** Returns the token from the URL's fragment or from before a reload, or `null`. */
function givenToken() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (token) {
    // In the address bar, the token could be seen or copied along with the URL.
    history.replaceState(null, "", location.pathname + location.search);
    sessionStorage.setItem(TOKEN_KEY, token.trim());
  }
  return sessionStorage.getItem(TOKEN_KEY);
}

/** Calls `begin({ token })` with the given token, or asks for one. */
export function credentials(begin) {
  const token = givenToken();
  return token ? begin({ token }) : ask("", begin);
}

/** Shows the form that asks for a token. */
export function ask(why, begin) {
  sessionStorage.removeItem(TOKEN_KEY);
  $("page").hidden = true;
  $("login").hidden = false;
  $("login-error").textContent = why;
  $("login-token").focus();
  $("login").onsubmit = (event) => {
    event.preventDefault();
    const token = $("login-token").value.trim();
    sessionStorage.setItem(TOKEN_KEY, token);
    if (why) return location.reload(); // discards the state that belongs to the previous token
    $("login").hidden = true;
    return begin({ token });
  };
}

export function banner(text) {
  $("banner").hidden = text === null;
  $("banner").textContent = text ?? "";
}

/** Says in the tab's own name that something waits: it may be all that can be seen of the page. */
export function waits(count) {
  const name = document.title.replace(/^\(\d+\) /, "");
  document.title = count ? `(${count}) ${name}` : name;
}
