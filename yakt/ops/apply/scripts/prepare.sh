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

# The extras, apart from the usual ones, that the venv $1 has.
extras_in() {
    [ -z "$(record_of "$1" gssapi)" ] || echo kerberos
    [ -z "$(record_of "$1" cryptography)" ] || echo pkcs12
}

wanted_extras() {
    extras_in "$SOFTWARE"
    if grep -q '^ *\[kerberos\]' "$STAGE/${SETTINGS##*/}"; then echo kerberos; fi
}

has_wanted_extras() {
    for extra in $(wanted_extras); do
        extras_in "$1" | grep -qx "$extra" || return 1
    done
}

# Looks for a venv of an earlier run that has the release $1.
choose_venv() {
    for venv in $(set +f; ls -d "$SOFTWARE"-* 2> /dev/null); do
        if [ -e "$venv/.incomplete" ]; then
            rm -rf "$venv"
        elif [ "$(release_in "$venv")" = "$1" ] && has_wanted_extras "$venv"; then
            ln -sfT "$venv" "$STAGE/venv"
            fact venv
            return
        fi
    done
}

# $1 is the version, $2 the name of the staged wheel, and the rest are options of pip.
build_venv() {
    venv=$(mktemp -d "$SOFTWARE-$1-XXXXXX")
    touch "$venv/.incomplete"
    wheel=$STAGE/wheels/$2
    shift 2
    all_extras=$EXTRAS
    for extra in $(wanted_extras); do all_extras=$all_extras,$extra; done

    python3 -m venv "$venv"
    "$venv/bin/pip" install -q --disable-pip-version-check --find-links "$STAGE/wheels" "$@" "${wheel}[$all_extras]" ||
        fail "pip has failed. A host without a package index needs the wheels for yakt[$all_extras] beside YAKt's."
    chmod -R a+rX "$venv"
    sync -f "$venv"
    rm -r "$venv/.incomplete" "$STAGE/wheels"
    ln -sfT "$venv" "$STAGE/venv"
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

# The arguments are the key stores and trust stores that the broker's settings name, and that this run does not bring.
check_broker() {
    for store in "$@"; do
        [ -e "$store" ] || fail "its new ${SETTINGS##*/} names $store, which the host lacks: correct the path"
    done
    [ -n "$NEW_DIRECTORIES" ] || return 0
    use_java_of_service
    runuser -u "$UNIT" -- "$SOFTWARE/bin/kafka-storage.sh" random-uuid ||
        fail "kafka-storage.sh does not run: install Java, or set JAVA_HOME with Environment= in the service $UNIT"
}
