import { afterEach, describe, expect, test, vi } from "vitest";
import { HttpClient, NodePool, StaffSession, type TokenSource, unwrap, upload } from "./index";
import type { PlainRequest } from "./relay";

const DOWN = undefined;
const POST = { method: "POST", body: "{}" };
const ok = (body: object = {}, headers = {}) => Response.json(body, { headers });
const problem = (status: number, code: string) => Response.json({ code }, { status });

/** Creates a client of two nodes that gets the given responses in order. After them, all nodes are down. */
function setup(responses: (Response | undefined)[], tokens: TokenSource = { token: "t" }) {
  const requests: (PlainRequest & { url: string })[] = [];
  vi.stubGlobal("fetch", async (url: string, request: PlainRequest) => {
    requests.push({ ...request, url, headers: { ...request.headers } });
    return responses.shift() ?? Promise.reject(new TypeError("refused"));
  });
  const nodes = new NodePool("http://a");
  nodes.learn(["http://b"]);
  return { nodes, requests, http: new HttpClient(nodes, tokens) };
}

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test("repeats a write on another node with the same key and body", async () => {
  const { http, requests } = setup([DOWN, problem(504, "outcome_unknown"), ok(), ok()]);
  await http.fetch("/v1/conversations", POST);
  await http.fetch("/v1/conversations", POST);
  const summary = requests.map(({ url, headers, body }) =>
    [new URL(url).host, headers["idempotency-key"]?.split("-")[1], new Blob([body ?? ""]).size].join(),
  );
  expect(summary).toEqual(["a,1,2", "b,1,2", "b,1,2", "b,2,2"]);
});

test.each([
  "/v1/conversations/c/integration/notes",
  "/v1/conversations/c/files",
  "/v1/admin/tenants/t/report-schedules/weekly/send",
])("repeats %s only under its first key", async (path) => {
  const { http, requests } = setup([DOWN, ok()]);
  await http.fetch(path, POST);
  const keys = requests.map(({ headers }) => headers["idempotency-key"]);
  expect(keys).toEqual([expect.any(String), keys[0]]);
});

test.each(["/v1/me/recovery-codes", "/v1/login/password"])("does not repeat %s", async (path) => {
  await expect(setup([DOWN, ok()]).http.fetch(path, POST)).rejects.toMatchObject({ code: "network" });
});

test("gives up when all nodes stay down", async () => {
  vi.useFakeTimers();
  const result = setup([])
    .http.fetch("/v1/me")
    .catch((error) => error.code);
  await vi.advanceTimersByTimeAsync(16_000);
  expect(await result).toBe("network");
});

test("renews an expired token once", async () => {
  const tokens = {
    token: "old",
    async renew() {
      this.token = "new";
    },
  };
  const { http, requests } = setup([problem(401, "token_expired"), problem(401, "token_expired")], tokens);
  await expect(unwrap(http.api.GET("/v1/me"))).rejects.toMatchObject({ code: "token_expired", status: 401 });
  expect(requests.map(({ headers }) => headers.authorization)).toEqual(["Bearer old", "Bearer new"]);
});

test("does not upload a file again when the final response is lost", async () => {
  const { http, requests } = setup([
    ok({}, { location: "/v1/files/f" }),
    DOWN,
    problem(404, "unknown_file"),
    ok({}, { "upload-offset": "3" }),
  ]);
  expect(await upload(http, "c", new File(["abc"], "a.txt"))).toBe("f");
  expect(requests.map(({ method }) => method)).toEqual(["POST", "PATCH", "PATCH", "HEAD"]);
});

test("continues an earlier upload, and starts over only if it is gone", async () => {
  const at = (offset: number) => ok({}, { "upload-offset": String(offset) });
  const gone = () => problem(404, "unknown_file");
  async function methods(...responses: Parameters<typeof setup>[0]) {
    const { http, requests } = setup(responses);
    await upload(http, "c", new File(["abc"], "a.txt"), { resume: "/v1/files/f" });
    return requests.map(({ method }) => method).join(" ");
  }
  expect(await methods(at(1), at(3))).toBe("HEAD PATCH");
  expect(await methods(gone(), at(3))).toBe("HEAD HEAD");
  expect(await methods(gone(), gone(), ok({}, { location: "/v1/files/g" }), at(3))).toBe("HEAD HEAD POST PATCH");
});

test("a session outlasts its home node, and can be ended on another", async () => {
  const { nodes, requests } = setup([ok({ agent: "mia" }), ok({ token: "t" }), DOWN, DOWN, DOWN, ok()]);
  const [session, ended] = [new StaffSession(nodes), vi.fn()];
  session.ended.subscribe(ended);
  await Promise.all([session.renew(), session.renew()]);
  await expect(session.renew()).rejects.toMatchObject({ code: "network" });
  expect(ended).not.toHaveBeenCalled();
  await session.signOut();
  expect(requests.at(-1)).toMatchObject({ url: "http://b/v1/logout", headers: { authorization: "Bearer t" } });
});

test("a session ends when another user's cookie replaces it", async () => {
  const { nodes } = setup([ok({ agent: "mia" }), ok({ token: "t" }), ok({ agent: "ken" })]);
  const [session, ended] = [new StaffSession(nodes), vi.fn()];
  session.ended.subscribe(ended);
  await session.renew();
  await expect(session.renew()).rejects.toMatchObject({ code: "user_changed" });
  expect(ended).toHaveBeenCalledOnce();
});

describe("a session that is kept fresh", () => {
  const [USER, TOKEN] = ["/v1/session", "/v1/session/token"];

  /** Starts a session, whose later requests get `responses`. `during` returns the paths that some minutes cause. */
  async function keepFresh(responses: (Response | undefined)[]) {
    vi.useFakeTimers();
    const { nodes, requests } = setup([ok({ agent: "mia" }), ok({ token: "t" }), ...responses]);
    const session = new StaffSession(nodes);
    await session.renew();
    session.keepFresh();
    async function during(minutes: number) {
      requests.length = 0;
      await vi.advanceTimersByTimeAsync(minutes * 60_000);
      return requests.map(({ url }) => new URL(url).pathname);
    }
    return { session, during };
  }

  test("replaces its token every 5 minutes, and loads the user every 15", async () => {
    const { session, during } = await keepFresh([ok({ token: "u" }), ok(), ok({ agent: "mia" }), ok()]);
    expect(await during(4.5)).toEqual([]);
    expect([await during(1), session.token]).toEqual([[TOKEN], "u"]);
    expect(await during(5)).toEqual([TOKEN]);
    expect(await during(5)).toEqual([USER, TOKEN]);
  });

  test("notices another user's cookie", async () => {
    const { session, during } = await keepFresh([problem(403, "csrf_token_invalid"), ok({ agent: "ken" })]);
    const ended = vi.fn();
    session.ended.subscribe(ended);
    await during(5.5);
    expect(ended.mock.calls).toMatchObject([[{ code: "user_changed" }]]);
  });

  test("soon repeats a check of the user that has failed", async () => {
    const { session, during } = await keepFresh([DOWN, ok({ agent: "mia" }), ok({ token: "u" })]);
    await expect(session.renew()).rejects.toMatchObject({ code: "network" });
    expect(await during(1)).toEqual([USER, TOKEN]);
  });
});
