// While a test scripts models, a new client finds the key on which it insists, and none that could pay.

const PLACEHOLDER = 'crane-adds-the-key'
const VARIABLES = {
  OPENAI_API_KEY: PLACEHOLDER,
  ANTHROPIC_API_KEY: PLACEHOLDER,
  GEMINI_API_KEY: PLACEHOLDER,
  GOOGLE_API_KEY: PLACEHOLDER,
  GOOGLE_GENERATIVE_AI_API_KEY: PLACEHOLDER,
  // OpenAI Agents would send its traces to OpenAI.
  OPENAI_AGENTS_DISABLE_TRACING: '1',
}

const originals = new Map<string, string | undefined>()
let users = 0

/** Returns the function that puts the keys back. Servers may close in any order, and the last one does it. */
export function replaceKeys(): () => void {
  for (const [name, value] of users++ ? [] : Object.entries(VARIABLES)) {
    // Google's client reads either of its two variables, and warns if both are set.
    if (name === 'GOOGLE_API_KEY' && !(name in process.env)) continue
    originals.set(name, process.env[name])
    process.env[name] = value
  }
  return () => {
    if (--users) return
    for (const [name, value] of originals) {
      if (value === undefined) delete process.env[name]
      else process.env[name] = value
    }
    originals.clear()
  }
}
