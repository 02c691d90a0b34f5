import { expect, test } from "../support";

test("a date shows its year unless it is the current one", async () => {
  const source = new URL("../../assets/parts.js", import.meta.url).href;
  const { moment }: { moment(unixMs: number, language: string): string } = await import(source);
  const year = new Date().getFullYear();
  for (const language of ["en", "ja"]) {
    const format = (ofYear: number) => moment(new Date(ofYear, 5, 15, 12).getTime(), language);
    expect(format(year - 1)).toContain(String(year - 1));
    expect(format(year)).not.toContain(String(year));
    expect(format(year + 1)).toContain(String(year + 1));
  }
});
