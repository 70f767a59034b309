"""Reads each PDF that appears in inbox/, and books it. A person sees and approves the large ones first."""

import asyncio
from pathlib import Path

import books
import crane

client = crane.Client()
crane.tool(books.book)
crane.tool(books.tell_approver)


async def main() -> None:
    async with crane.running():
        await client.put_plan("invoice", Path("invoice.yaml"))
        while True:
            for path in sorted(Path("inbox").glob("*.pdf")):
                await client.run_plan("invoice", input={"scan": await crane.File.from_path_async(path)})
                path.replace(Path("submitted", path.name))
            await asyncio.sleep(1)
