// Crane for TypeScript: `workflow`, `step` and `tool` make functions durable, `Client` starts and follows runs.

export type { CapOptions, EventName, SubscriptionOptions, TenantFilter } from './administration.js'
export type { AroundStep, StepInfo } from './around.js'
export * from './client.js'
export { client, configure, defaultWorker, running, serve, tool, workflow } from './default.js'
export { ApiError, CraneError, OutcomeUnknown, Permanent, Transient, Unreachable } from './errors.js'
export { CallFailed, Rejected, RunFailed } from './errors.js'
export { File } from './files.js'
export type { Source, UploadOptions } from './files/transfers.js'
export type { FileInfo, FileValue } from './files/value.js'
export type { Connection } from './http.js'
export { instrument, type InstrumentOptions, modelEnv, modelUrl } from './instrument.js'
export type { Handle } from './link/handle.js'
export type { ChatPassOptions } from './pass.js'
export type { YamlPlan } from './plans.js'
export { step, type StepFunction, type StepSettings } from './step.js'
export { recorded, type StoreMethods } from './stores.js'
export type { StopOptions, Thread, ThreadFilter, ThreadScope, TurnFilter } from './thread.js'
export type {
  Context,
  StepInput,
  StepOptions,
  Tool,
  ToolContext,
  ToolDefinition,
  ToolOptions,
  WorkerTool,
} from './tool.js'
export type { Delta, Duration, Event, Message, OpenWait, Plan, Progress, Run, RunSummary, Step } from './values.js'
export type { Approvers, FollowLink, Priority, Schedule, Score, TextEvent } from './values.js'
export { type Running, Worker, type WorkerOptions } from './worker.js'
export type { BulkPreview, Cap, ForkPreview, HookResponse, RefusedHook, Subscription, Tenant } from './values.js'
export type { ChatPass, Delay, ThreadSummary, ThreadView, Turn } from './values.js'
export type { RunOptions, Workflow, WorkflowHook, WorkflowOptions, WorkflowSchedule } from './workflow.js'
export type { WorkflowThread } from './workflow.js'
export { current, type Flow, type NamedCallOptions } from './workflow/context.js'
export type { Logger } from './workflow/logger.js'
export { agentStep, llmStep } from './workflow/models.js'
export type { AgentInput, AgentOptions, AgentTool, LlmInput, LlmOptions } from './workflow/models.js'
export type { Recorded } from './workflow/outputs.js'
export type { Budget, Callee, CallOptions, CommonOptions, Retry, Undo } from './workflow/requests.js'
export type { Interrupted, ThreadId } from './workflow/turn.js'
export type { Approval, ApprovalOptions, InboxOptions, SleepOptions, WaitOptions } from './workflow/waits.js'
export { ReplayWarning, type WarningKind } from './workflow/warnings.js'
