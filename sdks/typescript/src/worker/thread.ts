// The program of the session's thread.

import { parentPort } from 'node:worker_threads'
import { obey } from './shift.js'

obey(parentPort!)
