// A worker, for nodes that joined after the page was loaded: the page's own policy does not name them, and cannot be changed. A worker has
// the policy that came with this file, which names the nodes of then. Each socket has a port, over which `connection.js` speaks with it.

onmessage = ({ data: { url, protocols }, ports: [port] }) => {
  const socket = new WebSocket(url, protocols);
  socket.onopen = () => port.postMessage({ type: "open" });
  socket.onmessage = ({ data }) => port.postMessage({ type: "message", data });
  socket.onclose = ({ code, reason }) => port.postMessage({ type: "close", code, reason });
  port.onmessage = ({ data }) => (data === null ? socket.close() : socket.send(data));
};
