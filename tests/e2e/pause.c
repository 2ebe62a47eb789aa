/* The pause container. It holds a pod's namespaces, reaps orphaned processes, and exits on a signal. */
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

static void end(int) { _exit(0); }

static void reap(int) {
    while (waitpid(-1, nullptr, WNOHANG) > 0) { }
}

int main() {
    signal(SIGTERM, end);
    signal(SIGINT, end);
    signal(SIGCHLD, reap);
    for (;;) pause();
}
