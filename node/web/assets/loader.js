(() => {
  const { src, dataset } = document.currentScript;
  const home = new URL(src).origin;
  const asked = (window.kaiwa ??= []);
  if (!Array.isArray(asked)) return; // it is here already
  // All at once, and not one after the other as each asks for the next.
  const needed = ["/web/talk.js", "/web/connection.js", "/web/clock.js", "/web/parts.js", "/web/rich.js", "/web/transcript.js", "/web/words.js"];
  const early = [`/v1/widgets/${dataset.widget}`, "/web/kaiwa.css", "/web/widget.css"].map((path) => fetch(home + path));
  early.forEach((answer) => answer.catch(() => {})); // told of below
  needed.forEach((file) => import(home + file).catch(() => {}));
  import(`${home}/web/widget.js`)
    .then(({ Widget }) => Widget.begin(home, dataset, asked, early))
    .catch((error) => console.error(`kaiwa: there is no chat on this page: ${error.message}`));
})();
