#!/usr/bin/env bash
# The curl version of client.go. Each curl sends ten requests on one connection, and their IDs have its start time.
# It prints the whole URL, which ends with the ID.
for ((run = 1; ; run++)); do
    head -c $((run % 5 ? 100 : 300000)) /dev/zero |
        curl --disable --silent --noproxy '*' --max-time 30 --data-binary @- --output /dev/null \
            --write-out '%{url} %{http_code} %{errormsg}\n' \
            "$1/?ms=$((run * 7 % ($2 + 1)))&id=curl.kept-[1-10]-${EPOCHREALTIME/[.,]/}"
    sleep 0.05
done
