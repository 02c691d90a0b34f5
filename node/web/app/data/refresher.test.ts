import { QueryClient, QueryObserver } from "@tanstack/react-query";
import { expect, test, vi } from "vitest";
import { createRefresher } from "./refresher";

test("changes during a request let it finish, and cause exactly one more", async () => {
  const client = new QueryClient();
  const refresh = createRefresher(client);
  const requests: ((value: string) => void)[] = [];
  const queryKey = ["list"];
  new QueryObserver(client, { queryKey, queryFn: () => new Promise((resolve) => requests.push(resolve)) }).subscribe(
    () => {},
  );
  for (let change = 0; change < 5; change++) refresh({ queryKey });
  requests[0]?.("old");
  await vi.waitFor(() => expect(requests).toHaveLength(2));
  expect(client.getQueryData(queryKey)).toBe("old");
  requests[1]?.("new");
  await vi.waitFor(() => expect(client.getQueryState(queryKey)).toMatchObject({ data: "new", fetchStatus: "idle" }));
  expect(requests).toHaveLength(2);
});
