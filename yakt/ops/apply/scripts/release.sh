# shellcheck shell=sh
# A node's venvs: which release each one has, and how a new one is built.
# wheels.py sets OFFERS, the wheels beside YAKt's, and INSTALLER, the text of yakt/install, where they are needed.
# shellcheck disable=SC2086

# The version and the digest of YAKt in the venv $1, as wheels.py computes them; nothing if it has none.
release_in() {
    # After an upgrade of the system, a venv's Python can be gone, or be a newer one that does not see its packages.
    python=$(readlink -e "$1/bin/python") || return 0
    case ${python##*/} in
        python3.[0-9][0-9]) record=$(record_of "$1" yakt "${python##*/}") ;;
        *) record=$(record_of "$1" yakt) ;;
    esac
    [ -n "$record" ] || return 0
    version=${record##*/yakt-}
    digest=$(grep '^yakt/.*,sha256=' "$record" | grep -v '\.pyc,' | tr -d '\r' | sort | sha256sum)
    echo "${version%.dist-info/RECORD} ${digest%% *}"
}

inspect_node() {
    release=$(release_in "$SOFTWARE")
    fact release "$release"
    if grep -qsxF -e "$CLUSTER_ID" "$MACHINE_RECORD"; then fact record; fi
    if [ -z "$release" ]; then
        find_python > /dev/null || fact lacks "Python 3.11 or newer with venv"
        return
    fi

    if has_declined_offers "$SOFTWARE"; then kind=declined; else kind=replaced; fi
    for line in $(comparison_in "$SOFTWARE"); do
        case $line in
            'unfit '*) fact unfit "${line#* }" ;;
            *) fact $kind "$line" ;;
        esac
    done
}

# The system's python3 can be older than one beside it. Debian and Ubuntu ship ensurepip in a separate package.
find_python() {
    for python in python3 $(seq -f python3.%g 20 -1 11); do
        if "$python" -c 'import ensurepip, tomllib' 2> /dev/null; then
            echo "$python"
            return
        fi
    done
    return 1
}

# Which packages of the venv $1 the offered wheels would replace.
differences_in() {
    comparison_in "$1" | sed '/^unfit /d'
}

# That, and which newer wheels do not fit. No Python starts if the venv has the versions of all offered wheels.
comparison_in() {
    [ -n "${OFFERS-}" ] || return 0
    installed=$(find "$1/lib/" -maxdepth 3 -name '*.dist-info' -printf '%f\n')
    printf '%s\n' "$OFFERS" | sed -E 's/^([^-]*-[^-]*).*/\1.dist-info/' | grep -qvixF -e "$installed" || return 0
    "$1/bin/python" -I -B -c "$INSTALLER" compare -- $OFFERS 2> /dev/null ||
        echo "the wheels beside YAKt's instead of packages that could not be compared with them"
}

# Whether pip has had these very wheels for the venv $1, and could not use all of them. Another venv would be no better.
has_declined_offers() {
    [ -e "$1/.declined" ] && [ "$(cat "$1/.declined")" = "${OFFERS-}" ]
}

record_declined_offers() {
    differences=$(differences_in "$1")
    [ -n "$differences" ] || return 0
    printf '%s\n' "$OFFERS" > "$1/.declined"
    for difference in $differences; do fact declined "$difference"; done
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

# The venvs of earlier runs that have the release $1. The newest is first, as it may have a dependency's fix.
venvs_with() {
    for venv in $(set +f; ls -dt "$SOFTWARE"-* 2> /dev/null); do
        if [ -e "$venv/.incomplete" ]; then
            rm -rf "$venv"
        elif [ "$(release_in "$venv")" = "$1" ] && has_wanted_extras "$venv"; then
            echo "$venv"
        fi
    done
}

# The running venv may have a dependency's fix whose wheel this run was not given, so each lower version is reported.
stage_venv() {
    ln -sfT "$1" "$STAGE/venv"
    for old in $(packages_in "$SOFTWARE" | grep -Ev '^(yakt|pip|setuptools)-'); do
        new=$(packages_in "$1" | grep -i "^${old%%-*}-" | head -n 1)
        if [ -n "$new" ] && ! printf '%s\n' "${old#*-}" "${new#*-}" | sort -CV; then
            fact lowered "${old%%-*} ${new#*-} instead of ${old#*-}"
        fi
    done
}

packages_in() {
    find "$1/lib/" -maxdepth 3 -name '*.dist-info' -printf '%f\n' 2> /dev/null | sed 's/\.dist-info$//'
}

# Looks for a venv that has the release $1 and the offered wheels.
choose_venv() {
    for venv in $(venvs_with "$1"); do
        if has_declined_offers "$venv" || [ -z "$(differences_in "$venv")" ]; then
            stage_venv "$venv"
            fact venv
            return
        fi
    done
}

# $1 is the release, $2 the name of the staged wheel, and the rest are options of yakt/install.
build_venv() {
    release=$1
    wheel=$STAGE/wheels/$2
    shift 2
    all_extras=$EXTRAS
    for extra in $(wanted_extras); do all_extras=$all_extras,$extra; done
    if ! python=$(find_python); then
        keep_venv "$release" "the host lacks Python 3.11 or newer with venv: see docs/apply.md#what-the-hosts-need."
        return
    fi

    venv=$(mktemp -d "$SOFTWARE-${release% *}-XXXXXX")
    touch "$venv/.incomplete"
    "$python" -m venv "$venv"
    if "$venv/bin/python" -I -c "$INSTALLER" venv "$venv" --wheel "$wheel" --extras "$all_extras" "$@"; then
        chmod -R a+rX "$venv"
        sync -f "$venv"
        rm "$venv/.incomplete"
    elif ! venv=$(venv_for_rollback "$release"); then
        keep_venv "$release" \
            "pip has failed. A host without a package index needs the wheels for yakt[$all_extras] beside YAKt's."
        return
    fi
    record_declined_offers "$venv"
    rm -r "$STAGE/wheels"
    stage_venv "$venv"
}

# $2 says why the release $1 gets no new venv. A node that has this release goes on with its present packages.
keep_venv() {
    [ "$(release_in "$SOFTWARE")" = "$1" ] || fail "$2"
    echo "yakt: warning: $2 The node keeps its present packages." \
        "To try the same wheels again, delete $SOFTWARE/.declined on the host."
    record_declined_offers "$SOFTWARE"
    rm -r "$STAGE/wheels"
}

# A rollback must not depend on pip, even if the wheels of a later release's dependencies lie beside the earlier one.
venv_for_rollback() {
    [ "$(release_in "$SOFTWARE")" != "$1" ] && venvs_with "$1" | sed -n 1p | grep .
}
