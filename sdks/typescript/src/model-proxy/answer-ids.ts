// Reads the ids in an answer, so that those which a framework invents can be told from the provider's.

import type { Traffic } from '../engine/traffic.js'

const IDS = /"(?:id|call_id)"\s*:\s*"([^"\\]{0,200})"/g

type Part = { type?: string; index?: number; id?: string; call_id?: string }
type Message = { tool_calls?: Part[] }

/** Where an event or a whole answer has its tool calls, on any wire. */
interface Event {
  choices?: { index?: number; delta?: Message; message?: Message }[]
  content?: Part[]
  content_block?: Part
  index?: number
  output?: Part[]
  item?: Part
  output_index?: number
}

/** The ids of one answer. A framework invents one for a call that has none, or has that of another call. */
export class AnswerIds {
  readonly #byPlace = new Map<unknown, unknown>()
  #line = ''

  /** Takes the next bytes of a stream, or all of another answer. */
  note(traffic: Traffic, data: Buffer, isStream: boolean): void {
    const all = this.#line + data.toString('latin1')
    const text = isStream && data.length ? all.slice(0, all.lastIndexOf('\n') + 1) : all
    this.#line = all.slice(text.length)
    for (const [, id = ''] of text.matchAll(IDS)) {
      traffic.callIds.add(id)
      traffic.lacksIds ||= !id
    }
    if (traffic.lacksIds || !text.includes('"name"')) return
    for (const json of (isStream ? text.split('\n') : [text]).filter((one) => one.includes('"name"'))) {
      try {
        for (const [place, id] of calls(JSON.parse(json.replace(/^data:/, '')) as Event)) {
          if (!this.#byPlace.has(place)) this.#byPlace.set(place, id)
        }
      } catch {
        // What is no answer is left to the client.
      }
    }
    traffic.lacksIds = new Set([...this.#byPlace.values()].filter(Boolean)).size < this.#byPlace.size
  }
}

/** The place and the id of each tool call that begins in an event, or that a whole answer has. */
function* calls(event: Event): Generator<[unknown, unknown]> {
  for (const { index, delta, message } of event.choices ?? []) {
    for (const [place, call] of (delta ?? message)?.tool_calls?.entries() ?? []) {
      yield [`${index} ${delta ? (call.index ?? place) : place}`, call.id]
    }
  }
  const first = event.index ?? event.output_index ?? 0
  for (const [place, part] of (event.content ?? event.output ?? [event.content_block ?? event.item]).entries()) {
    if (part?.type === 'tool_use') yield [first + place, part.id]
    if (part?.type === 'function_call') yield [first + place, part.call_id]
  }
}
