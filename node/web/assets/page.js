// What pages of the cluster have and pages of others have not: a form for the token, a name in the tab.

export const $ = (id) => document.getElementById(id);

/** The token: from the URL's fragment, from before the reload, or from the form. Which nodes there are only the cluster says. */
export function credentials(begin) {
  const given = new URLSearchParams(location.hash.slice(1));
  if (given.get("token")) {
    // Not left where it is seen, or copied along with the address.
    history.replaceState(null, "", location.pathname + location.search);
    return begin(remember(given.get("token")));
  }
  if (given.get("problem")) {
    history.replaceState(null, "", location.pathname + location.search);
    return ask(given.get("problem"), begin);
  }
  const kept = sessionStorage.getItem(`kaiwa:${location.pathname}:token`);
  if (kept) return begin(JSON.parse(kept));
  return ask("", begin);
}

/** Where somebody signs in again who came by the login of their company. */
const COMPANY = "kaiwa:company";

/** The tenant, if a token comes from the login of their company. */
function companyOf(token) {
  try {
    const [head, claims] = token.split(".", 2).map((part) => JSON.parse(atob(part.replaceAll("-", "+").replaceAll("_", "/"))));
    return head.kid.startsWith("login.") ? claims.tenant : null;
  } catch {
    return null; // the node says what is wrong with it
  }
}

/** How to get another token before this one ends; nobody renews those that were given by hand. */
export function renewal(token) {
  if (!companyOf(token)) return {};
  // One tab after the other: each renewal needs what came with the last.
  const renew = () => navigator.locks.request("kaiwa:renew", async () => {
    const answer = await fetch("/v1/login/renew", { method: "POST" });
    const said = await answer.json();
    if (!answer.ok) throw new Error(said.detail);
    return remember(said.token).token;
  });
  return { renew };
}

function remember(token) {
  const tenant = companyOf(token);
  if (tenant) localStorage.setItem(COMPANY, tenant);
  const kept = { token: token.trim() };
  sessionStorage.setItem(`kaiwa:${location.pathname}:token`, JSON.stringify(kept));
  return kept;
}

/** Lets a link open another page of the cluster beside this one, signed in. The token is not in the link, which may be copied. */
export function signedIn(link, token) {
  link.onclick = (event) => {
    event.preventDefault();
    open(`${link.href}#token=${token()}`, "_blank", "noopener");
  };
  return link;
}

/** Shows the form. */
export function ask(why, begin) {
  sessionStorage.removeItem(`kaiwa:${location.pathname}:token`);
  $("page").hidden = true;
  $("login").hidden = false;
  $("login-error").textContent = why;
  const tenant = localStorage.getItem(COMPANY);
  if (tenant && $("login-company")) {
    $("login-company").hidden = false;
    $("login-company").firstChild.href = `/v1/login?tenant=${encodeURIComponent(tenant)}`;
  }
  $("login-token").focus();
  $("login").onsubmit = (event) => {
    event.preventDefault();
    const kept = remember($("login-token").value);
    if (why) return location.reload(); // a new page for a new bearer
    $("login").hidden = true;
    return begin(kept);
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
