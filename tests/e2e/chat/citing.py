"""One answer with reasoning and sources, as each provider streams it and as it sends it whole.

It repeats the node's secret, and has HIDDEN in all members that are not for a page.
"""

from dataclasses import dataclass

from kit.wires import Json, chat_chunk

SECRET = "sesame-HIDDEN-key"
# The secret spans two pieces, and the last one ends with what may begin it.
PIECES = ["With sesame-HI", "DDEN-key I check all ca", "ses"]
THOUGHT, TEXT = "".join(PIECES), "Tea is hot."
WEB = {"url": f"https://tea.example.test/?key={SECRET}", "title": f"Tea {SECRET}"}
NO_LINKS = ["javascript:HIDDEN()", "data:text/html,HIDDEN", "//HIDDEN.test", "https://ada:HIDDEN@example.test/"]
PAGES = [WEB, WEB, *({"url": url} for url in NO_LINKS)]
FILE, INTRANET = "salaries.pdf", "https://wiki.example.test/salaries"


@dataclass
class Form:
    wire: str
    events: list[Json | str]
    whole: Json
    others: tuple[str, ...] = ()
    """The sources that are not from the web."""


def completions(deltas: list[Json], message: Json, cited: Json, beside: Json, *others: str) -> Form:
    chunks = [*map(chat_chunk, [*deltas, {"content": TEXT}, cited]), chat_chunk({}, "stop")]
    whole = {"choices": [{"index": 0, "message": {"content": TEXT} | message | cited, "finish_reason": "stop"}]}
    return Form("openai", [*(chunk | beside for chunk in chunks), "[DONE]"], whole | beside, others)


def imitations() -> dict[str, Form]:
    cited = {"annotations": [{"type": "url_citation", "url_citation": {**it, "content": "HIDDEN"}} for it in PAGES]}
    documents = {"context": {"citations": [{"url": INTRANET, "title": FILE, "content": "HIDDEN"}]}}
    found = {"citations": [it["url"] for it in PAGES], "search_results": [{**it, "snippet": "HIDDEN"} for it in PAGES]}
    tagged = f"<think>\n{THOUGHT}\n</think>\n\n"

    def plain(text: str) -> Json:
        return {"reasoning_content": text}

    def detailed(text: str) -> Json:
        details = [{"type": "reasoning.text", "text": text, "signature": "HIDDEN"}]
        return {"reasoning": text, "reasoning_details": [*details, {"type": "reasoning.encrypted", "data": "HIDDEN"}]}

    def chunked(text: str, *more: Json) -> Json:
        return {"content": [{"type": "thinking", "thinking": [{"type": "text", "text": text}]}, *more]}

    return {
        "azure": completions([*map(plain, PIECES)], plain(THOUGHT), cited | documents, {}, INTRANET),
        "openrouter": completions([*map(detailed, PIECES)], detailed(THOUGHT), cited, {}),
        "mistral": completions([*map(chunked, PIECES)], chunked(THOUGHT, {"type": "text", "text": TEXT}), cited, {}),
        "perplexity": completions([{"content": letter} for letter in tagged], {"content": tagged + TEXT}, {}, found),
    }


def responses() -> Form:
    cited: list[Json] = [{"type": "url_citation", **page} for page in PAGES]
    cited += [
        {"type": "file_citation", "file_id": "HIDDEN", "filename": FILE},
        {"type": "file_path", "file_id": "HIDDEN"},
    ]
    summary = [{"type": "summary_text", "text": THOUGHT}]
    items: list[Json] = [
        {"type": "reasoning", "id": "HIDDEN", "summary": summary, "encrypted_content": "HIDDEN"},
        {"type": "file_search_call", "queries": ["HIDDEN"], "results": [{"filename": "HIDDEN", "text": "HIDDEN"}]},
        {"type": "message", "content": [{"type": "output_text", "text": TEXT, "annotations": cited}]},
    ]
    thoughts: list[Json] = [{"type": "response.reasoning_summary_text.delta", "delta": piece} for piece in PIECES]
    thoughts.append({"type": "response.reasoning_summary_text.done", "text": THOUGHT})
    words: list[Json] = [{"type": "response.output_text.delta", "delta": TEXT}]
    words += [{"type": "response.output_text.annotation.added", "annotation": one} for one in cited]
    events: list[Json | str] = []
    for index, (item, between) in enumerate(zip(items, [thoughts, [], words], strict=True)):
        added = {"type": "response.output_item.added", "item": {"type": item["type"]}}
        done = {"type": "response.output_item.done", "item": item}
        events += [{**event, "output_index": index} for event in [added, *between, done]]
    whole = {"status": "completed", "output": items}
    return Form("openai-responses", [*events, {"type": "response.completed", "response": whole}], whole, (FILE,))


def anthropic(*later: Json) -> Form:
    cited: list[Json] = [{"type": "web_search_result_location", "encrypted_index": "HIDDEN", **it} for it in PAGES]
    cited.append({"type": "page_location", "document_title": FILE, "file_id": "HIDDEN"})
    cited.append({"type": "search_result_location", "source": INTRANET, "title": FILE})
    cited = [{**one, "cited_text": "HIDDEN"} for one in cited]
    result = {"type": "web_search_result", "url": "https://example.test/HIDDEN", "encrypted_content": "HIDDEN"}
    thoughts: list[Json] = [{"type": "thinking_delta", "thinking": piece} for piece in PIECES]
    thoughts.append({"type": "signature_delta", "signature": "HIDDEN"})
    words = [*({"type": "citations_delta", "citation": one} for one in cited), {"type": "text_delta", "text": TEXT}]
    blocks: list[tuple[Json, list[Json]]] = [
        ({"type": "thinking", "thinking": THOUGHT, "signature": "HIDDEN"}, thoughts),
        ({"type": "redacted_thinking", "data": "HIDDEN"}, []),
        ({"type": "web_search_tool_result", "content": [result]}, []),
        ({"type": "text", "text": TEXT, "citations": cited}, words),
        *((block, []) for block in later),
    ]
    events: list[Json | str] = [{"type": "message_start", "message": {"content": []}}]
    for index, (block, deltas) in enumerate(blocks):
        empty = {"type": block["type"], block["type"]: ""}
        events.append({"type": "content_block_start", "index": index, "content_block": empty if deltas else block})
        events += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas]
        events.append({"type": "content_block_stop", "index": index})
    events += [{"type": "message_delta", "delta": {"stop_reason": "end_turn"}}, {"type": "message_stop"}]
    whole = {"type": "message", "content": [block for block, _ in blocks], "stop_reason": "end_turn"}
    return Form("anthropic", events, whole, (FILE, INTRANET))


def gemini() -> Form:
    def chunk(parts: list[Json], **more: object) -> Json:
        return {"candidates": [{"index": 0, "content": {"role": "model", "parts": parts}, **more}]}

    found: list[Json] = [{"web": {"uri": page["url"], "title": page.get("title")}} for page in PAGES]
    found.append({"retrievedContext": {"uri": "gs://HIDDEN/1", "title": FILE, "text": "HIDDEN"}})
    found.append({"retrievedContext": {"uri": INTRANET, "title": FILE}})
    end = {"finishReason": "STOP", "groundingMetadata": {"groundingChunks": found, "webSearchQueries": ["HIDDEN"]}}
    thoughts = [{"text": piece, "thought": True} for piece in PIECES]
    text = {"text": TEXT, "thoughtSignature": "HIDDEN"}
    events: list[Json | str] = [*(chunk([thought]) for thought in thoughts), chunk([text]), chunk([], **end)]
    return Form("gemini", events, chunk([*thoughts, text], **end), (FILE, INTRANET))


FORMS = {"responses": responses(), "anthropic": anthropic(), "gemini": gemini(), **imitations()}
