#!/usr/bin/env node
// The command `crane` of the released npm package, which starts the program of the platform's package.

import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { isatty } from 'node:tty'
import { installedProgram, PLATFORM_PACKAGE } from './discovery/binary.js'

function fail(message: string): never {
  console.error(`crane: ${message}`)
  process.exit(1)
}

const program =
  installedProgram() ??
  fail(
    `the package ${PLATFORM_PACKAGE} is missing; install crane-runtime with its optional dependencies, ` +
      'on macOS or on Linux with glibc (on Windows, in WSL 2)',
  )
const args = process.argv.slice(2)

// Since version 22.15, Node can become the program, which then gets every signal itself.
const { execve } = process as { execve?: (file: string, args: string[], env: NodeJS.ProcessEnv) => never }
execve?.(program, [program, ...args], process.env)

const child = spawn(program, args, { stdio: 'inherit' })
child.on('error', (error) => fail(`cannot start ${program}: ${error.message}`))
child.on('exit', (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code))
for (const signal of ['SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal))
// A terminal sends Ctrl-C to both processes, and a second one would make the program stop at once.
process.on('SIGINT', () => [0, 1, 2].some((fd) => isatty(fd)) || child.kill('SIGINT'))
