//! The table of known causes of providers' errors, each with the phrases that identify it and advice for the model's
//! configuration (its *entry*). `tests/it/models/checks/rules.rs` demands a cause for each rule of the fake providers.

/// A reason why a provider refuses requests.
pub(super) struct Cause {
    /// Lists of lowercase phrases. An error matches if it contains one phrase from each list.
    pub(super) signs: &'static [&'static [&'static str]],
    pub(super) cause: &'static str,
    /// The fields of an entry's `body` that can be to blame, the likeliest first.
    pub(super) fields: &'static [&'static str],
    /// What to do with the first of `fields` that the entry has.
    pub(super) change: &'static str,
    /// The setting and the advice for an entry that has none of `fields`.
    pub(super) otherwise: (Option<&'static str>, &'static str),
}

/// The defaults of a row.
const CAUSE: Cause = Cause {
    signs: &[],
    cause: "",
    fields: &[],
    change: "remove it",
    otherwise: (
        Some("url"),
        "Crane does not send this, so check what a gateway at that address changes",
    ),
};
const USE_THE_OPTION: &str =
    "remove it, and give a call the option reasoning, which Crane adapts to the model";
const OF_THE_CALL: (Option<&str>, &str) = (
    None,
    "leave the option reasoning out of the call, and any default for it out of a gateway",
);
const NOT_TAKEN: &[&str] = &[
    "not support",
    "unsupported",
    "not enabled",
    "not permitted",
    "not allowed",
];

/// The cause of the refusals that `stale` recognizes.
pub(super) const STALE: Cause = Cause {
    cause: "the provider does not take back earlier reasoning, which is bound to its conversation or account",
    fields: &["thinking.block_binding"],
    change: "remove it, so that Crane can leave out stale reasoning",
    otherwise: (
        Some("url"),
        "Crane leaves such reasoning out, so check whether a gateway at that address changes the history",
    ),
    ..CAUSE
};

/// Of several rows that fit an error, the first counts.
pub(super) const CAUSES: &[Cause] = &[
    // The entry itself, and the way to the provider.
    Cause {
        signs: &[&["has no value"]],
        cause: "the node cannot read a secret of the entry",
        otherwise: (
            Some("key"),
            "make the variable, file or command of its secret available to the node",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&[
            "http 401",
            "(authentication_error)",
            "contains control characters",
            "api key not valid",
        ]],
        cause: "the key is not accepted",
        otherwise: (
            Some("key"),
            "check its secret, and whether the provider wants it in another key_header",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["http 403", "(permission_error)"]],
        cause: "the key has no access to this model, or not from here",
        otherwise: (
            Some("key"),
            "give the key access at the provider, or use another one",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["serves only the model proxy"]],
        cause: "the entry names no model",
        otherwise: (Some("model"), "give it the provider's name of a model"),
        ..CAUSE
    },
    Cause {
        signs: &[&["cannot connect to", "redirects are not followed"]],
        cause: "no provider answers at this address",
        otherwise: (
            Some("url"),
            "check it, and that the server runs and the node can reach it",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["went to responses"], &["http 404", "http 405"]],
        cause: "the model takes tools only on Responses, which this address does not offer",
        otherwise: (
            Some("url"),
            "use an address that offers Responses, and set wire = \"openai-responses\"",
        ),
        ..CAUSE
    },
    // Tools.
    Cause {
        signs: &[&["tool"], &["use /v1/responses", "responses api"]],
        cause: "the model takes tools only on Responses",
        otherwise: (Some("wire"), "set it to \"openai-responses\""),
        ..CAUSE
    },
    Cause {
        signs: &[&[
            "--jinja",
            "enable-auto-tool-choice",
            "does not support tools",
            "support tool use",
        ]],
        cause: "the model or its server takes no tools",
        otherwise: (
            Some("model"),
            "choose a model that has tools, and switch them on in a local server",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["tool_choice"], &["forces tool use", "tool and any"]],
        cause: "the model cannot be forced to call a tool, at least while it thinks",
        fields: &["tool_choice"],
        ..CAUSE
    },
    Cause {
        signs: &[&["http 404", "http 405"]],
        cause: "the provider has no such model or route",
        otherwise: (
            Some("model"),
            "check that the model is not retired, and that url and wire are the provider's",
        ),
        ..CAUSE
    },
    // Reasoning.
    Cause {
        signs: &[&["block_binding"]],
        cause: "the binding of thinking can only be set with a beta header",
        fields: &["thinking.block_binding"],
        change: "remove it, since Crane leaves out stale reasoning by itself",
        ..CAUSE
    },
    Cause {
        signs: &[&["budget_tokens"], &["max_tokens", "1024"]],
        cause: "the budget for thinking is too small, or leaves no room for the answer",
        fields: &["thinking.budget_tokens"],
        change: "set it to at least 1024, and raise max_output above it",
        otherwise: (Some("max_output"), "raise it"),
    },
    Cause {
        signs: &[&["must start with a thinking block"]],
        cause: "thinking was switched on in a turn that began without it",
        fields: &["thinking"],
        change: USE_THE_OPTION,
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&["thinking.type.enabled", "thinking budget"], NOT_TAKEN],
        cause: "the model takes no budget for thinking",
        fields: &["thinking", "generationConfig.thinkingConfig.thinkingBudget"],
        change: USE_THE_OPTION,
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&["adaptive thinking"], NOT_TAKEN],
        cause: "the model has no adaptive thinking",
        fields: &["thinking"],
        change: USE_THE_OPTION,
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&["effort"], &["thinking is off", "thinking is disabled"]],
        cause: "the highest efforts need thinking",
        fields: &["output_config.effort"],
        change: "lower it, or leave thinking on",
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&[
            "thinking.type.disabled",
            "between_tools",
            "budget 0",
            "thinking_budget to 0",
            "support 'none'",
        ]],
        cause: "the model's reasoning cannot be switched off in this way",
        fields: &[
            "thinking",
            "reasoning_effort",
            "reasoning.effort",
            "output_config.effort",
            "generationConfig.thinkingConfig.thinkingBudget",
        ],
        change: USE_THE_OPTION,
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&["reasoning.mode"]],
        cause: "the model has no modes of reasoning",
        fields: &["reasoning.mode"],
        ..CAUSE
    },
    Cause {
        signs: &[
            &[
                "reasoning effort",
                "reasoning_effort",
                "reasoning.effort",
                "thinking level",
            ],
            NOT_TAKEN,
        ],
        cause: "the model does not have this level of reasoning",
        fields: &[
            "reasoning_effort",
            "reasoning.effort",
            "output_config.effort",
            "generationConfig.thinkingConfig.thinkingLevel",
        ],
        change: USE_THE_OPTION,
        otherwise: OF_THE_CALL,
    },
    Cause {
        signs: &[&["request contains an invalid argument"]],
        cause: "Gemini refuses a setting without naming it, most often one for thinking",
        fields: &["generationConfig.thinkingConfig", "generationConfig"],
        otherwise: OF_THE_CALL,
        ..CAUSE
    },
    // Sampling.
    Cause {
        signs: &[&["temperature"], &["cannot both"]],
        cause: "the model takes only one of temperature and top_p",
        fields: &["top_p", "temperature"],
        ..CAUSE
    },
    Cause {
        signs: &[
            &["temperature", "top_p", "top_k", "penalt"],
            &[
                "not support",
                "unsupported",
                "not enabled",
                "not permitted",
                "not allowed",
                "deprecated",
                "may only be set",
            ],
        ],
        cause: "the model takes no such setting for sampling, at least while it reasons",
        fields: &[
            "temperature",
            "top_p",
            "top_k",
            "presence_penalty",
            "frequency_penalty",
            "logit_bias",
            "generationConfig.presencePenalty",
            "generationConfig.frequencyPenalty",
            "generationConfig.temperature",
            "generationConfig.topP",
            "generationConfig.topK",
        ],
        ..CAUSE
    },
    // The limit of the answer.
    Cause {
        signs: &[&["max_tokens"], &["max_completion_tokens"]],
        cause: "the server wants the limit of the answer in another field",
        otherwise: (
            Some("wire"),
            "set it to \"openai-responses\" if the server offers that",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["max_output_tokens"], &["below minimum"]],
        cause: "the limit of the answer is below the provider's minimum",
        otherwise: (Some("max_output"), "raise it"),
        ..CAUSE
    },
    Cause {
        signs: &[
            &[
                "max_tokens",
                "max_completion_tokens",
                "maxoutputtokens",
                "output tokens",
            ],
            &["maximum", "too large", "at most", "range"],
        ],
        cause: "the limit of the answer is above the model's maximum",
        otherwise: (
            Some("max_output"),
            "set it to at most the number that the provider names",
        ),
        ..CAUSE
    },
    // What a call or its history contains.
    Cause {
        signs: &[&[
            "optional parameters",
            "union types",
            "too complex",
            "too many states",
        ]],
        cause: "the schema is too complex for the provider",
        otherwise: (
            None,
            "give the call a schema with fewer optional properties and unions",
        ),
        ..CAUSE
    },
    Cause {
        signs: &[&["image"], &["must be", "media type", "format"]],
        cause: "the provider does not read this format of images",
        otherwise: (None, "convert the image to PNG or JPEG"),
        ..CAUSE
    },
    Cause {
        signs: &[&["prefill"]],
        cause: "the model does not continue an answer that it is given",
        otherwise: (None, "end the messages of the call with one of the user"),
        ..CAUSE
    },
    Cause {
        signs: &[&["role 'system'"]],
        cause: "the model takes no system message among the others",
        ..CAUSE
    },
    Cause {
        signs: &[&["provided without its required"]],
        cause: "an item of the history is separated from its reasoning",
        ..CAUSE
    },
    Cause {
        signs: &[&["function call turn"]],
        cause: "the history has a call that follows no question or result",
        otherwise: (
            None,
            "start a history that you shorten yourself with a message of the user",
        ),
        ..CAUSE
    },
];
