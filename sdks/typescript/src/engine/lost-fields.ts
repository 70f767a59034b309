// The fields of an error that the record lacks, or has only in their JSON form.
//
// Most are never read, such as the request inside a library's error. So the warning comes when code reads one.

import { cross } from '../serialization/borders.js'
import { currentScope } from './scope.js'
import { warn } from './warnings.js'

/** Whether the error that is rebuilt from the record has the same in a field. Nobody misses a method, or an empty field. */
export function isKept(value: unknown, isRecorded: boolean): boolean {
  if (value === undefined || value === null || typeof value === 'function') return true
  return isRecorded && !cross(value, { name: 'data', what: 'an error', receiver: 'plain' })
}

/** Has each read of these fields of a rebuilt error give a warning, until the field is set. */
export function watchLost(error: Error, className: string, names: string[], step: string): void {
  for (const name of names) {
    const known = Object.getOwnPropertyDescriptor(error, name)
    // The error's class may have a getter of this name.
    if (!known && name in error) continue
    const loss = known ? 'arrives changed' : 'is missing'
    const problem = `the field "${name}" of a ${className} ${loss} after Crane saved that error`
    const advice =
      "put only small, plain JSON into it, and have the class extend Permanent or list it in the worker's `errors`"
    Object.defineProperty(error, name, {
      configurable: true,
      enumerable: !!known,
      get(): unknown {
        const scope = currentScope()
        if (scope) warn(scope, 'changed_value', `${problem}; ${advice}`, step)
        return known?.value
      },
      set(value: unknown) {
        Object.defineProperty(error, name, { value, writable: true, configurable: true, enumerable: true })
      },
    })
  }
}
