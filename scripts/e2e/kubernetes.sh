# Selects the Kubernetes version of the test cluster and the directory of its binaries. Other scripts source this file.
#
# KUBERNETES is `newest` (default) or `oldest`, the oldest version that the charts support.

bin=${REDLEADER_KUBE:-$HOME/.cache/redleader/kube/bin}
newest=v1.37.4
case ${KUBERNETES:-newest} in
newest) kubernetes=$newest ;;
oldest) kubernetes=v1.29.15 ;;
*)
    echo "KUBERNETES is $KUBERNETES, but has to be newest or oldest" >&2
    exit 64
    ;;
esac
# Each version has its own directory, so binaries of different versions are never mixed.
programs=$bin/kubernetes-$kubernetes

# quick_go DIR COMMAND ARGUMENT…: runs Go with flags that favour compile time: no debug information, and inlining only
# in the standard library. Commands with the same flags share the build cache. A single-threaded compiler needs 20 %
# less CPU time, so one runs per CPU.
quick_go() {
    CGO_ENABLED=0 GOGC=400 GOMAXPROCS=1 go -C "$1" "$2" -p "$(nproc)" -trimpath -buildvcs=false \
        -gcflags='all=-l -dwarf=false' -gcflags=std=-dwarf=false "${@:3}"
}
