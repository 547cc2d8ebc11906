"""A language model behind OpenAI's interface for chat completions: `lockstep serve chat.py`."""

import asyncio
import time
import uuid

import lockstep
import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
CONTEXT_TOKENS = 2048
USUAL_TOKENS = 256


@lockstep.stage(workers=(1, 2), concurrency=4)
class Complete:
    def __init__(self):
        self.tokenizer = AutoTokenizer.from_pretrained(MODEL)
        self.model = AutoModelForCausalLM.from_pretrained(MODEL, dtype=torch.float32)

    async def __call__(self, *inputs):
        return [await self.answer(*request) for request in zip(*inputs, strict=True)]

    async def answer(self, model, messages, max_tokens, max_completion_tokens, temperature, stream):
        if model != MODEL:
            raise lockstep.BadInput(f'This server has only the model "{MODEL}".')
        if not messages or not all({"role", "content"} <= each.keys() for each in messages):
            raise lockstep.BadInput("Send at least one message, each with a role and a content.")
        prompt = self.tokenizer.apply_chat_template(messages, add_generation_prompt=True)["input_ids"]
        max_tokens = next(count for count in (max_completion_tokens, max_tokens, USUAL_TOKENS) if count is not None)
        if not (0 < max_tokens <= CONTEXT_TOKENS - len(prompt) and 0 <= temperature <= 2):
            raise lockstep.BadInput(
                f"The messages and max_tokens must fit into {CONTEXT_TOKENS} tokens, and the temperature must be 0 to 2."
            )
        head = {"id": f"chatcmpl-{uuid.uuid4().hex}", "created": int(time.time()), "model": MODEL}
        pieces = self.generate(prompt, max_tokens, temperature)

        def completion(kind, field, text, reason, is_first=True):
            message = {"role": "assistant", "content": text} if is_first else {"content": text}
            return {**head, "object": kind, "choices": [{"index": 0, field: message, "finish_reason": reason}]}

        if stream:
            return (completion("chat.completion.chunk", "delta", *piece, place == 0) for place, piece in enumerate(pieces))
        whole = []
        for piece in pieces:
            whole.append(piece)
            # The other requests of this worker get their turn.
            await asyncio.sleep(0)
        return completion("chat.completion", "message", "".join(text for text, _ in whole), whole[-1][1])

    @torch.no_grad()
    def generate(self, tokens, max_tokens, temperature):
        """Yields pieces of text, each with the reason for the end if it is the last piece."""
        cache = None
        unsent = []
        for _ in range(max_tokens):
            output = self.model(torch.tensor([tokens]), cache=cache, logits_to_keep=1)
            cache = output.cache
            logits = output.logits[0, -1]
            tokens = [int(torch.multinomial(torch.softmax(logits / temperature, 0), 1) if temperature > 1e-5 else logits.argmax())]
            if tokens == [self.tokenizer.eos_token_id]:
                yield self.tokenizer.decode(unsent), "stop"
                return
            unsent += tokens
            # A character can take several tokens.
            if not (text := self.tokenizer.decode(unsent)).endswith("\N{REPLACEMENT CHARACTER}"):
                yield text, None
                unsent = []
        yield self.tokenizer.decode(unsent), "length"


@lockstep.pipeline(path="/v1/chat/completions")
def chat(
    model: str,
    messages: list[dict[str, str]],
    max_tokens: int | None = None,
    max_completion_tokens: int | None = None,
    temperature: float = 0.7,
    stream: bool = False,
):
    """Answers the last message of a conversation."""
    return Complete(model, messages, max_tokens, max_completion_tokens, temperature, stream)
