#!/bin/sh
# An entrypoint that works only once in a container, because the link exists afterwards.
set -e
ln -s /server /tmp/server
exec /tmp/server
