// LangGraph gives a node the answers to its `interrupt`s by their count. A step that the record answers takes none, so
// the record notes how far the step has counted, and a replay counts on to there.

import { type Questions, questionsOfNode, takeAnswers } from '../serialization/langchain.js'
import type { Call } from './call.js'

/** The questions of the graph's node that calls a step. */
export class Interrupts {
  #before = 0

  private constructor(readonly questions: Questions) {}

  /** Nothing unless the calling code belongs to a node. */
  static ofCaller(): Interrupts | undefined {
    const questions = questionsOfNode()
    return questions && new Interrupts(questions)
  }

  /** An attempt of the body begins. It gets the same answers as a failed one before it. */
  begin(call: Call): void {
    if (call.hasFailed && call.scope.open.size === 1) this.questions.interruptCounter = this.#before
    this.#before = this.questions.interruptCounter
  }

  /** Records which answers an attempt has taken. That is stored before the attempt's result. */
  end(call: Call): void {
    // The last question may have no answer yet.
    const last = Math.min(this.questions.interruptCounter, this.questions.resume.length - 1)
    for (let index = this.#before + 1; index <= last; index++) {
      call.scope.attempt.remember(idOf(call, index - this.#before), index, call.scope.id)
    }
  }

  /** Takes the answers that a step has taken in an earlier attempt of the function. */
  settle(call: Call): void {
    for (let number = 1; ; number++) {
      const noted = call.scope.attempt.record.get(idOf(call, number))
      if (!noted) return
      call.context?.runInAsyncScope(takeAnswers, undefined, this.questions, noted.value)
    }
  }
}

function idOf({ id }: Call, number: number): string {
  return `interrupt.${id}.${number}`
}
