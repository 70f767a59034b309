import { order } from './workflows.ts'

export async function respond(request: Request): Promise<Response> {
  const [, kind, id = ''] = new URL(request.url).pathname.split('/')
  if (kind === 'orders') {
    const handle = await order.options({ key: `order-${id}` }).start({ number: Number(id) })
    return Response.json(handle.runId)
  }
  if (kind !== 'payments') return new Response('not found', { status: 404 })
  const handle = await order.handle(id)
  await handle.signal('paid')
  return Response.json(await handle.result())
}
