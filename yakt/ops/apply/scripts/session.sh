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
    flock -w 5 9 || fail "the host is locked: another yakt apply is running"

    trap delete_stages EXIT
    trap exit HUP PIPE TERM
    delete_stages
}

delete_stages() {
    flock "$RUN/switch.lock" find "$RUN" -maxdepth 1 -name 'stage-*' -exec rm -rf {} +
}

retire_service() {
    touch "$RETIRED"
    [ "$(property LoadState)" = not-found ] || disable_service
}

show_journal() {
    journalctl --no-pager -q -o cat -n 25 -u "$UNIT.service" | cut -c 1-600
}
