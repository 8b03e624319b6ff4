// The pages and the forms of the console, for the tests and for the screenshots.

import { link } from "./browser.js";

/**
 * The address of each page, by name.
 * @param {Record<"classic" | "consumer" | "share" | "idle", string>} groups
 * @param {string} heldTopic a topic with an open transaction
 * @param {string} user may read the topic `orders`, and may not write to it
 */
export function pages(groups, heldTopic, user) {
  const right = { principal: `User:${user}`, type: "TOPIC", name: "orders" };
  const acl = { ...right, operation: "READ", host: "*", permission: "ALLOW", pattern: "LITERAL" };
  return {
    overview: "/",
    brokers: "/brokers",
    "broker-configs": "/brokers/configs?broker=2&q=rack",
    balance: "/brokers/balance?by=disk",
    bucket: "/bucket",
    zones: "/zones",
    mirrors: "/mirrors",
    topics: "/topics",
    "deleted-topics": "/topics/deleted",
    topic: "/topic?topic=orders",
    "topic-readers": "/topic?topic=orders&tab=readers",
    "topic-configuration": "/topic?topic=orders&tab=configuration",
    "topic-transaction": link("/topic", { topic: heldTopic }),
    records: "/records?topic=orders",
    groups: "/groups",
    group: link("/group", { group: groups.classic }),
    "group-consumer": link("/group", { group: groups.consumer }),
    "group-share": link("/group", { group: groups.share }),
    "group-idle": link("/group", { group: groups.idle }),
    acls: "/access",
    users: "/access/users",
    quotas: "/access/quotas",
    "why-denied": link("/access/why", { ...right, operation: "WRITE" }),
    drain: "/brokers/duty?broker=2&action=drain",
    rebalance: "/brokers/rebalance",
    "create-topic": "/topics/create",
    "change-config": "/topic/config?topic=orders&key=retention.ms",
    "add-partitions": "/topic/partitions?topic=orders",
    purge: "/topic/purge?topic=orders",
    "delete-topic": "/topic/delete?topic=orders",
    "restore-topic": "/topics/restore?topic=orders",
    redrive: "/topic/redrive?topic=orders",
    produce: "/records/produce?topic=orders",
    resend: "/records/resend?topic=orders&partition=0&offset=0",
    "delete-offsets": link("/group/offsets/delete", { group: groups.idle, topic: "orders" }),
    reset: link("/group/reset", { group: groups.idle }),
    "delete-group": link("/group/delete", { group: groups.idle }),
    "add-acl": "/access/acls/add",
    "delete-acl": link("/access/acls/delete", acl),
    "set-user": link("/access/users/set", { user }),
    "delete-user": link("/access/users/delete", { user, mechanism: "SCRAM-SHA-512" }),
    "set-quota": link("/access/quotas/set", { user }),
  };
}
