"""Questions about the photographs that scikit-image ships."""

import io
from importlib.resources import files

from PIL import Image

QUESTIONS = {
    "chelsea.png": ["What is a young one of this animal called?", "Which wild relative of this animal lives in Africa?"],
    "coffee.png": ["What is this drink called with steamed milk?", "Which machine makes this?"],
    "motorcycle_left.png": ["What is attached to this to carry a passenger?", "What should I wear on my head to ride this?"],
}


def requests():
    """Returns each question with its picture as a JPEG file."""
    found = []
    for name, questions in QUESTIONS.items():
        Image.open(files("skimage") / "data" / name).convert("RGB").save(picture := io.BytesIO(), "JPEG", quality=90)
        found += [(question, picture.getvalue()) for question in questions]
    return found
