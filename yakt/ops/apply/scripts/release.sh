# shellcheck shell=sh
# A node's venvs: which release each one has, and how a new one is built.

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
    if [ -z "$release" ] && ! python3 -c 'import ensurepip, tomllib' 2> /dev/null; then
        fact lacks "Python 3.11 or newer with venv"
    fi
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
