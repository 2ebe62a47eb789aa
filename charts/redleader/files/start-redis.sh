#!/bin/sh
# Starts an independent Redis node, without replication or eviction. No password is ever an argument of a program,
# because other processes can read those. The pod sets PASSWORD, and the chart puts these three before this text.
: "${server:?}" "${secret:?}" "${repairs_data:?}"

client=${server%-server}-cli
secret_file=/etc/redleader-password/password
manifest=/data/appendonlydir/appendonly.aof.manifest
line_end='
'

# Sets `password` to the argument, and fails if that is invalid.
parse_password() {
    # Like redleader, drop what an editor adds: one line end and a byte order mark.
    password=${1%"$line_end"}
    password=${password%"$(printf '\r')"}
    password=${password#"$(printf '\357\273\277')"}

    case "$password" in
    "" | *[!!-~]* | *[\"\'\\]*)
        echo "the password in the Secret $secret has to be one line of ASCII," \
            "without spaces, quotes and backslashes" >&2
        return 1
        ;;
    esac
}

# Sets `content` to the text of the mounted Secret. The image may have no `cat`.
read_secret() {
    content=
    while IFS= read -r line; do
        content=$content$line$line_end
    done <"$secret_file" || return
    content=$content$line
}

# Makes the server accept exactly the starting password and these. The reply is not logged, as an error can quote them.
accept_passwords() {
    request="ACL SETUSER default resetpass >$first_password"
    for accepted; do
        request="$request >$accepted"
    done
    [ "$(printf '%s\n' "$request" | REDISCLI_AUTH=$first_password "$client" -p 6379 2>&1)" = OK ]
}

# Adds each new password of the generated Secret, which changes whenever the chart is rendered without cluster access.
# The last three stay valid, because each pod sees a change at another time. The parameters hold the last two.
follow_secret() {
    handled=$first_password
    has_warned=false
    while sleep 2 && kill -0 "$server_pid"; do
        if ! read_secret || [ "$content" = "$handled" ]; then
            continue
        fi

        if ! parse_password "$content"; then
            handled=$content
        elif accept_passwords "$@" "$password"; then
            echo "the server accepts the current password of the Secret $secret"
            handled=$content
            has_warned=false
            set -- "$@" "$password"
            [ $# -lt 3 ] || shift
        elif ! $has_warned; then
            echo "the server has not accepted the changed password of the Secret $secret: retrying" >&2
            has_warned=true
        fi
    done
}

# Fails if the append-only file is beyond repair. Redis 6.2 has no manifest.
repair_data() {
    check=${server%-server}-check-aof
    for file in "$manifest" /data/appendonly.aof; do
        if [ -e "$file" ] && command -v "$check" >/dev/null; then
            echo y | "$check" --fix "$file" || return
        fi
    done

    # The repair truncates a zeroed manifest and accepts an empty one, but the server does not.
    [ ! -e "$manifest" ] || [ -s "$manifest" ]
}

# A second run of this script watches the Secret, because /proc would show PASSWORD for as long as a subshell lives.
if [ "${1-}" = follow ]; then
    read -r server_pid first_password
    follow_secret
    exit
fi

parse_password "${PASSWORD-}" || exit 64
first_password=$password
unset PASSWORD

# An emptyDir outlives a reboot, and the server does not start with a file that a power cut has damaged. The file has
# the largest fencing token, so it is discarded only if it cannot be repaired.
if $repairs_data && ! repair_data; then
    echo "the append-only file cannot be repaired: starting without data" >&2
    rm -rf /data/appendonlydir /data/appendonly.aof
fi

# Only the generated Secret is mounted.
if [ -e "$secret_file" ]; then
    if command -v "$client" >/dev/null && command -v sleep >/dev/null; then
        exec sh "$0" follow <<END &
$$ $first_password
END
    else
        echo "the image lacks $client or sleep: restart this pod after each change of the Secret $secret" >&2
    fi
fi

exec "$server" - <<END
bind * -::*
port 6379
dir /data
appendonly yes
# After a rollback, an older server could not load the snapshot format of Valkey 9 from a persistent volume.
aof-use-rdb-preamble no
# The readiness probe allows no time to load the file, and the default of 64 MB can take seconds.
auto-aof-rewrite-min-size 8mb
save ""
maxmemory-policy noeviction
maxclients 4096
tcp-keepalive 30
requirepass $first_password
END
