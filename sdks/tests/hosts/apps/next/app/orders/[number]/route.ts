// app/orders/[number]/route.ts
import { order } from '../../../workflows'

export async function POST(_: Request, { params }: { params: Promise<{ number: string }> }) {
  const { number } = await params
  const handle = await order.options({ key: `order-${number}` }).start({ number: Number(number) })
  return Response.json(handle.runId)
}
