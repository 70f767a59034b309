import { order } from '../../../workflows'

export async function POST(_: Request, { params }: { params: Promise<{ run: string }> }) {
  const handle = await order.handle((await params).run)
  await handle.signal('paid')
  return Response.json(await handle.result())
}
