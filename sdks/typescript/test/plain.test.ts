// Plain data takes a short way to its JSON, which must give the same text: the ids of calls are hashes of it.

import assert from 'node:assert/strict'
import { it } from 'node:test'

type Encode = (value: unknown, name: string, rules: { isSorted: boolean }) => string

const { encode } = (await import(new URL('../serialization/encode.js', import.meta.resolve('crane-runtime')).href)) as {
  encode: Encode
}
const TEXTS = [
  '',
  'a',
  'a b',
  'a!',
  'ab',
  'a"',
  'a\\',
  'a\n',
  '10',
  '9',
  'é',
  '😀',
  '\uffff',
  '\ud800',
  '\udc00',
  '\\ud800',
]
const NUMBERS = [0, -0, 1 / 7, 1e-7, 2 ** 53, 2 ** 63, 2 ** 64, -(2 ** 63), 1e21, NaN]
const OTHERS = [null, undefined, true, 2n ** 60n, new Date(0), new Set([2, 1]), { [Symbol()]: 1 }, () => {}]

let seed = 1
const below = (limit: number) => (seed = (seed * 48_271) % 2_147_483_647) % limit
const one = <T>(all: T[]) => all[below(all.length)]!

function random(depth: number): unknown {
  const some = <T>(make: () => T) => Array.from({ length: below(4) }, make)
  if (!depth || !below(5)) return one<unknown>(one<unknown[]>([TEXTS, TEXTS, NUMBERS, OTHERS]))
  if (below(3)) return Object.fromEntries(some(() => [one(TEXTS), random(depth - 1)]))
  return some(() => random(depth - 1))
}

function attempt(value: unknown, isSorted: boolean): string {
  try {
    return encode(value, 'value', { isSorted })
  } catch (error) {
    return String(error)
  }
}

it('writes plain data as it writes any other value', () => {
  for (let count = 0; count < 5_000; count++) {
    const value = [random(3)]
    // An object with `toJSON` takes the general way, with all that is in it.
    for (const isSorted of [false, true]) {
      assert.equal(attempt(value, isSorted), attempt({ toJSON: () => value }, isSorted))
    }
  }
})

it('still refuses a value that contains itself', () => {
  const value: unknown[] = []
  value.push(value, value)
  assert.match(attempt(value, true), /value\.0 is a circular reference/)
})
