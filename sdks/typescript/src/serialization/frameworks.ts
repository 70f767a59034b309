// What the SDK knows of the objects that other frameworks pass to tools. It goes by their shapes, and imports none.
//
// Any other framework's context is recognized by who passes it. These shapes also hold where the user's code hands a
// context on, and records depend on them: for the ids of calls, and for the paths of changes.

// The members with the user's data in a context of the Vercel AI SDK, of OpenAI Agents and LangGraph, and of Mastra.
const STATE = ['experimental_context', 'context', 'requestContext', 'runtimeContext']

/** Whether it is a framework's context that has the id of the model's call itself. */
export function hasToolCallId(value: unknown): value is { toolCallId: string } {
  return isObject(value) && 'toolCallId' in value && typeof value.toolCallId === 'string'
}

/** The id of the model's call, if the value has that call as `toolCall`. */
export function idOfToolCall(value: unknown): string | undefined {
  type Details = { toolCall?: { type?: unknown; id?: unknown; callId?: unknown } } | null | undefined
  const call = (value as Details)?.toolCall
  const id = call?.type === 'function_call' ? call.callId : call?.type === 'tool_call' ? call.id : undefined
  return typeof id === 'string' ? id : undefined
}

/** Whether it is the context of Mastra or the config of LangChain. Neither says anything about the call. */
export function isSupplied(value: unknown): value is { agent?: unknown } {
  if (!isObject(value)) return false
  if ('recursionLimit' in value) return 'configurable' in value || 'callbacks' in value
  return !!registryOf(value.requestContext) && ('mastra' in value || 'observe' in value)
}

/** The user's state in a framework's context, by the names of its members. */
export function stateOf(context: unknown): [string, object][] {
  if (!isObject(context)) return []
  return STATE.flatMap((name): [string, object][] => {
    const state = context[name]
    return isObject(state) ? [[name, registryOf(state) ?? state]] : []
  })
}

/** Whether a member of a context needs no further look: `stateOf` has it, or it is the AI SDK's conversation. */
export function isKnownMember(context: object, name: string): boolean {
  return STATE.includes(name) ? isObject(Reflect.get(context, name)) : name === 'messages' && hasToolCallId(context)
}

/** Mastra's request context keeps its members in a map. */
function registryOf(value: unknown): object | undefined {
  return isObject(value) && typeof value.get === 'function' && value.registry instanceof Map
    ? value.registry
    : undefined
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
