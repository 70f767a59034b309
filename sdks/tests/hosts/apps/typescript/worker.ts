import { serve } from 'crane-runtime'
import './workflows.ts'

await serve()
