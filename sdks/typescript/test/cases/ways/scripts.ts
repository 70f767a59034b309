// Carries out the scripts of sdks/tests/workflows/edits.py, as the code version of this process has them.

import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { type Any, askModel, code, current, happen, step, way, withOptions, workflow, write } from './kit.js'
import { type Here, type Ops, orRejected } from './parts.js'
import { isFirst } from './versions.js'

const STEPS = Object.fromEntries([
  ...['pay', 'transfer', 'settle'].map((name) => [name, step(name, happen, { idempotent: false })]),
  ...['mail', 'post', 'notify'].map((name) => [name, step(name, happen)]),
  ['peek', step('peek', () => {}, { pure: true })],
])
const estimate = step('estimate', (text) => text, { pure: true })
/** A time that differs from all before and after the step. */
const clock = step('clock', () => sleep(3).then(() => sleep(3, Date.now())))

class Script {
  readonly #times: Record<string, number> = {}

  constructor(
    readonly run: string,
    readonly id: string,
    public amount = '',
  ) {}

  async perform(lines: Any[]): Promise<void> {
    const version = code.version || (isFirst(this) ? 'v1' : 'v2')
    for (const line of lines) if ((line.only ?? version) === version && (await this.#do(line)) === false) return
  }

  async #do(line: Any): Promise<unknown> {
    const [ctx, { run, id, amount }, times] = [current(), this, this.#times]
    const text = line.text?.replace('{}', amount)
    const tag = `${run} ${id} ${text}`
    switch (line.do) {
      case 'add':
        return (this.amount += text)
      case 'call': {
        const number: Record<string, string> = line.uuid ? { [line.uuid]: ctx.uuid() } : {}
        const options = { name: number.label, ifChanged: line.if_changed }
        return withOptions(STEPS[line.step], options)(tag, number.argument ?? '')
      }
      case 'propose':
        return (this.amount += (await this.#propose(line, tag)).split(' #')[0])
      case 'inner':
        return withOptions(INNER[line.only_in], { child: line.is_child })({ run, id, amount, lines: line.lines })
      case 'now':
        return (times[text] = +ctx.now())
      case 'clock':
        return (times[text] = await clock(tag))
      case 'order':
        return (this.amount += [...line.names].sort((a, b) => times[a]! - times[b]!).join(' '))
      case 'sleep':
        return ctx.sleep(line.ms)
      case 'signal':
        return ctx.signal(text, z.string())
      default:
        return (await Promise.all([this.#ask(line), this.perform(line.beside ?? [])]))[0]
    }
  }

  #propose({ by, text, instructions }: Any, prompt: string): Promise<string> {
    if (by === 'pure') return estimate(text)
    return by === 'llm' ? current().llm('proposal', { prompt, model: 'm' }) : askModel(prompt, false, instructions)
  }

  async #ask(line: Any): Promise<boolean> {
    const [ctx, text] = [current(), `${this.id} ${line.text}`]
    write(this.run, { shows: this.amount })
    return line.do === 'ask' ? ctx.ask(text, z.boolean()) : (await ctx.approve(text).catch(orRejected)) !== 'rejected'
  }
}

function refund({ run, id, amount, lines }: Any): Promise<void> {
  write(run, code)
  return new Script(run, id, amount).perform(lines)
}

/** The workflow of both versions, and those that only one has. */
const INNER = Object.fromEntries(
  ['', 'v1', 'v2']
    .filter((name) => way === 'plain' || ['', code.version].includes(name))
    .map((name) => [name, workflow(`refund${name}`, refund)]),
)

const script = ({ run }: Here, { id, lines }: Any) => new Script(run, id).perform(lines)

export const scripts: Ops = { script, replaced: script }
