"""The steps of the Containerfile, taken by hand: there may be no program that builds images."""

import json
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from yakt.lab.dev.configs import dev_configs, format_config

ROOT = Path(__file__).parents[2]
STEPS = re.findall(r"^([A-Z]+) +(.*)$", (ROOT / "tools" / "Containerfile").read_text(encoding="utf-8"), re.MULTILINE)


def words_of(step: str) -> list[str]:
    """The command of the only such step, which is a JSON list after any options."""
    [text] = [text for name, text in STEPS if name == step]
    words = json.loads(text[text.index("[") :])
    assert isinstance(words, list)
    return words


def build(root: Path) -> None:
    """Take the steps of the first stage, with `root` for the image's root."""
    end = [name for name, _ in STEPS].index("FROM", 1)
    for name, text in STEPS[1:end]:
        text = re.sub(r"(?<![\w.])/(?=source|opt)", f"{root}/", text)
        if name == "COPY":
            *sources, target = text.split()
            for source in sources:
                if (ROOT / source).is_dir():
                    shutil.copytree(ROOT / source, target, ignore=shutil.ignore_patterns("__pycache__"))
                else:
                    Path(target).mkdir(parents=True, exist_ok=True)
                    shutil.copy(ROOT / source, target)
        else:
            assert name == "RUN"
            done = subprocess.run(text, shell=True, capture_output=True, text=True, timeout=300, check=False)
            if "No matching distribution" in done.stderr:
                pytest.skip("pip cannot reach a package index")
            assert done.returncode == 0, done.stderr


@pytest.mark.external
@pytest.mark.processes
def test_the_image_runs_a_secure_node_that_is_healthy_and_stops_in_order(tmp_path: Path, certs: Path) -> None:
    build(tmp_path)
    pins = (ROOT / "yakt/constraints.txt").read_text()
    [trio] = tmp_path.glob("opt/yakt/lib/*/site-packages/trio-*.dist-info")
    assert f"\n{trio.stem.replace('-', '==')} " in pins
    [config] = dev_configs(tmp_path / "data", nodes=1, base_port=0)
    file = tmp_path / "node.toml"
    tls = f'certificate = "{certs}/node1.pem"\nkey = "{certs}/node1.key"\nauthorities = "{certs}/ca.pem"\n'
    file.write_text(f"{format_config(config)}[access]\nrequired = true\n[tls]\n{tls}")
    environment = {"PATH": f"{tmp_path}/opt/yakt/bin:/usr/bin:/bin"}
    command, check = (
        [str(file) if word == "/etc/yakt/node.toml" else word for word in words]
        for words in (words_of("ENTRYPOINT") + words_of("CMD"), words_of("HEALTHCHECK"))
    )
    node = subprocess.Popen(command, env=environment, cwd=tmp_path, stderr=subprocess.PIPE, text=True)
    try:
        assert node.stderr is not None
        assert any(line.startswith("yakt node 1 serving: ") for line in node.stderr)
        subprocess.run(check, env=environment, cwd=tmp_path, timeout=60, check=True)
        node.send_signal(signal.SIGTERM)  # what an engine sends where the file names no STOPSIGNAL
        node.communicate(timeout=60)
        assert node.returncode == 0
        assert subprocess.run(check, env=environment, cwd=tmp_path, timeout=60, check=False).returncode == 1
    finally:
        node.kill()
