"""Answers a question about a picture with entries of a dictionary.

question ── EncodeText ──┐
                         ├── Search ── Rerank
picture ─── Recognize ───┘
"""

import io
from pathlib import Path

import lockstep
import numpy as np
import timm
import torch
from PIL import Image
from sentence_transformers import CrossEncoder, SentenceTransformer

ENCODER = "sentence-transformers/all-MiniLM-L6-v2"
CLASSIFIER = "resnet18.a1_in1k"
RERANKER = "cross-encoder/ms-marco-MiniLM-L6-v2"
INDEX = Path.home() / ".cache/lockstep-retrieval/index.npy"
CANDIDATES = 6


def dictionary(subset):
    """Returns the entries of WordNet that timm ships: 21,843 for ImageNet-21k, and 1,000 for the classes of the classifier."""
    info = timm.data.ImageNetInfo(subset)
    return [info.index_to_description(index, detailed=True) for index in range(info.num_classes())]


def load_index(documents):
    """Returns the embeddings of the documents. The first call computes them, which takes some minutes."""
    if not INDEX.exists():
        print(f"Indexing {len(documents)} documents into {INDEX}.", flush=True)
        vectors = SentenceTransformer(ENCODER, device="cpu").encode(documents, batch_size=128, normalize_embeddings=True)
        INDEX.parent.mkdir(parents=True, exist_ok=True)
        np.save(unfinished := INDEX.with_stem("unfinished"), vectors)
        unfinished.rename(INDEX)
    return np.load(INDEX)


@lockstep.stage(batch=16, workers=(1, 2))
class EncodeText:
    def __init__(self):
        self.model = SentenceTransformer(ENCODER, device="cpu")

    def __call__(self, questions):
        return self.model.encode(questions, normalize_embeddings=True)


@lockstep.stage(batch=4, workers=(1, 2))
class Recognize:
    def __init__(self):
        self.model = timm.create_model(CLASSIFIER, pretrained=True).eval()
        self.prepare = timm.data.create_transform(**timm.data.resolve_model_data_config(self.model))

    @torch.inference_mode()
    def __call__(self, pictures):
        pixels = torch.stack([self.prepare(Image.open(io.BytesIO(picture)).convert("RGB")) for picture in pictures])
        return self.model(pixels).argmax(dim=1).tolist()


@lockstep.stage(batch=32, workers=(1, 2))
class Search:
    """Finds the documents that are close to both the question and the thing in the picture."""

    def __init__(self):
        self.documents, self.classes = dictionary("imagenet-21k"), dictionary("imagenet-1k")
        self.index = load_index(self.documents)
        # One class of the classifier is missing among the documents.
        places = {document: place for place, document in enumerate(self.documents)}
        self.class_vectors = [self.index[places[entry]] if entry in places else 0 for entry in self.classes]

    def __call__(self, vectors, classes):
        queries = np.stack([vector + self.class_vectors[index] for vector, index in zip(vectors, classes, strict=True)])
        best = np.sort(np.argpartition(-queries @ self.index.T, CANDIDATES)[:, :CANDIDATES])
        names = [self.classes[index].partition(":")[0].partition(",")[0] for index in classes]
        return [(name, [self.documents[place] for place in places]) for name, places in zip(names, best, strict=True)]


@lockstep.stage(batch=4, workers=(1, 2))
class Rerank:
    def __init__(self):
        self.model = CrossEncoder(RERANKER, device="cpu")

    def __call__(self, questions, findings):
        pairs = [(f"{question} ({name})", text) for question, (name, texts) in zip(questions, findings, strict=True) for text in texts]
        scores = self.model.predict(pairs).reshape(-1, CANDIDATES)
        return [{"seen": name, "answer": texts[row.argmax()]} for (name, texts), row in zip(findings, scores, strict=True)]


@lockstep.pipeline
def answer(question: str, picture: bytes):
    return Rerank(question, Search(EncodeText(question), Recognize(picture)))
