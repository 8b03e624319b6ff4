// Records of confluent-kafka's serializers, in Chromium and in the console consumer.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, test } from "node:test";
import { promisify } from "node:util";

import { Tab, launch, link } from "./src/browser.js";
import { Cluster, PASSWORD } from "./src/cluster.js";
import { Registry, USER_INFO } from "./src/registry.js";
import { until } from "./src/wait.js";

/** The first record of each topic. The second is from Plzeň, and has its schema ids in headers. */
const ORDERS = {
  avro:
    '{"order_id":9007199254740993,"address":{"city":"München"},"status":"PAID",' +
    '"items":{"<b>":[true,false]},"price":-12345678901234567890.10,' +
    '"at":"2026-01-31T14:00:00.123Z"}',
  protobuf:
    '{"order_id":18446744073709551615,"address":{"city":"München"},"status":"NEW",' +
    '"items":{"<b>":-1},"weights":[0.1,2.0],"price":{"currency_code":"EUR","units":5,"nanos":0},' +
    '"at":"2026-01-31T14:00:00.123Z","delay":"-10.5s","note":"","extra":{"a":[null,true,"b"]},' +
    '"origin":{"@type":"type.googleapis.com/shop.Address","value":{"city":"Brno"}}}',
  "json-schema": '{"order_id":9007199254740993,"address":{"city":"München"}}',
};

const cluster = new Cluster();
const registry = new Registry();
let browser, tab;

before(async () => {
  browser = await launch();
  await registry.start();
  await cluster.start(["a"], {
    "default.replication.factor": 1,
    "min.insync.replicas": 1,
    "console.schema.registry.url": registry.url,
    "console.schema.registry.basic.auth.user.info": USER_INFO,
  });
  const script = ["serializers/write.py", cluster.bootstrapServers[0], registry.url, PASSWORD];
  await promisify(execFile)(process.env.SERIALIZERS_PYTHON, script, { env: {} });
  tab = await Tab.open(browser, cluster.url);
  await tab.visit("/");
  await tab.logIn("admin");
});

after(async () => {
  await browser?.close();
  registry.stop();
  cluster.stop();
});

/** The key and the value of each record, without spaces. */
async function shown() {
  const texts = await tab.page.locator(".record dd:nth-of-type(-n+2)").allTextContents();
  return texts.map((it) => it.replace(/\s/g, ""));
}

/** On a busy machine the first page may come before its schemas. */
async function search(topic, parameters) {
  await until("the schemas", async () => {
    await tab.visit(link("/records", { topic, from: "oldest", ...parameters }));
    return !(await tab.text()).includes("no answer in time");
  });
  return shown();
}

function consume(command, ...more) {
  const login = [`schema.registry.url=${registry.url}`, `basic.auth.user.info=${USER_INFO}`];
  const properties = [...login, ...more].flatMap((it) => ["--property", it]);
  return cluster.tool(`${command} --partition 0 --from-beginning --max-messages 2`, ...properties);
}

for (const [topic, first] of Object.entries(ORDERS)) {
  const second = first.replace("München", "Plzeň");

  test(`a search finds ${topic} records, and shows them as JSON`, async () => {
    const byPointer = await search(topic, { match: "json", q: "/address/city=Plzeň" });
    assert.deepEqual(byPointer, ["70000", second]);
    await tab.page.locator("#match").selectOption("text");
    await tab.page.locator("#q").fill('"city": "münchen"');
    await tab.press("Search");
    assert.deepEqual(await shown(), ["70000", first]);
  });

  test(`the console consumer prints ${topic} records as JSON`, async () => {
    const printed = await consume(`${topic}-console-consumer --topic ${topic}`, "print.key=true");
    // A JSON payload keeps the spelling of its producer.
    const plain = printed.replace(/\\u..../g, (it) => JSON.parse(`"${it}"`)).replaceAll(" ", "");
    assert.equal(plain, `70000\t${first}\n70000\t${second}\n`);
  });
}

test("numbers and UUIDs are guessed and found, and a person can choose the format", async () => {
  const keys = ["29", "1795323748008", "-7", "8f14e45f-ceea-467f-a0e6-0b2f5c3d9a71"];
  const all = await search("numbers", { value_format: "float" });
  assert.deepEqual(all, keys.flatMap((key) => [key, "2.5"]));
  assert.match(await tab.text(), /int64 \(guessed\)/);
  assert.deepEqual(await search("numbers", { q: keys[3] }), [keys[3], "4004000000000000"]);
  assert.equal((await search("numbers", { key_format: "hex" }))[0], "000000000000001d");
});

test("the consumer prints ids, and skips an unknown schema only if it is told to", async () => {
  const printed = await consume("console-consumer --topic avro", "print.schema.ids=true");
  assert.match(printed, /}\t\d+\n.*}\t[-\da-f]{36}\n$/);
  const command = "console-consumer --topic unknown";
  await assert.rejects(consume(command), /offset 0 of unknown-0: .* has no schema 999/);
  assert.equal(await consume(`${command} --skip-message-on-error`), "plain\n");
});

test("in an outage pages show bytes and the reason, and nothing is silently skipped", async () => {
  registry.isDown = true;
  assert.match((await search("unknown"))[1], /^00000003e7/);
  assert.match(await tab.text(), /registry is unavailable: it answers 503/);
  const download = (topic) => tab.page.request.get(link("/records/export", { topic, q: "Mü" }));
  assert.equal((await download("unknown")).status(), 409);
  assert.equal((await (await download("avro")).json()).value_decoded, ORDERS.avro);
  const command = "console-consumer --topic avro --skip-message-on-error";
  await assert.rejects(consume(command), /terminating .* 503/);
  assert.deepEqual([...tab.faults, ...cluster.loggedErrors()], []);
});
