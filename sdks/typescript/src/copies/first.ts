// The functions and classes of the first copy of the SDK, which may be this one.

import { firstCopy } from '../support/first-copy.js'
import * as index from '../index.js'
import * as testing from '../testing.js'

export default firstCopy({ ...index, ...testing })
