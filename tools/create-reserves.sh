#!/bin/sh
# Gives each volume of YAKt's nodes and Kafka's brokers a reserve: the file yakt-reserve, which an operator deletes so
# that the servers on a full volume can start again. docs/full-disks.md explains when.
#
#     sudo sh create-reserves.sh DIRECTORY...
#
# The arguments are the node's `data` and the broker's `log.dirs`. They need not exist yet. A volume that has its
# reserve is left alone. If a volume cannot take one, the script says so on stderr, and still succeeds.
#
# The reserve is at the top of its volume, so servers that share a volume find the same one without knowing of each
# other. That place can be a log directory. Kafka refuses unknown directories there, but ignores plain files.

set -e
RESERVE=yakt-reserve
UNFINISHED=yakt-reserve.new
BYTES_MAX=1073741824
FREE_RESERVES_MIN=4 # A volume needs this multiple of its reserve free, so that the reserve never fills the volume.

go_to_top_of_volume() {
    directory=$1
    until [ -d "$directory" ]; do directory=$(dirname -- "$directory"); done
    cd -P -- "$directory"
    # shellcheck disable=SC3013 # The shells of all Linux systems know -ef.
    until [ . -ef / ] || mountpoint -q .; do cd ..; done
}

# With bind mounts, a volume has several tops.
has_reserve() {
    [ -e "$RESERVE" ] && return
    ! findmnt -lno TARGET -S "$(mountpoint -d .)" | while read -r top; do
        [ ! -e "$top/$RESERVE" ] || exit
    done
}

allocate_one_percent() {
    bytes=$(($(stat -fc '%b * %S / 100' .)))
    bytes=$((bytes < BYTES_MAX ? bytes : BYTES_MAX))
    free_bytes=$(($(stat -fc '%a * %S' .)))
    [ "$free_bytes" -ge $((FREE_RESERVES_MIN * bytes)) ] || return

    # A server's user may own this directory. With -C, root does not write through a link that the user has put there.
    (set -C && fallocate -l "$bytes" /dev/stdout > "$UNFINISHED") && mv -T "$UNFINISHED" "$RESERVE"
}

create_reserve() (
    go_to_top_of_volume "$1"
    rm -f "$UNFINISHED" # Only a run that was killed leaves this file.
    if ! has_reserve && ! allocate_one_percent; then
        rm -f "$UNFINISHED"
        printf '%s gets no reserve: check its free space\n' "$PWD" >&2
    fi
)

if [ $# -eq 0 ] || [ "$1" = --help ] || [ "$1" = -h ] || [ "$(id -u)" != 0 ]; then
    echo "Run this as root, with the node's data directory and the broker's log directories as arguments." >&2
    exit 2
fi
umask 077
exec 9> /run/yakt-reserve.lock
flock -w 300 9
for argument; do create_reserve "$argument"; done
