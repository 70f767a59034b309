// deno run --allow-all --watch app.ts
import { running } from 'crane-runtime'
import { respond } from './routes.mts'

await running()
Deno.serve({ port: Number(Deno.env.get('PORT')) }, respond)
