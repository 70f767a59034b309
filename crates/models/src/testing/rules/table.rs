//! The table of rules by which the fake provider refuses requests as real models do. A message has the provider's words
//! as far as its source quotes them. The rules about the order of calls and results, and about lost signatures, are in
//! `history`.

use super::Models::{All, Current, Only};
use super::Rule;
use super::checks::{
    CLAUDE_5, begins_with_call, effort, ends_with_role, has_any, has_bare_signature, has_beta,
    has_budget_out_of_range, has_item_without_reasoning, has_lone_reasoning, has_rare_image,
    has_stale_reasoning, has_too_many_optional, has_too_many_unions, has_tools,
    has_turn_without_thinking, samples_while_thinking, thinking, thinking_config,
};
use crate::Wire::{Anthropic, Gemini, OpenAi, OpenAiResponses};
use crate::wire::draft::{count, list, string};

/// The models that bind thinking to all before it.
const BINDING: &[&str] = &[
    "claude-fable-5-1",
    "claude-fable-5-2",
    "claude-mythos-5-2",
    "claude-opus-5-5",
    "claude-opus-5-6",
    "claude-sonnet-5-5",
    "claude-sonnet-5-6",
    "claude-haiku-5-5",
];
/// The models that choose for themselves how much they think.
const ADAPTIVE_ONLY: &[&str] = &[
    "claude-fable-5",
    "claude-mythos-5",
    "claude-opus-4-7",
    "claude-opus-4-8",
    "claude-opus-5",
    "claude-sonnet-5",
    "claude-haiku-5",
];
/// The models that think only within a budget.
const BUDGET_ONLY: &[&str] = &["claude-haiku-4-5", "claude-opus-4-5"];
/// The models whose thinking cannot be switched off.
const ALWAYS_THINKING: &[&str] = &[
    "claude-fable-5",
    "claude-mythos-5",
    "claude-opus-5-5",
    "claude-opus-5-6",
    "claude-sonnet-5-6",
];
/// The models that cannot be made to call a tool.
const NO_FORCING: &[&str] = &[
    "claude-fable-5-1",
    "claude-fable-5-2",
    "claude-mythos-5-1",
    "claude-mythos-5-2",
    "claude-opus-5-5",
    "claude-opus-5-6",
    "claude-sonnet-5-5",
    "claude-sonnet-5-6",
];
/// The models with the limits on schemas that version 5.6 has lifted.
const SMALL_SCHEMAS: &[&str] = &[
    "claude-fable",
    "claude-mythos",
    "claude-haiku",
    "claude-opus-4",
    "claude-opus-5-5",
    "claude-sonnet-4",
    "claude-sonnet-5-5",
];
/// The models that take no effort below medium.
const PRO: &[&str] = &["gpt-5.4-pro", "gpt-5.5-pro"];
/// The models whose reasoning cannot be switched off.
const ALWAYS_REASONING: &[&str] = &[
    "gpt-5.4-pro",
    "gpt-5.5-pro",
    "gpt-6-astra",
    "gpt-6.1-sol",
    "gpt-6.2",
    "gpt-6.3",
];

const NEEDS_RESPONSES: &str = "Function tools with reasoning_effort are not supported for this model in \
    /v1/chat/completions. Use /v1/responses, or set reasoning_effort to 'none'.";

pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "thinking behind a changed beginning",
        wires: &[Anthropic],
        models: Current(BINDING),
        source: "anthropic 2.25: BetaThinkingBlockBindingParam",
        message: "messages.{place}.content.0: Invalid `signature` in `thinking` block. The \
                   block is bound to a different conversation.",
        is_broken: has_stale_reasoning,
    },
    Rule {
        name: "a budget for thinking",
        wires: &[Anthropic],
        models: Only(ADAPTIVE_ONLY),
        source: "Pydantic AI 2.85, profiles/anthropic.py: disallows_budget_thinking",
        message: "thinking.type.enabled is not supported for this model. Use \
                   thinking.type.adaptive and output_config.effort.",
        is_broken: |_, body| thinking(body) == "enabled",
    },
    Rule {
        name: "thinking switched off",
        wires: &[Anthropic],
        models: Only(ALWAYS_THINKING),
        source: "Pydantic AI 2.85, profiles/anthropic.py: thinking_always_enabled",
        message: "thinking.type.disabled is not supported for this model.",
        is_broken: |_, body| matches!(thinking(body), "disabled" | "between_tools"),
    },
    Rule {
        name: "thinking switched off other than between tools",
        wires: &[Anthropic],
        models: Only(&["claude-sonnet-5-5"]),
        source: "Pydantic AI 2.85, profiles/anthropic.py: disables_thinking_with_between_tools",
        message: "To turn thinking off on this model, use the type between_tools.",
        is_broken: |_, body| thinking(body) == "disabled",
    },
    Rule {
        name: "the highest efforts without thinking",
        wires: &[Anthropic],
        models: Only(&["claude-opus-5", "claude-sonnet-5-5", "claude-haiku-5-5"]),
        source: "Pydantic AI 2.85, profiles/anthropic.py: disallows_top_effort_when_thinking_disabled",
        message: "output_config.effort may be at most high while thinking is off.",
        is_broken: |_, body| {
            matches!(thinking(body), "disabled" | "between_tools")
                && matches!(effort(body), "xhigh" | "max")
        },
    },
    Rule {
        name: "adaptive thinking",
        wires: &[Anthropic],
        models: Only(BUDGET_ONLY),
        source: "Pydantic AI 2.85, profiles/anthropic.py: supports_adaptive",
        message: "adaptive thinking is not supported on this model",
        is_broken: |_, body| thinking(body) == "adaptive",
    },
    Rule {
        name: "a budget outside of its range",
        wires: &[Anthropic],
        models: All,
        source: "anthropic 2.25: ThinkingConfigEnabledParam",
        message: "thinking.budget_tokens must be at least 1024 and less than max_tokens.",
        is_broken: has_budget_out_of_range,
    },
    Rule {
        name: "a budget in a turn that began without thinking",
        wires: &[Anthropic],
        models: Only(BUDGET_ONLY),
        source: "LiteLLM 1.115, llms/anthropic/common_utils.py",
        message: "When `thinking` is enabled, a final `assistant` message must start with a \
                   thinking block.",
        is_broken: has_turn_without_thinking,
    },
    Rule {
        name: "block_binding without its beta",
        wires: &[Anthropic],
        models: All,
        source: "Pydantic AI 2.85, models/anthropic",
        message: "thinking.block_binding: Extra inputs are not permitted",
        is_broken: |asked, body| {
            has_any(&body["thinking"], &["block_binding"])
                && !has_beta(asked, "thinking-binding-controls")
        },
    },
    Rule {
        name: "any sampling setting",
        wires: &[Anthropic],
        models: Only(ADAPTIVE_ONLY),
        source: "Pydantic AI 2.85, profiles/anthropic.py: disallows_sampling_settings",
        message: "`temperature`, `top_p` and `top_k` are deprecated for this model.",
        is_broken: |_, body| has_any(body, &["temperature", "top_p", "top_k"]),
    },
    Rule {
        name: "sampling while thinking",
        wires: &[Anthropic],
        models: All,
        source: "Pydantic AI 2.85, profiles/anthropic.py: restricts_sampling_with_thinking",
        message: "`temperature` may only be set to 1 when thinking is enabled, `top_p` from \
                   0.95, and `top_k` not at all.",
        is_broken: samples_while_thinking,
    },
    Rule {
        name: "temperature together with top_p",
        wires: &[Anthropic],
        models: Only(&[
            "claude-haiku-4-5",
            "claude-sonnet-4-6",
            "claude-opus-4-5",
            "claude-opus-4-6",
        ]),
        source: "Pydantic AI 2.85, profiles/anthropic.py: disallows_temperature_with_top_p",
        message: "`temperature` and `top_p` cannot both be specified for this model.",
        is_broken: |_, body| has_any(body, &["temperature"]) && has_any(body, &["top_p"]),
    },
    Rule {
        name: "a forced tool",
        wires: &[Anthropic],
        models: Only(NO_FORCING),
        source: "Pydantic AI 2.85, profiles/anthropic.py: supports_forced_tool_choice",
        message: "tool_choice of the types tool and any is not supported for this model.",
        is_broken: |_, body| matches!(string(&body["tool_choice"]["type"]), "any" | "tool"),
    },
    Rule {
        name: "a forced tool with a budget for thinking",
        wires: &[Anthropic],
        models: All,
        source: "Pydantic AI 2.85, profiles/anthropic.py: supports_adaptive_thinking",
        message: "Thinking may not be enabled when tool_choice forces tool use.",
        is_broken: |_, body| {
            thinking(body) == "enabled"
                && matches!(string(&body["tool_choice"]["type"]), "any" | "tool")
        },
    },
    Rule {
        name: "an answer to continue",
        wires: &[Anthropic],
        models: Only(CLAUDE_5),
        source: "LiteLLM 1.115, its table of models: supports_assistant_prefill",
        message: "This model does not support assistant message prefill. The conversation must \
                   end with a user message.",
        is_broken: |_, body| ends_with_role(&body["messages"], "assistant"),
    },
    Rule {
        name: "a system message among the others",
        wires: &[Anthropic],
        models: Only(&[
            "claude-haiku-4-5",
            "claude-sonnet-4-6",
            "claude-opus-4-5",
            "claude-opus-4-6",
            "claude-opus-4-7",
        ]),
        source: "Pydantic AI 2.85, profiles/anthropic.py: _INLINE_SYSTEM_PROMPT_MODEL_PREFIXES",
        message: "role 'system' is not supported on this model",
        is_broken: |_, body| {
            list(&body["messages"])
                .iter()
                .any(|one| one["role"] == "system")
        },
    },
    Rule {
        name: "more than 64,000 tokens of output",
        wires: &[Anthropic],
        models: Only(BUDGET_ONLY),
        source: "Pydantic AI 2.85, profiles/anthropic.py: max_output_tokens",
        message: "max_tokens is above 64000, the maximum allowed number of output tokens for \
                   this model.",
        is_broken: |_, body| count(&body["max_tokens"]) > 64_000,
    },
    Rule {
        name: "more than 128,000 tokens of output",
        wires: &[Anthropic, OpenAi, OpenAiResponses],
        models: Only(&["claude-", "gpt-5", "gpt-6"]),
        source: "LiteLLM 1.115, its table of models: max_output_tokens",
        message: "The limit of the answer is above 128000, the maximum allowed number of output \
                   tokens for this model.",
        is_broken: |asked, _| asked.request.max_output > 128_000,
    },
    Rule {
        name: "more than 24 optional properties",
        wires: &[Anthropic],
        models: Only(SMALL_SCHEMAS),
        source: "Pydantic AI 2.85, profiles/anthropic.py: _STANDARD_MAX_STRICT_OPTIONAL_PARAMETERS",
        message: "Schemas contains too many optional parameters.",
        is_broken: has_too_many_optional,
    },
    Rule {
        name: "more than 16 unions",
        wires: &[Anthropic],
        models: Only(SMALL_SCHEMAS),
        source: "Pydantic AI 2.85, profiles/anthropic.py: _STANDARD_MAX_STRICT_UNION_PARAMETERS",
        message: "Schemas contains too many parameters with union types.",
        is_broken: has_too_many_unions,
    },
    Rule {
        name: "images in HEIC, AVIF, BMP or TIFF",
        wires: &[Anthropic, OpenAi, OpenAiResponses],
        models: Only(&["claude-", "gpt-"]),
        source: "Pydantic AI 2.85, profiles: supported_image_media_types",
        message: "The image must be JPEG, PNG, GIF or WebP.",
        is_broken: has_rare_image,
    },
    Rule {
        name: "reasoning switched off",
        wires: &[OpenAi, OpenAiResponses],
        models: Only(ALWAYS_REASONING),
        source: "Pydantic AI 2.85, profiles/openai.py: _REASONING_SUPPORT_BY_PREFIX",
        message: "Unsupported value: the reasoning effort does not support 'none' with this \
                   model.",
        is_broken: |_, body| effort(body) == "none",
    },
    Rule {
        name: "minimal reasoning",
        wires: &[OpenAi, OpenAiResponses],
        models: Only(&["gpt-5.", "gpt-6"]),
        source: "Pydantic AI 2.85, profiles/openai.py: openai_supports_minimal_reasoning_effort",
        message: "Unsupported value: the reasoning effort does not support 'minimal' with this \
                   model.",
        is_broken: |_, body| effort(body) == "minimal",
    },
    Rule {
        name: "little reasoning",
        wires: &[OpenAiResponses],
        models: Only(PRO),
        source: "Pydantic AI 2.85, profiles/openai.py: _GPT_5_PRO_EFFORTS",
        message: "Unsupported value: reasoning.effort does not support 'low' with this model.",
        is_broken: |_, body| effort(body) == "low",
    },
    Rule {
        name: "the highest effort on Chat Completions",
        wires: &[OpenAi],
        models: Only(&["gpt-"]),
        source: "Pydantic AI 2.85, profiles/openai.py: openai_chat_supports_max_reasoning_effort",
        message: "Unsupported value: reasoning_effort does not support 'max' with this model.",
        is_broken: |_, body| effort(body) == "max",
    },
    Rule {
        name: "a mode of reasoning",
        wires: &[OpenAiResponses],
        models: Only(&["gpt-5.4", "gpt-5.5", "gpt-6.3-astra"]),
        source: "Pydantic AI 2.85, profiles/openai.py: openai_responses_supports_reasoning_mode",
        message: "Unsupported parameter: reasoning.mode is not supported with this model.",
        is_broken: |_, body| has_any(&body["reasoning"], &["mode"]),
    },
    Rule {
        name: "tools on Chat Completions",
        wires: &[OpenAi],
        models: Only(&["gpt-5.6", "gpt-6"]),
        source: "Pydantic AI 2.85, profiles/openai.py: \
            openai_chat_function_tools_require_reasoning_off",
        message: NEEDS_RESPONSES,
        is_broken: |_, body| has_tools(body) && effort(body) != "none",
    },
    Rule {
        name: "tools with a level of reasoning on Chat Completions",
        wires: &[OpenAi],
        models: Only(&["gpt-5.4", "gpt-5.5"]),
        source: "LiteLLM 1.115, responses/bridge_check.py",
        message: NEEDS_RESPONSES,
        is_broken: |_, body| has_tools(body) && !matches!(effort(body), "" | "none"),
    },
    Rule {
        name: "sampling while reasoning",
        wires: &[OpenAi, OpenAiResponses],
        models: Only(&["gpt-5.5", "gpt-5.6", "gpt-6"]),
        source: "Pydantic AI 2.85, profiles/openai.py: SAMPLING_PARAMS",
        message: "Unsupported parameter: temperature, top_p and the penalties are not supported \
                   with this model.",
        is_broken: |_, body| {
            effort(body) != "none"
                && has_any(
                    body,
                    &[
                        "temperature",
                        "top_p",
                        "presence_penalty",
                        "frequency_penalty",
                        "logit_bias",
                    ],
                )
        },
    },
    Rule {
        name: "max_tokens",
        wires: &[OpenAi],
        models: Only(&["gpt-5", "gpt-6"]),
        source: "openai 3.77: CompletionCreateParamsBase.max_tokens",
        message: "Unsupported parameter: 'max_tokens' is not supported with this model. Use \
                   'max_completion_tokens' instead.",
        is_broken: |_, body| has_any(body, &["max_tokens"]),
    },
    Rule {
        name: "fewer than 16 tokens of output",
        wires: &[OpenAiResponses],
        models: All,
        source: "LiteLLM 1.115, llms/openai/responses/transformation.py",
        message: "Invalid 'max_output_tokens': integer below minimum value. Expected a value >= \
                   16.",
        is_broken: |_, body| (1..16).contains(&count(&body["max_output_tokens"])),
    },
    Rule {
        name: "encrypted reasoning of another account",
        wires: &[OpenAiResponses],
        models: All,
        source: "LiteLLM 1.115, prompt_templates/reasoning_utils.py",
        message: "The encrypted content gAAA could not be verified.",
        is_broken: has_stale_reasoning,
    },
    Rule {
        name: "reasoning without the item behind it",
        wires: &[OpenAiResponses],
        models: All,
        source: "Pydantic AI 2.85, models/openai/_settings.py",
        message: "An item of type 'reasoning' was provided without its required following item.",
        is_broken: has_lone_reasoning,
    },
    Rule {
        name: "the id of a call without its reasoning",
        wires: &[OpenAiResponses],
        models: All,
        source: "the changelog of @mastra/core",
        message: "An item of type 'function_call' was provided without its required 'reasoning' \
                   item.",
        is_broken: has_item_without_reasoning,
    },
    Rule {
        name: "a signature of another service",
        wires: &[Gemini],
        models: All,
        source: "LiteLLM 1.115, gemini/rejected_thought_signature_retry.py",
        message: "Corrupted thought signature.",
        is_broken: has_stale_reasoning,
    },
    Rule {
        name: "a signature without content",
        wires: &[Gemini],
        models: All,
        source: "Pydantic AI 2.85, models/google.py: _is_signature_only_part",
        message: "Invalid thought signature.",
        is_broken: has_bare_signature,
    },
    Rule {
        name: "a call before any question",
        wires: &[Gemini],
        models: All,
        source: "Pydantic AI 2.85, models/google.py: _needs_leading_user_turn",
        message: "A function call turn must come immediately after a user turn or after a \
                   function response turn.",
        is_broken: begins_with_call,
    },
    Rule {
        name: "a budget of 0",
        wires: &[Gemini],
        models: Only(&["gemini-3.1-pro"]),
        source: "Pydantic AI 2.85, profiles/google.py: google_disables_thinking_with_zero_budget",
        message: "Budget 0 is invalid. This model only works in thinking mode.",
        is_broken: |_, body| *thinking_config(body, "thinkingBudget") == 0,
    },
    Rule {
        name: "a budget of 0, without a reason",
        wires: &[Gemini],
        models: Only(&["gemini-3.5-flash-lite"]),
        source: "Pydantic AI 2.85, models/google.py",
        message: "Request contains an invalid argument.",
        is_broken: |_, body| *thinking_config(body, "thinkingBudget") == 0,
    },
    Rule {
        name: "any budget",
        wires: &[Gemini],
        models: Only(&["gemma-4"]),
        source: "Pydantic AI 2.85, profiles/google.py: google_model_profile",
        message: "Thinking budget is not supported for this model.",
        is_broken: |_, body| !thinking_config(body, "thinkingBudget").is_null(),
    },
    Rule {
        name: "the level MINIMAL",
        wires: &[Gemini],
        models: Only(&[
            "gemini-3.1-pro",
            "gemini-3.7-flash",
            "gemini-3.8-flash",
            "gemini-4",
        ]),
        source: "Pydantic AI 2.85, profiles/google.py: _MODEL_THINKING_LEVELS",
        message: "Thinking level MINIMAL is not supported for this model.",
        is_broken: |_, body| {
            string(thinking_config(body, "thinkingLevel")).eq_ignore_ascii_case("minimal")
        },
    },
    Rule {
        name: "the level XHIGH",
        wires: &[Gemini],
        models: Only(&["gemini-3"]),
        source: "Pydantic AI 2.85, profiles/google.py: GOOGLE_THINKING_LEVELS",
        message: "Thinking level XHIGH is not supported for this model.",
        is_broken: |_, body| {
            string(thinking_config(body, "thinkingLevel")).eq_ignore_ascii_case("xhigh")
        },
    },
    Rule {
        name: "penalties",
        wires: &[Gemini],
        models: All,
        source: "Pydantic AI 2.85, profiles/google.py: google_supports_penalties",
        message: "Penalty is not enabled for this model.",
        is_broken: |_, body| {
            has_any(
                &body["generationConfig"],
                &["presencePenalty", "frequencyPenalty"],
            )
        },
    },
];
