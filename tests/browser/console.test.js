// The console in Chromium, on three brokers. The tests share the cluster, and run in their order.

import assert from "node:assert/strict";
import fs from "node:fs";
import { after, before, test } from "node:test";

import { AxeBuilder } from "@axe-core/playwright";

import { Tab, launch, link } from "./src/browser.js";
import { Clients } from "./src/clients.js";
import { Cluster, PASSWORD } from "./src/cluster.js";
import * as hostile from "./src/hostile.js";
import { pages } from "./src/pages.js";
import { until } from "./src/wait.js";

const { GROUPS, READER, markup } = hostile;
const PAGES = pages(GROUPS, "salaries", READER);
/** The texts that each page must show, letter by letter. */
const SHOWN = {
  overview: hostile.ZONES,
  brokers: hostile.ZONES,
  topics: ["orders", "salaries", "large"],
  "topic-readers": [GROUPS.idle],
  "topic-transaction": [markup("transaction")],
  records: ["key", "value", "header", "header-value"].map(markup),
  groups: Object.values(GROUPS),
  group: [GROUPS.classic, markup("classic-client")],
  "group-consumer": [GROUPS.consumer, markup("consumer-client")],
  "group-share": [GROUPS.share, markup("share-client")],
  acls: [READER, GROUPS.classic],
  users: [READER],
  quotas: [READER],
  "broker-configs": [hostile.ZONES[1]],
  "delete-offsets": [GROUPS.idle],
  "delete-group": [GROUPS.idle],
  "delete-acl": [READER],
  "delete-user": [READER],
};

const cluster = new Cluster();
let browser, clients, admin, reader;

before(async () => {
  browser = await launch();
  await cluster.start(hostile.ZONES);
  clients = new Clients(cluster, markup("producer"));
  await hostile.seed(clients);
  admin = await Tab.open(browser, cluster.url);
  const narrowAndDark = { colorScheme: "dark", viewport: { width: 400, height: 800 } };
  reader = await Tab.open(browser, cluster.url, narrowAndDark);
});

after(async () => {
  await browser?.close();
  await clients?.close();
  cluster.stop();
});

/** Returns the faults of the tab since the last call, and the faults of its current page. */
async function audit(tab) {
  // A page that refreshes itself must keep its elements while axe measures them.
  await tab.page.evaluate(() => document.getElementById("live")?.click());
  // The legacy mode needs no second tab. Without `preload`, axe fetches nothing.
  const options = { preload: false, resultTypes: ["violations"] };
  const axe = new AxeBuilder({ page: tab.page }).setLegacyMode().options(options);
  const findings = (await axe.analyze()).violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .map(({ id, nodes }) => `accessibility: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
  const { isInjected, isTooWide } = await tab.page.evaluate(() => ({
    isInjected: document.querySelector("x-injected, [onerror], script:not([src])") !== null,
    isTooWide: document.documentElement.scrollWidth > document.documentElement.clientWidth,
  }));
  if (isInjected) findings.push("data became markup");
  if (isTooWide) findings.push("the page is wider than the window");
  return [...tab.faults.splice(0), ...findings];
}

/** Checks that the current page has no fault, and shows all texts. */
async function check(tab, ...texts) {
  const shown = await tab.text();
  for (const text of texts) assert.ok(shown.includes(text), `no ${text} in: ${shown}`);
  assert.deepEqual(await audit(tab), []);
}

async function confirm(tab) {
  await tab.follow(tab.page.locator("#confirm"));
  assert.ok(await tab.page.locator(".notice").isVisible(), await tab.text());
}

test("the checks notice a script error, a policy violation, markup and a bad label", async () => {
  await admin.visit("/login");
  await admin.page.evaluate(() => {
    document.body.insertAdjacentHTML("beforeend", "<x-injected></x-injected><input>");
    const script = document.createElement("script");
    script.textContent = "document.title = 'the policy is off'";
    document.body.append(script);
    setTimeout(() => JSON.parse("{"));
  });
  for (const fault of ["script error", "policy violation"]) {
    await until(fault, () => admin.faults.join().includes(fault));
  }
  assert.match((await audit(admin)).join(), /accessibility: label.*data became markup/s);
  assert.notEqual(await admin.page.title(), "the policy is off");
});

test("the administrator logs in by keyboard", async () => {
  await admin.visit("/");
  await check(admin, "Log in");
  const { keyboard } = admin.page;
  await until("the field for the user has the focus", async () => {
    return (await admin.page.locator("#user:focus").count()) || keyboard.press("Tab");
  });
  await keyboard.type("admin");
  await keyboard.press("Tab");
  await keyboard.type(`${PASSWORD}\n`);
  await admin.page.locator("#verdict").waitFor();
  assert.equal(await admin.page.evaluate(() => document.cookie), "");
});

test("a shared address survives a wrong password and the login", async () => {
  await reader.visit(PAGES.group);
  await reader.logIn(READER, "wrong");
  await check(reader, "Log in");
  await reader.logIn(READER);
  await check(reader, READER, markup("classic-client"));
});

for (const [name, address] of Object.entries(PAGES)) {
  test(`the administrator sees the page ${name}`, async () => {
    assert.equal(await admin.visit(address), 200, await admin.text());
    await check(admin, ...(SHOWN[name] ?? []));
  });
}

test("the overview names the busiest topics and clients", async () => {
  await clients.createTopic("clicks", 1);
  const producer = await clients.producer();
  await producer.send({ topic: "clicks", messages: [{ value: "click".repeat(10_000) }] });
  await admin.visit("/");
  await check(admin, "Busiest topics", "clicks", "Busiest clients", markup("producer"));
});

for (const [name, address] of Object.entries(PAGES)) {
  const isAllowed =
    /^(overview|topics?|topic-readers|records|resend|redrive|groups?|create-topic)$/.test(name);
  test(`the reader ${isAllowed ? "sees" : "is denied"} the page ${name}`, async () => {
    assert.equal(await reader.visit(address), isAllowed ? 200 : 403);
    // All denials have the same template, so one audit is enough.
    if (isAllowed || name === "group-idle") await check(reader);
    if (isAllowed) assert.doesNotMatch(await reader.text(), /salaries|(idle|share|consumer)"'>/);
    assert.deepEqual(reader.faults, []);
  });
}

test("a link leads to the group whose name is two dots", async () => {
  await admin.visit(PAGES.groups);
  await admin.follow(admin.page.getByRole("link", { name: GROUPS.dots, exact: true }));
  assert.match(await admin.page.locator("h1").innerText(), /\.\./);
});

test("an error shows markup as text", async () => {
  assert.equal(await admin.visit(link("/group", { group: markup("unknown") })), 404);
  await check(admin, markup("unknown"));
});

test("records keep their numbers, and show other bytes as hex and as escapes", async () => {
  await reader.visit(PAGES.records);
  for (const row of await reader.page.locator("details.record > summary").all()) await row.click();
  await check(reader, `"id": ${hostile.BIG_NUMBER}`, '"price": 1.10', "ff fe c3 28");
  assert.match(await reader.text(), /invoice\\u\{?202e\}?fdp/i);
  assert.doesNotMatch(await reader.text(), /[\u202e\ufffd]/);
});

test("a value of 10 MB is cut on the page, and whole in the export", async () => {
  await admin.visit("/records?topic=large");
  await admin.page.locator("details.record > summary").click();
  await check(admin, markup("large"));
  assert.ok((await admin.page.content()).length < 100_000);
  const [download] = await Promise.all([
    admin.page.waitForEvent("download"),
    admin.page.getByRole("link", { name: "Export" }).first().click(),
  ]);
  const { value } = JSON.parse(fs.readFileSync(await download.path(), "utf8"));
  assert.ok(value === hostile.LARGE_VALUE, "the export has another value");
});

test("a produced record appears in a tail, and a search finds it", async () => {
  await reader.visit(`${PAGES.records}&from=tail`);
  await admin.visit(PAGES.produce);
  await admin.page.locator("#key").fill(markup("new-key"));
  await admin.page.locator("#value").fill(markup("needle"));
  await admin.page.locator("#headers").fill(`origin=${markup("browser")}`);
  await admin.press("Review");
  await check(admin, "odradek console-producer", markup("needle"));
  await confirm(admin);

  const records = reader.page.locator("details.record");
  await records.filter({ hasText: markup("needle") }).waitFor();
  await reader.visit(PAGES.records);
  await reader.page.locator("#q").fill(markup("needle"));
  await reader.press("Search");
  await check(reader, markup("new-key"), markup("needle"), markup("browser"));
  assert.equal(await records.count(), 1);
  assert.equal(new URL(reader.page.url()).searchParams.get("q"), markup("needle"));
});

test("older records join the list, each of them once", async () => {
  await clients.createTopic("many", 3);
  const values = Array.from({ length: 120 }, (_, number) => `record-${number}`);
  const producer = await clients.producer();
  await producer.send({ topic: "many", messages: values.map((value) => ({ value })) });
  await admin.visit("/records?topic=many");
  const more = admin.page.locator("#more");
  do {
    await more.click();
    await admin.page.locator("#more[aria-disabled]").waitFor({ state: "detached" });
  } while (await more.count());
  const shown = await admin.page.locator(".record > summary > :last-child").allTextContents();
  assert.deepEqual(shown.sort(), values.sort());
  assert.deepEqual(admin.faults, []);
});

test("a reset moves a group only after its preview is confirmed", async () => {
  const offsets = () => cluster.tool("consumer-groups --describe --group", GROUPS.idle);
  await admin.visit(PAGES["group-idle"]);
  await admin.follow(admin.page.getByRole("link", { name: "Reset" }).first());
  await admin.page.locator("#to").selectOption("earliest");
  await admin.press("Review");
  await check(admin, GROUPS.idle, "--reset-offsets");
  assert.match(await offsets(), / orders +0 +3 /);
  await confirm(admin);
  await check(admin, GROUPS.idle);
  assert.match(await offsets(), / orders +0 +0 /);
});

test("a record is sent again to another topic, and that topic is purged", async () => {
  await clients.createTopic("retries", 3);
  await admin.visit(`${PAGES.records}&from=oldest`);
  await admin.page.locator("details.record > summary").first().click();
  await admin.follow(admin.page.getByRole("link", { name: "Send again" }).first());
  await admin.page.locator("#target").fill("retries");
  await admin.press("Review");
  await check(admin, markup("key"), markup("header-value"));
  await confirm(admin);
  await admin.follow(admin.page.getByRole("link", { name: "Purge" }));
  await admin.press("Review");
  await check(admin, "Delete up to 1 record of");
  await confirm(admin);
  assert.match(await cluster.tool("get-offsets --topic retries --time earliest"), /:1$/m);
});

test("Back keeps the form, in the page and in the browser", async () => {
  await admin.visit(PAGES.produce);
  await admin.page.locator("#value").fill("two\nlines");
  await admin.press("Review");
  await admin.page.goBack();
  assert.equal(await admin.page.locator("#value").inputValue(), "two\nlines");
  await admin.press("Review");
  await admin.press("Back");
  assert.equal(await admin.page.locator("#value").inputValue(), "two\nlines");
  await check(admin);
});

test("a list of records says how it has read its times", async () => {
  await admin.visit(PAGES.records);
  await admin.page.locator("#from").selectOption("time");
  await admin.page.locator("#at").fill("20270105");
  await admin.page.locator("#to").selectOption("time");
  await admin.page.locator("#until").fill("1799150400");
  await admin.press("Search");
  await check(admin, "from 2027-01-05 00:00:00.000 UTC to before 2027-01-05 12:00:00.000 UTC");
});

test("a live tail marks a topic that is created again", async () => {
  await cluster.tool("topics --create --topic again");
  await admin.visit("/records?topic=again&from=tail");
  await cluster.tool("topics --delete --topic again");
  await cluster.tool("topics --create --topic again");
  await admin.page.locator("#records .gap", { hasText: "created again" }).waitFor();
  // A step may have come while there was no topic.
  admin.faults.length = 0;
  await check(admin);
});

test("links and forms work without scripts", async () => {
  const plain = await Tab.open(browser, cluster.url, { javaScriptEnabled: false });
  await plain.visit(PAGES["create-topic"]);
  await plain.logIn("admin");
  await plain.page.locator("#topic").fill("without-scripts");
  await plain.press("Review");
  await confirm(plain);
  await until("the topic exists", async () => {
    return (await cluster.tool("topics --list")).includes("without-scripts");
  });
  await plain.page.close();
});

test("an open overview reports a killed broker", async () => {
  await admin.visit(PAGES.overview);
  assert.doesNotMatch(await admin.text(), /Broker 3 is down/);
  cluster.kill(3);
  await admin.page.locator(".finding", { hasText: "Broker 3 is down" }).waitFor();
  await admin.page.emulateMedia({ colorScheme: "dark" });
  await check(admin);
  assert.equal(await admin.visit(PAGES.brokers), 200);
  await check(admin);
});

test("reports of trouble name only the topics that the person may describe", async () => {
  const allow = "acls --add --cluster --operation Describe --allow-principal";
  await cluster.tool(allow, `User:${READER}`);
  await until("the ACL applies", async () => (await reader.visit(PAGES.brokers)) === 200);
  const reports = async (tab) => {
    await tab.visit(PAGES.brokers);
    const brokers = await tab.page.content();
    await tab.visit(PAGES.overview);
    return brokers + (await tab.page.content());
  };
  const hidden = /salaries|large-0|many-\d|__consumer_offsets/;
  assert.match(await reports(admin), hidden);
  assert.doesNotMatch(await reports(reader), hidden);
  await check(reader, "Broker 3 is down");
});

test("a logout ends the login", async () => {
  await reader.press("Log out");
  await reader.visit(PAGES.records);
  assert.equal(new URL(reader.page.url()).pathname, "/login");
});

test("a change in an outage has an unknown outcome, and later ones are refused", async () => {
  await admin.visit(PAGES.drain);
  cluster.kill(2);
  await admin.follow(admin.page.locator("#confirm"));
  assert.match(await admin.text(), /may still take effect|Nothing was changed/);
  await until("the quorum is missed", async () => (await admin.visit(PAGES.drain)) === 409);
  await admin.visit(PAGES.brokers);
  admin.faults.length = 0;
  await check(admin, "Broker 2 is down, or does not answer", "Start it");
});

test("an open overview takes its verdict back when its own broker is gone", async () => {
  await admin.visit(PAGES.overview);
  cluster.kill(1);
  await admin.page.locator("#verdict.neutral", { hasText: "The last update was at" }).waitFor();
  assert.equal(await admin.page.locator(".good").count(), 0);
});

test("no broker has logged an error", () => {
  assert.deepEqual(cluster.loggedErrors(), []);
});
