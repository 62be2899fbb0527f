# shellcheck shell=sh
# What the root shell and a switch share. script_input.py sets the variables in capitals, and defines further functions.
# Lists have one item in each line, and no item is a pattern, so they are expanded without quotes.
# shellcheck disable=SC2046,SC2086

IFS='
'
set -f
umask 022
cd / || exit
export LC_ALL=C TZ=UTC PATH="$PATH:/usr/sbin:/sbin"

fail() {
    printf '%s\n' "$*"
    exit 1
}

property() {
    systemctl show --value -p "$1" "$UNIT.service"
}

# A state that is not known to be down counts as running.
process_state() {
    sub_state=$(property SubState) || exit
    case $sub_state in
        failed* | *auto-restart*) echo failed ;;
        dead) echo stopped ;;
        *) echo running ;;
    esac
}

use_java_of_service() {
    JAVA_HOME=$(property Environment | tr ' ' '\n' | sed -n 's/^JAVA_HOME=//p')
    export JAVA_HOME
}

# The RECORD of the package $2 in the venv $1, for the Python $3 or for any.
record_of() {
    find "$1/lib/" -maxdepth 4 -path "*/${3:-*}/site-packages/$2-*.dist-info/RECORD" 2> /dev/null | head -n 1
}

# Those of the files that exist, and that the process reads only when it starts.
files_read_at_start() {
    for file in $READ_AT_START $(property FragmentPath) $(property DropInPaths | tr ' ' '\n') \
        "$SOFTWARE/libs" "$SOFTWARE/bin/kafka-server-start.sh" $(record_of "$SOFTWARE" yakt); do
        if [ -e "$file" ]; then printf '%s\n' "$file"; fi
    done
}

# This text changes when the process is replaced, or any of its files.
start_stamp() {
    property InvocationID
    file_stamps $(files_read_at_start)
}

file_stamps() {
    stat -L -c '%i %z %n' "$@"
}

# Where the stage has the file that will be installed as $1.
staged() {
    case $1 in
        "$UNIT_FILE") echo "$STAGE/${1##*/}" ;;
        *) echo "$STAGE/$(echo "${1#"${SETTINGS%/*}"/}" | tr / %)" ;;
    esac
}

installed_digests() {
    for file in $FILES; do
        if [ -e "$file" ]; then sha256sum "$file"; fi
    done
}

# These two print a name if the directory $1 has such data. Assign their output, so that a failure ends the script.
first_partition() {
    [ ! -d "$1" ] || find "$1/" -mindepth 1 -maxdepth 1 -xtype d ! -name __cluster_metadata-0 \
        \( -regex '.*-[0-9]+' -o -name '*-future' \) -print -quit
}

first_metadata_file() {
    [ ! -d "$1/__cluster_metadata-0" ] || find "$1/__cluster_metadata-0/" -size +0 \
        \( -name '*.log' -o -name '*[1-9]*.checkpoint' \) -print -quit
}
