// The OAuth provider of mailbox_servers.py. Usage: node mailbox_provider.js PORT REDIRECT_URI CLIENT_SECRET
// It requires PKCE and rotates refresh tokens. Using a refresh token twice revokes its grant.
const { createRequire } = require("node:module");
const path = require("node:path");

const { default: Provider } = createRequire(path.join(__dirname, "../../web/package.json"))("oidc-provider");
const [port, redirectUri, secret] = process.argv.slice(2);

const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [
    { client_id: "kaiwa", client_secret: secret, redirect_uris: [redirectUri], grant_types: ["authorization_code", "refresh_token"] },
    { client_id: "dovecot", client_secret: secret, token_endpoint_auth_method: "client_secret_post", grant_types: [], response_types: [] },
  ],
  features: { introspection: { enabled: true, allowedPolicy: () => true } },
  pkce: { required: () => true },
  rotateRefreshToken: true,
});

const issued = { access: [], refresh: [] };
provider.on("access_token.saved", (token) => issued.access.push(token));
provider.on("refresh_token.saved", (token) => issued.refresh.push(token));

// `/control/KIND` destroys all tokens of a kind, if it is one. Every control request returns the tokens issued so far.
provider.use(async (context, next) => {
  const [, prefix, kind] = context.path.split("/");
  if (prefix !== "control") return next();
  await Promise.all((issued[kind] ?? []).map((token) => token.destroy()));
  context.body = { access: issued.access.map((token) => token.jti), refresh: issued.refresh.map((token) => token.jti) };
});
provider.listen(Number(port), "127.0.0.1");
