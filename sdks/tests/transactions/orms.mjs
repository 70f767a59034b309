// Drizzle, Kysely and Prisma behind the manual's adapters, which office.py saves in the worker's folder.

import { existsSync } from 'node:fs'
import { CompiledQuery, Kysely, ParseJSONResultsPlugin, PostgresDialect } from 'kysely'
import pg from 'pg'

const ignore = () => {}
const adapter = (name) => import(`${process.cwd()}/${name}.mts`)

/** The database of each library, which logs in under its own name. Only the long tests generate Prisma's client. */
export async function orms(server) {
  const pool = (user) => new pg.Pool({ ...server, user }).on('error', ignore)
  const dialect = new PostgresDialect({ pool: pool('kysely').on('connect', (client) => client.on('error', ignore)) })
  const databases = {
    drizzle: (await adapter('drizzle')).fromDrizzle(pool('drizzle')),
    kysely: (await adapter('kysely')).fromKysely(new Kysely({ dialect, plugins: [new ParseJSONResultsPlugin()] })),
  }
  if (existsSync(new URL('generated', import.meta.url))) {
    const { PrismaPg } = await import('@prisma/adapter-pg')
    const { PrismaClient } = await import('./generated/client.ts')
    const prisma = new PrismaClient({ adapter: new PrismaPg({ ...server, user: 'prisma' }, { schema: 'prisma' }) })
    databases.prisma = (await adapter('prisma')).fromPrisma(prisma)
  }
  return databases
}

/** Runs a statement as an application does, if `db` is a transaction of one of these libraries. */
export function executeInOrm(db, statement) {
  if (db.$executeRawUnsafe) return db.$executeRawUnsafe(statement)
  if (db.executeQuery) return db.executeQuery(CompiledQuery.raw(statement))
  return db.execute?.(statement)
}

/** The rows as a library returns them that parses each text which is JSON. */
export function withParsedJson(rows) {
  function parsed(value) {
    try {
      return JSON.parse(value)
    } catch {
      return value
    }
  }
  return rows.map((row) => Object.fromEntries(Object.entries(row).map(([name, value]) => [name, parsed(value)])))
}
