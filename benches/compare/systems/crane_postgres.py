"""Crane on PostgreSQL."""

import kit

from . import crane


def setup():
    return "workflow; server on PostgreSQL, and a worker"


def version():
    return crane.version()


async def start(stack):
    return await crane.start(stack, CRANE__STORE__URL=stack.enter_context(kit.Postgres(durable=True)).url)
