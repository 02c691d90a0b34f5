import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkScreen, expect, KAIWA, test } from "../support";
import { agentInbox } from "../support/inbox";

const CUSTOMERS = `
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
  thanks = "Fine."`;

test("a new agent serves the customers of `kaiwa practice` and views the results", async ({
  cluster,
  page,
  launch,
  directory,
}) => {
  writeFileSync(join(directory, "customers.toml"), CUSTOMERS);
  const args = ["practice", "Mia", "--api", cluster.running.url, "--customers", "customers.toml", "--concurrency", "1"];
  const practice = launch(KAIWA, args, cluster.cliEnv);
  await page.goto(await practice.printed(/(http\S+#token=\S+)\s/));
  const agent = agentInbox(page);
  const customerSays = (text: string) => expect(agent.log).toContainText(text, { timeout: 40_000 });

  await agent.goOnline();
  await agent.accept();
  await customerSays("dishwasher");
  await agent.send("Which of them do you have?");
  await customerSays("The large one.");
  await agent.send("Please wash it by hand.");
  await customerSays("Thank you!");
  await agent.button("End chat").click();
  await agent.dialog.getByText(/^Answered/).click();
  await agent.submit("End chat");
  await agent.button("Finish wrap-up").click();

  await agent.accept();
  await customerSays("charged twice");
  // A first reply before the transfer does not count as a mistake.
  await agent.send("Let me ask my colleagues.");
  await customerSays("So, can you help me?");
  await agent.act("Transfer");
  await agent.option("billing").first().click();
  await expect(agent.rows).toHaveCount(0);

  await expect.poll(() => practice.child.exitCode, { timeout: 60_000 }).toBe(0);
  expect(practice.output).toContain("2 of 2 customers were helped");
  await agent.status.click();
  await page.getByRole("menuitem", { name: "My performance" }).click();
  const results = page.getByRole("dialog", { name: "My performance" });
  await expect(results).toContainText(/Handled2.*Transfers1.*Ines.*5 \/ 5/);
  await checkScreen(page, "practice");
  await results.getByRole("link", { name: "Ines" }).click();
  await expect(agent.log).toContainText("Quick and friendly.");
});
