# shellcheck shell=sh
# Reports what the host has of one server, as lines of "fact NAME VALUE". Nothing is changed.
# shellcheck disable=SC2046,SC2086

fact() {
    printf 'fact %s %s\n' "$1" "${2-}"
}

file_fact() {
    [ -e "$2" ] || return 0
    content=$(base64 -w 0 "$2")
    fact "$1" "$content"
}

inspect_server() {
    process=$(process_state)
    fact process "$process"
    fact service "$(service_state)"
    for path in $FILES; do file_fact "$path" "$path"; done

    if [ "$process" = running ] && is_stale; then fact stale; fi
    if [ -e "$SETTINGS" ] && has_unread_settings; then fact unread; fi
    if has_stray_process; then fact stray; fi
    if [ "$process" = running ] && loops_without_settings; then fact loops; fi
    "inspect_$ROLE"
}

inspect_broker() {
    [ -x "$SOFTWARE/bin/kafka-storage.sh" ] || fact lacks "Kafka in $SOFTWARE"
    id "$UNIT" > /dev/null 2>&1 || fact lacks "the user $UNIT"

    starts_other_kafka || fact kafka "$(kafka_version)"
    if has_own_start_steps; then fact steps; fi
    for file in $NEEDED_FILES; do [ -e "$file" ] || fact missing "$file"; done
    for file in $OWN_FILES; do
        if [ "$process" = running ] && is_newer_own_file "$file"; then fact newer "$file"; fi
    done

    # Java unpacks the libraries for zstd and Snappy into its temporary directory.
    case ,$(findmnt -no OPTIONS -T /tmp | tail -n 1), in
        *,noexec,*) [ "$(property LoadState)" = not-found ] || has_own_temporary_directory || fact noexec ;;
    esac

    # Such a broker would restart without complaint, and never get the directory's settings.
    used=$(settings_of_service)
    if [ -n "$used" ] && [ "$(readlink -m "$used")" != "$(readlink -m "$SETTINGS")" ]; then
        fact lacks "a service $UNIT that reads $SETTINGS instead of $used"
    fi
}

# An older process may have read its settings before somebody deleted them.
loops_without_settings() {
    [ ! -e "$SETTINGS" ] || return 1
    property ExecStart | grep -qF -e " $SETTINGS " ||
        grep -qszxF -e "$SETTINGS" "/proc/$(property MainPID)/cmdline" || return 1
    [ "$(property SubState)" = start-pre ] || [ "$(date -d "$(start_time)" +%s)" -gt "$(date -d '-1 minute' +%s)" ]
}

# Such steps are a wrapper, an override of paths or listeners, an earlier command, a mount, or another service that this
# one pulls in. The earlier command of our own unit only deletes libraries.
has_own_start_steps() {
    systemctl show -p ExecStart,ExecStartPre,ExecCondition,BindPaths,BindReadOnlyPaths,RootDirectory,RootImage \
        -p Requires,Wants,BindsTo "$UNIT.service" |
        sed -E -e '/^ExecStart=.*--override[ =]+[^ =]*([$]|dir|listener|protocol|sasl|ssl)/b' \
            -e '/^ExecStart=\{ path=[^ ]*kafka-server-start/d' \
            -e '/^ExecStartPre=.*find [^ ]*cache.kafka. -maxdepth 1 /d' \
            -e 's/(yakt|systemd-[^ ]*)\.service//g' -e '/^(Requires|Wants|BindsTo)=/{/\.service/!d}' | grep -q '=.'
}

starts_other_kafka() {
    script=$(property ExecStart | sed -En 's|^\{ path=([^ ]*/bin/kafka-server-start\.sh) .*|\1|p')
    [ -n "$script" ] && [ "$(readlink -m "$script")" != "$(readlink -m "$SOFTWARE/bin/kafka-server-start.sh")" ]
}

kafka_version() {
    find "$SOFTWARE/libs/" -name 'kafka-clients-*.jar' 2> /dev/null |
        sed -En 's|.*/kafka-clients-([0-9.]*[0-9]).*|\1|p' | sort -Vr | head -n 1
}

has_own_temporary_directory() {
    property Environment | grep -q java.io.tmpdir
}

# The file that the service gives to Kafka's script; nothing if a variable or a wrapper hides it.
settings_of_service() {
    property ExecStart | sed -En 's|.*kafka-server-start(\.sh)? +(-daemon +)?(/[^ $]+) .*|\3|p'
}

service_state() {
    case $(property LoadState):$(systemctl is-enabled "$UNIT.service" 2> /dev/null) in
        *masked*) echo masked ;;
        not-found:*) echo missing ;;
        *:disabled | *:linked*) if [ -e "$RETIRED" ]; then echo retired; else echo disabled; fi ;;
        *) echo enabled ;;
    esac
}

# A service that has not run since the host's start has an empty id, which would match a missing stamp.
has_stamp() {
    invocation=$(property InvocationID)
    [ -n "$invocation" ] && [ "$(head -n 1 "$STAMP" 2> /dev/null)" = "$invocation" ]
}

is_stale() {
    if has_stamp; then
        [ "$(cat "$STAMP")" != "$(start_stamp)" ] || has_unread_own_files
    else
        has_files_newer_than_process || runs_other_kafka
    fi
}

# The user's own files are not in the stamp, whose text must stay that of YAKt 0.10.0, or all brokers would restart.
has_unread_own_files() {
    [ "$ROLE" = broker ] && [ -s "$STAMP.own" ] && ! sha256sum -c --status "$STAMP.own" 2> /dev/null
}

# Whether the file $1 has changed since the start of the process. Only a switch records the contents of such files.
is_newer_own_file() {
    [ -e "$1" ] || return 1
    if has_stamp && cut -d ' ' -f 3- "$STAMP.own" 2> /dev/null | grep -qxF -e "$1"; then
        ! grep -qxF -e "$(sha256sum "$1")" "$STAMP.own"
    else
        [ -n "$(find -L "$1" -maxdepth 0 -newerct "$(start_time)" 2> /dev/null)" ]
    fi
}

# Whether the settings have changed since the last start that is known. Only a switch records their contents.
has_unread_settings() {
    if [ -e "$STAMP.settings" ] && { has_stamp || [ "$process" != running ]; }; then
        [ "$(sha256sum < "$SETTINGS")" != "$(cat "$STAMP.settings")" ]
    elif has_stamp; then
        ! grep -qxF -e "$(file_stamps "$SETTINGS")" "$STAMP"
    else
        [ -n "$(property ExecMainStartTimestamp)" ] &&
            [ -n "$(find -L "$SETTINGS" -maxdepth 0 -newerct "$(start_time)" 2> /dev/null)" ]
    fi
}

# Before version 247, systemd prints whole seconds.
start_time() {
    systemctl show --timestamp=us --value -p ExecMainStartTimestamp "$UNIT.service" 2> /dev/null ||
        echo "$(property ExecMainStartTimestamp) + 1 second"
}

# Unlike the time of modification, the time of change cannot be carried over by a copy.
has_files_newer_than_process() {
    started=$(start_time)
    newer=$(find -L $(files_read_at_start) -maxdepth 0 -newerct "$started") || return 0
    [ -n "$newer$(find "$SOFTWARE" -maxdepth 0 -type l -newerct "$started")" ]
}

runs_other_kafka() {
    jar=$(find "/proc/$(property MainPID)/fd" -lname '*/libs/kafka-clients-*.jar*' -printf '%l' -quit 2> /dev/null)
    [ -n "$jar" ] && [ ! -e "$SOFTWARE/libs/${jar##*/}" ]
}

# A process in a container has its own root directory, and so is another server.
has_stray_process() {
    if [ "$ROLE" = node ]; then program=serve argument=$SETTINGS; else program=kafka.Kafka argument=kafka.Kafka; fi
    for line in $(set +f; grep -lszxF -e "$program" /proc/[0-9]*/cmdline); do
        process_directory=${line%/cmdline}
        grep -qszxF -e "$argument" "$line" || continue
        [ "$(stat -L -c %d:%i "$process_directory/root/etc" 2>&1)" = "$(stat -L -c %d:%i /etc)" ] || continue
        groups=$(cat "$process_directory/cgroup" 2> /dev/null) || continue
        case $groups in */"$UNIT.service"*) ;; *) return 0 ;; esac
    done
    return 1
}

# $1 numbers the directory $2.
inspect_directory() {
    [ -d "$2" ] || return 0
    fact "inode$1" "$(stat -L -c %d:%i "$2")"
    file_fact "meta$1" "$2/meta.properties"
    partition=$(first_partition "$2")
    metadata=$(first_metadata_file "$2")
    [ -z "$partition" ] || fact "partitions$1"
    [ -z "$metadata" ] || fact "metadata$1"
    [ "$ROLE" = node ] || fact "stray$1" "$(first_stray_directory "$2")"
}

# Kafka stops at any directory whose name is not that of a partition.
first_stray_directory() {
    find "$1/" -regextype posix-extended -mindepth 1 -maxdepth 1 -xtype d ! -name remote-log-index-cache \
        ! -regex '.*-([0-9]+|delete|future|stray)' -printf '%f' -quit | tr -c '[:print:]' '?'
}
