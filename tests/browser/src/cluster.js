// Three brokers on loopback, with zones, SCRAM, ACLs and a console each.
//
// The brokers, the tools and their folder do not outlive this process.

import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import { promisify } from "node:util";

import { PATIENCE_MS, until } from "./wait.js";

/** @typedef {import("node:child_process").ChildProcess} ChildProcess */
/** @typedef {{id: number, zone: string, client: number, peer: number, controller: number}} Node */

/** The password of every user. */
export const PASSWORD = "console-secret";

const BROKER = program("ODRADEK_BROKER");
const CLI = program("ODRADEK_CLI");
const MODULES = "org.apache.kafka.common.security";

export class Cluster {
  #folder = fs.mkdtempSync(path.join(os.tmpdir(), "odradek-browser-"));
  /** @type {Node[]} */
  #nodes = [];
  /** @type {Map<number, ChildProcess>} */
  #brokers = new Map();
  /** @type {ChildProcess[]} */
  #tools = [];
  /** The console of the first broker. */
  url = "";

  /**
   * Starts one broker in each zone. The user `admin` is a super user.
   * @param {string[]} zones
   * @param {Record<string, string | number>} more further settings of each broker
   */
  async start(zones, more = {}) {
    process.once("exit", () => this.stop());
    for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
    const ports = await freePorts(zones.length * 3);
    this.#nodes = zones.map((zone, index) => {
      const [client, peer, controller] = ports.slice(index * 3);
      return { id: index + 1, zone, client, peer, controller };
    });
    this.#writeProperties("admin", {
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "SCRAM-SHA-512",
      "sasl.jaas.config":
        `${MODULES}.scram.ScramLoginModule required username="admin" password="${PASSWORD}";`,
    });
    await Promise.all(this.#nodes.map((node) => this.#startBroker(node, more)));
    this.url = await until("the console's address", () => {
      return /console at (http\S+)/.exec(this.#log(1))?.[1];
    });
  }

  get bootstrapServers() {
    return this.#nodes.map((node) => `127.0.0.1:${node.client}`);
  }

  /**
   * Runs a command-line tool as `admin`, and returns its output.
   * @param {string} words the arguments that contain no spaces
   * @param {string[]} more
   */
  tool(words, ...more) {
    return runCli(this.#toolArguments(words, more));
  }

  /**
   * Like `tool`, for a consumer that runs until the cluster stops.
   * @param {string} words
   * @param {string[]} more
   */
  startTool(words, ...more) {
    this.#tools.push(spawn(CLI, this.#toolArguments(words, more), { stdio: "ignore" }));
  }

  /** @param {number} id */
  kill(id) {
    this.#brokers.get(id)?.kill("SIGKILL");
  }

  /**
   * Stops a broker's process, whose connections stay open.
   * @param {number} id
   */
  hang(id) {
    this.#brokers.get(id)?.kill("SIGSTOP");
  }

  /** The ERROR lines and the panics of all brokers. */
  loggedErrors() {
    const lines = this.#nodes.flatMap((node) => this.#log(node.id).split("\n"));
    return lines.filter((line) => / ERROR |panicked at/.test(line));
  }

  stop() {
    for (const child of [...this.#tools, ...this.#brokers.values()]) child.kill("SIGKILL");
    fs.rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }

  /**
   * @param {Node} node
   * @param {Record<string, string | number>} more
   */
  async #startBroker(node, more) {
    const data = path.join(this.#folder, `data-${node.id}`);
    const properties = { ...settings(node, this.#nodes, data), ...more };
    const file = this.#writeProperties(`broker-${node.id}`, properties);
    await runCli([
      ...["storage", "format", "--cluster-id", "shop-production", "--config", file],
      ...["--add-scram", `SCRAM-SHA-512=[name=admin,password=${PASSWORD}]`],
    ]);
    const log = fs.openSync(path.join(this.#folder, `${node.id}.log`), "a");
    const broker = spawn(BROKER, [file], { stdio: ["ignore", log, log] });
    fs.closeSync(log);
    this.#brokers.set(node.id, broker);
    await until(`broker ${node.id} is ready`, () => {
      if (broker.exitCode !== null) throw new Error(`a broker ended:\n${this.#log(node.id)}`);
      return this.#log(node.id).includes("ready after");
    });
  }

  /** @param {number} id */
  #log(id) {
    return fs.readFileSync(path.join(this.#folder, `${id}.log`), "utf8");
  }

  /**
   * @param {string} words
   * @param {string[]} more
   */
  #toolArguments(words, more) {
    return [
      ...words.split(" "),
      ...more,
      ...["--bootstrap-server", this.bootstrapServers.join(",")],
      ...["--command-config", path.join(this.#folder, "admin.properties")],
    ];
  }

  /**
   * @param {string} name
   * @param {Record<string, string | number>} properties
   */
  #writeProperties(name, properties) {
    const file = path.join(this.#folder, `${name}.properties`);
    const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}\n`);
    fs.writeFileSync(file, lines.join(""));
    return file;
  }
}

/**
 * Brokers log in to each other, so `User:ANONYMOUS` has no rights that a console could borrow.
 * @param {Node} node
 * @param {Node[]} nodes
 * @param {string} data
 */
function settings(node, nodes, data) {
  const ports = { CLIENT: node.client, PEER: node.peer, CONTROLLER: node.controller };
  const login =
    `${MODULES}.plain.PlainLoginModule required ` +
    `username="broker" password="${PASSWORD}" user_broker="${PASSWORD}";`;
  return {
    "node.id": node.id,
    "broker.rack": node.zone,
    "log.dirs": data,
    "process.roles": "broker,controller",
    "controller.quorum.voters": nodes.map((it) => `${it.id}@127.0.0.1:${it.controller}`).join(),
    listeners: Object.entries(ports).map(([name, port]) => `${name}://127.0.0.1:${port}`).join(),
    "listener.security.protocol.map": Object.keys(ports).map((it) => `${it}:SASL_PLAINTEXT`).join(),
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "PEER",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.peer.plain.sasl.jaas.config": login,
    "listener.name.controller.plain.sasl.jaas.config": login,
    "listener.name.client.sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin;User:broker",
    "admin.listener": "127.0.0.1:0",
    "console.listener": "127.0.0.1:0",
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "share.coordinator.state.topic.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
    // A browser's start must not fence a broker on a busy machine.
    "broker.session.timeout.ms": 9000,
  };
}

/** @param {string[]} words */
async function runCli(words) {
  return (await promisify(execFile)(CLI, words, { timeout: PATIENCE_MS })).stdout;
}

/** @param {string} variable */
function program(variable) {
  const file = process.env[variable];
  if (!file) throw new Error(`${variable} is not set: run "cargo xtask console"`);
  return file;
}

/**
 * The ports are below the ephemeral range, so no outgoing connection takes one before its broker.
 * They are above the ports of the other steps of CI, which may run at the same time.
 * @param {number} count
 */
export async function freePorts(count, first = randomInt(26_000, 30_000)) {
  const ports = [];
  for (let port = first; ports.length < count; port++) {
    const server = net.createServer().listen(port, "127.0.0.1");
    if (await once(server, "listening").catch(() => false)) {
      await once(server.close(), "close");
      ports.push(port);
    }
  }
  return ports;
}
