// Writes screenshots of the console.
//
//   node screenshots.js FOLDER [NAME…]    all pages or the named pages: light, dark and narrow
//   node screenshots.js --manual FOLDER   only the pictures of the manual, with few colours
//
// With `--outage down`, `no-quorum` or `hung`, it writes the light pages during that outage.

import { execFileSync } from "node:child_process";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { Tab, launch } from "./src/browser.js";
import { pages } from "./src/pages.js";
import { startShop } from "./src/shop.js";

const LOOKS = /** @type {const} */ ([
  { look: "light", colorScheme: "light", width: 1280 },
  { look: "dark", colorScheme: "dark", width: 1280 },
  { look: "narrow", colorScheme: "light", width: 400 },
]);
const MANUAL = ["overview-light", "records-dark", "group-light"];
const GROUPS = {
  classic: "billing",
  consumer: "analytics",
  share: "mailers",
  idle: "nightly-report",
};

const {
  values: { manual, outage },
  positionals: [folder, ...names],
} = parseArgs({
  options: { manual: { type: "boolean" }, outage: { type: "string" } },
  allowPositionals: true,
});
if (!folder) throw new Error("usage: node screenshots.js [--manual] FOLDER [NAME…]");

const browser = await launch();
const cluster = await startShop();
// The charts get one point every ten seconds.
const chartsAreFilled = sleep(manual ? 290_000 : 35_000);
const tab = await Tab.open(browser, cluster.url);
const { overview, records, ...others } = pages(GROUPS, "payments", "billing");

await tab.visit("/login");
await shoot("login", async () => {});
await tab.logIn("admin");
if (outage) {
  await chartsAreFilled;
  await beginOutage(outage);
  await tab.page.setViewportSize({ width: 1280, height: 800 });
  for (const [name, address] of Object.entries({ ...others, records, overview })) {
    await tab.visit(address);
    await tab.page.screenshot({ path: path.join(folder, `${name}-${outage}.png`), fullPage: true });
  }
  await browser.close();
  process.exit(0);
}
for (const [name, address] of Object.entries({
  ...others,
  search: `${records}&from=oldest&q=Prague`,
  tail: `${records}&from=tail`,
  "records-empty": "/records?topic=orders.dead-letters",
  "not-found": "/topic?topic=oders",
})) {
  await shoot(name, () => tab.visit(address));
}
await shoot("records", async () => {
  await tab.visit(records);
  await tab.page.locator("details.record > summary").nth(1).click();
});
await shoot("reset-preview", async () => {
  await tab.visit(others.reset);
  await tab.press("Review");
});
await shoot("overview", async () => {
  await chartsAreFilled;
  await tab.visit(overview);
});
await shoot("overview-trouble", async () => {
  cluster.kill(3);
  await tab.visit(overview);
  await tab.page.getByText("Broker 3 is down").first().waitFor();
});
await shoot("brokers-trouble", async () => {
  cluster.kill(3);
  await tab.visit(others.brokers);
});
await shoot("denied", async () => {
  await tab.press("Log out");
  await tab.logIn("billing");
  await tab.visit(others.produce);
});

await browser.close();
for (const fault of tab.faults) console.error(fault);
console.log(`The screenshots are in ${path.resolve(folder)}`);
process.exit(tab.faults.length === 0 ? 0 : 1);

/** @param {string} kind */
async function beginOutage(kind) {
  if (kind === "hung") cluster.hang(3);
  else cluster.kill(3);
  if (kind === "no-quorum") cluster.kill(2);
  await tab.visit(overview);
  const sign = kind === "no-quorum" ? "reaches no metadata quorum" : "Broker 3 is down";
  await tab.page.getByText(sign).first().waitFor({ timeout: 60_000 });
}

/**
 * @param {string} name
 * @param {() => Promise<unknown>} show brings the tab to the page
 */
async function shoot(name, show) {
  const looks = LOOKS.filter(({ look }) => !manual || MANUAL.includes(`${name}-${look}`));
  if (looks.length === 0 || (names.length > 0 && !names.includes(name))) return;
  await show();
  for (const { look, colorScheme, width } of looks) {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.setViewportSize({ width, height: 800 });
    const file = path.join(folder, manual ? `console-${name}.png` : `${name}-${look}.png`);
    const fullPage = !manual || name !== "records";
    await tab.page.screenshot({ path: file, fullPage, caret: "initial" });
    if (manual) execFileSync("pngquant", ["--force", "--strip", "--nofs", "--ext=.png", file]);
  }
}
