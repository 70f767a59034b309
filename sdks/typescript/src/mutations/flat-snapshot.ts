// What literals and arrays hold at one moment, in one flat list. Most steps change nothing, and this shows it cheaply.
// The structures that tell what has changed are built from it only when they are needed.

import { isPlain } from '../serialization/content.js'

const DEEPEST = 64

/** What is directly inside a container: its members, or its items. A date has its time as its only item. */
export type Content = Map<unknown, unknown> | unknown[]

/** The content of some values, at any depth. No getter of a literal is called. */
export class FlatSnapshot {
  /** Where each container begins in `#flat`. */
  readonly #starts = new Map<object, number>()
  /** For each container: its size, and then its items, or its names and values in turn. */
  readonly #flat: unknown[] = []

  /** Nothing if the values contain any other object, or a getter. */
  static of(values: Iterable<unknown>): FlatSnapshot | undefined {
    const flat = new FlatSnapshot()
    try {
      for (const value of values) if (!flat.#add(value, 0)) return undefined
      return flat
    } catch {
      // A proxy has thrown. The general way reports that.
      return undefined
    }
  }

  /** Whether all containers hold the same, in the same order. */
  get isIntact(): boolean {
    const flat = this.#flat
    let at = 0
    for (const container of this.#starts.keys()) {
      if (Array.isArray(container)) {
        if (flat[at++] !== container.length) return false
        for (let index = 0; index < container.length; index++)
          if (!Object.is(flat[at++], container[index])) return false
        continue
      }
      const names = Object.keys(container)
      if (flat[at++] !== names.length) return false
      for (const name of names) {
        const field = Object.getOwnPropertyDescriptor(container, name)
        if (flat[at++] !== name || !field || !('value' in field) || !Object.is(flat[at++], field.value)) return false
      }
    }
    return true
  }

  /** What one of its containers held. */
  contentOf(container: object): Content {
    const flat = this.#flat
    const start = this.#starts.get(container)! + 1
    const size = flat[start - 1] as number
    if (Array.isArray(container)) return flat.slice(start, start + size)
    const members = new Map<unknown, unknown>()
    for (let at = start; at < start + 2 * size; at += 2) members.set(flat[at], flat[at + 1])
    return members
  }

  #add(value: unknown, depth: number): boolean {
    if (typeof value !== 'object' || value === null || this.#starts.has(value)) return true
    const flat = this.#flat
    const start = flat.length
    this.#starts.set(value, start)
    if (Array.isArray(value)) {
      if (Object.getPrototypeOf(value) !== Array.prototype) return false
      flat.push(value.length)
      for (let index = 0; index < value.length; index++) flat.push(value[index])
    } else {
      if (!isPlain(value)) return false
      const names = Object.keys(value)
      flat.push(names.length)
      for (const name of names) {
        const field = Object.getOwnPropertyDescriptor(value, name)
        if (!field || !('value' in field)) return false
        flat.push(name, field.value)
      }
    }
    for (let at = start + 1, end = flat.length; at < end; at++) {
      if (typeof flat[at] === 'object' && (depth === DEEPEST || !this.#add(flat[at], depth + 1))) return false
    }
    return true
  }
}
