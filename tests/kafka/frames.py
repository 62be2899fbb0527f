"""The frames that the golden page of Kafka's protocol shows."""

import re
from pathlib import Path

PAGE_PATH = Path(__file__).parents[2] / "yakt" / "kafka" / "FRAMES.md"
PAGE = PAGE_PATH.read_text()
BROKER_PART, ADMINISTRATION_PART = PAGE.split("\n## Administration\n")
FRAMES = {
    title: bytes.fromhex("".join(text.split()))
    for title, text in re.findall(r"^### ([^\n]*)\n[^`]*```text\n(.*?)```", BROKER_PART, re.DOTALL | re.MULTILINE)
}
