// Parses the AsyncAPI document at the given URL with the official parser, and fails on any error or warning.

const assert = require("node:assert/strict");
const { DiagnosticSeverity, Parser } = require("@asyncapi/parser");

async function main(url) {
  const { document, diagnostics } = await new Parser().parse(await (await fetch(url)).text());
  const problems = diagnostics.filter(({ severity }) => severity <= DiagnosticSeverity.Warning);
  assert.deepEqual(problems.map(({ path, message }) => `${path.join(".")}: ${message}`), []);

  // The OpenAPI document has the same frames, for the HTTP transports.
  const { schemas } = (await (await fetch(new URL("/openapi.json?strict=true", url))).json()).components;
  for (const [operation, union] of [["receive_client_frame", "ClientFrame"], ["send_server_frame", "ServerFrame"]]) {
    const messages = document.operations().get(operation).messages().all();
    const types = messages.map((message) => message.payload().properties().type.enum()[0]);
    assert.deepEqual(types.sort(), Object.keys(schemas[union].discriminator.mapping).sort());
  }
  console.log(`asyncapi: ${document.allMessages().length} frames, without errors or warnings`);
}

main(process.argv[2]);
