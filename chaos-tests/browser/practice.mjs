// Tests practice mode. `kaiwa practice` creates a tenant with simulated customers. A new agent serves them in the real
// agent workspace and then views the results.

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

const folder = mkdtempSync(join(tmpdir(), "kaiwa-practice-"));
const cluster = new Cluster();
let chrome, practice;
let said = "";

try {
  await cluster.start(options.kaiwa, folder);
  const customers = join(folder, "customers.toml");
  writeFileSync(customers, `
    [[customer]]
    name = "Ines"
    begins = "Does the pot go into the dishwasher?"
    tells = [{ asked = ["which"], says = "The large one." }]
    wants = ["by hand"]
    thanks = "Thank you!"
    [[customer]]
    name = "Carlos"
    begins = "I was charged twice!"
    belongs_to = "billing"
    thanks = "Fine."
  `);
  const api = (await cluster.state()).seen.nodes[0].api;
  const env = { ...process.env, KAIWA_ADMIN_KEY: cluster.admin.key };
  const words = ["practice", "Mia", "--api", api, "--admin", cluster.admin.url, "--customers", customers, "--concurrency", "1"];
  practice = spawn(options.kaiwa, words, { env, stdio: ["ignore", "pipe", "inherit"] });
  practice.stdout.on("data", (data) => (said += data));
  const { found: [link] } = await until("the link to the agent workspace is printed", 30000, () => /http\S+\/workspace\S+/.exec(said));

  chrome = await Chrome.start(options.browser);
  const desk = await chrome.open(link);
  const button = (text, among = "main") =>
    `[...document.querySelectorAll(${JSON.stringify(`${among} button, ${among} li`)})].find((one) => one.textContent.trim().startsWith(${JSON.stringify(text)}) && one.checkVisibility())`;
  const option = (text) => `[...document.querySelectorAll("#choices li")].find((one) => one.firstChild.textContent.startsWith(${JSON.stringify(text)}))`;
  const says = (text) => until(`"${text}"`, 40000, () => desk.run(`document.querySelector("#talk").innerText.includes(${JSON.stringify(text)})`));
  const answer = async (text) => {
    await desk.click(`document.querySelector("#text")`);
    await desk.type(text);
    await desk.press("Enter");
  };
  await desk.click(button("Go online"));
  await desk.click(button("Accept", "#offers"));
  await says("dishwasher");
  await answer("Which of them do you have?");
  await says("The large one.");
  await answer("Please wash it by hand.");
  await says("Thank you!");
  await desk.click(button("Close", "#actions"));
  await desk.click(option("answered"));
  await desk.click(button("Finish wrap-up"));
  await desk.click(option("without"));
  await desk.click(button("Accept", "#offers"));
  await says("charged twice");
  await answer("I ask my colleagues.");
  await says("So, can you help me?"); // the first reply does not count as a mistake
  await desk.click(button("Transfer"));
  await desk.click(option("billing"));
  await until("the conversation is transferred", 20000, () => desk.run(`document.querySelector("#list").children.length === 0`));

  await until("the practice session has ended", 60000, () => practice.exitCode !== null);
  if (practice.exitCode !== 0 || !said.includes("2 of 2 customers were helped")) throw new Error(said);
  await desk.press("Control+k");
  await desk.type("how it went");
  await desk.press("Enter");
  await until("the results are shown", 10000, () => desk.run(`document.querySelector("#earlier")?.innerText.includes("★")`));
  const told = await desk.run(`document.querySelector("#earlier").innerText`);
  for (const word of ["handled\n2", "transferred\n1", "Ines", "Quick and friendly."]) {
    if (!told.includes(word)) throw new Error(`"${word}" is missing from the results:\n${told}`);
  }
  await desk.look(options.shots && join(options.shots, "practice"));
  console.log("a new agent practiced with two customers and viewed the results");
} catch (error) {
  console.error(`FAILED  ${error.stack}\n${said}\nlogs are in ${folder}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  if (practice) await end(practice);
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
