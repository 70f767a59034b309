// bun --hot app.ts
import { running } from 'crane-runtime'
import { respond } from './routes.mts'

await running()
Bun.serve({ fetch: respond })
