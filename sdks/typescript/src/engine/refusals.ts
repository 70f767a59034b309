// What the node's refusal of an entry means for an attempt.

import { type ApiError, Permanent } from '../errors.js'
import { invalid } from '../protocol/messages.js'
import type { Attempt } from './attempt.js'
import type { Piece } from './outbox.js'
import { warn } from './warnings.js'

/** Returns the pieces of a refused entry to the attempt, which sends them again. */
export function putBack(attempt: Attempt, pieces: Piece[]): void {
  for (const piece of pieces) if (piece.list === 'calls') attempt.calls.returned(piece.call)
  attempt.outbox.pieces = [...pieces.filter(({ list }) => list !== 'calls' && list !== 'end'), ...attempt.outbox.pieces]
}

/** Puts a failure in the place of a piece that the node refuses. Returns whether there is one. */
export function replaceRefused(attempt: Attempt, piece: Piece, refusal: ApiError, replay: () => void): boolean {
  const reason = refusal.message
  if (piece.list === 'calls' && piece.call.request.isMap && refusal.status === 413) {
    const problem = `the items of the map over workflow "${piece.call.request.target}" are too large`
    attempt.calls.refuse(piece.call, `${problem}; pass ids instead of contents (${reason})`, 'limit_exceeded')
  } else if (piece.list === 'calls') attempt.calls.refuse(piece.call, `cannot send the call: ${reason}`)
  else if (['warnings', 'result_types', 'input_classes', 'checked'].includes(piece.list)) return true
  else if (piece.list === 'publications') {
    const problem = `the server refused to publish a value of "${piece.name}" (${reason})`
    warn(attempt.root, 'lost_publication', `${problem}; the run went on without it, so correct that ctx.publish`)
  } else if (piece.list === 'results' && piece.changes) {
    // The step has had its effect, and must not fail for its changes.
    const json = piece.json.replace(`,"changes":${piece.changes}`, '')
    attempt.outbox.pieces.unshift({ ...piece, json, changes: undefined })
    const problem = `a step changed its arguments, but the server refused to save that (${reason})`
    warn(attempt.root, 'unrecorded_change', `${problem}; let the step return the new values instead`)
  } else if (piece.list === 'end' && 'output' in attempt.outcome!) {
    attempt.outcome = { failure: invalid(`cannot send it: ${reason}`, false) }
  } else if (piece.list === 'results' && piece.output !== undefined) {
    const { id, attempt: number, isUnique } = piece
    const error = attempt.encodeError(invalid(`cannot send it: ${reason}`, isUnique))
    const json = `{"id":${JSON.stringify(id)},"attempt":${number},"error":${error}}`
    if (piece.isAhead) {
      attempt.outbox.pieces = []
      replay()
    }
    attempt.outbox.pieces.unshift({ list: 'results', json, id, attempt: number, isUnique })
  } else if (piece.list === 'end') return false
  else if (piece.list === 'proxy' || piece.list === 'unrecorded') {
    const problem = `cannot use the model proxy of the node, which may need an upgrade: ${reason}`
    attempt.bodies.fail(attempt.root, new Permanent(problem))
  } else attempt.bodies.fail(attempt.root, new Permanent(`cannot record what the workflow has done: ${reason}`))
  return true
}
