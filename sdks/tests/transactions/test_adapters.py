"""What only the manual's adapters for TypeScript's ORMs must do. The other tests of this folder run with them too."""

import os
import subprocess
from pathlib import Path

import pytest
from kit import eventually

from harness import BUILD
from transactions.office import BOOK, ORMS, Office, printed

pytestmark = pytest.mark.parametrize(("language", "dialect"), [("typescript", "postgresql")])

# Each program books through its library's models, and has a mistake that the types must show.
PROGRAMS = {
    "drizzle": """
        import { pgTable, serial, text } from 'drizzle-orm/pg-core'
        import pg from 'pg'
        const bookings = pgTable('bookings', { id: serial(), claim: text() })
        const pool = new pg.Pool({ connectionString, allowExitOnIdle: true })
        const database = fromDrizzle(pool, { schema: { bookings } })
        const beside = () => drizzle(pool).insert(bookings).values({})
        const book = transaction('book', database, async (db, claim: string) => {
          await db.transaction(async (inner) => {
            await inner.insert(bookings).values({ claim })
            inner.rollback()
          }).catch(() => {})
          await db.insert(bookings).values({ claim })
          // @ts-expect-error
          db.query.nothing
          return (await db.query.bookings.findFirst({ where: (one, { eq }) => eq(one.claim, claim) }))?.id
        })""",
    "kysely": """
        import { type Generated, Kysely as Root, PostgresDialect } from 'kysely'
        import pg from 'pg'
        const dialect = new PostgresDialect({ pool: new pg.Pool({ connectionString, allowExitOnIdle: true }) })
        const kysely = new Root<{ bookings: { id: Generated<number>; claim: string } }>({ dialect })
        const database = fromKysely(kysely)
        const beside = () => kysely.insertInto('bookings').values({ claim: '' }).execute()
        const book = transaction('book', database, async (db, claim: string) => {
          // @ts-expect-error
          db.insertInto('nothing')
          return (await db.insertInto('bookings').values({ claim }).returning('id').executeTakeFirstOrThrow()).id
        })""",
    "prisma": """
        import { PrismaPg } from '@prisma/adapter-pg'
        import { PrismaClient as Root } from './generated/client.ts'
        const adapter = new PrismaPg({ connectionString, allowExitOnIdle: true }, { schema: 'prisma' })
        const prisma = new Root({ adapter })
        const database = fromPrisma(prisma)
        const beside = () => prisma.bookings.create({ data: {} })
        const book = transaction('book', database, async (db, claim: string) => {
          // @ts-expect-error
          db.nothing
          return (await db.bookings.create({ data: { claim } })).id
        })""",
}
BEFORE = """import { client, transaction, workflow } from 'crane-runtime'
    import { z } from 'zod'
    const connectionString = process.env.DATABASE_URL"""
AFTER = """const input = z.object({})
    const payout = workflow('payout', { input, run() {} })
    const slip = transaction('slip', database, async () => void [await beside(), await payout.start({})])
    const settle = workflow('settle', { input, run: () => book('models') })
    const careless = workflow('careless', { input, run: () => slip() })
    console.log(await settle.run({}))
    await careless.run({})
    const runs = await client()
    for (const run of await runs.list()) {
      for (const { kind, message } of (await runs.get(run)).warnings ?? []) console.log(kind, message.split('"')[1])
    }"""


@pytest.mark.long
def test_the_timeout_rolls_back_while_the_function_hangs_and_a_late_write_is_refused(office: Office) -> None:
    def still_open() -> list[str]:
        statement = "SELECT usename FROM pg_stat_activity WHERE state = 'idle in transaction'"
        return [name for (name,) in office.admin.execute(statement) if name in office.libraries]

    # The library `interface` is the control, since it ignores the signal.
    office.libraries = [*ORMS, "interface"]
    script = ("SET LOCAL idle_in_transaction_session_timeout = 0", BOOK, "wait", BOOK)
    # The first use of a library may take longer than the timeout.
    office.book(BOOK).author()
    runs = office.book(*script, way="no undo", timeout="2s")
    runs.reach("inside")
    assert runs.failure() == ("timeout", 1)
    eventually(still_open, holds=lambda names: names == ["interface"])
    runs.open("inside")
    runs.reach("returned")
    eventually(still_open, holds=lambda names: not names)
    assert runs.written() == (0, 0)


@pytest.mark.long
@pytest.mark.parametrize("orm", PROGRAMS)
def test_a_function_uses_typed_models_and_is_warned_of_what_it_does_beside(
    office: Office, orm: str, tmp_path: Path
) -> None:
    (tmp_path / "example.mts").write_text(
        "\n".join([printed(f"const from{orm.title()}"), BEFORE, PROGRAMS[orm], AFTER])
    )
    for name in ("node_modules", "generated"):
        (tmp_path / name).symlink_to(BUILD / "installed" / name)
    options = "--strict --noEmit --skipLibCheck --allowImportingTsExtensions --module nodenext --target es2022".split()
    subprocess.run(["tsc", *options, "example.mts"], cwd=tmp_path, check=True)
    variables = os.environ | {"DATABASE_URL": office.postgres.url.replace("crane@", f"{orm}@")}
    output = subprocess.check_output(["node", "example.mts"], cwd=tmp_path, env=variables, text=True)
    [(booking,)] = office.sql(orm, "SELECT id FROM bookings WHERE claim = 'models'")
    assert output.splitlines() == [str(booking), "write_beside_transaction slip", "request_in_transaction slip"]
