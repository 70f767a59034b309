"""The language model of .ci/local-model, and its server.

Usage: model_server.py install MODEL.gguf     downloads the model from its publisher and converts it
       model_server.py serve MODEL.gguf PORT
"""
import hashlib
import json
import signal
import sys
import tempfile
from pathlib import Path

import gguf
import numpy
import xllamacpp
from huggingface_hub import hf_hub_download

REPOSITORY = "HuggingFaceTB/SmolLM2-135M-Instruct"
# Hashes instead of a revision, since a mirror may only have the main branch.
SHA256 = {
    "config.json": "8eb740e8bbe4cff95ea7b4588d17a2432deb16e8075bc5828ff7ba9be94d982a",
    "tokenizer.json": "9ca9acddb6525a194ec8ac7a87f24fbba7232a9a15ffa1af0c1224fcd888e47c",
    "model.safetensors": "5af571cbf074e6d21a03528d2330792e532ca608f24ac70a143f6b369968ab8c",
}
# Without examples to imitate, this model calls no tool and writes until it reaches the token limit. So each prompt
# of .ci/local-model has some here. The server derives its parser of tool calls from the way this template writes them.
TEMPLATE = """
{%- macro turn(role, content) %}{{ '<|im_start|>' + role + '\\n' + content + '<|im_end|>\\n' }}{% endmacro %}
{%- macro block(name, arguments) %}<tool_call>{"name": "{{ name }}", "arguments": {{ arguments | tojson }}}</tool_call>{% endmacro %}
{%- if tools and tools[0].function.name == 'get_order' %}
    {%- for first, second in [(3, 5), (11, 13), (29, 31)] %}
        {{- turn('user', 'I have two orders. Call get_order for both of them at once, and then tell me where they are.') }}
        {{- turn('assistant', block('get_order', {'order': first}) + block('get_order', {'order': second})) }}
        {{- turn('tool', 'The order is on its way.') + turn('tool', 'The order is on its way.') }}
        {{- turn('assistant', 'Both are on their way.') + turn('user', 'Thank you.') + turn('assistant', 'Goodbye.') }}
    {%- endfor %}
{%- elif tools %}
    {{- turn('system', 'Tools: ' + tools | map(attribute='function') | map(attribute='name') | join(', ')) }}
    {%- for expression, value in [('12*4', '48'), ('31+58', '89'), ('25*13', '325')] %}
        {{- turn('user', 'What is ' + expression + '?') }}
        {{- turn('assistant', block(tools[0].function.name, {'expression': expression})) }}
        {{- turn('tool', value) + turn('user', 'The budget is used up. Give your final answer now, without tools.') }}
        {{- turn('assistant', 'It is ' + value + '.') }}
    {%- endfor %}
{%- else %}
    {%- for question, answer in [
        ('Say hello.', 'hello.'), ('Say yes.', 'yes.'), ('Say STOP.', 'STOP.'),
        ('Count from 1 to 3, separated by commas.', '1, 2, 3'),
        ('Count from 1 to 7, separated by commas.', '1, 2, 3, 4, 5, 6, 7'),
        ('Count from 1 to 9, separated by commas.', '1, 2, 3, 4, 5, 6, 7, 8, 9'),
        ('What is 1 + 1? Answer in one line of JSON.', '{"sum": 2}'),
        ('What is 4 + 3? Answer in one line of JSON.', '{"sum": 7}')] %}
        {{- turn('user', question) + turn('assistant', answer) }}
    {%- endfor %}
{%- endif %}
{%- for message in messages %}
    {{- '<|im_start|>' + message.role + '\\n' + (message.content or '') }}
    {%- for call in message.tool_calls or [] %}{{ block(call.function.name, call.function.arguments) }}{% endfor %}
    {{- '<|im_end|>\\n' }}
{%- endfor %}
{%- if add_generation_prompt %}{{ '<|im_start|>assistant\\n' }}{% endif %}
"""


def download(name, folder):
    data = Path(hf_hub_download(REPOSITORY, name, local_dir=folder)).read_bytes()
    digest = hashlib.sha256(data).hexdigest()
    assert digest == SHA256[name], f"{name} of {REPOSITORY} has the hash {digest}, expected {SHA256[name]}"
    return data


def add_settings(writer, config):
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_bos_token_id(config["bos_token_id"])
    writer.add_eos_token_id(config["eos_token_id"])


def add_tokenizer(writer, tokenizer):
    vocabulary, special = tokenizer["model"]["vocab"], {token["content"] for token in tokenizer["added_tokens"]}
    tokens = sorted(vocabulary, key=vocabulary.get)
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([gguf.TokenType.CONTROL if token in special else gguf.TokenType.NORMAL for token in tokens])
    writer.add_token_merges(tokenizer["model"]["merges"])


def read_tensors(data):
    """Reads a safetensors file of bfloat16, which numpy lacks: it is the upper half of a float32."""
    start = 8 + int.from_bytes(data[:8], "little")
    for name, entry in json.loads(data[8:start]).items():
        if name != "__metadata__":
            begin, end = entry["data_offsets"]
            halves = numpy.frombuffer(data[start + begin : start + end], "<u2")
            yield name, (halves.astype("<u4") << 16).view("<f4").reshape(entry["shape"])


def add_tensors(writer, config, data):
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    head = config["hidden_size"] // config["num_attention_heads"]
    for name, tensor in read_tensors(data):
        if "q_proj" in name or "k_proj" in name:
            # llama.cpp rotates neighboring rows of a head; the original pairs its two halves.
            tensor = tensor.reshape(-1, 2, head // 2, tensor.shape[1]).swapaxes(1, 2).reshape(tensor.shape)
        kind = gguf.GGMLQuantizationType.Q8_0 if tensor.ndim == 2 else gguf.GGMLQuantizationType.F32
        writer.add_tensor(names.get_name(name, [".weight"]), gguf.quantize(tensor, kind), raw_dtype=kind)


def install(model):
    with tempfile.TemporaryDirectory(dir=Path(model).parent) as folder:
        draft = Path(folder, "draft.gguf")
        writer, config = gguf.GGUFWriter(draft, "llama"), json.loads(download("config.json", folder))
        add_settings(writer, config)
        add_tokenizer(writer, json.loads(download("tokenizer.json", folder)))
        add_tensors(writer, config, download("model.safetensors", folder))
        writer.write_header_to_file()
        writer.write_kv_data_to_file()
        writer.write_tensors_to_file()
        writer.close()
        draft.rename(model)


def serve(model, port):
    params = xllamacpp.CommonParams()
    params.model.path, params.chat_template = model, TEMPLATE.strip()
    params.hostnames, params.port = ["127.0.0.1"], int(port)
    params.n_ctx, params.n_parallel = 4096, 1
    # On a busy machine two threads are slower than one.
    params.cpuparams.n_threads = params.cpuparams_batch.n_threads = 1
    params.sampling.temp, params.sampling.seed = 0.0, 1
    _server = xllamacpp.Server(params)  # serves while this reference exists
    signal.pause()


if __name__ == "__main__":
    {"install": install, "serve": serve}[sys.argv[1]](*sys.argv[2:])
