// An authorization server with the client credentials grant, for test_oauth.py.
// Usage: node oauth_provider.js PORT SECRET CLIENT_ID...
const { createRequire } = require("node:module");
const path = require("node:path");

const { default: Provider } = createRequire(path.join(__dirname, "../../web/package.json"))("oidc-provider");
const [port, secret, ...ids] = process.argv.slice(2);
const enabled = { enabled: true, allowedPolicy: () => true };

new Provider(`http://localhost:${port}`, {
  clients: ids.map((id) => ({
    client_id: id,
    client_secret: secret,
    token_endpoint_auth_method: id === "short-lived" ? "client_secret_post" : "client_secret_basic",
    grant_types: ["client_credentials"],
    response_types: [],
  })),
  scopes: ["orders"],
  features: { clientCredentials: { enabled: true }, introspection: enabled, revocation: enabled },
  ttl: { ClientCredentials: (_context, _token, client) => (client.clientId === "short-lived" ? 20 : 3600) },
}).listen(Number(port), "127.0.0.1");
