# shellcheck shell=sh
# Stages a server's files and software beside the running ones.
# shellcheck disable=SC2086

begin_stage() {
    rm -rf "$STAGE"
    install -d -m 711 "${STAGE%/*}" "$STAGE" "$STAGE/wheels"
    installed_digests > "$STAGE/installed"
    service_state > "$STAGE/service"
    if [ "$ROLE" = node ]; then
        id "$UNIT" > /dev/null 2>&1 || create_node_user
        ln -s "$SOFTWARE" "$STAGE/venv"
    fi
}

# Appends the Base64 in $3 to the staged file $1, which only the user $2 may read. printf is built in, so ps shows no key.
stage_file() {
    (umask 077 && printf '%s' "$3" | base64 -d >> "$STAGE/$1")
    chown "$2" "$STAGE/$1"
}

# The release that will run checks the file, as the user that will read it.
check_node() {
    for directory in "$STATE" "$STATE/data"; do
        [ -d "$directory" ] || install -d -m 700 -o "$UNIT" "$directory"
    done
    for directory in $NEW_DIRECTORIES; do
        chown "$UNIT" "$STATE" "$STATE/data" # A new disk belongs to root, wherever it is mounted.
        [ ! -d "$directory" ] || chown "$UNIT" "$directory"
    done
    cd "$STATE" || exit
    runuser -u "$UNIT" -- "$(readlink "$STAGE/venv")/bin/python" -P -m yakt check-config "$STAGE/checked-node.toml"
}

check_broker() {
    [ -n "$NEW_DIRECTORIES" ] || return 0
    use_java_of_service
    runuser -u "$UNIT" -- "$SOFTWARE/bin/kafka-storage.sh" random-uuid ||
        fail "kafka-storage.sh does not run: install Java, or set JAVA_HOME with Environment= in the service $UNIT"
}
