const due = new Map();
let number = 0;

function run(id) {
  const work = due.get(id);
  due.delete(id);
  work?.();
}

let worker = null;
try {
  if (new URL(import.meta.url).origin === location.origin) {
    worker = new Worker("/web/ticks.js");
    worker.onmessage = ({ data }) => run(data);
  }
} catch {
  // Without workers the page's timers have to do.
}

/** Does `work` once, `ms` from now. Whichever timer comes first does it. The answer calls it off. */
export function after(ms, work) {
  const id = ++number;
  due.set(id, work);
  worker?.postMessage({ id, ms });
  setTimeout(() => run(id), ms);
  return () => due.delete(id);
}
