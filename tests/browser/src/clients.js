// Fills a cluster with topics, users, records, groups and transactions, as the user `admin`.

import kafkajs from "kafkajs";

import { PASSWORD } from "./cluster.js";
import { PATIENCE_MS, until } from "./wait.js";

const MEMBER_TOOLS = {
  classic: "console-consumer --from-beginning",
  consumer: "console-consumer --from-beginning --command-property group.protocol=consumer",
  share: "console-share-consumer",
};

export class Clients {
  #cluster;
  #kafka;
  /** @type {kafkajs.Producer[]} */
  #producers = [];

  /** @param {import("./cluster.js").Cluster} cluster */
  constructor(cluster, clientId = "shop") {
    this.#cluster = cluster;
    this.#kafka = new kafkajs.Kafka({
      clientId,
      brokers: cluster.bootstrapServers,
      sasl: { mechanism: "scram-sha-512", username: "admin", password: PASSWORD },
      connectionTimeout: PATIENCE_MS,
      authenticationTimeout: PATIENCE_MS,
      retry: { initialRetryTime: 100, retries: 10 },
      logLevel: kafkajs.logLevel.NOTHING,
    });
  }

  /**
   * @param {string} topic
   * @param {number} partitions
   * @param {string[]} configs
   */
  async createTopic(topic, partitions, ...configs) {
    const options = configs.flatMap((config) => ["--config", config]);
    const create = `topics --create --topic ${topic} --partitions ${partitions}`;
    await this.#cluster.tool(create, ...options);
  }

  /**
   * @param {string} user
   * @param {string[][]} acls each has the options of one `kafka-acls.sh --add`
   */
  async createUser(user, ...acls) {
    await this.configureUser(user, `SCRAM-SHA-512=[password=${PASSWORD}]`);
    for (const acl of acls) {
      await this.#cluster.tool("acls --add --allow-principal", `User:${user}`, ...acl);
    }
  }

  /**
   * @param {string} user
   * @param {string} config
   */
  async configureUser(user, config) {
    const alter = `configs --alter --add-config ${config} --entity-type users --entity-name`;
    await this.#cluster.tool(alter, user);
  }

  /** @param {kafkajs.ProducerConfig} [config] */
  async producer(config) {
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
    const producer = this.#kafka.producer({ createPartitioner, ...config });
    this.#producers.push(producer);
    await producer.connect();
    return producer;
  }

  /**
   * Writes a record in a transaction that stays open for 15 minutes.
   * @param {string} transactionalId
   * @param {string} topic
   * @param {kafkajs.Message} message
   */
  async openTransaction(transactionalId, topic, message) {
    const producer = await this.producer({ transactionalId, transactionTimeout: 900_000 });
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [message] });
  }

  /**
   * Starts a member, and waits until its group lists it.
   * @param {keyof typeof MEMBER_TOOLS} kind
   * @param {string} group
   * @param {string} topic
   * @param {string} clientId
   */
  async join(kind, group, topic, clientId) {
    const member = `${MEMBER_TOOLS[kind]} --topic ${topic} --group`;
    this.#cluster.startTool(member, group, "--command-property", `client.id=${clientId}`);
    const describe = `${kind === "share" ? kind : "consumer"}-groups --describe --members --group`;
    await until(`${clientId} is in ${group}`, async () => {
      // The tool fails until the group exists.
      return (await this.#cluster.tool(describe, group).catch(() => "")).includes(clientId);
    });
  }

  /**
   * Creates a group without members.
   * @param {string} group
   * @param {string} topic
   * @param {number} offset
   */
  async commit(group, topic, offset) {
    const reset = `consumer-groups --reset-offsets --execute --to-offset ${offset}`;
    await this.#cluster.tool(reset, "--topic", topic, "--group", group);
  }

  async close() {
    await Promise.all(this.#producers.map((producer) => producer.disconnect()));
  }
}
