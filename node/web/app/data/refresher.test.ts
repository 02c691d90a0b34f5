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

test("a long list waits for background changes, but not for the user's own", async ({ onTestFinished }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const client = new QueryClient();
  const refresh = createRefresher(client);
  const [queryKey, initialData] = [["list"], { pages: [1, 2, 3, 4] }];
  const queryFn = vi.fn(async () => initialData);
  new QueryObserver(client, { queryKey, queryFn, initialData, staleTime: Infinity }).subscribe(() => {});
  for (let change = 0; change < 5; change++) {
    refresh({ queryKey }, true);
    await vi.advanceTimersByTimeAsync(500);
  }
  expect(queryFn).toHaveBeenCalledTimes(0);
  await vi.advanceTimersByTimeAsync(600);
  expect(queryFn).toHaveBeenCalledTimes(1);
  refresh({ queryKey });
  expect(queryFn).toHaveBeenCalledTimes(2);
});
