#!/usr/bin/env bash
# A client of a novaplan server that needs only curl, jq and tar. Set NOVAPLAN_ADDR (one URL) and NOVAPLAN_TOKEN, and
# CURL_CA_BUNDLE for a private CA. Options of plan and apply are fields of a form, such as var=count=3.
set -euo pipefail
shopt -s inherit_errexit

call() { # PATH [CURL-OPTION...]. The token stays off the command line, and a problem goes to standard error.
  local answer
  answer=$(curl -sS --compressed --fail-with-body -H @<(echo "Authorization: Bearer $NOVAPLAN_TOKEN") \
    "$NOVAPLAN_ADDR/v1/$1" "${@:2}") || { jq -r '.title, .details[]?' <<<"$answer" >&2; return 1; }
  echo "$answer"
}
get() { local query=(); for p in "${@:2}"; do query+=(--data-urlencode "$p"); done; call "$1" -G "${query[@]}"; }
post() { call "$1" -H 'Content-Type: application/json' -d "$2"; }
upload() { # PATH FOLDER [FIELD=VALUE...]
  local fields=(); for f in "${@:3}"; do fields+=(--form-string "$f"); done
  tar -czh --exclude=.git --exclude=.novaplan -C "$2" . | call "$1" -F archive=@- "${fields[@]}"
}
list() { # KIND [FILTER=VALUE...]: one object a line, from all pages
  local page next=
  while page=$(get "$@" "limit=${PAGE:-500}" "next=$next") || return; jq -c ".$1[]" <<<"$page"
    next=$(jq -r '.next // ""' <<<"$page"); [ -n "$next" ]; do :; done
}
follow() { # Reads the answer of an apply, waits for its work, and fails unless all of it was done.
  local id; id=$(jq -r .request | grep .)
  call "requests/$id/events" | sed -n 's/^data: //p' | jq -r '.result // empty |
    if .failed + .left | length > 0 then error(tojson) else "\(.done) done" end' | grep .
}
approve() { # REQUEST: plans it, and applies that plan
  local request; request=$(post plan "$1" | jq --argjson r "$1" '$r + {base, digest}'); post apply "$request" | follow
}

case ${1:-} in
plan) upload plan "${@:2}" text=normal | jq -r .text ;;
apply) seen=$(upload plan "${@:2}" | jq -r '"base=\(.base) digest=\(.digest)"'); upload apply "${@:2}" $seen | follow ;;
instances | hosts | volumes | images) list "$@" ;;
instance | host | volume | image) get "$1" "address=$2" ;;
reboot | migrate) approve "$(jq -nc --arg do "$1" --arg it "$2" '{options: {asks: [{action: $do, instance: $it}]}}')" ;;
rollback) approve "$(jq -nc --argjson to "$2" '{from: {revision: $to}}')" ;;
history) get history "address=${2:-}" | jq -r '.events[].message' ;;
*) echo "usage: $0 plan|apply FOLDER, instances|hosts [FILTER=VALUE], instance|reboot ADDRESS, ..." >&2; exit 2 ;;
esac
