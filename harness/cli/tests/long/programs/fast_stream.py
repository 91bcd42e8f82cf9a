"""Copies orders to invoices with FastStream. Usage: fast_stream.py defaults|tuned"""

import asyncio
import os
import sys

from faststream import AckPolicy, FastStream
from faststream.kafka import KafkaBroker

is_tuned = sys.argv[1] == "tuned"
of_producer = {"acks": "all", "enable_idempotence": True} if is_tuned else {}
of_consumer = {"ack_policy": AckPolicy.NACK_ON_ERROR} if is_tuned else {}
broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), **of_producer)


@broker.subscriber("orders", group_id="billing", auto_offset_reset="earliest", **of_consumer)
@broker.publisher("invoices")
async def bill(order: dict) -> dict:
    return {"order": order["id"]}


asyncio.run(FastStream(broker).run())
