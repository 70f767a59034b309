// A framework that Crane has never heard of. The test installs it as the package `agentry`.

type Tool = (input: object, invocation: object) => Promise<unknown>

class Invocation {
  constructor(readonly memory: Map<string, unknown>) {}
}

/** Like most frameworks, it shows an error only to its model. Some give a tool an object without a class. */
export async function use(tool: Tool, memory: Map<string, unknown>, input: object, hasClass: boolean) {
  try {
    return await tool(input, hasClass ? new Invocation(memory) : { memory, emit() {} })
  } catch {
    return 'the tool has failed'
  }
}
