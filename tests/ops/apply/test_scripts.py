"""The functions of the hosts' scripts, in a temporary directory. Only tests/lifecycle has the real systemctl."""

import getpass
import re
import subprocess
import zipfile
from pathlib import Path

import pytest

from tests.ops.apply.model import Copy
from yakt.ops.apply import script_input
from yakt.ops.apply.plan import Action, Switch
from yakt.ops.apply.wheels import read_wheels
from yakt.ops.directory.installation import BROKER

pytestmark = pytest.mark.processes

GOAL = Copy(log_dirs="/var/lib/kept").goal()
ODD = "it's $(a) `b` *"
# Only root could give files to the service's user.
_STAND_INS = f"""
UNIT={getpass.getuser()}
sync() {{ :; }}
systemctl() {{
    case $* in
        *SubState*) echo "$SUB_STATE" ;;
        *ExecStart*) echo "{{ path=/bin/sh ; argv[]=$EXEC_START ; ignore_errors=no }}" ;;
        is-enabled*) echo "$ENABLED" ;;
        show*) ;;
        *) echo "systemctl $1" ;;
    esac
}}
SUB_STATE=running ENABLED=enabled
"""


def run(script, server=GOAL.brokers[0], inputs=""):
    """The working directory stands for the host's root directory."""
    inputs = f"{script_input.for_server(GOAL, server, 'run')}\n{inputs}"
    inputs = re.sub(r"/(etc|opt|run|var|usr/local)/", rf"{Path.cwd()}\g<0>", inputs)
    functions = script_input._scripts("common", "inspect", "release", "prepare", "switch")
    text = "\n".join(["set -e", inputs, *functions, _STAND_INS, f"cd {Path.cwd()}", script])
    done = subprocess.run(["sh"], input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.stdout.splitlines()


def write(path, text="x"):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


@pytest.fixture(autouse=True)
def in_root_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_a_process_that_is_starting_or_stopping_is_not_called_down():
    states = {"dead": "stopped", "failed": "failed", "auto-restart": "failed", "failed-before-auto-restart": "failed"}
    states |= dict.fromkeys(("running", "start", "start-pre", "stop-sigterm", "reload", "unheard-of"), "running")
    assert run("\n".join(f"SUB_STATE={state}; process_state" for state in states)) == list(states.values())


@pytest.mark.parametrize(
    ("file", "facts"),
    [
        ("orders-12/0.log", ["partitions"]),
        ("orders-12.5f3a-future/0.log", ["partitions"]),
        ("lost+found/12", []),
        ("__cluster_metadata-0/00000000000000000000.log", ["metadata"]),
        ("__cluster_metadata-0/00000000000000000070-0000000001.checkpoint", ["metadata"]),
        ("__cluster_metadata-0/00000000000000000000-0000000000.checkpoint", []),
    ],
)
def test_a_directory_has_data_if_it_has_a_partition_a_log_or_a_snapshot(file, facts):
    write(f"data/{file}")
    assert [line.split()[1] for line in run("inspect_directory '' data")] == ["inode", *facts, "stray"]


@pytest.mark.parametrize(
    ("command", "is_wrong"),
    [
        ("kafka-server-start.sh $SETTINGS --override a=/b", False),
        ("kafka-server-start.sh $PWD/link", False),
        ("kafka-server-start.sh /etc/\\$VARIABLE", False),
        ("wrapper /log4j.properties", False),
        ("/bin/sh -c bin/kafka-server-start.sh /other > log", True),
        ("kafka-server-start -daemon /other", True),
    ],
)
def test_a_service_that_is_known_to_read_other_settings_is_reported(command, is_wrong):
    printed = run(f'ln -s $SETTINGS link; EXEC_START="{command}"; inspect_broker')
    assert [line.partition(" instead of ")[2] for line in printed if "a service" in line] == ["/other"] * is_wrong


# --- venvs


def create_venv(name, version, *, python="python3.11"):
    """Returns the release as the hosts' scripts must name it."""
    record = f"yakt/b.py,sha256={version},1\r\nyakt/a.py,sha256=a,1\r\n"
    by_pip = "../../../bin/yakt,sha256=c,1\r\nyakt/__pycache__/a.pyc,,\r\n"
    write(f"opt/{name}/lib/python3.11/site-packages/yakt-{version}.dist-info/RECORD", by_pip + record)
    write(python)
    Path("opt", name, "bin").mkdir()
    Path("opt", name, "bin/python").symlink_to(Path(python).absolute())

    with zipfile.ZipFile(f"yakt-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"yakt-{version}.dist-info/RECORD", record)
        wheel.writestr(f"yakt-{version}.dist-info/METADATA", "")
    release = read_wheels(Path(wheel.filename)).release
    return f"{release.version} {release.digest}"


def chosen_venv(release):
    write("run/yakt-apply/stage-run/yakt/node.toml")
    script = f"choose_venv '{release}' | grep -q . && basename $(readlink $STAGE/venv)"
    return "".join(run(script, GOAL.nodes[0]))


def test_a_venv_is_chosen_by_its_contents_and_not_by_its_name_or_order():
    releases = {name: create_venv(name, version) for name, version in (("yakt-0.10.0", "0.9.0"), ("yakt-x", "0.10.0"))}
    assert [chosen_venv(release) for release in releases.values()] == list(releases)


def test_an_incomplete_venv_is_deleted():
    release = create_venv("yakt-1", "0.10.0")
    write("opt/yakt-1/.incomplete")
    assert (chosen_venv(release), list(Path("opt").iterdir())) == ("", [])


def test_a_venv_without_an_extra_of_the_running_one_is_not_chosen():
    release = create_venv("yakt-1", "0.10.0")
    write("opt/yakt/lib/python3.9/site-packages/gssapi-1.dist-info/RECORD")
    assert chosen_venv(release) == ""


def test_a_venv_has_no_release_once_the_system_has_replaced_its_python():
    copied = create_venv("copied", "0.10.0", python="python")
    create_venv("newer", "0.10.0", python="python3.13")
    create_venv("gone", "0.10.0")
    Path("python3.11").unlink()
    assert run("for name in newer gone copied; do release_in opt/$name; done") == [copied]


# --- a broker's switch


def switch_broker(after_staging=":"):
    broker = GOAL.brokers[0]
    files = tuple(BROKER.files(broker.id))
    for path in files:
        write(f".{path}", "old")
        write(f"run/yakt-apply/stage-run/kafka/{path.name}", "new")
    write("var/lib/kept/meta.properties")
    write(f"var/lib/{ODD}/meta.properties")
    write("opt/kafka/bin/kafka-server-start.sh")

    switch = Switch(server=broker, action=Action.RESTART, files=files, dropped_directories=(f"/var/lib/{ODD}",))
    staging = "installed_digests > $STAGE/installed; service_state > $STAGE/service"
    return run(f"{staging}\n{after_staging}\nswitch", broker, script_input.for_switch(GOAL, switch))


def test_a_switch_keeps_the_old_settings_but_no_old_key():
    assert switch_broker() == ["systemctl stop", "systemctl daemon-reload", "systemctl reset-failed", "systemctl start"]
    installed = {path.name: path.read_text() for path in Path("etc/kafka").iterdir()}
    assert installed == {
        "server.properties": "new",
        "server.properties~": "old",
        "ca.pem": "new",
        "broker11.pem": "new",
    }


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ("echo edit >> etc/kafka/server.properties", "a file has changed on the host"),
        ("ENABLED=disabled", "was disabled"),
        ("ENABLED=masked", "was masked"),
        ("rm var/lib/kept/meta.properties", "kept has lost its meta.properties"),
        ("(set +f; cd var/lib/it*; mkdir orders-0)", f"{ODD} has gained partitions"),
    ],
)
def test_a_switch_stops_no_server_whose_host_has_changed_since_the_plan(change, words):
    [printed] = switch_broker(change)
    assert words in printed
    assert Path("etc/kafka/ca.pem").read_text() == "old"


def test_an_own_file_in_a_subdirectory_is_installed_from_its_staged_name():
    path = BROKER.config / "ssl/apps.p12"
    write(f"run/yakt-apply/stage-run/kafka/{script_input._staged_name(path)}", "new")
    write(f".{path}", "old")
    assert run(f"copy_beside $PWD{path}; move_into_place $PWD{path}") == []
    assert {file.name: file.read_text() for file in Path("etc/kafka/ssl").iterdir()} == {"apps.p12": "new"}


def test_a_new_broker_has_its_own_files_when_kafka_formats_its_disks():
    """Kafka refuses to format if the file of a config provider is missing."""
    own, settings = BROKER.config / "secrets.properties", BROKER.config / "server.properties"
    for path in (own, settings):
        write(f"run/yakt-apply/stage-run/kafka/{script_input._staged_name(path)}", "new")
    script = f"""
        OWN_FILES=$PWD{own} CHANGED_FILES="$PWD{settings}\n$PWD{own}" NEW_DIRECTORIES=$PWD/disk
        use_java_of_service() {{ :; }}
        format_storage() {{ ls etc/kafka | grep -v '[.]new$'; }}
        for file in $CHANGED_FILES; do copy_beside $file; done
        format_directories
        move_into_place $CHANGED_FILES
    """
    assert run(script) == ["secrets.properties"]
    assert sorted(path.name for path in Path("etc/kafka").iterdir()) == ["secrets.properties", "server.properties"]


@pytest.mark.parametrize(
    ("name", "is_stray"),
    [
        ("lost+found", True),
        (".snapshot", True),
        *((name, False) for name in ("a.b-0", "a-0.5f-delete", "a-0.5f-stray", "remote-log-index-cache")),
    ],
)
def test_a_directory_that_is_no_partition_is_reported(name, is_stray):
    write(f"data/{name}/file")
    write("data/yakt-reserve")
    assert run("first_stray_directory data") == [name] * is_stray


def test_the_release_of_kafka_is_that_of_its_newest_client():
    for name in ("kafka-clients-3.9.1.jar", "kafka-clients-4.10.0-test.jar", "kafka-clients-4.2.0.jar", "zstd-9.9.jar"):
        write(f"opt/kafka/libs/{name}")
    assert run("kafka_version") == ["4.10.0"]


@pytest.mark.parametrize(
    ("options", "environment", "is_reported"),
    [("rw,noexec", "", True), ("rw", "", False), ("noexec", "KAFKA_OPTS=-Djava.io.tmpdir=/a", False)],
)
def test_a_temporary_directory_from_which_java_cannot_load_libraries_is_reported(options, environment, is_reported):
    stand_ins = f"findmnt() {{ echo {options}; }}; property() {{ echo {environment}; }}"
    assert ("fact noexec " in run(f"{stand_ins}; inspect_broker")) == is_reported


@pytest.mark.parametrize(
    ("invocation", "started", "is_unread"), [("", "", False), ("5f3a", "2001-01-01", True), ("5f3a", "tomorrow", False)]
)
def test_settings_count_as_unread_only_if_the_service_has_run_before_they_changed(invocation, started, is_unread):
    write("etc/kafka/server.properties")
    systemctl = (
        f"systemctl() {{ case $* in *InvocationID*) echo {invocation} ;; *Timestamp*) echo {started} ;; esac; }}"
    )
    printed = run(f"{systemctl}; process=stopped; if has_unread_settings; then echo unread; fi")
    assert printed == ["unread"] * is_unread


@pytest.mark.parametrize(
    ("invocation", "started", "newer"),
    [
        ("5f3a", "2001-01-01", ["edited", "unrecorded"]),
        ("5f3a", "tomorrow", ["edited"]),
        ("another", "2001-01-01", ["edited", "touched", "unrecorded"]),
        ("another", "tomorrow", []),
    ],
)
def test_an_own_file_is_newer_than_the_broker_by_its_recorded_contents_or_else_by_its_time(invocation, started, newer):
    printed = run(
        f"""
        systemctl() {{ case $* in *InvocationID*) echo {invocation} ;; *Timestamp*) echo {started} ;; esac; }}
        mkdir -p "$RUN"; echo 5f3a > "$STAMP"
        touch edited touched unrecorded deleted; sha256sum edited touched deleted > "$STAMP.own"
        echo ms=1 > edited; rm deleted
        OWN_FILES=$(printf '%s\\n' edited touched unrecorded deleted) process=running
        inspect_broker
        """
    )
    assert [line.removeprefix("fact newer ") for line in printed if line.startswith("fact newer")] == newer


@pytest.mark.parametrize("is_installed", [True, False])
def test_a_node_keeps_its_venv_with_a_warning_if_only_other_wheels_need_a_new_one(is_installed):
    release = create_venv("yakt", "0.10.0") if is_installed else "0.10.0 other"
    write("run/yakt-apply/stage-run/yakt/node.toml")
    write("run/yakt-apply/stage-run/yakt/wheels/wheel")
    host = "OFFERS=h11; find_python() { false; }; differences_in() { echo h11; }"
    printed = run(f"{host}; build_venv '{release}' wheel; has_declined_offers $SOFTWARE; echo kept", GOAL.nodes[0])
    assert "the host lacks Python" in printed[0]
    assert (printed[0].startswith("yakt: warning: "), "kept" in printed) == (is_installed, is_installed)


def test_a_service_has_own_start_steps_only_if_they_could_supply_a_file():
    start = "ExecStart={ path=/k/bin/kafka-server-start.sh ; argv[]=/k/bin/kafka-server-start.sh /file"
    [ours] = re.findall("ExecStartPre=-(.*)", script_input._packaged("kafka.service"))
    plain = [start, f"ExecStartPre={{ argv[]={ours}", "BindPaths=", "Requires=-.mount", "Wants=yakt.service a.target"]
    plain.append(f"{start} --override broker.rack=ssl")
    own = [
        f"{start} --override log.dirs=/b",
        "ExecStart={ path=/wrapper",
        "ExecStartPre={ path=/fetch",
        "Wants=keys.service",
    ]
    calls = (f"systemctl() {{ echo '{line}'; }}; has_own_start_steps && echo own || echo plain" for line in plain + own)
    assert run("\n".join(calls)) == ["plain"] * len(plain) + ["own"] * len(own)


def test_only_a_young_process_that_names_the_missing_settings_loops():
    def loops(command, started):
        return run(f'EXEC_START="{command}"; start_time() {{ echo {started}; }}; loops_without_settings; echo yes')

    assert loops("start $SETTINGS", "now") == ["yes"]
    assert loops("start $SETTINGS", "yesterday") == []
    assert loops("wrapper", "now") == []
    write("etc/kafka/server.properties")
    assert loops("start $SETTINGS", "now") == []
