// Writes the signatures in the TypeScript reference from the SDK's source. With --check, it only compares them.
//
//     . sdks/tools.bash && use_tools && NODE_PATH=$node_modules node docs/typescript-signatures.mjs [--check]
//
// A comment such as `<!-- signatures: workflow/step step StepSettings -->` names a file and its declarations. Semicolons
// separate several files. The block of code behind the comment gets those declarations without bodies or private members.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'

/** @import { Node } from 'typescript' */

const SDK = new URL('../sdks/typescript/', import.meta.url)
const PAGE = new URL('workflows-typescript-reference.md', import.meta.url)
const BLOCK = /^(<!-- signatures: (.*) -->\n)(```ts\n[^]*?^```\n)?/gm

/** @type {typeof import('typescript')} */
const ts = createRequire(SDK)('typescript')

/** @param {Node} node */
function nameOf(node) {
  return ts.getNameOfDeclaration(/** @type {import('typescript').Declaration} */ (node))?.getText()
}

/**
 * Leaves out private members, and the implementation behind overloads.
 * @param {readonly Node[]} nodes
 */
function visible(nodes) {
  return nodes.filter((node, at) => {
    const isInternal = ts.getJSDocTags(node).some((tag) => tag.tagName.text === 'internal')
    const isImplementation = 'body' in node && node.body && at > 0 && nameOf(nodes[at - 1]) === nameOf(node)
    return !isInternal && !isImplementation && !/^(private |override |(readonly |async |get )?#)/.test(node.getText())
  })
}

/**
 * A declaration with its doc comment, as the source has formatted it.
 * @param {Node} node
 * @returns {string}
 */
function signature(node) {
  const file = node.getSourceFile()
  const upTo = (/** @type {number} */ end) =>
    file.text.slice(node.getStart(file, true), end).replace(/^( *)(export |declare |async )+/m, '$1')
  if (!ts.isClassDeclaration(node))
    return upTo('body' in node && node.body ? /** @type {Node} */ (node.body).pos : node.end)
  const members = visible(node.members).map((member) => `  ${signature(member)}\n`)
  return `${upTo(node.members.pos)}${members.length ? '\n' : ''}${members.join('')}}`
}

/**
 * The signatures of these names in the text of a file, also of what it adds to other modules.
 * @param {string} path
 * @param {string} text
 * @param {string[]} names
 */
function signatures(path, text, names) {
  const { statements } = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
  const all = statements.flatMap((one) =>
    ts.isModuleDeclaration(one) && one.body && ts.isModuleBlock(one.body) ? [...one.body.statements] : [one],
  )
  return names.flatMap((name) => {
    const found = visible(all).filter((one) => nameOf(one) === name)
    assert.ok(found.length, `${path} does not declare ${name}; correct the comment in the reference`)
    return found.map((one) => (ts.isSourceFile(one.parent) ? signature(one) : signature(one).replace(/^ {2}/gm, '')))
  })
}

/** @param {string} page */
function filled(page) {
  return page.replace(BLOCK, (_, comment, /** @type {string} */ wanted) => {
    const parts = wanted.split('; ').flatMap((part) => {
      const [path, ...names] = part.split(' ')
      return signatures(path, readFileSync(new URL(`src/${path}.ts`, SDK), 'utf8'), names)
    })
    return `${comment}\`\`\`ts\n${parts.join('\n\n')}\n\`\`\`\n`
  })
}

const page = readFileSync(PAGE, 'utf8')
const current = filled(page)
const stale = current.replace('idempotent?: boolean', 'idempotent?: string')
assert.notEqual(filled(stale), stale, 'not noticed: an outdated signature')
if (!process.argv.includes('--check')) writeFileSync(PAGE, current)
else if (page !== current) {
  console.error('the TypeScript reference has outdated signatures; run the command in docs/typescript-signatures.mjs')
  process.exitCode = 1
}
