// The service of restate_typescript.py.

import * as restate from '@restatedev/restate-sdk'

const STEPS = Number(process.argv[2])

const add = async (n: number) => n + 1

const bench = restate.service({
  name: 'bench',
  handlers: {
    async chain(ctx: restate.Context, n: number) {
      for (let count = 0; count < STEPS; count++) n = await ctx.run('add', () => add(n))
      return n
    },
    async fan(ctx: restate.Context, n: number) {
      const steps = Array.from({ length: STEPS }, () => ctx.run('add', () => add(n)))
      return (await restate.RestatePromise.all(steps)).reduce((sum, one) => sum + one)
    },
  },
})

await restate.serve({ services: [bench], port: 9080 })
