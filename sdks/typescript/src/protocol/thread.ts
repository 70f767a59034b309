// The program of the session's thread.

import { parentPort } from 'node:worker_threads'
import { obey } from './commands.js'

obey(parentPort!)
