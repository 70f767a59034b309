"""Workflows that use the database in every place: `python connections.py rules | crowd RUNS [unreleased]`."""

import json
import os
import sys
import time

import django

import crane

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
django.setup()

from django.db import connection, transaction  # noqa: E402
from shop.models import Order  # noqa: E402

if "unreleased" in sys.argv:
    crane._integrations.django.is_loaded = lambda: False


def others() -> int:
    """The connections that the server has besides that of this thread."""
    with connection.cursor() as cursor:
        cursor.execute("select count(*) - 1 from pg_stat_activity where usename = current_user")
        return cursor.fetchone()[0]


def until_released() -> None:
    deadline = time.monotonic() + 60
    while others():
        assert time.monotonic() < deadline, "a connection stays open"
        time.sleep(0.05)


@crane.step(retry=1)
def add(number: int) -> None:
    Order.objects.create(number=number)


@crane.step
async def add_async(number: int) -> None:
    await Order.objects.acreate(number=number)


@crane.tool
def count() -> int:
    return Order.objects.count()


@crane.workflow
def waiting(ctx: crane.sync.Flow, number: int) -> None:
    add(number)
    Order.objects.count()
    ctx.signal("go")
    Order.objects.count()


@crane.workflow
async def awaiting() -> int:
    await add_async(1)
    return await Order.objects.acount()


@crane.workflow
def unfinished(ctx: crane.sync.Flow) -> list[int]:
    """A transaction and a cursor each outlast a step and a wait."""
    with transaction.atomic():
        add(2)
        ctx.sleep(0.01)
        add(3)
    numbers = []
    for one in Order.objects.order_by("number").iterator(chunk_size=1):
        numbers.append(one.number)
        ctx.sleep(0.01)
    return [*numbers, count()]


def crowd() -> None:
    """All runs are there before the worker, so they begin at once."""
    handles = [waiting.start(number) for number in range(int(sys.argv[2]))]
    with crane.running(), crane.sync.Client() as client:
        deadline = time.monotonic() + 200
        while len(client.waits(limit=1000)) < len(handles) and time.monotonic() < deadline:
            if failed := client.list(status="failed", limit=1):
                sys.exit(failed[0].error)
            time.sleep(0.5)
        until_released()
        for handle in handles:
            handle.signal("go")
        for handle in handles:
            handle.result()
    print("orders:", Order.objects.count())


def rules() -> None:
    results = []
    with crane.running():
        for workflow in (awaiting, unfinished):
            results.append(workflow.run())
            until_released()
    print("results:", json.dumps(results))


{"crowd": crowd, "rules": rules}[sys.argv[1]]()
