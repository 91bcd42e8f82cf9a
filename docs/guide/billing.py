"""Writes each order from Kafka to PostgreSQL: the example of docs/guide/your-program.md.

Usage: billing.py commit-first|commit-afterwards|unique-key DATABASE_URL
Needs confluent-kafka and psycopg. It creates the table `invoices`; `unique-key` needs a new one.
"""

import json
import os
import signal
import sys
import time

import psycopg
from confluent_kafka import Consumer, KafkaException

mode, database_url = sys.argv[1:]
stopping = []
signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))

database = psycopg.connect(database_url, autocommit=True)
constraint = "unique" if mode == "unique-key" else ""
database.execute(f"create table if not exists invoices (id bigint {constraint})")
insert = "insert into invoices values (%s) on conflict do nothing"

consumer = Consumer({
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "group.id": "billing",
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
})
consumer.subscribe(["orders"])


def commit():
    """Returns whether the offsets are committed. A rebalance or an outage prevents that."""
    try:
        consumer.commit(asynchronous=False)
        return True
    except KafkaException as error:
        print("cannot commit:", error, flush=True)
        return False


while not stopping:
    orders = [message for message in consumer.consume(100, 0.1) if not message.error()]
    if orders and mode == "commit-first":
        commit()
    for order in orders:
        time.sleep(0.04)  # The work that an invoice takes.
        database.execute(insert, [int(json.loads(order.value())["id"])])
    if orders and mode != "commit-first":
        commit()
consumer.close()
