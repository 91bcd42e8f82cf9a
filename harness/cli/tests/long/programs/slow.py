"""Copies orders to invoices at least once and in order, but more slowly than they arrive."""

import os
import signal
import time

from confluent_kafka import Consumer, KafkaException, Producer

SECONDS_PER_ORDER = 0.07

stopping = []
signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))

cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(cluster | {"enable.idempotence": True, "delivery.timeout.ms": 0})
consumer = Consumer(cluster | {
    "group.id": "billing",
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
})
consumer.subscribe(["orders"])


def exit_on_failure(error, _message):
    if error:
        print("cannot write:", error, flush=True)
        os._exit(1)


while not stopping:
    orders = [message for message in consumer.consume(10, 0.1) if not message.error()]
    for order in orders:
        time.sleep(SECONDS_PER_ORDER)
        producer.produce("invoices", order.value(), order.key(), on_delivery=exit_on_failure)
    producer.flush()
    try:
        if orders:
            consumer.commit(asynchronous=False)
    except KafkaException as error:
        print("cannot commit:", error, flush=True)
consumer.close()
