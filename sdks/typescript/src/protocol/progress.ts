// A report of progress, as `POST /work` has it.

import { encode } from '../serialization/encode.js'
import { describe } from './causes.js'

const PROGRESS_BYTES = 64 * 1024

/** The JSON of a report from a tool, or from a step of a function. If it cannot be sent, `log` gets the reason. */
export function progressItem(
  from: { task: string; step?: string; attempt?: number },
  data: unknown,
  log: (message: string) => void,
): string | undefined {
  let item: string
  try {
    item = `${JSON.stringify(from).slice(0, -1)},"data":${encode(data, 'data') ?? 'null'}}`
  } catch (error) {
    return void log(`progress was not sent (${describe(error)}); report only plain JSON`)
  }
  const bytes = Buffer.byteLength(item)
  return bytes > PROGRESS_BYTES ? void log(`progress of ${bytes} bytes was not sent; keep it within 64 KiB`) : item
}
