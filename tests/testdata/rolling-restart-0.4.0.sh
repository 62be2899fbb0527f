#!/bin/sh
# Usage: MIN_ISR=2 ./rolling-restart ./restart-broker
set -eu
: "${MIN_ISR:?set it to min.insync.replicas of the brokers}" "${1:?name the command that restarts a broker}"

# Repeats a check until it passes. After $1 seconds, it shows the last answer and ends the script.
wait_for() {
  deadline=$(($(date +%s) + $1)) what=$2
  shift 2
  until answer=$("$@" 2>&1); do
    if [ "$(date +%s)" -ge "$deadline" ]; then
      printf 'stopped, because %s:\n%s\n' "$what" "$answer" >&2
      exit 1
    fi
    sleep 2
  done
}

# Prints the value of the key $1 for each broker in the reply $2.
value_of() { printf '%s\n' "$2" | sed -n "/^- broker /s/.* $1=\([^ ]*\).*/\1/p"; }

# Broker $1 has registered anew since its epoch $2, and all its replicas are in sync.
is_back() {
  broker=$(yakt broker show "$1" counts=true) && printf '%s\n' "$broker" &&
    [ "$(value_of epoch "$broker")" != "$2" ] &&
    [ "$(value_of status "$broker") $(value_of out_of_sync "$broker")" = "ALIVE 0" ]
}

# Broker $1 runs. A fenced broker without replicas is taken to be gone; one with replicas ends the script.
is_running() {
  wait_for 0 "broker $1 cannot be shown" yakt broker show "$1" counts=true
  [ "$(value_of status "$answer")" != ALIVE ] || return 0
  [ "$(value_of replicas "$answer")" != 0 ] || return 1
  printf 'stopped, because broker %s is not alive: start it, or reassign its replicas:\n%s\n' "$1" "$answer" >&2
  exit 1
}

wait_for 0 "not every broker can be spared" yakt whatif each broker "min-isr=$MIN_ISR"
brokers=$(value_of id "$answer")
for id in $brokers; do
  is_running "$id" || echo "broker $id is left out: it is not alive, and has no replicas"
done
for id in $brokers; do
  is_running "$id" || continue
  epoch=$(value_of epoch "$answer")
  wait_for 30 "broker $id cannot be spared" yakt whatif down "brokers=[$id]" "min-isr=$MIN_ISR"
  "$@" "$id"
  wait_for 900 "broker $id has not come back" is_back "$id" "$epoch"
  echo "broker $id is back"
done
