"""Writes records with confluent-kafka's serializers: write.py BROKERS REGISTRY_URL PASSWORD."""

import json
import struct
import sys
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID

import grpc
from confluent_kafka import Producer
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import (
    DoubleSerializer,
    IntegerSerializer,
    SerializationContext,
)

AT = datetime(2026, 1, 31, 14, 0, 0, 123000, UTC)

brokers, url, password = sys.argv[1:]
registry = SchemaRegistryClient({"url": url, "basic.auth.user.info": f"reader:{password}"})
producer = Producer({
    "bootstrap.servers": brokers,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": "admin",
    "sasl.password": password,
    "max.in.flight": 1,
    "on_delivery": lambda error, _: error and sys.exit(str(error)),
})


def record(name, **fields):
    fields = [{"name": field, "type": kind} for field, kind in fields.items()]
    return json.dumps({"type": "record", "name": name, "fields": fields})


def avro(city, config):
    registry.register_schema("shop/address", Schema(record("shop.Address", city="string"), "AVRO"))
    text = record(
        "shop.Order",
        order_id="long",
        address=["null", "Address"],
        status={"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]},
        items={"type": "map", "values": {"type": "array", "items": "boolean"}},
        price={"type": "bytes", "logicalType": "decimal", "precision": 22, "scale": 2},
        at={"type": "long", "logicalType": "timestamp-millis"},
    )
    schema = Schema(text, "AVRO", [SchemaReference("shop.Address", "shop/address", 1)])
    return AvroSerializer(registry, schema, conf=config), {
        "order_id": 2**53 + 1,
        "address": {"city": city},
        "status": "PAID",
        "items": {"<b>": [True, False]},
        "price": Decimal("-12345678901234567890.10"),
        "at": AT,
    }


def protobuf(city, config):
    order = grpc.protos("order.proto").Event.Order(
        order_id=2**64 - 1,
        address={"city": city},
        items={"<b>": -1},
        weights=[0.1, 2],
        price={"currency_code": "EUR", "units": 5},
        at=AT,
        delay={"seconds": -10, "nanos": -500_000_000},
        note={"value": ""},
        extra={"a": [None, True, "b"]},
    )
    order.origin.Pack(type(order.address)(city="Brno"))
    return ProtobufSerializer(type(order), registry, config), order


def json_schema(city, config):
    serializer = JSONSerializer('{"title": "Order", "type": "object"}', registry, conf=config)
    return serializer, {"order_id": 2**53 + 1, "address": {"city": city}}


for topic, make in {"avro": avro, "protobuf": protobuf, "json-schema": json_schema}.items():
    in_header = {"schema.id.serializer": header_schema_id_serializer}
    for city, config in {"München": {}, "Plzeň": in_header}.items():
        serialize, value = make(city, config)
        headers = []
        key_serializer = AvroSerializer(registry, '"long"', conf=config)
        key = key_serializer(70_000, SerializationContext(topic, "key", headers))
        value = serialize(value, SerializationContext(topic, "value", headers))
        producer.produce(topic, value, key, headers=headers)

for key in [
    struct.pack(">q", 29),
    struct.pack(">q", 1_795_323_748_008),
    IntegerSerializer()(-7),
    UUID("8f14e45f-ceea-467f-a0e6-0b2f5c3d9a71").bytes,
]:
    producer.produce("numbers", DoubleSerializer()(2.5), key)
for value in [b"\0\0\0\3\xe7no schema", b"plain"]:
    producer.produce("unknown", value)
sys.exit(producer.flush(60))
