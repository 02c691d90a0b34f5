#!/usr/bin/env bash
# The official MCP SDKs reject the metadata of an authorization server that has only the client credentials grant.
#
# Expected:  `authorization_endpoint` is "REQUIRED unless no grant types are supported that use the authorization endpoint".
# Observed:  TypeScript's `discoverAuthorizationServerMetadata` and Python's `OAuthMetadata` raise a validation error without
#            it, although both SDKs support that grant. openid-client accepts the same document.
# Versions:  @modelcontextprotocol/client 2.6.0, mcp 2.4.1, openid-client 6.9.1
# Date:      2026-12-30
# Impact:    node/features/identity/src/oauth.rs advertises an authorization endpoint that refuses every request.
# Source:    RFC 8414, section 2
#
# Fails if the behavior changes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix . @modelcontextprotocol/client@2.6.0 openid-client@6.9.1
python3 -m venv venv
venv/bin/pip install --quiet --no-compile mcp==2.4.1
cat >metadata.json <<'END'
{
  "issuer": "https://login.example",
  "token_endpoint": "https://login.example/token",
  "grant_types_supported": ["client_credentials"],
  "response_types_supported": []
}
END
cat >probe.mjs <<'END'
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { discoverAuthorizationServerMetadata } from "@modelcontextprotocol/client";
import { discovery } from "openid-client";

const metadata = JSON.parse(readFileSync("metadata.json"));
globalThis.fetch = async () => Response.json(metadata);
await discovery(new URL(metadata.issuer), "client", "secret", undefined, { algorithm: "oauth2" });
await assert.rejects(discoverAuthorizationServerMetadata(metadata.issuer), /authorization_endpoint/);
metadata.authorization_endpoint = `${metadata.issuer}/unused`;
assert.ok(await discoverAuthorizationServerMetadata(metadata.issuer));
console.log("TypeScript requires authorization_endpoint");
END
node probe.mjs
venv/bin/python - <<'END'
from mcp.shared.auth import OAuthMetadata
from pydantic import ValidationError

try:
    OAuthMetadata.model_validate_json(open("metadata.json").read())
except ValidationError as error:
    assert [one["loc"] for one in error.errors()] == [("authorization_endpoint",)]
    print("Python requires authorization_endpoint")
else:
    raise SystemExit("the metadata was accepted")
END
