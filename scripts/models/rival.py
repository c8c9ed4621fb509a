"""llama.cpp, by llama-cpp-python, on the same weights and with the same four bits as the node's engine."""

import json
import os
import pathlib
import urllib.request

import gguf
import llama_cpp
import numpy

REPOSITORIES = {
    "smollm2-135m": "HuggingFaceTB/SmolLM2-135M-Instruct",
    "smollm2-360m": "HuggingFaceTB/SmolLM2-360M-Instruct",
    "smollm2-1.7b": "HuggingFaceTB/SmolLM2-1.7B-Instruct",
}
# As the node: one core stays free.
THREADS = max(1, len(os.sched_getaffinity(0)) - 1)


def hub_files(name, cache):
    """The folder with a model's files as the hub has them."""
    folder = pathlib.Path(cache) / name
    folder.mkdir(parents=True, exist_ok=True)
    hub = os.environ.get("HF_ENDPOINT", "https://huggingface.co")
    for file in ("config.json", "tokenizer.json", "tokenizer_config.json", "model.safetensors"):
        if not (folder / file).exists():
            urllib.request.urlretrieve(f"{hub}/{REPOSITORIES[name]}/resolve/main/{file}", folder / "part")
            (folder / "part").rename(folder / file)
    return folder


def tensors(path):
    """The tensors of a safetensors file in bfloat16, as 32 bit floats."""
    data = numpy.memmap(path, dtype=numpy.uint8, mode="r")
    start = 8 + int.from_bytes(data[:8].tobytes(), "little")
    header = json.loads(data[8:start].tobytes())
    header.pop("__metadata__", None)
    for name, about in header.items():
        begin, end = about["data_offsets"]
        halves = data[start + begin:start + end].view(numpy.uint16)
        yield name, (halves.astype(numpy.uint32) << 16).view(numpy.float32).reshape(about["shape"])


def write_gguf(folder, path):
    config = json.loads((folder / "config.json").read_text())
    tokenizer = json.loads((folder / "tokenizer.json").read_text())
    heads, pairs = config["num_attention_heads"], config["num_key_value_heads"]
    out = gguf.GGUFWriter(path, "llama")
    out.add_block_count(config["num_hidden_layers"])
    out.add_context_length(config["max_position_embeddings"])
    out.add_embedding_length(config["hidden_size"])
    out.add_feed_forward_length(config["intermediate_size"])
    out.add_head_count(heads)
    out.add_head_count_kv(pairs)
    out.add_rope_freq_base(config["rope_theta"])
    out.add_layer_norm_rms_eps(config["rms_norm_eps"])
    vocabulary, controls = tokenizer["model"]["vocab"], {token["id"] for token in tokenizer["added_tokens"]}
    out.add_tokenizer_model("gpt2")
    out.add_tokenizer_pre("smollm")
    out.add_token_list(sorted(vocabulary, key=vocabulary.get))
    kinds = gguf.TokenType
    out.add_token_types([kinds.CONTROL if at in controls else kinds.NORMAL for at in range(len(vocabulary))])
    out.add_token_merges(tokenizer["model"]["merges"])
    out.add_bos_token_id(config["bos_token_id"])
    out.add_eos_token_id(config["eos_token_id"])
    out.add_add_bos_token(False)
    out.add_chat_template(json.loads((folder / "tokenizer_config.json").read_text())["chat_template"])
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    for name, tensor in tensors(folder / "model.safetensors"):
        count = {"q_proj": heads, "k_proj": pairs}.get(name.split(".")[-2])
        if count:
            # llama.cpp rotates neighbouring numbers, where the hub's files pair the halves of a head.
            tensor = tensor.reshape(count, 2, -1, tensor.shape[1]).swapaxes(1, 2).reshape(tensor.shape)
        name = names.get_name(name, try_suffixes=(".weight",))
        if tensor.ndim == 1:
            out.add_tensor(name, tensor)
        else:
            out.add_tensor(name, (tensor.view(numpy.uint32) >> 16).astype(numpy.uint16).view(numpy.uint8),
                           raw_dtype=gguf.GGMLQuantizationType.BF16)
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()


def model_file(name, cache):
    """The model as Q4_0, which is also the form that llama.cpp runs fastest on a processor."""
    path = pathlib.Path(cache) / f"{name}-q4_0.gguf"
    if not path.exists():
        whole, part = path.with_suffix(".bf16"), path.with_suffix(".part")
        write_gguf(hub_files(name, cache), whole)
        options = llama_cpp.llama_model_quantize_default_params()
        options.ftype = llama_cpp.LLAMA_FTYPE_MOSTLY_Q4_0
        if llama_cpp.llama_model_quantize(bytes(whole), bytes(part), options) != 0:
            raise SystemExit(f"llama.cpp could not quantise {name}")
        whole.unlink()
        part.rename(path)
    return path


def load(name, cache, **options):
    """The model with the node's window of 4,096 tokens."""
    return llama_cpp.Llama(str(model_file(name, cache)), n_ctx=4096, n_threads=THREADS, n_threads_batch=THREADS,
                           verbose=False, **options)
