// A site of a single page, as many shops are: its address changes without a reload, and the chat stays.

const $ = (id) => document.getElementById(id);
window.kaiwa ??= []; // what is asked for before the chat is there waits in it
const cart = JSON.parse(sessionStorage.getItem("cart") ?? "[]");

function show() {
  const isCart = location.pathname === "/shop/cart";
  const sum = cart.reduce((all, { price }) => all + price, 0);
  $("goods").hidden = isCart;
  $("cart").hidden = !isCart;
  $("cart-link").textContent = cart.length ? `Cart (${cart.length})` : "Cart";
  $("chosen").replaceChildren(...cart.map(({ name, price }) => {
    const item = document.createElement("li");
    item.textContent = `${name}: € ${price}`;
    return item;
  }));
  $("sum").textContent = cart.length ? `€ ${sum} in all` : "There is nothing in it yet.";
  window.kaiwa.push(["cart", sum]);
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/shop']");
  const { name, price } = event.target.dataset;
  if (link) {
    event.preventDefault();
    history.pushState(null, "", link.href);
  } else if (name) {
    cart.push({ name, price: Number(price) });
    sessionStorage.setItem("cart", JSON.stringify(cart));
  }
  show();
});
addEventListener("popstate", show);
show();

const fetchToken = () => fetch("/shop/token").then((response) => response.text());

async function setSignedIn(signedIn) {
  const command = signedIn ? ["identify", await fetchToken(), fetchToken] : ["signOut"];
  window.kaiwa.push(command);
  sessionStorage.setItem("member", signedIn ? "yes" : "");
  $("member").hidden = !signedIn;
  $("sign-in").textContent = signedIn ? "Sign out" : "Sign in to try the AI agent";
}

$("sign-in").addEventListener("click", () => setSignedIn($("member").hidden));
if (sessionStorage.getItem("member")) setSignedIn(true);
