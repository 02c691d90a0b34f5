import type { Permission } from "@kaiwa/sdk";
import { describe, expect, test, vi } from "vitest";

const OWNER: Permission[] = [
  "audit:read",
  "blocklist:write",
  "contacts:merge",
  "contacts:write",
  "content:write",
  "conversations:handle",
  "data:erase",
  "members:read",
  "quality:manage",
  "reports:read",
  "security:write",
  "settings:read",
  "settings:write",
  "workforce:read",
];

/** Returns a search whose results read `PAGE` or `PAGE:FIELD`. */
async function searchIn(language: string, permissions = OWNER) {
  vi.resetModules();
  vi.stubGlobal("localStorage", { getItem: () => language });
  const find = await (await import("./finder")).createFinder({ permissions, all_queues: true });
  return (query: string) =>
    find(query).map(({ place, field }) => [place.href.split("/").at(-1), field ?? []].flat().join(":"));
}

/** Words from the settings of other help desks, with the page that one of the first three results must be on. */
const WORDS = {
  en: `signature=email; logo=widgets; macro=macros; bot=bots; auto-reply=rules; 2fa=account; help center=help-center;
    notification=notifications; quiet hours=notifications;
    import=import; time zone=workspace; timezone=workspace; triggers=rules; saved replies=canned-responses;
    office hours=business-hours; holidays=business-hours; teammates=people; groups=teams; labels=tags;
    custom attributes=contact-fields; ticket fields=conversation-fields; satisfaction=surveys; round robin=queues;
    greeting=widgets; welcome message=widgets; brand color=widgets; colour=widgets; allowed domains=widgets;
    proactive messages=widgets; cobrowsing=widgets; voicemail=phone-lines; call recording=phone-lines;
    change password=account; passkey=account; avatar=account; active sessions=account; agent capacity=people;
    wrap-up time=queues; reopen=queues; priority=routing; resolution time=slas; single sign-on=authentication;
    ip allowlist=sign-in-policy; api token=api-keys; audit logs=audit; spam filter=blocklist; gdpr=data-requests;
    delete old tickets=retention; smtp server=email; dkim=email; whatsapp=channels; facebook=channels;
    translation=assistants; summaries=assistants; knowledge base=articles; custom domain=help-center;
    shifts=workforce; webhok=webhooks; permisions=roles; invite agents=people; sender name=email; idle timeout=sign-in-policy`,
  ja: `署名=email; ロゴ=widgets; マクロ=macros; ボット=bots; 自動返信=rules; 二段階認証=account; ヘルプセンター=help-center;
    通知=notifications; インポート=import; タイムゾーン=workspace; トリガー=rules; テンプレート=canned-responses; 営業時間の設定=business-hours;
    祝日=business-hours; ユーザ=people; 権限=roles; パスワード変更=account; パスキー=account; 色=widgets; ろご=widgets;
    ﾏｸﾛ=macros; 満足度=surveys; 録音=phone-lines; 翻訳=assistants; 要約=assistants; 優先度=routing; 迷惑メール=blocklist;
    操作ログ=audit; ＳＳＯ=authentication; シフト=workforce; メンバーを招待する=people; 振り分け=routing; 後処理=queues`,
};

describe.each(Object.entries(WORDS))("in %s", (language, words) => {
  test("ordinary words find their pages", async () => {
    const search = await searchIn(language);
    const missed = words.split(";").flatMap((pair) => {
      const [query = "", page] = pair.trim().split("=");
      const found = search(query).slice(0, 3);
      return found.some((hit) => hit.split(":")[0] === page) ? [] : `${query}: ${found.join(", ")}`;
    });
    expect(missed).toEqual([]);
  });
});

test("a field is found by its own label, and narrowed down by its page", async () => {
  const search = await searchIn("en");
  expect(search("time zone")).toContain("workspace:Time zone");
  expect(search("widget logo")[0]).toBe("widgets:Logo");
  expect((await searchIn("ja"))("署名の設定")[0]).toBe("email:署名");
  expect(search("xylophone")).toEqual([]);
});

test("only pages that the user may open are found", async () => {
  const search = await searchIn("en", ["conversations:handle"]);
  const pages = ["2fa", "signature", "faq", "api key", "logo"].flatMap(search).map((hit) => hit.split(":")[0]);
  expect(new Set(pages)).toEqual(new Set(["account", "articles"]));
});

test("the index has text from every page", async () => {
  const { default: index } = await import("virtual:settings-index");
  const { PAGES } = await import("../pages");
  const names = Object.values(PAGES).flatMap((pages) => pages.map(({ component }) => component.displayName ?? ""));
  expect(new Set(names).size).toBe(names.length);
  expect(names.filter((name) => !index[name]?.text.length && !index[name]?.fields.length)).toEqual([]);
});

test("generated fields and the workspace's items are found", async () => {
  vi.resetModules();
  vi.stubGlobal("localStorage", { getItem: () => "en" });
  const field = { type: "string" };
  const components = {
    Team: { properties: { description: field, zebra_count: field, stripes: { $ref: "Stripes" } } },
    Stripes: { properties: { stripe_width: field } },
    ChannelAccount: { properties: { email: { $ref: "EmailService" } } },
    EmailService: { properties: { signature: field } },
  };
  const item = { page: "/settings/queues", name: "Wholesale", href: "/settings/queues/1" };
  const hidden = { page: "/settings/nowhere", name: "Wholesale", href: "/settings/nowhere/1" };
  const access = { permissions: OWNER, all_queues: true };
  const find = await (await import("./finder")).createFinder(access, async () => ({
    components,
    items: [item, hidden],
  }));
  expect(find("zebra")).toMatchObject([{ field: "Zebra count", place: { href: "/settings/teams" } }]);
  expect(find("stripe width")[0]?.field).toBe("Stripe width");
  const signatures = find("signature").filter(({ field }) => field === "Signature");
  expect(signatures.map(({ place }) => place.href)).toEqual(["/settings/email", "/settings/channels"]);
  expect(find("wholesale").map((hit) => hit.item)).toEqual([item]);
});
