"""The refusals of today's models, as their providers' libraries describe them, and the signatures that some rest on.

A real name has the rules of that model. An invented name has those that the current models of its wire share.
The fake provider in Rust has the same table, and `refused.json` has the examples with which both are tested.
"""

import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, cast

from .web_server import Request
from .wires import Json

ANTHROPIC, CHAT, RESPONSES, GEMINI = "anthropic", "openai", "openai-responses", "gemini"
_WIRES = {
    "messages": ANTHROPIC,
    "completions": CHAT,
    "responses": RESPONSES,
    "generateContent": GEMINI,
    "streamGenerateContent": GEMINI,
}
_FAMILIES = ("claude-", "gpt-", "gemini-", "gemma-")
# How the signatures of this provider begin. They are valid base64, which google-genai decodes.
_SIGNED = "sign"
_THINKING = "generationConfig.thinkingConfig"


@dataclass
class Asked:
    """A request for an answer. Its body may have any shape."""

    wire: str
    model: str
    body: Json
    headers: Mapping[str, str]

    @staticmethod
    def of(request: Request) -> "Asked | None":
        """Returns None for a request that asks for anything else."""
        *_, model, route = re.split("[/:]", request.path.partition("?")[0])
        if route not in _WIRES or not request.body.lstrip().startswith(b"{"):
            return None
        return Asked(_WIRES[route], str(request.json.get("model", model)), request.json, request.headers)

    def at(self, path: str) -> Any:
        """The member at a path with dots, or None."""
        value: Any = self.body
        for name in path.split("."):
            value = cast(Json, value).get(name) if isinstance(value, dict) else None
        return value

    def has(self, *paths: str) -> bool:
        return any(self.at(path) not in (None, []) for path in paths)

    def is_one_of(self, names: tuple[str, ...]) -> bool:
        """Whether its model begins with one of these names, or is invented and `INVENTED` is among them."""
        return self.model.startswith(names) or (INVENTED in names and not self.model.startswith(_FAMILIES))

    @property
    def messages(self) -> list[Json]:
        return _objects(self.at("messages") or self.at("input") or self.at("contents"))

    @property
    def roles(self) -> list[object]:
        return [message.get("role") for message in self.messages]

    @property
    def thinking(self) -> object:
        return self.at("thinking.type")

    @property
    def effort(self) -> object:
        return self.at("reasoning_effort") or self.at("reasoning.effort") or self.at("output_config.effort")

    @property
    def limit(self) -> int:
        """The longest answer in tokens, or 0."""
        limits = map(self.at, ("max_tokens", "max_completion_tokens", "max_output_tokens"))
        return next((limit for limit in limits if isinstance(limit, int)), 0)


@dataclass
class Rule:
    """A kind of request that some models refuse with the status 400.

    `models` are the beginnings of their names. `message` has the provider's words as far as `source` quotes them.
    """

    name: str
    wires: tuple[str, ...]
    models: tuple[str, ...]
    source: str
    message: str
    is_broken: Callable[[Asked], bool]

    def refusal(self, asked: Asked) -> str:
        return self.message.format(place=first_stale(asked))


def broken_by(asked: Asked) -> Rule | None:
    """The first rule of its model that a request breaks."""
    held = (rule for rule in RULES if asked.wire in rule.wires and asked.is_one_of(rule.models))
    return next((rule for rule in held if rule.is_broken(asked)), None)


def signature(asked: Asked) -> str:
    """That of the reasoning in the answer to a request; empty if the model does not reason, or does not sign."""
    if asked.wire == ANTHROPIC:
        by_default = asked.thinking is None and asked.is_one_of((*CLAUDE_5, INVENTED))
        # The fake does not keep what a block in a thread would be bound to.
        reasons = (by_default or asked.thinking in ("enabled", "adaptive")) and not asked.has("thread")
    elif asked.wire == RESPONSES:
        reasons = asked.is_one_of(("gpt-5.5", "gpt-5.6", "gpt-6")) and asked.effort != "none"
    else:
        reasons = asked.wire == GEMINI and asked.is_one_of(("gemini-3", "gemini-4", INVENTED))
    return _signature(asked, len(asked.messages)) if reasons else ""


def _signature(asked: Asked, place: int) -> str:
    """Claude binds reasoning to all before it, and the others to the account."""
    if asked.wire == ANTHROPIC:
        bound = list(_content([asked.at("system"), asked.at("tools"), asked.messages[:place]]))
    else:
        bound = [asked.headers.get(name) for name in ("authorization", "api-key", "x-goog-api-key")]
    return _SIGNED + hashlib.sha256(json.dumps(bound).encode()).hexdigest()[:16]


def _content(value: object) -> Iterator[object]:
    """What a value says, without thinking and marks for the cache, whatever the order of its members."""
    if isinstance(value, list):
        for item in cast(list[object], value):
            yield from _content(item)
    elif isinstance(value, dict):
        members = cast(Json, value)
        if members.get("type") != "thinking":
            yield from _content([members[name] for name in sorted(members.keys() - {"cache_control", "type"})])
    elif value is not None:
        yield value


def first_stale(asked: Asked) -> int | None:
    """The place of the first message with reasoning that this provider has signed under another binding."""
    if asked.at("thinking.block_binding.prefix_mismatch_behavior") == "drop_block":
        return None
    for place, message in enumerate(asked.messages):
        for part in [message, *_objects(message.get("content") or message.get("parts"))]:
            given = str(part.get("signature") or part.get("encrypted_content") or part.get("thoughtSignature"))
            if given.startswith(_SIGNED) and given != _signature(asked, place):
                return place
    return None


def _objects(value: object) -> list[Json]:
    items = cast(list[object], value) if isinstance(value, list) else []
    return [cast(Json, item) for item in items if isinstance(item, dict)]


def _total(value: object, own: Callable[[Json], int]) -> int:
    """The sum of `own` over all objects in a value."""
    if isinstance(value, dict):
        members = cast(Json, value)
        return own(members) + sum(_total(member, own) for member in members.values())
    return sum(_total(item, own) for item in _objects(value))


def _optional(schema: Json) -> int:
    return max(0, len(schema.get("properties", ())) - len(schema.get("required", ())))


def _is_union(schema: Json) -> bool:
    return "anyOf" in schema or isinstance(schema.get("type"), list)


def _present_answers(asked: Asked) -> list[list[Json]]:
    """The parts of each answer since the last question."""
    answers: list[list[Json]] = []
    for message in asked.messages:
        parts = _objects(message.get("content") or message.get("parts"))
        if message.get("role") in ("assistant", "model"):
            answers.append(parts)
        elif not any(part.get("type") == "tool_result" or "functionResponse" in part for part in parts):
            answers.clear()
    return answers


def _has_turn_without_thinking(asked: Asked) -> bool:
    openings = [part for answer in _present_answers(asked)[:1] for part in answer[:1]]
    return asked.thinking == "enabled" and any("thinking" not in part["type"] for part in openings)


def _has_unsigned_call(asked: Asked) -> bool:
    """Of parallel calls only the first has a signature."""
    calls = ([part for part in answer if "functionCall" in part] for answer in _present_answers(asked))
    return any(own and not own[0].keys() & {"thoughtSignature", "thought_signature"} for own in calls)


def _samples_while_thinking(asked: Asked) -> bool:
    samples = asked.at("temperature") not in (None, 1) or asked.body.get("top_p", 1) < 0.95 or asked.has("top_k")
    return asked.thinking in ("enabled", "adaptive") and samples


def _has_rare_image(asked: Asked) -> bool:
    return bool(re.search(r'(media_type": "|url": "data:)image/(heic|avif|bmp|tiff)', json.dumps(asked.body)))


def _has_lone_reasoning(asked: Asked) -> bool:
    items = asked.messages
    pairs = zip(items, [*items[1:], Json()], strict=False)
    return any(item.get("type") == "reasoning" and "id" not in following for item, following in pairs)


def _has_call_without_reasoning(asked: Asked) -> bool:
    is_tied = False
    for item in asked.messages:
        is_tied = item.get("type") == "reasoning" or (is_tied and "id" in item)
        if item.get("type") == "function_call" and "id" in item and not is_tied:
            return bool(signature(asked))
    return False


INVENTED = "an invented name"
ALL = ("",)
CLAUDE_5 = ("claude-fable-5", "claude-mythos-5", "claude-opus-5", "claude-sonnet-5", "claude-haiku-5")
# Those that bind thinking to all before it.
BINDING = (
    "claude-fable-5-1",
    "claude-fable-5-2",
    "claude-mythos-5-2",
    "claude-opus-5-5",
    "claude-opus-5-6",
    "claude-sonnet-5-5",
    "claude-sonnet-5-6",
    "claude-haiku-5-5",
)
# Those that choose for themselves how much they think.
ADAPTIVE_ONLY = (
    "claude-fable-5",
    "claude-mythos-5",
    "claude-opus-4-7",
    "claude-opus-4-8",
    "claude-opus-5",
    "claude-sonnet-5",
    "claude-haiku-5",
)
# Those that think only within a budget.
BUDGET_ONLY = ("claude-haiku-4-5", "claude-opus-4-5")
# Those whose thinking cannot be switched off.
ALWAYS_THINKING = ("claude-fable-5", "claude-mythos-5", "claude-opus-5-5", "claude-opus-5-6", "claude-sonnet-5-6")
# Those that cannot be made to call a tool.
NO_FORCING = (
    "claude-fable-5-1",
    "claude-fable-5-2",
    "claude-mythos-5-1",
    "claude-mythos-5-2",
    "claude-opus-5-5",
    "claude-opus-5-6",
    "claude-sonnet-5-5",
    "claude-sonnet-5-6",
)
# Those with the limits on schemas that version 5.6 has lifted.
SMALL_SCHEMAS = (
    "claude-fable",
    "claude-mythos",
    "claude-haiku",
    "claude-opus-4",
    "claude-opus-5-5",
    "claude-sonnet-4",
    "claude-sonnet-5-5",
)
# Those that take no effort below medium.
PRO = ("gpt-5.4-pro", "gpt-5.5-pro")
# Those whose reasoning cannot be switched off.
ALWAYS_REASONING = ("gpt-5.4-pro", "gpt-5.5-pro", "gpt-6-astra", "gpt-6.1-sol", "gpt-6.2", "gpt-6.3")
NEEDS_RESPONSES = (
    "Function tools with reasoning_effort are not supported for this model in /v1/chat/completions. Use "
    "/v1/responses, or set reasoning_effort to 'none'."
)

RULES = [
    Rule(
        "thinking behind a changed beginning",
        (ANTHROPIC,),
        (*BINDING, INVENTED),
        "anthropic 2.25: BetaThinkingBlockBindingParam",
        "messages.{place}.content.0: Invalid `signature` in `thinking` block. The block is bound to a different "
        "conversation.",
        lambda asked: first_stale(asked) is not None,
    ),
    Rule(
        "a budget for thinking",
        (ANTHROPIC,),
        ADAPTIVE_ONLY,
        "Pydantic AI 2.85, profiles/anthropic.py: disallows_budget_thinking",
        "thinking.type.enabled is not supported for this model. Use thinking.type.adaptive and output_config.effort.",
        lambda asked: asked.thinking == "enabled",
    ),
    Rule(
        "thinking switched off",
        (ANTHROPIC,),
        ALWAYS_THINKING,
        "Pydantic AI 2.85, profiles/anthropic.py: thinking_always_enabled",
        "thinking.type.disabled is not supported for this model.",
        lambda asked: asked.thinking in ("disabled", "between_tools"),
    ),
    Rule(
        "thinking switched off other than between tools",
        (ANTHROPIC,),
        ("claude-sonnet-5-5",),
        "Pydantic AI 2.85, profiles/anthropic.py: disables_thinking_with_between_tools",
        "To turn thinking off on this model, use the type between_tools.",
        lambda asked: asked.thinking == "disabled",
    ),
    Rule(
        "the highest efforts without thinking",
        (ANTHROPIC,),
        ("claude-opus-5", "claude-sonnet-5-5", "claude-haiku-5-5"),
        "Pydantic AI 2.85, profiles/anthropic.py: disallows_top_effort_when_thinking_disabled",
        "output_config.effort may be at most high while thinking is off.",
        lambda asked: asked.thinking in ("disabled", "between_tools") and asked.effort in ("xhigh", "max"),
    ),
    Rule(
        "adaptive thinking",
        (ANTHROPIC,),
        BUDGET_ONLY,
        "Pydantic AI 2.85, profiles/anthropic.py: supports_adaptive",
        "adaptive thinking is not supported on this model",
        lambda asked: asked.thinking == "adaptive",
    ),
    Rule(
        "a budget outside of its range",
        (ANTHROPIC,),
        ALL,
        "anthropic 2.25: ThinkingConfigEnabledParam",
        "thinking.budget_tokens must be at least 1024 and less than max_tokens.",
        lambda asked: asked.thinking == "enabled" and not 1024 <= asked.at("thinking.budget_tokens") < asked.limit,
    ),
    Rule(
        "a budget in a turn that began without thinking",
        (ANTHROPIC,),
        BUDGET_ONLY,
        "LiteLLM 1.115, llms/anthropic/common_utils.py",
        "When `thinking` is enabled, a final `assistant` message must start with a thinking block.",
        _has_turn_without_thinking,
    ),
    Rule(
        "block_binding without its beta",
        (ANTHROPIC,),
        ALL,
        "Pydantic AI 2.85, models/anthropic",
        "thinking.block_binding: Extra inputs are not permitted",
        lambda asked: (
            asked.has("thinking.block_binding")
            and "thinking-binding-controls" not in asked.headers.get("anthropic-beta", "")
        ),
    ),
    Rule(
        "any sampling setting",
        (ANTHROPIC,),
        ADAPTIVE_ONLY,
        "Pydantic AI 2.85, profiles/anthropic.py: disallows_sampling_settings",
        "`temperature`, `top_p` and `top_k` are deprecated for this model.",
        lambda asked: asked.has("temperature", "top_p", "top_k"),
    ),
    Rule(
        "sampling while thinking",
        (ANTHROPIC,),
        ALL,
        "Pydantic AI 2.85, profiles/anthropic.py: restricts_sampling_with_thinking",
        "`temperature` may only be set to 1 when thinking is enabled, `top_p` from 0.95, and `top_k` not at all.",
        _samples_while_thinking,
    ),
    Rule(
        "temperature together with top_p",
        (ANTHROPIC,),
        ("claude-haiku-4-5", "claude-sonnet-4-6", "claude-opus-4-5", "claude-opus-4-6"),
        "Pydantic AI 2.85, profiles/anthropic.py: disallows_temperature_with_top_p",
        "`temperature` and `top_p` cannot both be specified for this model.",
        lambda asked: asked.has("temperature") and asked.has("top_p"),
    ),
    Rule(
        "a forced tool",
        (ANTHROPIC,),
        NO_FORCING,
        "Pydantic AI 2.85, profiles/anthropic.py: supports_forced_tool_choice",
        "tool_choice of the types tool and any is not supported for this model.",
        lambda asked: asked.at("tool_choice.type") in ("any", "tool"),
    ),
    Rule(
        "a forced tool with a budget for thinking",
        (ANTHROPIC,),
        ALL,
        "Pydantic AI 2.85, profiles/anthropic.py: supports_adaptive_thinking",
        "Thinking may not be enabled when tool_choice forces tool use.",
        lambda asked: asked.thinking == "enabled" and asked.at("tool_choice.type") in ("any", "tool"),
    ),
    Rule(
        "an answer to continue",
        (ANTHROPIC,),
        CLAUDE_5,
        "LiteLLM 1.115, its table of models: supports_assistant_prefill",
        "This model does not support assistant message prefill. The conversation must end with a user message.",
        lambda asked: asked.roles[-1:] == ["assistant"],
    ),
    Rule(
        "a system message among the others",
        (ANTHROPIC,),
        ("claude-haiku-4-5", "claude-sonnet-4-6", "claude-opus-4-5", "claude-opus-4-6", "claude-opus-4-7"),
        "Pydantic AI 2.85, profiles/anthropic.py: _INLINE_SYSTEM_PROMPT_MODEL_PREFIXES",
        "role 'system' is not supported on this model",
        lambda asked: "system" in asked.roles,
    ),
    Rule(
        "more than 64,000 tokens of output",
        (ANTHROPIC,),
        BUDGET_ONLY,
        "Pydantic AI 2.85, profiles/anthropic.py: max_output_tokens",
        "max_tokens is above 64000, the maximum allowed number of output tokens for this model.",
        lambda asked: asked.limit > 64_000,
    ),
    Rule(
        "more than 128,000 tokens of output",
        (ANTHROPIC, CHAT, RESPONSES),
        ("claude-", "gpt-5", "gpt-6"),
        "LiteLLM 1.115, its table of models: max_output_tokens",
        "The limit of the answer is above 128000, the maximum allowed number of output tokens for this model.",
        lambda asked: asked.limit > 128_000,
    ),
    Rule(
        "more than 24 optional properties",
        (ANTHROPIC,),
        SMALL_SCHEMAS,
        "Pydantic AI 2.85, profiles/anthropic.py: _STANDARD_MAX_STRICT_OPTIONAL_PARAMETERS",
        "Schemas contains too many optional parameters.",
        lambda asked: _total(asked.at("output_config.format"), _optional) > 24,
    ),
    Rule(
        "more than 16 unions",
        (ANTHROPIC,),
        SMALL_SCHEMAS,
        "Pydantic AI 2.85, profiles/anthropic.py: _STANDARD_MAX_STRICT_UNION_PARAMETERS",
        "Schemas contains too many parameters with union types.",
        lambda asked: _total(asked.at("output_config.format"), _is_union) > 16,
    ),
    Rule(
        "images in HEIC, AVIF, BMP or TIFF",
        (ANTHROPIC, CHAT, RESPONSES),
        ("claude-", "gpt-"),
        "Pydantic AI 2.85, profiles: supported_image_media_types",
        "The image must be JPEG, PNG, GIF or WebP.",
        _has_rare_image,
    ),
    Rule(
        "reasoning switched off",
        (CHAT, RESPONSES),
        ALWAYS_REASONING,
        "Pydantic AI 2.85, profiles/openai.py: _REASONING_SUPPORT_BY_PREFIX",
        "Unsupported value: the reasoning effort does not support 'none' with this model.",
        lambda asked: asked.effort == "none",
    ),
    Rule(
        "minimal reasoning",
        (CHAT, RESPONSES),
        ("gpt-5.", "gpt-6"),
        "Pydantic AI 2.85, profiles/openai.py: openai_supports_minimal_reasoning_effort",
        "Unsupported value: the reasoning effort does not support 'minimal' with this model.",
        lambda asked: asked.effort == "minimal",
    ),
    Rule(
        "little reasoning",
        (RESPONSES,),
        PRO,
        "Pydantic AI 2.85, profiles/openai.py: _GPT_5_PRO_EFFORTS",
        "Unsupported value: reasoning.effort does not support 'low' with this model.",
        lambda asked: asked.effort == "low",
    ),
    Rule(
        "the highest effort on Chat Completions",
        (CHAT,),
        ("gpt-",),
        "Pydantic AI 2.85, profiles/openai.py: openai_chat_supports_max_reasoning_effort",
        "Unsupported value: reasoning_effort does not support 'max' with this model.",
        lambda asked: asked.effort == "max",
    ),
    Rule(
        "a mode of reasoning",
        (RESPONSES,),
        ("gpt-5.4", "gpt-5.5", "gpt-6.3-astra"),
        "Pydantic AI 2.85, profiles/openai.py: openai_responses_supports_reasoning_mode",
        "Unsupported parameter: reasoning.mode is not supported with this model.",
        lambda asked: asked.has("reasoning.mode"),
    ),
    Rule(
        "tools on Chat Completions",
        (CHAT,),
        ("gpt-5.6", "gpt-6"),
        "Pydantic AI 2.85, profiles/openai.py: openai_chat_function_tools_require_reasoning_off",
        NEEDS_RESPONSES,
        lambda asked: asked.has("tools") and asked.effort != "none",
    ),
    Rule(
        "tools with a level of reasoning on Chat Completions",
        (CHAT,),
        ("gpt-5.4", "gpt-5.5"),
        "LiteLLM 1.115, responses/bridge_check.py",
        NEEDS_RESPONSES,
        lambda asked: asked.has("tools") and asked.effort not in (None, "none"),
    ),
    Rule(
        "sampling while reasoning",
        (CHAT, RESPONSES),
        ("gpt-5.5", "gpt-5.6", "gpt-6"),
        "Pydantic AI 2.85, profiles/openai.py: SAMPLING_PARAMS",
        "Unsupported parameter: temperature, top_p and the penalties are not supported with this model.",
        lambda asked: (
            asked.effort != "none"
            and asked.has("temperature", "top_p", "presence_penalty", "frequency_penalty", "logit_bias")
        ),
    ),
    Rule(
        "max_tokens",
        (CHAT,),
        ("gpt-5", "gpt-6"),
        "openai 3.77: CompletionCreateParamsBase.max_tokens",
        "Unsupported parameter: 'max_tokens' is not supported with this model. Use 'max_completion_tokens' instead.",
        lambda asked: asked.has("max_tokens"),
    ),
    Rule(
        "fewer than 16 tokens of output",
        (RESPONSES,),
        ALL,
        "LiteLLM 1.115, llms/openai/responses/transformation.py",
        "Invalid 'max_output_tokens': integer below minimum value. Expected a value >= 16.",
        lambda asked: 0 < asked.limit < 16,
    ),
    Rule(
        "encrypted reasoning of another account",
        (RESPONSES,),
        ALL,
        "LiteLLM 1.115, prompt_templates/reasoning_utils.py",
        "The encrypted content gAAA could not be verified.",
        lambda asked: first_stale(asked) is not None,
    ),
    Rule(
        "reasoning without the item behind it",
        (RESPONSES,),
        ALL,
        "Pydantic AI 2.85, models/openai/_settings.py",
        "An item of type 'reasoning' was provided without its required following item.",
        _has_lone_reasoning,
    ),
    Rule(
        "the id of a call without its reasoning",
        (RESPONSES,),
        ALL,
        "the changelog of @mastra/core",
        "An item of type 'function_call' was provided without its required 'reasoning' item.",
        _has_call_without_reasoning,
    ),
    Rule(
        "a signature of another service",
        (GEMINI,),
        ALL,
        "LiteLLM 1.115, gemini/rejected_thought_signature_retry.py",
        "Corrupted thought signature.",
        lambda asked: first_stale(asked) is not None,
    ),
    Rule(
        "a signature without content",
        (GEMINI,),
        ALL,
        "Pydantic AI 2.85, models/google.py: _is_signature_only_part",
        "Invalid thought signature.",
        lambda asked: any(
            part.keys() == {"thoughtSignature"} for turn in asked.messages for part in turn.get("parts", [])
        ),
    ),
    Rule(
        "a call without a signature",
        (GEMINI,),
        ("gemini-3", "gemini-4", INVENTED),
        "LiteLLM 1.115, get_dummy_thought_signature",
        "Function call is missing a thought_signature in functionCall parts.",
        _has_unsigned_call,
    ),
    Rule(
        "a call before any question",
        (GEMINI,),
        ALL,
        "Pydantic AI 2.85, models/google.py: _needs_leading_user_turn",
        "A function call turn must come immediately after a user turn or after a function response turn.",
        lambda asked: any("functionCall" in part for turn in asked.messages[:1] for part in turn.get("parts", [])),
    ),
    Rule(
        "a budget of 0",
        (GEMINI,),
        ("gemini-3.1-pro",),
        "Pydantic AI 2.85, profiles/google.py: google_disables_thinking_with_zero_budget",
        "Budget 0 is invalid. This model only works in thinking mode.",
        lambda asked: asked.at(f"{_THINKING}.thinkingBudget") == 0,
    ),
    Rule(
        "a budget of 0, without a reason",
        (GEMINI,),
        ("gemini-3.5-flash-lite",),
        "Pydantic AI 2.85, models/google.py",
        "Request contains an invalid argument.",
        lambda asked: asked.at(f"{_THINKING}.thinkingBudget") == 0,
    ),
    Rule(
        "any budget",
        (GEMINI,),
        ("gemma-4",),
        "Pydantic AI 2.85, profiles/google.py: google_model_profile",
        "Thinking budget is not supported for this model.",
        lambda asked: asked.has(f"{_THINKING}.thinkingBudget"),
    ),
    Rule(
        "the level MINIMAL",
        (GEMINI,),
        ("gemini-3.1-pro", "gemini-3.7-flash", "gemini-3.8-flash", "gemini-4"),
        "Pydantic AI 2.85, profiles/google.py: _MODEL_THINKING_LEVELS",
        "Thinking level MINIMAL is not supported for this model.",
        lambda asked: asked.at(f"{_THINKING}.thinkingLevel") in ("MINIMAL", "minimal"),
    ),
    Rule(
        "the level XHIGH",
        (GEMINI,),
        ("gemini-3",),
        "Pydantic AI 2.85, profiles/google.py: GOOGLE_THINKING_LEVELS",
        "Thinking level XHIGH is not supported for this model.",
        lambda asked: asked.at(f"{_THINKING}.thinkingLevel") in ("XHIGH", "xhigh"),
    ),
    Rule(
        "penalties",
        (GEMINI,),
        ALL,
        "Pydantic AI 2.85, profiles/google.py: google_supports_penalties",
        "Penalty is not enabled for this model.",
        lambda asked: asked.has("generationConfig.presencePenalty", "generationConfig.frequencyPenalty"),
    ),
]
