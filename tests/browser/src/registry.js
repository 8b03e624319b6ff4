// The part of Confluent's API that serializers and the console use, in memory, with a Basic login.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { text } from "node:stream/consumers";

import { PASSWORD } from "./cluster.js";

export const USER_INFO = `reader:${PASSWORD}`;

export class Registry {
  /** Each subject has one version. @type {{id: number, guid: string, subject: string}[]} */
  #schemas = [];
  #server = http.createServer(async (request, response) => {
    const [status, body] = this.#answer(request, await text(request));
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  url = "";
  isDown = false;

  async start() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    const { port } = /** @type {import("node:net").AddressInfo} */ (this.#server.address());
    this.url = `http://127.0.0.1:${port}`;
  }

  stop() {
    this.#server.close().closeAllConnections();
  }

  /**
   * @param {http.IncomingMessage} request
   * @param {string} body
   * @returns {[number, object]}
   */
  #answer({ method, url, headers }, body) {
    if (this.isDown) return [503, {}];
    if (headers.authorization !== `Basic ${btoa(USER_INFO)}`) return [401, {}];
    const { pathname } = new URL(url ?? "", this.url);
    const [, collection, name, id] = pathname.split("/").map(decodeURIComponent);
    const found = this.#schemas.find((it) =>
      collection === "schemas" ? [`${it.id}`, it.guid].includes(id) : it.subject === name,
    );
    if (found) return [200, found];
    if (method === "POST") return [200, this.#register(name, body)];
    return [404, { error_code: 40403, message: "Schema not found" }];
  }

  /**
   * @param {string} subject
   * @param {string} body
   */
  #register(subject, body) {
    const id = this.#schemas.length + 1;
    const schema = { ...JSON.parse(body), id, guid: randomUUID(), subject, version: 1 };
    if (schema.schemaType === "AVRO") delete schema.schemaType;
    // Python registers descriptors, and Confluent's registry returns text. Only this schema becomes
    // text here, so that its reference tests the other form.
    if (subject === "protobuf-value") {
      const file = new URL("../serializers/order.proto", import.meta.url);
      schema.schema = fs.readFileSync(file, "utf8");
    }
    this.#schemas.push(schema);
    return schema;
  }
}
