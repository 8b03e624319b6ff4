// The console in Chromium, behind an nginx that terminates TLS and serves it under a sub-path.

import assert from "node:assert/strict";
import fs from "node:fs";
import { after, before, test } from "node:test";

import { Tab, launch } from "./src/browser.js";
import { Cluster, freePorts } from "./src/cluster.js";
import { startNginx } from "./src/nginx.js";

const MANUAL = fs.readFileSync(new URL("../../docs/console.md", import.meta.url), "utf8");
const PROXIES = {
  manual: /```nginx\n(.*?)```/s.exec(MANUAL)[1],
  // These defaults strip the prefix, replace the Host, and speak HTTP/1.0.
  defaults: "location /kafka/ { proxy_pass http://127.0.0.1:9580/; }",
};

const cluster = new Cluster();
let browser, port, url;

before(async () => {
  browser = await launch();
  [port] = await freePorts(1, 30_100);
  url = `https://proxy.test:${port}/kafka/`;
  await cluster.start(["zone"], {
    "console.public.url": url,
    "default.replication.factor": 1,
    "min.insync.replicas": 1,
  });
});

after(async () => {
  await browser?.close();
  cluster.stop();
});

/** Fills a form, and confirms its preview. */
async function change(tab, field, text) {
  await tab.page.locator(field).fill(text);
  await tab.press("Review");
  await tab.follow(tab.page.locator("#confirm"));
  assert.ok(await tab.page.locator(".notice").isVisible(), await tab.text());
}

for (const [topic, directives] of Object.entries(PROXIES)) {
  test(`login, forms, the tail and an export work behind nginx: ${topic}`, async (context) => {
    const upstream = new URL(cluster.url).host;
    context.after(await startNginx(port, directives.replace("127.0.0.1:9580", upstream)));
    // A request outside the URL is a fault of the tab.
    const tab = await Tab.open(browser, url, { ignoreHTTPSErrors: true });
    await tab.visit("topics/create");
    await tab.logIn("admin");
    const [cookie] = await tab.page.context().cookies();
    assert.deepEqual([cookie.path, cookie.secure], ["/kafka", true]);
    await change(tab, "#topic", topic);

    const tail = new Tab(await tab.page.context().newPage(), url);
    await tail.visit(`records?topic=${topic}&from=tail`);
    await tab.visit(`records/produce?topic=${topic}`);
    await change(tab, "#value", "needle");
    await tail.page.locator("details.record", { hasText: "needle" }).waitFor();
    await tail.page.close();

    for (const page of ["", "topics", "missing", `records?topic=${topic}`]) {
      assert.equal(await tab.visit(page), page === "missing" ? 404 : 200);
      const links = await tab.page.evaluate(() => [...document.links].map((it) => it.href));
      assert.deepEqual(links.filter((it) => !it.startsWith(url)), []);
    }
    const [download] = await Promise.all([
      tab.page.waitForEvent("download"),
      tab.page.getByRole("link", { name: "Export" }).first().click(),
    ]);
    assert.equal(JSON.parse(fs.readFileSync(await download.path(), "utf8")).value, "needle");

    await tab.press("Log out");
    assert.equal(new URL(tab.page.url()).pathname, "/kafka/login");
    assert.deepEqual([...tab.faults, ...tail.faults, ...cluster.loggedErrors()], []);
    await tab.page.close();
  });
}

test("the address on loopback works beside the public URL", async () => {
  const tab = await Tab.open(browser, cluster.url);
  await tab.visit("topics");
  await tab.logIn("admin");
  assert.equal(tab.page.url(), `${cluster.url}topics`);
  assert.deepEqual(tab.faults, []);
});
