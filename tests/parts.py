"""The parts in which `tools/test --before-release` runs the tests that CI leaves out.

Each part must take less than 30 minutes on two cores. Split one that comes near that.
"""


def _real(names):
    """Files with real Kafka are expensive, so each of them is assigned by name."""
    return tuple(f"tests/kafka/real/test_{name}.py" for name in names.split())


PARTS = {
    "nodes": (
        "tests/cluster/",
        "tests/controller/test_auto_demotion.py",
        "tests/controller/test_policies_hold.py",
        "tests/http/",
        "tests/lock_out/",
        "tests/node/",
        "tests/repair/",
        "tests/storage/",
        "tests/lab/bench/",
        "tests/lab/sim/",
        "tests/queries/",
        "tests/page/",
        "tests/past/",
        "tests/kafka/test_fuzz.py",
        "tests/kafka/test_repeated_forwarding.py",
        "tests/kafka/test_returning_histories.py",
        "tests/soak/test_soak.py",
        "tests/server/",
        "tests/test_any_input.py",
        "tests/test_stored_by_releases.py",
    ),
    "aging": ("tests/soak/aging/",),
    "installs": (
        "tests/docs/",
        "tests/install/",
        "tests/tools/",
        "tests/test_installed_package.py",
        "tests/test_setup.py",
        "tests/test_versions.py",
    ),
    "macos": ("tests/systems/test_macos.py",),
    "clients": (
        "tests/lab/broker/",
        "tests/lab/dev/",
        "tests/testing/",
        "tests/ops/command_config/",
        *_real("init same_users"),
        *_real("clients groups listener_names lockouts policies recommended_configuration secure_cluster security"),
    ),
    "brokers": _real(
        "advice broker_configs broker_risks broker_snapshots catching_up config_advice dev dropped_configs files "
        "broker_setup levels made_up_broker old_clients tools trimmed_log"
    ),
    "mistakes": _real("mistakes"),
    "advice": _real("older_advice pasted_advice"),
    "states": _real("http_routes long_absence restarted_brokers stuck_start"),
    "loader": _real("loader"),
    "leftovers": _real("leftovers"),
    "suite": ("tests/kafka/suite/",),
    "failures": _real(
        "best_replica crash_detection damaged_batch demotion exchanged_addresses failures late_requests "
        "replaced_disks stopped_node tolerated_failures"
    ),
    "restarts": _real("quick_restarts"),
    "defaults": _real("defaults ordinary_operations upgrade without_super_users"),
    "faults": ("tests/faults/", "tests/controller/test_model.py", *_real("false_deliveries skipped_markers")),
    "distance": ("tests/bench/distance/", "tests/bench/degraded/test_distant_brokers.py"),
    "degraded": ("tests/bench/",),
    "migrations": (
        "tests/ops/migration/",
        "tests/ops/directory/",
        "tests/ops/init/",
        "tests/ops/setup/",
        *_real("aged"),
        *_real("check follow formatted from_kafka kraft_version migration moves same_answers shared_directory voters"),
    ),
    "companies": _real("company_acls company_combined company_id company_kerberos company_tls company_tokens"),
    "restores": (
        "tests/ops/backup/",
        *_real("deleted_topic recreated_partitions"),
        *_real("backups empty_cluster old_copies restored_controllers restored_settings restores way_back"),
    ),
    "rolls": ("tests/ops/roll/", *_real("bad_restarts handovers older_clusters roll_with_failures rolling_restart")),
    "reassignments": ("tests/ops/reassign/", *_real("reassign reassign_disks")),
    "kubernetes": ("tests/machines/kubernetes/",),
    "containers": ("tests/containers/",),
    "disks": ("tests/lifecycle/test_full_disks.py", *_real("archives_and_mirrors")),
    "apply": (
        "tests/ops/apply/",
        "tests/lifecycle/test_apply.py",
        "tests/lifecycle/test_first_screen.py",
        "tests/lifecycle/test_harmful_edits.py",
        "tests/lifecycle/test_kerberos.py",
        "tests/lifecycle/test_ordinary_hosts.py",
        "tests/lifecycle/test_printed_steps.py",
    ),
    "retentions": ("tests/lifecycle/test_shorter_retentions.py", *_real("saved_partitions")),
    "applications": ("tests/lifecycle/test_company.py",),
    "lifecycle": ("tests/lifecycle/",),
    "machines": ("tests/machines/",),
}
"""The directories and files of each part."""
_WITH_ONE_WORKER = frozenset({"aging", "containers", "degraded", "distance", "faults", "kubernetes", "macos", "suite"})
"""One test of these parts can keep two cores busy. Beside another test, its servers would miss their timeouts."""


def workers_for(parts):
    return 2 if _WITH_ONE_WORKER.isdisjoint(parts) else 1


def part_of(nodeid):
    return next((name for name, paths in PARTS.items() if nodeid.startswith(paths)), None)
