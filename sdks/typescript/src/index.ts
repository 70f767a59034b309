// Crane for TypeScript: `Worker` serves your functions as tools, `Client` starts and follows runs.

export * from './client.js'
export { ApiError, CraneError, OutcomeUnknown, Permanent, Transient, Unreachable } from './errors.js'
export type { Connection } from './http.js'
export type { YamlPlan } from './plans.js'
export type { Context, StepInput, StepOptions, Tool, ToolOptions } from './tool.js'
export type { Delta, Duration, Event, Message, OpenWait, Plan, Progress, Run, RunSummary, Step } from './values.js'
export type { Schedule } from './values.js'
export { Worker, type WorkerOptions } from './worker.js'
export type { BulkPreview, ForkPreview } from './values.js'
