// Plans in YAML. Only the server parses them.

import { readFile } from 'node:fs/promises'

/** A string with the YAML of a plan, or the `file:` URL of a file with it. */
export type YamlPlan = string | URL

/** Whether a plan is given as YAML. */
export function isYaml(plan: unknown): plan is YamlPlan {
  return typeof plan === 'string' || plan instanceof URL
}

/** Returns the body of a request. Throws for a string that looks like a name or a prompt. */
export async function readYaml(plan: YamlPlan): Promise<string> {
  if (plan instanceof URL) return readFile(plan, 'utf8')
  if (/\n|steps["']?\s*:/.test(plan)) return plan
  throw new TypeError(
    `invalid plan "${plan.slice(0, 40)}"; a string must contain YAML. Pass a file as pathToFileURL('plan.yaml'), ` +
      'or use planName or prompt with submit',
  )
}
