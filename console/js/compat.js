// Unpacks the facts that the API has only inside texts, or in fields which mean something else.
// No other module knows these forms.

/**
 * Whether an approval asks for more budget.
 * @param {{text: string, call?: object, approvers?: object}} wait
 */
export const asksForBudget = (wait) => !wait.call && !wait.approvers && wait.text.startsWith("budget exhausted");

/**
 * The limit of its own budget that a failed run has reached, such as "usd", if there is one.
 * @param {{error?: string}} run
 */
export const exhaustedLimit = (run) => run.error?.match(/\((usd|tokens|model_calls|tool_calls|time)\)/)?.[1];

/**
 * The address of the step that the error of a run names. If it names none, this is no step's address.
 * @param {{error?: string}} run
 */
export const failedAddress = (run) => run.error?.split(":", 1)[0];

/**
 * The error of a run, without the name of its own workflow in front.
 * @param {{error?: string, workflow?: string}} run
 */
export const errorOf = ({ error, workflow }) =>
  workflow && error?.startsWith(`${workflow}: `) ? error.slice(workflow.length + 2) : error;

/**
 * Whether a retry was refused because some node is too old to check it for calls with an unknown outcome.
 * @param {{status: number, message: string}} error
 */
export const lacksRetryGuard = (error) => error.status === 422 && error.message.includes("refuse_unknown_outcomes");

/**
 * The JSON of the arguments that a person has given a call. The model reads them in a note behind the call's result.
 * @param {{text?: string}} [result]
 */
export const editedArguments = (result) =>
  result?.text?.match(/^.*\n\(A person has changed the arguments to (.*)\.\)$/s)?.[1];

/**
 * Whether a run or a step that contains a call in doubt waits for that call. The node says that it waits for a retry.
 * @param {{waiting_for?: {kind: string}}} around
 */
export const waitsForDoubt = (around) => around.waiting_for?.kind === "retry";

/**
 * Whether a run waits to try a step again. The node also counts a call in doubt as `retrying`.
 * @param {{retrying?: number, calls_in_doubt?: string[]}} run
 */
export const isRetrying = (run) => Boolean(run.retrying) && !run.calls_in_doubt;
