// prints: This is a test
import { client, running, step, workflow } from 'crane-runtime'
import { z } from 'zod'

const alert = step('alert', (text: string) => console.log(text))

workflow('on_failure', {
  input: z.object({ data: z.object({ run_id: z.string().nullable(), text: z.string() }) }),
  run: ({ data }) => alert(`Run ${data.run_id} has failed: ${data.text}`),
})

const service = await running()
const crane = await client()
await crane.putSubscription('failures', { plan: 'on_failure', events: ['run.failed'] })
await crane.testSubscription('failures')
await service.stop()
