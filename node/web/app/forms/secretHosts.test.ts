import { expect, test } from "vitest";
import { requiredHosts } from "./secretHosts";

const oauth = { token_url: "https://login.example/token" };

test("a header's secret is limited to the webhook's host, and a signing secret is not", () => {
  const webhook = { url: "https://CRM.example:8443/hook?next=https://other.example", oauth };
  expect(requiredHosts(webhook, "/resource/headers/0/secret")).toEqual(["crm.example"]);
  expect(requiredHosts(webhook, "/resource/secrets/0")).toBeUndefined();
});

test("a client secret is limited to the token endpoint and the hosts of requests", () => {
  const lookup = {
    url: "customer.id == '' ? null : 'https://shop.example/' + customer.id",
    cards: "'https://a.example'",
  };
  expect(requiredHosts({ oauth, lookup }, "/resource/oauth/client_secret")).toEqual(["login.example", "shop.example"]);
});
