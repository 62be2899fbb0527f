# shellcheck shell=sh
# The root shell's lock, and the actions that need no preparation.

open_session() {
    [ -d /run/systemd/system ] || fail "systemd is not running"
    for program in flock runuser systemd-run find; do
        command -v "$program" > /dev/null || fail "the program $program is missing"
    done
    install -d -m 711 "$RUN" || exit

    # Any user who could open these files could also lock them.
    (umask 077 && touch "$RUN/lock" "$RUN/switch.lock") || exit
    exec 9> "$RUN/lock"
    flock -w "$SWITCH_WAIT_S" "$RUN/switch.lock" true || fail "the host is locked: another yakt apply is switching a server"
    flock -w 5 9 || explain_lock
    printf '%s\n' "$RUN_ID" "$HOST" "$$" "$(date)" > "$RUN/holder"

    trap delete_stages EXIT
    trap exit HUP PIPE # A trap for TERM would wait for the next command, so kill could not end a forgotten shell.
    delete_stages
}

# If a laptop vanishes, sshd can keep its shell for hours.
explain_lock() {
    { read -r other_run && read -r other_name && read -r pid && read -r since; } < "$RUN/holder"
    [ "$other_run" != "$RUN_ID" ] || fail "ssh leads to the same machine as for $other_name"
    fail "the host is locked: another yakt apply has run since $since; if its connection was lost, run there: sudo kill $pid"
}

delete_stages() {
    flock "$RUN/switch.lock" find "$RUN" -maxdepth 1 -name 'stage-*' -exec rm -rf {} +
}

retire_service() {
    touch "$RETIRED"
    [ "$(property LoadState)" = not-found ] || disable_service
}

# The stop comes first, because a full disk can fail the rest. A disabled service stays down after a reboot.
hold_service() {
    systemctl stop --no-block "$UNIT.service"
    retire_service
}

start_inputs() {
    for file in $(files_read_at_start) $OWN_FILES $(property EnvironmentFiles | sed 's/ (ignore_errors=.*//'); do
        if [ -e "$file" ]; then file_stamps "$file"; fi
    done
}

show_journal() {
    journalctl --no-pager -q -o cat -n 3000 -u "$UNIT.service" | cut -c 1-600
}
